import itertools

import pytest
from mirror_sites import Mirror, Site

numbers = itertools.count()


@pytest.fixture(scope="module")
def two_sites():
    """With so short a history, the nodes keep sweeping all keys that earlier tests have left."""
    with Site("--history-ms-min", "200") as source, Site("--history-ms-min", "200") as target:
        yield source, target
    assert [site.gateway.child.returncode for site in (source, target)] == [0, 0]


@pytest.fixture(params=["to", pytest.param("from", marks=pytest.mark.deep)])
def mirror(two_sites, request):
    """A mirror in each direction, which the test adds."""
    with Mirror(f"m{next(numbers)}", *two_sites, request.param) as made:
        yield made


@pytest.fixture
def push(two_sites):
    with Mirror(f"m{next(numbers)}", *two_sites, "to") as made:
        yield made
