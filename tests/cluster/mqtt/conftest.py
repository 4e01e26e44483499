import pytest
from harness import Cluster
from mqtt_kit import Site


@pytest.fixture(scope="session")
def mqtt_cluster():
    with Cluster(nodes=1) as cluster:
        yield cluster
        cluster.gateway.kill()  # a graceful stop can wait 25 s for the puts that a relay cut short


@pytest.fixture
def site(mqtt_cluster, tmp_path):
    with Site(mqtt_cluster, tmp_path) as made:
        yield made
