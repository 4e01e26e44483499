"""Whatever frees space can run when there is none."""

import json
import os
import random
import shutil
import signal
import subprocess

import pytest
from harness import BUILD, Cluster, Http, Process, free_ports
from lambda_upload import install_lambda, lambda_status
from waiting import wait_for

MIB = 1 << 20
FRAME = random.Random(1).randbytes(MIB // 2)
COPY = """
from sluice_lambda import on_prefix
@on_prefix("cam/in/")
def copy(event, context):
    if not event.deleted:
        context.put("cam/out/" + event.key, bytes(event.value)[:10])
"""


def cluster_on(disk, tmp_path_factory, *options, nodes=1):
    """Node 1 has the small disk."""
    cluster = Cluster(nodes=nodes, sluiced_options=("--segment-bytes", 2 * MIB, "--history-ms-min", 200, *options), directory=tmp_path_factory.mktemp("logs"))
    (cluster.directory / "node1").symlink_to(disk)
    return cluster


def set_pool(cluster, name, **policy):
    response = cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps({"shards": 1, **policy}), Content_Type="application/json")
    assert response.status == 200, response.body


def takes(cluster, key, value=b"x"):
    return cluster.http().put(key, value).status in (200, 201)


def put_frames(cluster, keys):
    for key in keys:
        wait_for(lambda key=key: takes(cluster, key, FRAME), 60, "a put fails")


def install_disabled_lambda(cluster):
    install_lambda(cluster, "copy", COPY)
    cluster.cli("lambda", "disable", "copy")


def leave_free(cluster, disk, mib):
    """Another program takes the rest. The restart ends the node's background writes first."""
    cluster.nodes[1].kill(signal.SIGTERM)
    cluster.nodes[1].start()
    cluster.wait_ready(60)
    wait_for(lambda: len(list(disk.glob("log/segment-*"))) <= 4, 30, "the WAL does not shrink")
    with open(disk / "other", "wb") as other:
        os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(disk).free - mib * MIB)
    wait_for(lambda: cluster.http().put("probe", b"x").status == 507, 30, "the disk is not full")


def test_deletes_lambdas_and_volatile_pools_continue_on_a_full_disk(disk, tmp_path_factory):
    with cluster_on(disk, tmp_path_factory) as cluster:
        client, keys = cluster.http(), [f"cam/in/{number}" for number in range(40)]
        set_pool(cluster, "cam", retention={"count": 1})
        set_pool(cluster, "live", kind="volatile")
        install_disabled_lambda(cluster)
        put_frames(cluster, keys)
        leave_free(cluster, disk, 28)
        assert takes(cluster, "live/frame")
        cluster.cli("lambda", "enable", "copy")
        wait_for(lambda: all(client.get(f"cam/out/{key}").body == FRAME[:10] for key in keys), 60, "the lambda waits for space")
        for key in keys:
            assert client.call("DELETE", f"/v1/objects/{key}").status in (200, 204)
        wait_for(lambda: takes(cluster, "probe"), 60, "no space is freed")
        # A node that accepts writes may leave 64 MiB unreclaimed, so the rest is due only when the disk is full again.
        taken = (disk / "more").write_bytes(bytes(shutil.disk_usage(disk).free - 24 * MIB))
        wait_for(lambda: shutil.disk_usage(disk).free + taken > 40 * MIB, 60, "the rest is not freed")


@pytest.mark.parametrize("limit", [pytest.param("disk", marks=pytest.mark.deep), pytest.param("quota", marks=pytest.mark.long)])
def test_retention_stops_waiting_for_a_lambda_that_waits_for_space(disk, tmp_path_factory, limit):
    with cluster_on(disk, tmp_path_factory) as cluster:
        set_pool(cluster, "cam", retention={"count": 1})
        install_disabled_lambda(cluster)
        put_frames(cluster, ["cam/in/gate"] * 70)
        if limit == "disk":
            leave_free(cluster, disk, 16)
        else:
            assert cluster.http().call("PUT", "/v1/quotas/cam", json.dumps({"bytes": str(30 * MIB)})).status == 200
            wait_for(lambda: cluster.http().put("cam/probe", b"x").status == 507, 30, "the quota is not used up")
        cluster.cli("lambda", "enable", "copy")
        wait_for(lambda: takes(cluster, "cam/in/last"), 90, "no space is freed")
        wait_for(lambda: cluster.http().get("cam/out/cam/in/last").status == 200, 60, "the lambda is stuck", show=lambda: lambda_status(cluster, "copy"))


