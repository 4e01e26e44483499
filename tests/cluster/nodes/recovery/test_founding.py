"""When empty nodes found a cluster, and when they must not."""

import signal
import subprocess

import pytest
from accidents import Site
from harness import BUILD, Http


def test_with_a_marker_empty_nodes_wait_for_their_cluster(tmp_path):
    marker = tmp_path / "founded"
    with Site(options=["--bootstrap-marker", marker]) as site:
        assert marker.exists()
        site.halt(1)
        site.wipe(2, 3)
        site.resume(2, 3)
        site.until_logged(2, "founding a cluster is forbidden; waiting for node 1")
        assert Http(site.health[2]).call("GET", "/healthz").status == 200
        assert site.readiness(2).status == 503
        site.halt(3, sign=signal.SIGTERM)
        assert site.nodes[3].child.returncode == 0
        assert not (site.data(3) / "node.json").exists()
        site.resume(1)
        site.until_logged(2, "it is rebuilt from replicas")


def test_a_single_empty_node_that_may_not_found_says_so(tmp_path):
    command = [BUILD / "sluiced", "--id=1", "--data", tmp_path, f"--listen=shm:{tmp_path}/s", "--bootstrap=never"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 1
    assert "founding a cluster is forbidden" in done.stderr


@pytest.mark.deep
def test_a_second_cluster_of_the_same_name_never_mixes_with_a_survivor():
    with Site() as site:
        site.fill(b"first")
        first = site.status()["cluster"]
        site.until_caught_up()
        # A follower notes on disk what is committed with the next write.
        site.fill(b"first")
        site.until_caught_up()
        site.halt(1)
        site.wipe(2, 3)
        site.resume(2, 3)
        site.until_ready(2, 3)
        site.resume(1)
        for node in 1, 2:
            site.until_logged(node, "expected cluster")
        # The gateway stays with the cluster that it knew.
        site.until_read(b"first", query="?consistency=stable")
        assert site.status()["cluster"] == first
        site.halt(1)
        site.restart_gateway()
        site.until(lambda: site.status()["cluster"] != first, "the second cluster does not answer")
        site.until_read(404)


@pytest.mark.deep
def test_a_majority_founds_the_cluster_and_a_latecomer_joins_it():
    site = Site()
    try:
        site.resume(1, 3)
        site.gateway.start()
        site.fill(b"early")
        site.resume(2)
        site.until_voting([1, 2, 3])
        site.holds_alone(2, b"early")
    finally:
        site.__exit__(None, None, None)


@pytest.mark.deep
def test_an_empty_node_does_not_join_a_cluster_of_another_name():
    with Site(options=["--cluster-name", "barn"]) as site:
        site.wipe(3)
        site.configure(3, "--cluster-name", "dairy").start()
        site.until_logged(3, "it has another --cluster-name")
        assert not (site.data(3) / "node.json").exists()
