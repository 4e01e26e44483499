"""A frame is written once, so the WAL depends on the value files."""

import json
import random
import signal
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Cluster
from lambda_upload import install_lambda
from mixed import LEVEL
from waiting import wait_for

FRAME, COUNT = 100_000, 10
STAGES = """
from sluice_lambda import on_key

@on_key("camera/raw")
def hand_on(event, context):
    context.put("camera/copy", event.value)
    context.put("archive/copy", event.value)
"""


def frame(number):
    return random.Random(number).randbytes(FRAME)


def prepare(cluster, **settings):
    wait_for(lambda: all(f"works at level {LEVEL}" in node.log.read_text() for node in cluster.nodes.values()), 30, "the level stays")
    for pool in ("camera", "archive"):
        assert cluster.http().call("PUT", f"/v1/pools/{pool}", json.dumps({"shards": 1, **settings}), Content_Type="application/json").status == 200


def put_frames(cluster):
    for number in range(1, COUNT + 1):
        assert cluster.http().put("camera/raw", frame(number)).status < 300


def await_frames(cluster, key, numbers=range(1, COUNT + 1)):
    for number in numbers:
        wait_for(lambda number=number: cluster.http().get(key, f"?version={number}").body == frame(number), 60, f"frame {number} of {key} is wrong")


def copies(cluster, node, number):
    """Where a frame is in a node's files."""
    found, sample = [], frame(number)[5000:5032]
    for pattern in ("log/segment-*", "store/*.values", "store/*.blob"):
        for path in (cluster.directory / f"node{node}").glob(pattern):
            data, at = path.read_bytes(), -1
            while (at := data.find(sample, at + 1)) >= 0:
                found.append((path, at))
    return found


def flip(path, at):
    with path.open("r+b") as file:
        file.seek(at)
        [byte] = file.read(1)
        file.seek(at)
        file.write(bytes([byte ^ 1]))