@pytest.mark.deep
def test_events_that_retention_removed_before_a_restart_count_as_skipped(disk, tmp_path_factory):
    with cluster_on(disk, tmp_path_factory) as cluster:
        set_pool(cluster, "cam", retention={"count": 1})
        set_pool(cluster, "cam/out")
        install_lambda(cluster, "copy", COPY)
        put_frames(cluster, ["cam/in/gate"] * 2)
        wait_for(lambda: cluster.http().get("cam/in/gate", "?version=1").status == 410, 60, "the lambda has no cursor")
        cluster.cli("lambda", "disable", "copy")
        put_frames(cluster, ["cam/in/gate"] * 70)
        leave_free(cluster, disk, 16)
        wait_for(lambda: takes(cluster, "probe"), 90, "no space is freed")
        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.nodes[1].start()
        cluster.wait_ready()
        cluster.cli("lambda", "enable", "copy")
        wait_for(lambda: lambda_status(cluster, "copy")["skipped"] >= 69, 30, "they are not counted", show=lambda: lambda_status(cluster, "copy")["skipped"])


@pytest.mark.deep
def test_retention_stops_waiting_for_a_lambda_at_a_quota_on_part_of_a_pool():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 200)) as cluster:
        set_pool(cluster, "cam", retention={"count": 1})
        install_lambda(cluster, "copy", COPY.replace('"cam/', '"cam/team/'))
        cluster.cli("lambda", "disable", "copy")
        put_frames(cluster, ["cam/team/in/gate"] * 10)
        assert cluster.http().call("PUT", "/v1/quotas/cam/team", json.dumps({"bytes": str(4 * MIB)})).status == 200
        wait_for(lambda: cluster.http().put("cam/team/probe", b"x").status == 507, 30, "the quota is not used up")
        cluster.cli("lambda", "enable", "copy")
        wait_for(lambda: takes(cluster, "cam/team/in/last"), 90, "no space is freed")
        wait_for(lambda: cluster.http().get("cam/team/out/cam/team/in/last").status == 200, 60, "the lambda is stuck")


def test_a_refusal_names_the_hold(disk, tmp_path_factory):
    with cluster_on(disk, tmp_path_factory) as cluster:
        cluster.cli("hold", "put", "audit")
        leave_free(cluster, disk, 20)
        assert b'the hold \\"audit\\"' in cluster.http().put("probe", b"x").body


@pytest.mark.deep
def test_sluice_up_restarts_after_a_flush_without_space(disk, tmp_path_factory, preload):
    subprocess.run(["mount", "-o", "remount,size=400m", disk], check=True)  # a flush comes after 128 MiB of frames
    folder, (port, grpc) = tmp_path_factory.mktemp("logs"), free_ports(2)
    command = [BUILD / "sluice", "up", "--data", disk / "data", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}", "--segment-bytes", 2 * MIB]
    up = Process("up", command, folder / "up.log", {"LD_PRELOAD": preload("failing_files"), "NO_SPACE_FILE": str(folder / "full")}).start()
    acknowledged = []

    def put():
        key = f"frames/{len(acknowledged)}"
        if taken := Http(port).put(key, FRAME[:20_000] * 20).status in (200, 201):
            acknowledged.append(key)
        return taken

    try:
        wait_for(lambda: "Sluice is running" in up.log.read_text() and put(), 60, "it does not start", show=up.log.read_text)
        (folder / "full").touch()
        wait_for(lambda: "had to stop" in up.log.read_text() or (all(put() for _ in range(20)) and False), 60, "no flush fails", show=up.log.read_text)
        (folder / "full").unlink()
        wait_for(lambda: up.log.read_text().count("Sluice is running") > 1 and put(), 60, "it does not restart", show=up.log.read_text)

        up.kill()
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free))
        up.start()
        wait_for(lambda: "trying again" in up.log.read_text(), 30, "it does not wait for space", show=up.log.read_text)
        (disk / "other").unlink()
        wait_for(put, 60, "it does not start", show=up.log.read_text)
        assert all(Http(port).get(key).body == FRAME[:20_000] * 20 for key in acknowledged)
    finally:
        up.kill(signal.SIGTERM)
    assert up.child.returncode == 0


