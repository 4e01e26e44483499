"""A node's /readyz waits for its replicas, and for the gateways that reach its peers."""

import signal

import pytest
from accidents import Site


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
