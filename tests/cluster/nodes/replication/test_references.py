"""Frames that lambdas hand on cross each link once, and so do large writes that are staged."""

import collections
import random
import re
import subprocess

import pytest
from harness import BUILD, Cluster
from lambda_upload import install_lambda
from mixed import LEVEL, Mixed
from stream_kit import make_pool
from waiting import wait_for

STAGES = """
from sluice_lambda import on_prefix

@on_prefix("raw/0/")
def within_the_shard(event, context):
    context.put(event.key.replace("raw/0/", "raw/1/"), event.value)

@on_prefix("raw/1/")
def to_other_leaders(event, context):
    context.put(event.key.replace("raw/1/", "kept/a/"), event.value)
    context.put(event.key.replace("raw/1/", "kept/b/"), event.value)
"""
COPIES = ("raw/0", "raw/1", "kept/a", "kept/b")


def install_pipeline(cluster):
    make_pool(cluster, "raw", kind="volatile", shards=1)
    make_pool(cluster, "kept", kind="persistent", shards=3)
    install_lambda(cluster, "stages", STAGES)


def send_frames(cluster, name, count):
    """Returns the frames by name, once all their copies exist. Small puts make the leader stage the larger frames."""
    client, frames = cluster.http(), {}
    for number in range(count):
        key = f"{name}{number}"
        frames[key] = random.Random(key).randbytes((20_001, 100_000, 600_003)[number % 3])
        assert client.put("raw/reading", b"21.5").status < 300
        assert client.put(f"raw/0/{key}", frames[key]).status == 201
        wait_for(lambda key=key: client.get(f"kept/b/{key}").status == 200, 60, "a frame is not handed on")
    return frames


def check_frames(cluster, frames):
    client = cluster.http()
    for key, frame in frames.items():
        for copy in COPIES:
            assert client.get(f"{copy}/{key}", Sluice_Timeout="20s").body == frame, f"{copy}/{key}"


def bytes_between_nodes(cluster):
    """What the kernel has counted for each pair of nodes, in both directions and on all their connections."""
    nodes = {str(process.child.pid): number for number, process in cluster.nodes.items()}
    ports = [address.rpartition(":")[2] for address in cluster.addresses.values()]
    listing = subprocess.check_output(["ss", "-HOtinp", " or ".join(f"sport = :{port} or dport = :{port}" for port in ports)], text=True)
    ends = {(own, far): (nodes[pid], int(received))
            for own, far, pid, received in re.findall(r":(\d+) +\S+:(\d+) .*?pid=(\d+).*bytes_received:(\d+)", listing) if pid in nodes}
    counts = collections.Counter()
    for (own, far), (node, received) in ends.items():
        if (far, own) in ends and ends[far, own][0] != node:
            counts[frozenset((node, ends[far, own][0]))] += received
    return counts


def test_a_frame_with_four_copies_crosses_each_link_once():
    with Cluster(nodes=3, fabric="tcp") as cluster:
        install_pipeline(cluster)
        cluster.wait_for_preferred_leaders()
        send_frames(cluster, "warm", 3)
        before = bytes_between_nodes(cluster)
        frames = send_frames(cluster, "frame", 30)
        total = sum(map(len, frames.values()))
        between_followers, *from_leader = sorted(count / total for count in (bytes_between_nodes(cluster) - before).values())
        # A node that is descheduled for long can be sent a frame again.
        assert between_followers < 0.5 and len(from_leader) == 2 and all(0.5 < each < 1.5 for each in from_leader), (between_followers, from_leader)
        cluster.nodes[cluster.leader_of("raw/reading")].kill()
        check_frames(cluster, frames)


@pytest.mark.deep
def test_a_restarted_node_gets_the_frames_whose_sources_it_lost():
    with Mixed(fabric="shm") as cluster:
        install_pipeline(cluster)
        frames = send_frames(cluster, "before", 3)
        cluster.nodes[3].kill()
        frames |= send_frames(cluster, "without", 6)
        cluster.nodes[3].start()
        frames |= send_frames(cluster, "after", 3)
        wait_for(lambda: cluster.whole() and not any(replica.get("lag") for shard in cluster.status()["shards"] for replica in shard["replicas"]),
                 60, "node 3 does not catch up")
        check_frames(cluster, frames)


def test_frames_flow_through_a_rolling_upgrade(released_7):
    with Mixed(nodes_from=released_7, fabric="tcp") as cluster:
        make_pool(cluster, "raw", kind="persistent", shards=3)
        install_lambda(cluster, "stages", STAGES)
        frames = {}
        for node in cluster.nodes:
            cluster.replace(node, BUILD / "sluiced", LEVEL)
            frames |= send_frames(cluster, f"node{node}-", 6)
        cluster.wait_level(LEVEL)
        check_frames(cluster, frames | send_frames(cluster, "upgraded", 6))
        assert not any(re.search("unknown kind|was dropped", cluster.log(node)) for node in cluster.nodes)
