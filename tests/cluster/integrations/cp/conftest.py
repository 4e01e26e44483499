"""One store for the tests of `sluice cp`, and a fresh folder in it and on disk for each test."""

import itertools

import pytest
from cp_kit import Place
from harness import Cluster

NUMBERS = itertools.count()


@pytest.fixture(scope="package")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def place(cluster, tmp_path):
    return Place(cluster, tmp_path, f"t{next(NUMBERS)}")
