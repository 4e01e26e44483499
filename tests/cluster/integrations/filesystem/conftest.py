"""The package on the import path, and one store for all tests. Each test keeps to a folder of its own."""

import os
import uuid

import pytest
from harness import BUILD

os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

import fsspec
import sluice.testing
from relay import Relay


@pytest.fixture(scope="session")
def store():
    with sluice.testing.Store(BUILD / "sluice") as started:
        yield started


@pytest.fixture
def fs(store, monkeypatch):
    monkeypatch.setenv("SLUICE_URL", store.url)
    monkeypatch.delenv("SLUICE_TOKEN", raising=False)
    return fsspec.filesystem("sluice")


@pytest.fixture
def top():
    return "t" + uuid.uuid4().hex[:8]


@pytest.fixture
def relay(store):
    with Relay(store.url) as started:
        yield started
