"""On a full disk, removing a pool frees its space and the node takes writes again."""

import base64
import contextlib
import itertools
import json
import os
import random
import shutil
import signal
import subprocess

import pytest
from harness import BUILD, Cluster
from mixed import LEVEL
from waiting import wait_for

MIB = 1 << 20


def small_cluster(disk, tmp_path_factory):
    """Only the data directory is on the small disk."""
    cluster = Cluster(nodes=1, sluiced_options=("--segment-bytes", 8 * MIB), directory=tmp_path_factory.mktemp("logs"))
    (cluster.directory / "node1").symlink_to(disk)
    return cluster


def batch(client, pool, key_bytes, value_bytes, count):
    """Keys and values that do not compress."""
    operations = [{"op": "put", "key": f"{pool}/{os.urandom(key_bytes // 2).hex()}", "data": base64.b64encode(os.urandom(value_bytes)).decode()}
                  for _ in range(count)]
    status = client.call("POST", "/v1/batch", json.dumps({"operations": operations}), Content_Type="application/json").status
    return status, operations[0]


def fill(client, pools, has_stopped=lambda: False, **shape):
    """Writes to the pools in turn until the node refuses. Returns one acknowledged write of each batch."""
    for pool in set(pools):
        assert client.call("PUT", f"/v1/pools/{pool}", '{"shards": 1}', Content_Type="application/json").status in (200, 201)
    written = []
    for pool in itertools.cycle(pools):
        status, operation = batch(client, pool, **shape)
        if status == 507 or (status != 200 and has_stopped()):
            break
        assert status in (200, 429)
        written += [operation] if status == 200 else []
    return written


def remove(client, pool):
    response = client.call("DELETE", f"/v1/pools/{pool}?force=true")
    assert response.status in (200, 204), response.body


def store_bytes(disk):
    return sum(path.stat().st_blocks * 512 for path in (disk / "store").iterdir() if path.suffix in (".sst", ".blob", ".values"))


def assert_freed(cluster, disk, before, written):
    def is_freed():
        for path in (disk / "store").iterdir():
            with contextlib.suppress(FileNotFoundError):
                found = path.stat()
                assert found.st_blocks * 512 < found.st_size + MIB or path.suffix == ".values", f"{path.name} is preallocated"
        return store_bytes(disk) < before * 0.8

    client = cluster.http()
    cluster.wait_for(is_freed, 60, "no space was freed")
    cluster.wait_for(lambda: client.put("kept/again", b"x").status in (200, 201), 60, "the node takes no writes")
    for operation in written:
        if operation["key"].startswith("kept/"):
            assert client.get(operation["key"]).body == base64.b64decode(operation["data"])


TABLES = {"key_bytes": 800, "value_bytes": 8, "count": 200}
BLOBS = {"key_bytes": 16, "value_bytes": 20_000, "count": 20}
VALUE_FILES = {"key_bytes": 16, "value_bytes": 50_000, "count": 1}


@pytest.mark.deep
@pytest.mark.parametrize("shape", [TABLES, BLOBS, VALUE_FILES], ids=["tables", "blobs", "value-files"])
@pytest.mark.long_variants("blobs")
def test_removing_a_pool_frees_a_full_disk(disk, tmp_path_factory, shape):
    with small_cluster(disk, tmp_path_factory) as cluster:
        client = cluster.http()
        # Of values, more stays than fits in the free space. Of tables, what stays must leave room for its own reserve.
        written = fill(client, ["kept", "gone" if shape is TABLES else "kept", "gone"], **shape)
        # The last values may still be in memory.
        before = max(store_bytes(disk), len(written) * shape["count"] * shape["value_bytes"])
        assert before > 20 * MIB
        remove(client, "gone")
        assert_freed(cluster, disk, before, written)
        assert cluster.status()["nodes"][0]["figures"]["background_errors"] == 0


@pytest.mark.deep
@pytest.mark.parametrize("restart", [False, True])
def test_a_removal_without_room_is_retried(disk, tmp_path_factory, restart):
    with small_cluster(disk, tmp_path_factory) as cluster:
        client, node = cluster.http(), cluster.nodes[1]
        written = fill(client, ["kept", "gone"], **TABLES)
        # A start may delete segments of the WAL that the last stop has flushed, and so make room.
        while not (disk / "other").exists() or shutil.disk_usage(disk).free >= 3 * MIB:
            node.kill(signal.SIGTERM)  # so that no flush is under way while the disk fills
            before = store_bytes(disk)
            with open(disk / "other", "ab") as other:  # another program takes the reserve
                os.posix_fallocate(other.fileno(), other.tell(), shutil.disk_usage(disk).free - 2 * MIB)
            starts = node.log.read_text().count("now leads")
            node.start()
            cluster.wait_for(lambda starts=starts: node.log.read_text().count("now leads") > starts, 30, "the node does not start")
        assert client.get(written[0]["key"]).status == 200
        remove(client, "gone")
        cluster.wait_for(lambda: "until there is space to compact" in node.log.read_text(), 30, "the node does not say why nothing is freed")
        assert node.running()
        if restart:
            node.kill(signal.SIGKILL)
        (disk / "other").unlink()
        if restart:
            node.start()
        assert_freed(cluster, disk, before, written)


