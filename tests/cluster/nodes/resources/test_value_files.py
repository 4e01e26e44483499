"""Frames in value files survive kills, are repaired from other replicas, and leave the disk with retention."""

import contextlib
import os
import random
import signal

import pytest
from harness import Cluster
from mixed import LEVEL

FRAME = 200_000


def value_files(cluster, node):
    return list((cluster.directory / f"node{node}" / "store").glob("*.values"))


def disk_bytes(cluster, node):
    total = 0
    for path in value_files(cluster, node):
        with contextlib.suppress(FileNotFoundError):
            total += path.stat().st_blocks * 512
    return total


def frame(number):
    return random.Random(number).randbytes(FRAME)


def create_pool(cluster, settings='{"shards": 1}'):
    cluster.wait_for(lambda: all(f"works at level {LEVEL}" in node.log.read_text() for node in cluster.nodes.values()), 30, "the level stays")
    assert cluster.http().call("PUT", "/v1/pools/camera", settings, Content_Type="application/json").status == 200


def put_frames(cluster, numbers):
    http = cluster.http(60)
    for number in numbers:
        cluster.wait_for(lambda number=number: http.put("camera/gate", frame(number), Idempotency_Key=f"frame-{number}").status in (200, 201), 30, "a put fails")


def assert_frames(cluster, numbers):
    http = cluster.http(60)
    for number in numbers:
        cluster.wait_for(lambda number=number: http.get("camera/gate", f"?version={number}").body == frame(number), 30, f"frame {number} is wrong")


@pytest.mark.deep
def test_kills_lose_no_frame_and_leave_no_second_copy():
    with Cluster(nodes=1) as cluster:
        create_pool(cluster)
        for first in (1, 101, 201):
            put_frames(cluster, range(first, first + 100))
            cluster.nodes[1].kill(signal.SIGKILL)
            cluster.nodes[1].start()
        assert_frames(cluster, range(1, 301))
        cluster.wait_for(lambda: 300 * FRAME <= disk_bytes(cluster, 1) < 310 * FRAME, 30, "the files do not hold each frame once")


@pytest.mark.deep
@pytest.mark.parametrize("missing", [False, True], ids=["garbage", "missing"])
@pytest.mark.long_variants("missing")
def test_the_other_replicas_repair_a_value_file(missing):
    with Cluster() as cluster:
        create_pool(cluster)
        put_frames(cluster, range(1, 21))
        cluster.wait_for_preferred_leaders()
        leader = cluster.leader_of("camera/gate")
        cluster.nodes[leader].kill(signal.SIGTERM)
        [path] = value_files(cluster, leader)
        if missing:
            path.unlink()
        else:
            path.write_bytes(os.urandom(path.stat().st_size))
        cluster.nodes[leader].start()
        if missing:  # nobody has to read a frame for that
            cluster.wait_for(lambda: list(path.parent.parent.glob("store.damaged-*")), 60, "the store is not set aside")
            cluster.wait_for(lambda: disk_bytes(cluster, leader) >= 20 * FRAME, 60, "the node does not get the frames back")
        cluster.wait_for(lambda: cluster.leader_of("camera/gate") == leader, 60, "it does not lead again")
        assert_frames(cluster, range(1, 21))
        assert f"{path.name} is {'missing' if missing else 'corrupt'}" in cluster.nodes[leader].log.read_text()


@pytest.mark.deep
def test_retention_frees_frames_around_an_object_that_stays():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 1000)) as cluster:
        create_pool(cluster, '{"shards": 1, "retention": {"count": 5}}')
        for first in range(1, 801, 100):
            assert cluster.http().put(f"model/{first}", frame(-first)).status == 201
            put_frames(cluster, range(first, first + 100))
        cluster.wait_for(lambda: 0 < disk_bytes(cluster, 1) < 90 << 20, 60, "160 MB of frames stay on the disk")
        cluster.wait_for(lambda: "deleting values freed" in cluster.nodes[1].log.read_text(), 60, "the collection does not end")
        cluster.nodes[1].kill(signal.SIGKILL)
        cluster.nodes[1].start()
        assert_frames(cluster, range(796, 801))
        assert all(cluster.http().get(f"model/{first}").body == frame(-first) for first in range(1, 801, 100))
