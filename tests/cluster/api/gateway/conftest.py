import pytest
from harness import Cluster, Empty


@pytest.fixture(scope="session")
def shared_store():
    """One node and its gateway, at the newest cluster level. Each test uses keys of its own."""
    with Empty(nodes=1) as cluster:
        Cluster.wait_for(lambda: cluster.status()["level"] >= 4, 20, "the cluster level does not rise")
        yield cluster
