import pytest
from harness import Cluster
from mqtt_kit import Site


@pytest.fixture(scope="session")
def mqtt_cluster():
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
def site(mqtt_cluster, tmp_path):
    with Site(mqtt_cluster, tmp_path) as made:
        yield made
