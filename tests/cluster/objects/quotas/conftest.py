import pytest
from harness import Cluster


@pytest.fixture(scope="session")
def quota_store():
    """One node whose retention keeps little history. Each test uses a prefix of its own."""
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 300)) as cluster:
        yield cluster