@pytest.mark.long
def test_a_disk_that_the_released_node_filled_is_freed(disk, tmp_path_factory, released):
    cluster = small_cluster(disk, tmp_path_factory).use(released)
    node = cluster.nodes[1]
    with cluster:
        # That release stops instead of refusing if a flush finds the disk full first.
        written = fill(cluster.http(), ["kept", "gone", "gone", "gone"], lambda: not node.running(), **TABLES)
        node.kill(signal.SIGTERM)
        before = store_bytes(disk)
        cluster.gateway.kill()
        cluster.use(BUILD).start(wait=False)
        cluster.wait_for(lambda: cluster.http().get(written[0]["key"]).status == 200, 30, "the node does not start")
        remove(cluster.http(), "gone")
        subprocess.run(["mount", "-o", "remount,size=150m", disk], check=True)
        assert_freed(cluster, disk, before, written)


def test_a_writer_that_fills_the_disk_within_a_second_is_refused_and_does_not_time_out(disk, tmp_path_factory):
    with small_cluster(disk, tmp_path_factory) as cluster:
        client, value = cluster.http(), os.urandom(MIB)
        responses = (client.put(f"frames/{number}", value) for number in range(120))
        assert next(each.status for each in responses if each.status != 201) == 507


@pytest.mark.deep
@pytest.mark.parametrize("value_bytes", [20_000, 100_000], ids=["blobs", "value-files"])
def test_a_read_only_node_frees_history_that_is_otherwise_too_little(disk, tmp_path_factory, value_bytes):
    cluster = small_cluster(disk, tmp_path_factory)
    cluster.nodes[1].command += ["--history-ms-min", "200"]
    with cluster:
        client = cluster.http()
        assert client.call("PUT", "/v1/pools/frames", '{"shards": 1, "retention": {"age": "1h"}}', Content_Type="application/json").status == 200
        for _ in range(30 * MIB // value_bytes):
            last = os.urandom(value_bytes)
            assert client.put("frames/camera", last).status in (200, 201)
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - 28 * MIB))
        cluster.wait_for(lambda: client.put("probe", b"x").status == 507, 30, "the disk is not full")
        before = store_bytes(disk)
        assert client.call("PUT", "/v1/pools/frames", '{"retention": {"count": 1}}', Content_Type="application/json").status == 200
        assert_freed(cluster, disk, before, [])
        assert client.get("frames/camera").body == last


@pytest.mark.deep
def test_purged_bytes_leave_the_blocks_of_a_full_disk(disk, tmp_path_factory):
    values = [random.Random(number).randbytes(100 if number % 2 else 3000) for number in range(200)]

    def is_stored():
        try:
            stored = b"".join(path.read_bytes() for path in (disk / "store").iterdir())
        except FileNotFoundError:
            return True
        return any(value[40:60] in stored for value in values[::25])

    with small_cluster(disk, tmp_path_factory) as cluster:
        client, node = cluster.http(), cluster.nodes[1]
        cluster.wait_for(lambda: f"works at level {LEVEL}" in node.log.read_text(), 30, "the level stays")
        cluster.cli("pool", "put", "kept", "--shards", 1)
        for number, value in enumerate(values):
            assert client.put(f"kept/{number % 25}", value).status < 300
        node.kill(signal.SIGTERM)
        assert is_stored()
        node.start()
        cluster.wait_ready(60)
        with (disk / "ballast").open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(disk).free - 10 * MIB)
        cluster.wait_for(lambda: client.put("probe", b"x").status == 507, 30, "the disk is not full")
        cluster.cli("purge", "kept/0")

        def compaction_removes_them():
            cluster.cli("pool", "put", "junk", "--shards", 1)
            cluster.cli("pool", "rm", "junk", "--force")
            return not is_stored()

        wait_for(compaction_removes_them, 30, "the purged values stay", interval=1)
        assert [client.get("kept/1", f"?version={number}").body for number in range(1, 9)] == values[1::25]
