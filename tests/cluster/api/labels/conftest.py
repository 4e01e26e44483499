"""One node for all tests of labels and digests. Each test keeps to a prefix of its own."""

import uuid

import pytest
from mixed import LEVEL, Mixed


@pytest.fixture(scope="package")
def store():
    with Mixed(nodes=1) as cluster:
        cluster.wait_level(LEVEL)
        yield cluster


@pytest.fixture
def http(store):
    return store.http()


@pytest.fixture
def prefix():
    return "t" + uuid.uuid4().hex[:8]
