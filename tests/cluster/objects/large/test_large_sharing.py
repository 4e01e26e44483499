"""Copies of large objects and appends to them share chunks, which stay exactly as long as a version needs them."""

import concurrent.futures
import contextlib
import http.client
import json
import random
import threading
import uuid

import pytest
from harness import Cluster, Empty
from large_kit import CHUNK, MIB, SIZE, Gateway, begin, commit, content, hurry, run, same, stored, uploads

pytestmark = pytest.mark.deep
VALUE = content(1)
WHOLE = SIZE // CHUNK


def add(client, key, body, **headers):
    return client.call("PATCH", f"/v1/objects/{key}", body, Content_Type="application/vnd.sluice.append", **headers)


def copy(client, key, source, **headers):
    return client.call("PUT", f"/v1/objects/{key}?copy={source}", **headers)


def pool(client, prefix, **policy):
    assert client.call("PUT", f"/v1/pools/{prefix}", json.dumps({"shards": 1, **policy})).status == 200


def chunks(cluster):
    return sum("/c/" in key for key in stored(cluster))


def insist(request, *arguments, **headers):
    """Retries under one idempotency key until the store has an answer."""
    key = uuid.uuid4().hex
    for _ in range(100):
        with contextlib.suppress(OSError, http.client.HTTPException):
            answer = request(*arguments, Idempotency_Key=key, **headers)
            if answer.status not in (429, 503, 504):
                assert answer.status < 300 or b"an earlier attempt of this write was applied" in answer.body, answer.body
                return answer
        threading.Event().wait(0.1)
    raise AssertionError("no answer")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as made:
        assert made.http().put("base", VALUE, Content_Type="a/b", Sluice_Labels="a=1").status == 201
        yield made


def test_relabeling_renaming_and_appending_store_no_whole_chunk_again(cluster):
    client, before = cluster.http(), chunks(cluster)
    assert copy(client, "log", "base").json["size"] == SIZE
    assert [add(client, "log", b"", Sluice_Labels=f"mode={mode}").json["labels"] for mode in (1, 2)] == [{"mode": "1"}, {"mode": "2"}]
    assert [add(client, "log", b"line\n").json["size"] for _ in range(70)] == [SIZE + 5 * count for count in range(1, 71)]
    assert copy(client, "log", "log", Content_Type="c/d").status == 200
    assert chunks(cluster) == before + 1
    answer = client.get("log")
    assert same(answer.body, VALUE + b"line\n" * 70) and (answer.headers["Content-Type"], answer.headers["Sluice-Labels"]) == ("c/d", "mode=2")
    assert client.get("log", "?version=5", Range="bytes=-12").body == VALUE[-2:] + b"line\n" * 2


def test_copies_and_old_versions_grow_apart(cluster):
    client, rng = cluster.http(), random.Random(1)
    assert copy(client, "apart/0", "base").status == 201
    tails = {"apart/0": [b""]}
    for step in range(30):
        key = rng.choice(sorted(tails))
        if step % 3 == 2:
            target, version = f"apart/{rng.randrange(3)}", rng.randrange(len(tails[key]))
            assert copy(client, target, f"{key}&copy_version={version + 1}").status < 300
            tails.setdefault(target, []).append(tails[key][version])
        else:
            body = rng.randbytes(rng.choice([0, 1, 999, CHUNK - (SIZE + len(tails[key][-1])) % CHUNK, CHUNK + 7]))
            assert add(client, key, body).status == 200
            tails[key].append(tails[key][-1] + body)
    for key, versions in tails.items():
        for version, tail in enumerate(versions, 1):
            assert same(client.get(key, f"?version={version}", Range=f"bytes={SIZE - CHUNK}-").body, VALUE[-CHUNK:] + tail)


