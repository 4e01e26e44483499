"""One node for these tests. Each has a database of its own."""

import uuid

import pytest
from harness import Cluster
from influx_kit import Database


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as started:
        yield started


@pytest.fixture
def db(cluster):
    return Database(cluster, "d" + uuid.uuid4().hex[:8])
