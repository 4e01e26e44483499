"""Backups hold the chunks of their large versions, and restores bring them back."""

import json
import struct

import pytest
from harness import Cluster, Empty
from large_kit import MIB, content, hurry, run, same, stored, uploads
from relay import Relay
from sluice_cli import AS_COPY, run_cli

pytestmark = pytest.mark.deep
FIRST, SECOND = content(1), content(2, 72 * MIB)
RECORDS, MARK, CHUNK_BLOCK = 2, 3, 6
ONCE = pytest.mark.parametrize("source", [(AS_COPY,)], ids=["copy"], indirect=True)


def blocks(stream):
    """The kind and the bytes of each."""
    at = 0
    while at < len(stream):
        end = at + 64 + struct.unpack_from("<I", stream, at + 32)[0]
        yield struct.unpack_from("<H", stream, at + 6)[0], stream[at:end]
        at = end


def payload(some):
    return b"".join(block[64:] for kind, block in some if kind != MARK)


@pytest.fixture(scope="module", params=[(), (AS_COPY,)], ids=["image", "copy"])
def source(request, tmp_path_factory):
    """A full backup, whose download broke twice, and an incremental one."""
    folder = tmp_path_factory.mktemp("backups")
    with Cluster(nodes=1) as cluster:
        http = cluster.http()
        assert http.call("PUT", "/v1/pools/m", json.dumps({"shards": 1})).status == 200
        for key, value in ("a", b"before"), ("m/model", FIRST), ("z", b"after"):
            assert http.put(key, value, Content_Type="model/onnx").status == 201
        with Relay(cluster.url) as relay:
            relay.allowances = [20 * MIB, 20 * MIB]
            done = run_cli("backup", *request.param, folder, url=relay.url, status=None, text=False)
            assert done.returncode == 0, done.stderr
            assert not relay.allowances
            assert relay.received < len(FIRST) + 30 * MIB
        between = http.put("mark", b"").json["time_ns"]
        assert http.put("m/model", SECOND).status == 200
        run(cluster, "backup", "--since", folder, folder)
        run(cluster, "backup", "--verify", folder)
        yield cluster, folder, between


def test_a_chain_restores_every_version_and_the_collector_leaves_them(source):
    with Empty(nodes=1) as target:
        http = target.http()
        assert http.call("PUT", "/v1/pools/m", json.dumps({"shards": 2, "replicas": 5})).status == 200
        run(target, "restore", "--at", source[2], source[1])
        assert len(stored(target)) == 1 + 18
        run(target, "restore", "--timeout", 8, source[1])
        restored = uploads(target)
        assert http.put("a", FIRST, If_None_Match="*", Sluice_Processing_Timeout="8s").status == 412  # garbage that is due after them
        hurry(target)
        target.wait_for(lambda: uploads(target) <= restored, 60, "the garbage is left")
        first, second = http.get("m/model", "?version=1"), http.get("m/model")
        assert same((first.body, second.body), (FIRST, SECOND))
        assert (first.headers["Content-Type"], http.get("a").body, http.get("z").body) == ("model/onnx", b"before", b"after")
        assert [upload[0] for upload in uploads(target)] == ["5", "5"]


@ONCE
def test_a_stream_continues_from_each_mark(source):
    http = source[0].http()
    whole = list(blocks(http.call("GET", "/v1/backup?image=false").body))
    marks = [i for i, (kind, _) in enumerate(whole) if kind == MARK]
    assert [kind for kind, _ in whole].count(CHUNK_BLOCK) == 18 + 18
    for i in marks[18:22] + marks[-3:]:
        rest = http.call("GET", f"/v1/backup?cursor={whole[i][1][64:].decode()}").body
        assert same(payload(blocks(rest)), payload(whole[i + 1:]))


@ONCE
def test_a_version_is_not_restored_without_its_chunks(source):
    records = [block for kind, block in blocks(source[0].http().call("GET", "/v1/backup?image=false").body) if kind == RECORDS and b"m/model" in block]
    with Empty(nodes=1) as target:
        answer = target.http().call("POST", "/v1/restore", records[0])
        assert (answer.status, target.http().get("m/model").status) == (409, 404)
        assert "chunks of version 1 of m/model are missing" in answer.json["detail"]


@ONCE
def test_a_replay_copies_large_values(source):
    run(source[0], "replay", "m/", "--prefix-to", "copy/", "--speed", "max")
    assert same([source[0].http().get("copy/model", f"?version={number}").body for number in (1, 2)], [FIRST, SECOND])