def test_conditions_and_retries(cluster):
    client = cluster.http()
    upload = begin(client, "once")
    assert commit(client, "once", upload, 0, VALUE).status == 201
    assert add(client, "once", b"x", If_Match='"2"').status == 412
    first = add(client, "once", b"x", If_Match='"1"', Idempotency_Key="k")
    assert add(client, "once", b"y").json["version"] == 3
    assert commit(client, "once", upload, SIZE).json["version"] == 1
    assert add(client, "once", b"z", If_Match='"1"', Idempotency_Key="k").status == 422
    moved = copy(client, "twice", "once", Idempotency_Key="k")
    for method, body in ("HEAD", None), ("PUT", b"small"), ("DELETE", None):
        assert client.call(method, "/v1/objects/once", body).status == 200
        for again, wanted in (add(client, "once", b"x", If_Match='"1"', Idempotency_Key="k"), first), (copy(client, "twice", "once", Idempotency_Key="k"), moved):
            assert (again.json, again.headers["Idempotency-Replayed"]) == (wanted.json, "true")
    assert client.get("twice", Range="bytes=-3").body == VALUE[-1:] + b"xy"


def test_the_longest_append_is_conditional_and_replayed_like_any_other(cluster):
    client, body = cluster.http(), VALUE[:64 * MIB]
    assert add(client, "longest", body).status == 404
    assert client.put("longest", b"").status == 201
    for version in 1, 2:
        assert add(client, "longest", body, If_Match='"9"').status == 412
        for _ in range(2):
            answer = add(client, "longest", body, If_Match=f'"{version}"', Idempotency_Key=f"longest-{version}")
            assert (answer.json.get("version"), answer.json.get("size")) == (version + 1, version * len(body)), answer.body
    assert same(client.get("longest").body, body * 2)


def test_a_copy_is_replayed_although_its_source_no_longer_fits(cluster):
    client = cluster.http()
    pool(client, "passing", kind="volatile")
    with Gateway(cluster, "--value-limit", str(MIB)) as low:
        for number, (through, target) in enumerate([(client, "passing/a"), (low.http(), "limited")]):
            assert client.put(f"growing-{number}", b"small").status == 201
            first = copy(through, target, f"growing-{number}", Idempotency_Key="k")
            assert [first.status, copy(client, f"growing-{number}", "base").status] == [201, 200]
            assert copy(through, target, f"growing-{number}", Idempotency_Key="k").json == first.json
            assert copy(through, target, f"growing-{number}", Idempotency_Key="other").status == 413


def test_more_copies_at_once_than_a_link_can_queue(cluster):
    assert cluster.http().put("long", VALUE[:60 * MIB]).status == 201
    with concurrent.futures.ThreadPoolExecutor(6) as threads:
        copies = threads.map(lambda number: insist(copy, cluster.http(), f"long-{number}", "long"), range(6))
        assert [each.json["size"] for each in copies] == [60 * MIB] * 6
    assert "cut off" not in cluster.nodes[1].log.read_text()


