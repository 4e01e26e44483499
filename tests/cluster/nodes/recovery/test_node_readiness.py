"""A node's /readyz waits for its replicas, and for the gateways that reach its peers."""

import signal
import time

import pytest
from accidents import Site
from harness import Http, Process, free_ports


def test_a_restarted_node_is_not_ready_until_the_gateway_has_reached_it():
    with Site() as site:
        site.until_caught_up()  # the gateway has asked every node
        site.gateway.kill(signal.SIGSTOP)
        try:
            site.halt(3)
            site.resume(3)
            site.until(lambda: b"a gateway or client" in site.readiness(3).body, "node 3 does not wait for the gateway")
            assert site.readiness(3).status == 503
        finally:
            site.gateway.kill(signal.SIGCONT)
        site.until_ready(3)
        assert "ready, although" not in site.log(3)


@pytest.fixture
def unreached():
    """A site whose gateway has not reached the restarted node 3, and a function that returns the shards' leaders."""
    with Site(options=["--root-shards", 24]) as site:
        site.until_caught_up()
        port, grpc_port = free_ports(2)
        command = [site.gateway.command[0], "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc_port}"]
        observer = Process("observer", [*command, "--nodes", ",".join(site.addresses.values())], site.directory / "observer.log")

        def leaders():
            return {shard["leader"] for shard in Http(port).call("GET", "/v1/cluster").json["shards"]}

        observer.start()
        site.gateway.kill(signal.SIGSTOP)
        try:
            site.halt(3)
            site.until(lambda: leaders() <= {1, 2}, "the other nodes do not take over")
            site.resume(3)
            yield site, leaders
        finally:
            site.gateway.kill(signal.SIGCONT)
            observer.kill()


@pytest.mark.deep
def test_a_restarted_node_gets_no_leadership_until_the_gateway_has_reached_it(unreached):
    site, leaders = unreached
    time.sleep(7)  # leadership normally returns after 3 s
    assert 3 not in leaders()
    site.gateway.kill(signal.SIGCONT)
    site.until(lambda: 3 in leaders(), "leadership does not return")


@pytest.mark.deep
@pytest.mark.alone  # the node stands after all if no other has won within about a second
def test_a_node_that_the_gateway_has_reached_takes_over_from_a_dead_leader(unreached):
    site, leaders = unreached
    site.until(lambda: b"a gateway or client" in site.readiness(3).body, "node 3 does not catch up")
    gone = min(leaders())
    site.halt(gone)
    site.until(lambda: leaders() <= {1, 2, 3} - {gone}, "no node takes over")
    assert 3 not in leaders()


@pytest.mark.deep
def test_a_node_is_ready_only_with_everything_that_was_written_before():
    with Site() as site:
        site.halt(3)
        for i in range(200):
            site.until(lambda i=i: site.http().put(f"big/{i}", bytes(200_000)).status in (200, 201), "a put failed")
        site.fill(b"last")
        site.resume(3)
        site.until_ready(3)
        site.halt(1, 2)
        site.until_read(b"last", query="?consistency=stable")
