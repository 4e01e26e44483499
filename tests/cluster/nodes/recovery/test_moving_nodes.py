"""Nodes restart at new addresses, and a store of `sluice up` grows."""

import signal

import pytest
from accidents import Site, running
from harness import BUILD, Process


def advertised(site):
    return {each["id"]: each["addresses"][0] for each in site.status()["nodes"] if each["reachable"]}


def test_a_node_moves_and_only_it_is_told():
    with Site() as site:
        site.fill(b"old")
        for node in 1, 3:
            site.halt(node, sign=signal.SIGTERM)
            site.move(node)
            site.configure(node).start()
            site.until(lambda: advertised(site) == site.addresses, f"the gateway does not reach node {node}")
            site.until_ready(node)
        site.halt(2)
        site.until_read(b"old")


@pytest.mark.deep
def test_all_nodes_move_at_once_and_one_of_them_had_joined():
    with Site() as site:
        site.move(4)
        site.configure(4, "--join", site.addresses[2]).start()
        site.until_ready(4)
        site.fill(b"old")
        site.halt(1, 2, 3, 4)
        before = dict(site.addresses)
        site.move(3)
        site.move(4)
        site.addresses[1], site.addresses[2] = before[2], before[1]
        for node in 1, 2, 3:
            site.configure(node).start()
        site.configure(4, "--join", site.addresses[3]).start()
        site.restart_gateway()
        site.until(lambda: advertised(site) == site.addresses, "the map does not have the new addresses")
        site.until_read(b"old")
        site.until_ready()


def test_a_store_of_sluice_up_grows_to_three_nodes():
    site = Site(1)

    def up(*more):
        command = [BUILD / "sluice", "up", "--data", site.directory / "up", "--http", f"127.0.0.1:{site.http_port}"]
        return running(Process("up", [*command, "--grpc", f"127.0.0.1:{site.grpc_port}", *more], site.directory / "up.log"))

    def voters():
        return {sum(each["member"] for each in shard["replicas"]) for shard in site.status()["shards"]}

    try:
        with up():
            site.fill(b"old")
        with up("--nodes", 3):
            site.until(lambda: voters() == {3}, "the shards do not have three voters")
            site.until_read(b"old")
        with up("--nodes", 1) as (smaller,):
            assert smaller.child.wait(30) == 1
    finally:
        site.__exit__(None, None, None)


def test_two_clusters_on_one_host_have_their_own_shared_memory_names():
    with Site(1) as first, Site(1) as second:
        assert "goes through a socket" not in first.log(1) + second.log(1)