@pytest.mark.deep
def test_the_chunks_of_a_large_object_leave_a_full_disk(disk, tmp_path_factory):
    subprocess.run(["mount", "-o", "remount,size=200m", disk], check=True)
    with cluster_on(disk, tmp_path_factory) as cluster:
        set_pool(cluster, "clips")
        wait_for(lambda: takes(cluster, "clips/long", FRAME * 130), 60, "the upload fails")
        leave_free(cluster, disk, 20)
        cluster.cli("pool", "rm", "clips", "--force")
        wait_for(lambda: shutil.disk_usage(disk).free > 70 * MIB and takes(cluster, "probe"), 90, "the chunks stay")


@pytest.mark.deep
def test_one_large_value_does_not_use_up_the_reserve_of_a_follower(disk, tmp_path_factory):
    with cluster_on(disk, tmp_path_factory, nodes=3) as cluster:
        cluster.wait_for_preferred_leaders()
        key = next(f"clip{number}" for number in range(100) if cluster.leader_of(f"clip{number}") != 1)
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - 70 * MIB))
        wait_for(lambda: int(cluster.status()["nodes"][0]["storage"]["free_bytes"]) <= 70 * MIB)
        assert takes(cluster, key, FRAME * 68)
        wait_for(lambda: cluster.status()["nodes"][0]["storage"]["state"] == "full")
        assert shutil.disk_usage(disk).free > 60 * MIB
        subprocess.run(["mount", "-o", "remount,size=400m", disk], check=True)
        wait_for(lambda: all(replica["lag"] == 0 for shard in cluster.status()["shards"] for replica in shard["replicas"]))
        wait_for(lambda: cluster.status()["nodes"][0]["storage"]["state"] == "ok")


@pytest.mark.deep
def test_a_follower_with_a_small_disk_stays_up_and_recovers_through_retention(disk, tmp_path_factory):
    def healthy():
        status = cluster.status()
        return status["nodes"][0]["storage"]["state"] == "ok" and all(
            each["state"] == "ok" and all(replica.get("lag") == 0 and replica["role"] in ("leader", "follower") for replica in each["replicas"])
            for each in status["shards"])

    with cluster_on(disk, tmp_path_factory, nodes=3) as cluster:
        set_pool(cluster, "cam")
        put_frames(cluster, [f"cam/{number}" for number in range(260)])
        wait_for(lambda: "falls behind" in cluster.nodes[1].log.read_text(), 60, "the follower takes everything")
        set_pool(cluster, "cam", retention={"max_bytes": str(30 * MIB)})
        wait_for(healthy, 90, "the follower does not recover", show=cluster.status)
        assert "the node stops" not in cluster.nodes[1].log.read_text()
        cluster.nodes[2].kill()
        put_frames(cluster, ["cam/after"])
        assert cluster.http().get("cam/259").body == FRAME


@pytest.mark.long
def test_a_node_that_starts_without_any_space_waits_for_it(disk, tmp_path_factory):
    with cluster_on(disk, tmp_path_factory) as cluster:
        node = cluster.nodes[1]
        assert takes(cluster, "kept")
        node.kill(signal.SIGTERM)
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free))
        node.start()
        wait_for(lambda: "No space left" in node.log.read_text(), 30, "the node does not say why it waits")
        (disk / "other").unlink()
        wait_for(lambda: cluster.http().get("kept").body == b"x", 60, "the node does not start")


def test_a_node_survives_a_start_that_takes_the_last_blocks(disk, tmp_path_factory):
    """A write to a mapped hole on a full disk raises SIGBUS."""
    with cluster_on(disk, tmp_path_factory) as cluster:
        node = cluster.nodes[1]
        assert takes(cluster, "kept")
        node.kill(signal.SIGTERM)
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - 16384))
        node.start()
        wait_for(lambda: "No space left" in node.log.read_text() or any(disk.rglob("*.running")), 30, "the node neither starts nor waits")
        (disk / "other").unlink()
        wait_for(lambda: cluster.http().get("kept").body == b"x", 30, "the node does not start")
