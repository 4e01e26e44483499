"""Chunks stay exactly as long as an upload, a version, a hold or a running read needs them."""

import contextlib
import http.client
import json
import shutil
import socket
import subprocess

import pytest
from farm import install, module
from harness import Cluster, Empty
from lambda_upload import install_lambda, lambda_status
from large_kit import CHUNK, MIB, SIZE, append, begin, commit, content, hurry, same, stored, uploads
from sluice_cli import start_cli

pytestmark = pytest.mark.deep
VALUE = content(1)
OPEN = 1


def put(cluster, key, value=VALUE, status=201, **headers):
    """Returns the ID of the upload."""
    client = cluster.http()
    upload = begin(client, key)
    assert commit(client, key, upload, 0, value, **headers).status == status
    return upload


def pool(cluster, prefix, **retention):
    assert cluster.http().call("PUT", f"/v1/pools/{prefix}", json.dumps({"shards": 1, "retention": retention})).status == 200


def reading(cluster, key):
    connection = http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=30)
    connection.request("GET", f"/v1/objects/{key}")
    return connection.getresponse()


def test_only_the_chunks_that_no_version_has_are_collected():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as cluster:
        client = cluster.http()
        pool(cluster, "counted", count=1)
        pool(cluster, "sized", bytes=str(SIZE // 2))
        pool(cluster, "removed")
        superseded, held = put(cluster, "history"), put(cluster, "counted/held")
        hold = client.call("PUT", "/v1/holds/h").json
        for key in "counted/dropped", "sized/a", "removed/a":
            put(cluster, key)
        put(cluster, "history", status=412, If_None_Match="*")
        abandoned = begin(client, "abandoned")
        assert append(client, "abandoned", abandoned, 0, VALUE[:CHUNK]).status == 200
        with socket.create_connection(("127.0.0.1", cluster.http_port), 30) as raw:
            raw.sendall(f"PUT /v1/objects/broken HTTP/1.1\r\nHost: localhost\r\nContent-Length: {SIZE}\r\n\r\n".encode() + VALUE[:10 * CHUNK])
        stalled = reading(cluster, "counted/dropped")
        for key in "history", "counted/held", "counted/dropped", "sized/a", "counted/held":
            assert client.put(key, b"small").status == 200
        assert client.call("DELETE", "/v1/pools/removed?force=true").status == 200
        cluster.wait_for(lambda: client.call("HEAD", "/v1/objects/sized/a?version=1").status == 410, 30, "the byte limit does not count the real size")

        hurry(cluster)
        cluster.wait_for(lambda: uploads(cluster) <= {superseded, held}, 60, "garbage is left")
        assert len(stored(cluster)) == 2 * (1 + 18)
        assert [commit(client, "abandoned", abandoned, CHUNK).status, client.get("broken").status] == [404, 404]
        for key, query in ("history", "?version=1"), ("counted/held", f"?at={hold['at_ns']}"):
            assert same(client.get(key, query).body, VALUE)
        with pytest.raises((http.client.IncompleteRead, ConnectionResetError)):
            stalled.read()
        assert client.call("DELETE", "/v1/holds/h").status == 200
        cluster.wait_for(lambda: uploads(cluster) == {superseded}, 60, "the hold's version is left")


def test_a_running_read_renews_a_version_that_retention_has_removed():
    value = content(2, 100 * MIB)
    with Cluster(nodes=1, sluiced_options=("--upload-keep-ms", 16_000, "--history-ms-min", 100)) as cluster:
        client = cluster.http()
        pool(cluster, "counted", count=1)
        upload = put(cluster, "counted/read", value)
        answer, record = reading(cluster, "counted/read"), f"_sluice/large-{upload[:8]}/u/{upload}"
        assert client.put("counted/read", b"small").status == 200
        cluster.wait_for(lambda: client.get(record).body[1] == OPEN, 50, "the collector does not notice")
        noticed = client.get(record).headers["Sluice-Time"]
        assert same(answer.read(), value)
        cluster.wait_for(lambda: (now := client.get(record)).body[1] == OPEN and now.headers["Sluice-Time"] > noticed, 30, "the expiry does not restart")


@pytest.mark.parametrize("nodes", [1, pytest.param(3, id="one of three disks is full", marks=pytest.mark.long)])
@pytest.mark.long
def test_a_slow_backup_keeps_the_chunks_that_it_has_yet_to_read(nodes, tmp_path):
    if nodes == 3 and (usage := shutil.disk_usage(tmp_path)).free > 0.89 * usage.total:
        pytest.skip("the disk is too empty for --free-percent to call it full")
    with Cluster(nodes=nodes, sluiced_options=("--history-ms-min", 100)) as cluster, Empty(nodes=1) as target:
        client = cluster.http()
        pool(cluster, "counted", count=1)
        first, pinned = put(cluster, "first"), put(cluster, "counted/clip")
        with start_cli("backup", "--no-history", "-", url=cluster.url, stdout=subprocess.PIPE) as backup:
            assert backup.stdout.peek(1)
            assert client.put("counted/clip", b"small").status == 200
            later = put(cluster, "counted/clip", status=200)
            assert client.put("counted/clip", b"small").status == 200
            if nodes == 3:
                cluster.nodes[3].command += ["--free-percent", "90"]
            hurry(cluster)
            cluster.wait_for(lambda: later not in uploads(cluster), 60, "a version that no backup needs stays")
            assert uploads(cluster) == {first, pinned}
            target.cli("restore", "-", input=backup.stdout.read())
        assert same(target.http().get("counted/clip").body, VALUE)
        cluster.wait_for(lambda: uploads(cluster) == {first}, 60, "the finished backup still keeps its version")


def test_collected_chunks_are_not_counted_as_events_that_a_lambda_skipped():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as cluster:
        install(cluster)
        assert append(cluster.http(), "abandoned", begin(cluster.http(), "abandoned"), 0, content(3, 24 * CHUNK)).status == 200
        cluster.wait_for(lambda: cluster.http().get(stored(cluster)[-1], "?version=1").status == 410, 30, "retention does not pass the first chunk")
        cluster.cli("lambda", "disable", "hello")
        hurry(cluster)
        cluster.wait_for(lambda: " freed " in cluster.nodes[1].log.read_text(), 60, "the chunks stay")
        hurry(cluster)  # the leader forgets its exact count
        cluster.cli("lambda", "enable", "hello")
        cluster.http().put("hello/cow", b"cow")
        cluster.wait_for(lambda: cluster.http().get("greetings/cow").status == 200, 30, "the lambda does not run")
        install_lambda(cluster, "again", module("hello"), **{"from": "2020-01-01T00:00:00Z"})
        cluster.wait_for(lambda: lambda_status(cluster, "again")["backfill"]["finished"], 30, "the backfill waits for the pool of chunks")
        assert lambda_status(cluster, "again")["backfill"]["gap"] is None
        assert lambda_status(cluster, "hello")["skipped"] == 0
        chunk_shards = {each["id"] for each in cluster.status()["shards"] if each["pool"].startswith("_sluice/large")}
        assert chunk_shards and not chunk_shards & {each["shard"] for each in lambda_status(cluster, "hello")["cursors"]}


def test_a_plain_put_whose_body_paused_too_long_can_be_retried():
    with Cluster(nodes=1) as cluster:
        before_append, before_commit = (http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=30) for _ in range(2))
        before_append.request("PUT", "/v1/objects/paused", VALUE[:-1], {"Content-Length": SIZE})
        whole = VALUE[:SIZE - SIZE % CHUNK]
        before_commit.request("PUT", "/v1/objects/paused", b"%x\r\n%s\r\n" % (len(whole), whole), {"Transfer-Encoding": "chunked"})
        cluster.wait_for(lambda: len(stored(cluster)) == 2 * (1 + SIZE // CHUNK), 30, "the whole chunks are not stored")
        hurry(cluster)
        cluster.wait_for(lambda: not uploads(cluster), 30, "the upload does not expire")
        for connection, rest in ((before_append, VALUE[-1:]), (before_commit, b"0\r\n\r\n")):
            connection.send(rest)
            response = connection.getresponse()
            assert response.status == 503 and b"--upload-keep-ms" in response.read()


def test_the_disk_space_of_expired_evicted_and_purged_objects_returns():
    def disk_bytes():
        total = 0
        for path in (cluster.directory / "node1").rglob("*"):
            with contextlib.suppress(FileNotFoundError):
                total += path.stat().st_blocks * 512
        return total

    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100, "--segment-bytes", 4 * MIB)) as cluster:
        client = cluster.http()
        pool(cluster, "brief", ttl="200ms")
        pool(cluster, "full", max_bytes="1MB")
        for key in "brief/a", "full/a", "purged/a":
            put(cluster, key)
        assert client.put("full/b", b"small").status == 201
        assert client.call("POST", "/v1/purge/purged/a").status == 200
        assert disk_bytes() > 3 * SIZE

        hurry(cluster)
        cluster.wait_for(lambda: stored(cluster) == [], 60, "chunks are left")
        # Up to 64 MiB may stay unreclaimed, beside the write-ahead log.
        cluster.wait_for(lambda: disk_bytes() < 2 * SIZE, 60, "the disk space does not return")
        assert client.get("full/b").body == b"small"


def test_a_restart_does_not_forget_the_size_of_a_superseded_object():
    with Cluster(nodes=1) as cluster:  # the default minimum history keeps the version until the restart
        client = cluster.http()
        pool(cluster, "sized", bytes="1MB")
        put(cluster, "sized/large")
        for key in "sized/small", "sized/small", "sized/large":  # the large one goes right after the shard's first sample
            assert client.put(key, b"small").status < 300
        cluster.nodes[1].command += ["--history-ms-min", "100"]
        hurry(cluster)
        cluster.wait_for(lambda: client.call("HEAD", "/v1/objects/sized/large?version=1").status == 410, 30, "the version stays")


def test_a_restart_within_the_minimum_history_does_not_keep_an_evicted_object():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 16_000)) as cluster:
        client = cluster.http()
        pool(cluster, "full", max_bytes="1MB")
        put(cluster, "full/a")
        assert client.put("full/b", b"small").status == 201
        cluster.wait_for(lambda: client.call("HEAD", "/v1/objects/full/a").status == 404, 30, "the object is not evicted")
        # Retention now has a cutoff, which the minimum history holds before the eviction.
        cluster.wait_for(lambda: client.call("GET", "/v1/objects?prefix=full/&at=1").status == 410, 30, "retention does not start")
        cluster.nodes[1].command += ["--history-ms-min", "100"]
        hurry(cluster)
        cluster.wait_for(lambda: client.call("HEAD", "/v1/objects/full/a?version=1").status == 410, 30, "the version stays")
        cluster.wait_for(lambda: stored(cluster) == [], 60, "chunks are left")
