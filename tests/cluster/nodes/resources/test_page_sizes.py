"""Nodes, gateways and sandboxed lambdas work with pages of 4, 16 and 64 KiB."""

import os

import pytest
from harness import Cluster


def round_trips(cluster):
    """Enough bytes to wrap every ring several times, and one value in a buffer that is mapped by itself."""
    client = cluster.http()
    for number, size in enumerate([0, 1, 4095, 70_001] + [300_007] * 16 + [5_000_003]):
        value = os.urandom(size)
        assert client.put(f"pages/{number}", value).status == 201
        assert client.get(f"pages/{number}").body == value


def assert_aligned(cluster):
    for process in [*cluster.nodes.values(), cluster.gateway]:
        assert "misaligned" not in process.log.read_text(errors="replace")


@pytest.mark.parametrize("page", [16384, 65536])
def test_shm_links_and_sandboxed_lambdas(preload, upload_hello, page):
    cluster = Cluster(nodes=1)
    for process in [*cluster.nodes.values(), cluster.gateway]:
        process.env = {"LD_PRELOAD": preload("large_pages"), "PAGE_BYTES": str(page)}
    with cluster:
        round_trips(cluster)
        client = cluster.http()
        upload_hello(cluster, "process")
        for name, value in (("large", b"x" * (2 << 20)), ("small", b"cow")):  # the large one makes the node trim the channel
            assert client.put(f"hello/{name}", value).status == 201
            cluster.wait_for(lambda key=f"greetings/{name}": client.get(key).status == 200, 20, "no greeting")
        assert_aligned(cluster)


def test_machines_with_different_pages_form_one_cluster(preload):
    cluster = Cluster(fabric="tcp")
    for node, page in zip(cluster.nodes.values(), (4096, 16384, 65536), strict=True):
        node.env = {"LD_PRELOAD": preload("large_pages"), "PAGE_BYTES": str(page)}
    with cluster:
        round_trips(cluster)
        assert_aligned(cluster)


@pytest.mark.parametrize("old", ["node", "gateway"])
def test_rings_are_shared_with_the_released_programs(released_7, old):
    cluster = Cluster(nodes=1)
    process = cluster.gateway if old == "gateway" else cluster.nodes[1]
    process.command[0] = str(released_7 / os.path.basename(process.command[0]))
    with cluster:
        round_trips(cluster)