def test_limits(cluster):
    client = cluster.http()
    pool(client, "fleeting", kind="volatile")
    assert copy(client, "fleeting/a", "base").status == 413
    assert copy(client, "typed", "base", Content_Type="a/" + "b" * 201).status == 400
    assert client.call("PUT", "/v1/quotas/rationed", json.dumps({"bytes": str(SIZE * 3 // 2)})).status == 200
    cluster.wait_for(lambda: client.call("GET", "/v1/quotas/rationed").json["state"] == "live", 30, "the quota is not live")
    assert copy(client, "rationed/a", "base").status == 201
    cluster.wait_for(lambda: copy(client, "rationed/b", "base").status == 507, 30, "no copy is refused")
    before = stored(cluster)
    assert add(client, "rationed/a", bytes(CHUNK)).status == 507
    assert stored(cluster) == before
    assert client.call("DELETE", "/v1/quotas/rationed").status == 200
    cluster.wait_for(lambda: add(client, "rationed/a", b"taken").status == 200, 30, "the quota stays")
    assert client.get("rationed/a", Range="bytes=-6").body == VALUE[-1:] + b"taken"
    with Gateway(cluster, "--value-limit", str(SIZE + 5)) as low:
        assert [add(low.http(), "rationed/a", body).status for body in (b"", b"x")] == [200, 413]


def test_a_backup_restores_versions_that_shared_an_upload(tmp_path, backup_kind):
    with Cluster(nodes=1) as source:
        client = source.http()
        assert client.put("a", VALUE[:64 * MIB]).status == 201
        assert [add(client, "a", body).status for body in (b"one", b"two", b"three", b"")] == [200] * 4
        run(source, "backup", *backup_kind, tmp_path)
        run(source, "backup", "--verify", tmp_path)
    with Empty(nodes=1) as target:
        run(target, "restore", tmp_path)
        client = target.http()
        assert add(client, "a", b"four").status == 200
        assert [client.get("a", f"?version={version}", Range=f"bytes={64 * MIB}-").body for version in range(2, 6)] == [b"one", b"onetwo", b"onetwothree", b"onetwothree"]
        assert same(client.get("a").body, VALUE[:64 * MIB] + b"onetwothreefour")


@pytest.mark.long
@pytest.mark.long
def test_shared_chunks_stay_until_their_last_version_has_gone():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as cluster:
        client, more = cluster.http(), content(2, 2 * CHUNK)
        pool(client, "brief", retention={"count": 1})
        assert client.put("first", VALUE).status == 201
        assert [copy(client, "second", "first").status, add(client, "second", more).status] == [201, 200]
        assert [copy(client, "brief/held", "second").status, add(client, "second", more).status] == [201, 200]
        assert [copy(client, "kept", "first").status, copy(client, "base", "first", If_Match='"9"').status] == [201, 412]
        for key in "first", "second":
            assert client.call("POST", f"/v1/purge/{key}").status == 200
        hold = client.call("PUT", "/v1/holds/h").json
        assert client.put("brief/held", b"small").status == 200

        hurry(cluster)
        cluster.wait_for(lambda: (len(uploads(cluster)), chunks(cluster)) == (4, WHOLE + 2 + 1 + 1), 60, "garbage is left")
        assert same(client.get("brief/held", f"?at={hold['at_ns']}").body, VALUE + more)
        assert client.call("DELETE", "/v1/holds/h").status == 200
        cluster.wait_for(lambda: (len(uploads(cluster)), chunks(cluster)) == (2, WHOLE + 1), 60, "the held version's chunks are left")
        assert copy(client, "x", "brief/held&copy_version=1").status == 410
        assert same(client.get("kept").body, VALUE)
        assert client.call("POST", "/v1/purge/kept").status == 200
        cluster.wait_for(lambda: stored(cluster) == [], 60, "chunks are left")


@pytest.mark.long
def test_concurrent_appends_and_renames_survive_kills_and_an_eager_collector():
    start, lines = VALUE[:64 * MIB - 100], 40
    with Cluster(nodes=3, sluiced_options=("--history-ms-min", 100, "--upload-keep-ms", 2000)) as cluster:
        client = cluster.http()
        pool(client, "logs", retention={"count": 1})
        pool(client, "single", replicas=1)
        insist(client.put, "logs/a", start)

        def write(writer):
            own = cluster.http()
            for line in range(lines):
                insist(add, own, "logs/a", b"%d %d\n" % (writer, line))
                if writer == 0 and line > lines // 2:
                    insist(add, own, "logs/a", b"", Sluice_Labels=f"line={line}")
                    insist(copy, own, "logs/b", "logs/a")

        def size():
            return int(client.call("HEAD", "/v1/objects/logs/a").headers["Content-Length"]) - len(start)

        with concurrent.futures.ThreadPoolExecutor() as threads:
            writers = [threads.submit(write, writer) for writer in range(4)]
            for number, victim in enumerate([cluster.gateway, *cluster.nodes.values()], 1):
                cluster.wait_for(lambda number=number: any(each.done() for each in writers) or size() > 60 + 130 * number, 120, "the appends stall")
                victim.kill()
                victim.start()
            for each in writers:
                each.result()

        log = insist(client.get, "logs/a").body
        assert same(log[:len(start)], start)
        found = [tuple(map(int, line.split())) for line in log[len(start):].splitlines()]
        assert sorted(found, key=lambda line: line[0]) == [(writer, line) for writer in range(4) for line in range(lines)]
        cluster.wait_for(lambda: chunks(cluster) == 16 + 2, 60, "garbage is left")
        renamed = insist(client.get, "logs/b").body
        assert len(renamed) > 64 * MIB and same(renamed, log[:len(renamed)])

        insist(copy, client, "single/a", "logs/a")
        for key in "logs/a", "logs/b":
            assert client.call("POST", f"/v1/purge/{key}").status == 200
        cluster.wait_for(lambda: {key[:15] for key in stored(cluster)} == {"_sluice/large-1"}, 60, "a pool with one replica shares the chunks of one with three")
        assert same(client.get("single/a").body, log)
