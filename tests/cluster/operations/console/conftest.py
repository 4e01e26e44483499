import functools

import pytest
from browser import LAN_HOST, Browser
from footage import Footage
from harness import Empty


@pytest.fixture(scope="session")
def three_nodes():
    """Each test uses a prefix of its own. A test that stops a node starts its own cluster."""
    with Empty(nodes=3) as cluster:
        yield cluster


@pytest.fixture(scope="session")
def lan():
    """One node, whose gateway also answers to LAN_HOST."""
    cluster = Empty(nodes=1)
    cluster.gateway.command += ["--allow-host", LAN_HOST]
    with cluster:
        yield cluster


@pytest.fixture(scope="session")
def footage(lan):
    return functools.cache(functools.partial(Footage, lan))


@pytest.fixture(scope="session")
def chromium():
    browser = Browser()
    yield browser
    browser.close()


@pytest.fixture
def page(chromium):
    """The browser. The test fails if a script throws or the content security policy refuses something."""
    chromium.resize(1360, 900)
    yield chromium
    chromium.leave()
    assert chromium.errors() == []
