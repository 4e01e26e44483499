"""The pytest plugin. pytest finds it when the package is installed; otherwise pass `-p sluice.pytest_plugin`."""

from collections.abc import Iterator

import pytest

from .testing import Store


@pytest.fixture
def sluice_store() -> Iterator[Store]:
    """An empty store for one test."""
    with Store() as store:
        yield store
