import re
import uuid

import pytest
from harness import ROOT, Cluster
from nginx import Nginx


@pytest.fixture(scope="session")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.fixture
def key():
    return "t" + uuid.uuid4().hex[:8]


@pytest.fixture
def bare(cluster):
    with Nginx(cluster.url) as started:
        yield started


@pytest.fixture
def under_a_path(cluster):
    with Nginx(cluster.url, "/sluice") as started:
        yield started


@pytest.fixture
def from_the_manual(cluster):
    location = re.search(r"```nginx\n(.*?)```", (ROOT / "docs/operations/proxies.md").read_text(), re.DOTALL)[1]
    with Nginx(path="/sluice", server=location.replace("http://127.0.0.1:8080", cluster.url)) as started:
        yield started


@pytest.fixture(params=["bare", "under_a_path", "from_the_manual"])
def proxy(request):
    return request.getfixturevalue(request.param)
