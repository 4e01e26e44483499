import pytest
from harness import Empty


@pytest.fixture(scope="module")
def cluster():
    """One node and its gateway. Each test uses keys of its own."""
    with Empty(nodes=1) as started:
        yield started
