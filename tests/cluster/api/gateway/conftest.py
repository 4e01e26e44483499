import pytest
from harness import Empty


@pytest.fixture(scope="session")
def shared_store():
    """One node and its gateway. Each test uses keys of its own."""
    with Empty(nodes=1) as cluster:
        yield cluster
