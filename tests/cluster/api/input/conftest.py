import pytest
from harness import Cluster, Empty


@pytest.fixture(scope="module")
def cluster():
    """One node and its gateway, at the newest cluster level. Each test uses keys of its own."""
    with Empty(nodes=1) as started:
        Cluster.wait_for(lambda: started.status()["level"] >= 4, 20, "the cluster level does not rise")
        yield started