def test_each_replica_keeps_one_copy_of_a_frame_that_is_handed_on():
    with Cluster() as cluster:
        prepare(cluster)
        install_lambda(cluster, "stages", STAGES)
        put_frames(cluster)
        await_frames(cluster, "archive/copy")
        wait_for(lambda: all(copies(cluster, node, COUNT) for node in cluster.nodes), 60, "a replica lags")
        for number, node in cluster.nodes.items():
            node.kill(signal.SIGTERM)
            assert len(copies(cluster, number, COUNT // 2)) == 1


def test_frames_of_any_size_that_share_writes_are_read_back_after_a_crash():
    sizes = [edge + beside for edge in (36 << 10, 700 << 10, 1 << 20, 1900 << 10) for beside in (-1, 0, 1)]
    values = {f"camera/{size}": random.Random(size).randbytes(size) for size in sizes}
    with Cluster(nodes=1) as cluster, ThreadPoolExecutor(len(values)) as pool:
        prepare(cluster)
        assert all(pool.map(lambda key: cluster.http().put(key, values[key]).status < 300, values))
        cluster.nodes[1].kill()
        assert sum(path.stat().st_size for path in cluster.directory.glob("node1/store/*.values")) >= sum(sizes)
        cluster.nodes[1].start()
        for key in values:
            wait_for(lambda key=key: cluster.http().get(key).body == values[key], 60, f"{key} is wrong")


def test_a_shared_frame_leaves_the_disk_with_its_last_key():
    with Cluster(nodes=1) as cluster:
        prepare(cluster)
        install_lambda(cluster, "stages", STAGES)
        put_frames(cluster)
        await_frames(cluster, "archive/copy")
        cluster.cli("lambda", "rm", "stages")
        cluster.cli("pool", "rm", "camera", "--force")
        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.nodes[1].start()
        await_frames(cluster, "archive/copy")
        cluster.cli("pool", "rm", "archive", "--force")
        wait_for(lambda: not copies(cluster, 1, COUNT), 60, "the frame stays on the disk")


@pytest.mark.parametrize("corrupt", [3, COUNT], ids=["earlier", "last"])
def test_a_corrupt_frame_that_only_the_wal_knows_costs_a_single_node_that_frame(corrupt):
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[1]
        prepare(cluster)
        put_frames(cluster)
        node.kill()
        [place] = copies(cluster, 1, corrupt)
        flip(*place)
        node.start()
        await_frames(cluster, "camera/raw", set(range(1, COUNT + 1)) - {corrupt})
        response = cluster.http().get("camera/raw", f"?version={corrupt}", Sluice_Timeout="25s")
        assert response.status == 500 and b"of camera/raw is corrupt" in response.body
        assert "no other replica has it" in node.log.read_text()
        assert cluster.http().put("camera/raw", frame(COUNT + 1)).status == 200
        node.kill(signal.SIGTERM)
        flip(*place)  # as a read error that has passed
        node.start()
        await_frames(cluster, "camera/raw", range(1, COUNT + 2))


@pytest.mark.deep
def test_a_replica_whose_wal_has_lost_a_frame_does_not_vote_until_it_has_it_again():
    with Cluster() as cluster:
        prepare(cluster)
        put_frames(cluster)
        cluster.wait_for_preferred_leaders()
        leader = cluster.leader_of("camera/raw")
        cluster.nodes[leader].kill()
        flip(*copies(cluster, leader, 3)[0])
        cluster.nodes[leader].start()
        wait_for(lambda: "it does not vote" in cluster.nodes[leader].log.read_text(), 60, "the replica keeps its vote")
        wait_for(lambda: cluster.leader_of("camera/raw") == leader, 60, "it does not lead again")
        assert copies(cluster, leader, 3)
        await_frames(cluster, "camera/raw")


@pytest.mark.deep
def test_a_forced_recovery_revives_a_shard_whose_survivor_has_lost_a_frame():
    with Cluster() as cluster:
        prepare(cluster)
        cluster.wait_for_preferred_leaders()
        put_frames(cluster)
        survivor = cluster.leader_of("camera/raw")
        for node in cluster.nodes.values():
            node.kill()
        flip(*copies(cluster, survivor, 3)[0])
        cluster.nodes[survivor].start()
        wait_for(lambda: cluster.cli("cluster", "recover", "--keep", survivor, "--yes", status=None).returncode == 0, 60, "the recovery fails")
        for _ in range(2):
            await_frames(cluster, "camera/raw", set(range(1, COUNT + 1)) - {3})
            wait_for(lambda: cluster.http().put("camera/other", b"x").status < 300, 30, "the shard takes no writes")
            cluster.nodes[survivor].kill()
            cluster.nodes[survivor].start()


@pytest.mark.deep
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.long_variants("1")
def test_a_missing_file_costs_the_only_replica_its_values_alone(nodes):
    with Cluster(nodes=nodes) as cluster:
        prepare(cluster, replicas=1)
        put_frames(cluster)
        holder = cluster.leader_of("camera/raw")
        node = cluster.nodes[holder]
        node.kill()
        copies(cluster, holder, 1)[0][0].unlink()
        for number in COUNT + 1, COUNT + 2:  # first only the WAL knows the lost values, then the index
            node.start()
            wait_for(lambda number=number: cluster.http().put("camera/raw", frame(number), Idempotency_Key=f"k{number}").status == 200, 30, "the shard takes no writes")
            assert b"version 3 of camera/raw is corrupt" in cluster.http().get("camera/raw", "?version=3", Sluice_Timeout="25s").body
            node.kill(signal.SIGTERM)
        node.start()
        await_frames(cluster, "camera/raw", [COUNT + 1, COUNT + 2])
        assert "is missing, and values are lost" in node.log.read_text()
        cluster.cli("pool", "rm", "camera", "--force")
        wait_for(lambda: not list(cluster.directory.glob(f"node{holder}/store/*.values")), 30, "the node frees no space")


@pytest.mark.deep
@pytest.mark.parametrize("nodes", [1, 3])
def test_each_user_of_a_corrupt_extent_is_reported_or_repaired(nodes):
    with Cluster(nodes=nodes) as cluster:
        prepare(cluster)
        install_lambda(cluster, "stages", STAGES)
        put_frames(cluster)
        await_frames(cluster, "archive/copy")
        cluster.wait_for_preferred_leaders()
        keys = ["camera/raw", "camera/copy", "archive/copy"]
        leaders = {key: cluster.leader_of(key) for key in keys}
        for number in set(leaders.values()):
            cluster.nodes[number].kill(signal.SIGTERM)
            [place] = copies(cluster, number, 3)
            flip(*place)
            cluster.nodes[number].start()
        for key, leader in leaders.items():
            wait_for(lambda key=key, leader=leader: cluster.leader_of(key) == leader, 60, "the node does not lead again")
            await_frames(cluster, key, [2, 4])
            body = cluster.http().get(key, "?version=3", Sluice_Timeout="25s").body
            if nodes == 1:
                assert f"version 3 of {key} is corrupt".encode() in body
            else:
                assert body == frame(3) and len(copies(cluster, leader, 3)) == 1
