"""The package on the import path, and one store for all its tests. Each test keeps to a prefix of its own."""

import os
import uuid

import pytest
from harness import BUILD, Cluster

os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

import sluice.testing
from relay import Relay


@pytest.fixture(scope="session")
def store():
    with sluice.testing.Store(BUILD / "sluice") as started:
        yield started


@pytest.fixture
def forgetful():
    """A client of a store whose retention does not keep the last minute."""
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as cluster, sluice.Client(f"127.0.0.1:{cluster.http_port}", timeout=30) as client:
        yield client


@pytest.fixture
def key():
    return "t" + uuid.uuid4().hex[:8]


@pytest.fixture
def relay(store):
    with Relay(store.url) as started:
        yield started
