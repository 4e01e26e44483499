"""A lambda has stopped on all nodes when the request that disables or removes it returns."""

import signal
import threading

import pytest
from harness import Cluster
from lambda_upload import install_lambda, lambda_status
from reads_kit import act, fresh_name

SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def nothing(event, context):
    pass
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running


def states(cluster, name):
    return [node["state"] for node in lambda_status(cluster, name)["nodes"]]


def running_lambda(cluster):
    """Its name, and a node that does not lead the map group."""
    name = fresh_name()
    install_lambda(cluster, name, SOURCE)
    cluster.wait_for(lambda: states(cluster, name) == ["active"] * 3, 60, "it does not start")
    leader = cluster.status()["map_group"]["leader"]
    return name, cluster.nodes[leader % 3 + 1]


@pytest.mark.deep
@pytest.mark.parametrize("method, action", [("POST", "/disable"), ("DELETE", "")], ids=["disable", "remove"])
def test_the_request_waits_for_a_node_that_lags(cluster, method, action):
    name, node = running_lambda(cluster)
    resumed = threading.Event()
    timer = threading.Timer(0.4, lambda: (resumed.set(), node.child.send_signal(signal.SIGCONT)))
    node.child.send_signal(signal.SIGSTOP)
    timer.start()
    try:
        assert cluster.http().call(method, f"/v1/lambdas/{name}{action}").status == 200
        assert resumed.is_set() and (method == "DELETE" or states(cluster, name) == ["disabled"] * 3)
    finally:
        timer.join()


@pytest.mark.deep
def test_a_node_that_does_not_respond_does_not_fail_it(cluster):
    name, node = running_lambda(cluster)
    node.child.send_signal(signal.SIGSTOP)
    try:
        act(cluster, name, "disable")
    finally:
        node.child.send_signal(signal.SIGCONT)
    cluster.wait_for(lambda: states(cluster, name) == ["disabled"] * 3, 60, "the node keeps it")
