"""ETags and cursors of one history are never valid in another."""

import json
import random
import shutil
import subprocess

import pytest
from gateway_tools import Watch
from harness import Empty
from mixed import Released, upgrade
from sluice_cli import run_cli, start_cli


def write_and_keep_tokens(http, prefix):
    """Returns the response to the last put of PREFIX/a, and the URLs of the next pages."""
    http.put(f"{prefix}/b", b"old")
    http.put(f"{prefix}/a", b"older")
    written = http.put(f"{prefix}/a", b"old" * 1000)
    firsts = [f"/v1/objects?prefix={prefix}/&limit=1", f"/v1/history/{prefix}/a?limit=1", f"/v1/history?prefix={prefix}/&limit=1"]
    return written, [f"{first}&cursor={http.call('GET', first).json['cursor']}" for first in firsts]


def assert_pages(http, pages, status, cause=""):
    for page in pages:
        response = http.call("GET", page)
        assert response.status == status and cause in response.json.get("detail", ""), (page, response.body)


def assert_tag_is_stale(cluster, stubs, key, old, cause):
    """`key` has the version number of the response `old` again, with another value."""
    http, tag = cluster.http(), old.headers["ETag"]
    now = http.get(key)
    assert now.headers["Sluice-Version"] == old.headers["Sluice-Version"] and now.headers["ETag"] != tag
    for response in (http.get(key, If_None_Match=tag), http.get(key, If_Range=tag, Range="bytes=1-"), http.get(key, "?since=" + tag.strip('"'))):
        assert (response.status, response.body) == (200, now.body)
    assert http.get(key, If_Match=tag).status == 412
    assert cause in http.put(key, b"x", If_Match=tag).json["detail"]
    assert http.put(key, b"x", If_Match=f'{tag}, "99"').status == 412
    assert http.call("DELETE", f"/v1/objects/{key}", If_Match=tag).status == 412
    assert http.call("POST", "/v1/batch", json.dumps({"operations": [{"op": "put", "key": key, "if_match": tag}]})).status == 412
    client, version, epoch = stubs.Client(f"127.0.0.1:{cluster.grpc_port}"), old.json["version"], old.json.get("epoch", 1)
    with stubs.fails(stubs.CODE.FAILED_PRECONDITION, cause):
        client.put(key, b"x", if_version=version, if_epoch=epoch)
    assert client.get(key, since=version, since_epoch=epoch).data == now.body

    tag = now.headers["ETag"]
    assert http.get(key, If_None_Match=tag).status == 304
    assert http.get(key, If_Range=tag, Range="bytes=1-").status == 206
    assert http.put(key, now.body + b"more", If_Match=tag).status == 200
    assert "Sluice-Since" in http.get(key, "?since=" + tag.strip('"')).headers
    found = client.get(key)
    assert client.put(key, b"x", if_version=found.version, if_epoch=found.epoch).epoch == found.epoch


@pytest.mark.parametrize("pool, made_again", [("remade", True), ("removed", False)])
def test_tokens_of_a_removed_pool_are_refused(shared_store, stubs, pool, made_again):
    http, port = shared_store.http(), shared_store.http_port
    run_cli("pool", "put", pool, "--shards", 2, url=f"http://127.0.0.1:{port}")
    watches = [Watch(port, query) for query in (f"prefix={pool}/", f"key={pool}/b", "prefix=", f"glob={pool}/*")]
    bystanders = [Watch(port, f"prefix={pool}-not/"), Watch(port, f"key={pool[:-1]}")]
    rpc_watch = stubs.Client(f"127.0.0.1:{shared_store.grpc_port}")
    rpc_events = rpc_watch.store.Watch(stubs.pb.WatchRequest(prefix=f"{pool}/"), timeout=20)
    rpc_events.initial_metadata()
    old, pages = write_and_keep_tokens(http, pool)
    other, other_pages = write_and_keep_tokens(http, f"{pool}-not")
    assert old.headers["ETag"] == '"2"'

    run_cli("pool", "rm", pool, "--force", url=f"http://127.0.0.1:{port}")
    cause = f'the pool "{pool}" was removed'
    for watch in watches:
        while (event := watch.next())[0] == "put":
            pass
        assert event[0] == "error" and event[1]["status"] == 410 and cause in event[1]["detail"]
    with stubs.fails(stubs.CODE.OUT_OF_RANGE, cause):
        list(rpc_events)
    if made_again:
        run_cli("pool", "put", pool, "--shards", 2, url=f"http://127.0.0.1:{port}")
    http.put(f"{pool}/a", b"newer")
    http.put(f"{pool}/a", b"new" * 1000)
    assert cause in Watch(port, f"prefix={pool}/", watches[0].cursor).problem["detail"]
    assert_pages(http, pages, 410, "removed")
    assert_tag_is_stale(shared_store, stubs, f"{pool}/a", old, "removed")
    assert_pages(http, write_and_keep_tokens(http, pool)[1], 200)

    assert http.get(f"{pool}-not/a", If_None_Match=other.headers["ETag"]).status == 304
    assert_pages(http, other_pages, 200)
    http.put(pool[:-1], b"x")
    assert [watch.next()[0] for watch in bystanders] == ["put", "put"]


def replace_store(cluster):
    """An empty store at the same addresses."""
    cluster.stop()
    shutil.rmtree(cluster.directory / "node1")
    cluster.start()


def test_tokens_from_before_a_restore_are_refused(stubs, tmp_path, backup_kind):
    with Empty(nodes=1) as cluster:
        http, port = cluster.http(), cluster.http_port
        http.put("farm/saved", b"saved")
        run_cli("backup", *backup_kind, tmp_path / "backups", url=f"http://127.0.0.1:{port}")
        watch = Watch(port, "prefix=farm/")
        old, pages = write_and_keep_tokens(http, "farm")
        watch.next()
        with start_cli("watch", "farm/", "--from", watch.cursor, url=f"http://127.0.0.1:{port}", text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as running:
            try:
                assert "farm/a" in running.stdout.readline()
                replace_store(cluster)
                run_cli("restore", tmp_path / "backups", url=f"http://127.0.0.1:{port}")
                assert running.wait(20) != 0 and "another history" in running.stderr.read()
            finally:
                running.kill()

        http = cluster.http()
        http.put("farm/a", b"newer")
        http.put("farm/a", b"new" * 1000)
        resumed = Watch(port, "prefix=farm/", watch.cursor)
        assert resumed.status == 410 and "restored from a backup" in resumed.problem["detail"]
        assert_pages(http, pages, 410, "restored from a backup")
        assert_tag_is_stale(cluster, stubs, "farm/a", old, "restored from a backup")
        assert http.get("farm/saved", If_Modified_Since="Fri, 01 Jan 2100 00:00:00 GMT").status == 200
        assert http.get("farm/saved", If_Modified_Since=http.get("farm/saved").headers["Last-Modified"]).status == 304

        assert_pages(http, write_and_keep_tokens(http, "farm")[1], 200)
        listing = http.call("GET", "/v1/objects?prefix=farm/").json
        http.put("farm/next", b"x")
        assert Watch(port, "prefix=farm/", listing["watch_cursor"]).next()[1]["key"] == "farm/next"


def test_tokens_of_the_released_gateway_hold_until_the_history_changes(released):
    with Released(released) as cluster:
        cluster.cli("pool", "put", "released")
        watch = Watch(cluster.http_port, "prefix=released/")
        written, pages = write_and_keep_tokens(cluster.http(), "released")
        watch.next()
        upgrade(cluster)
        http, port = cluster.http(), cluster.http_port
        assert_pages(http, pages, 200)
        assert http.get("released/a", If_None_Match=written.headers["ETag"]).status == 304
        assert Watch(port, "prefix=released/", watch.cursor).next()[1]["key"] == "released/a"
        cluster.cli("pool", "rm", "released", "--force")
        assert_pages(http, pages, 410, "removed")
        assert Watch(port, "prefix=released/", watch.cursor).status == 410


def test_an_idempotency_key_does_not_outlive_its_pool(shared_store):
    http, port = shared_store.http(), shared_store.http_port
    run_cli("pool", "put", "once", url=f"http://127.0.0.1:{port}")
    http.put("once/a", b"x", Idempotency_Key="k")
    run_cli("pool", "rm", "once", "--force", url=f"http://127.0.0.1:{port}")
    again = http.put("once/a", b"x", Idempotency_Key="k")
    assert again.status == 201 and "Idempotency-Replayed" not in again.headers
    replayed = http.put("once/a", b"x", Idempotency_Key="k")
    assert replayed.headers["Idempotency-Replayed"] == "true"
    assert replayed.headers["ETag"] == again.headers["ETag"] == http.get("once/a").headers["ETag"]


@pytest.mark.deep
@pytest.mark.parametrize("seed", [1, 2])
def test_no_tag_stands_for_two_values_while_nested_pools_come_and_go(shared_store, seed):
    http, draw, values = shared_store.http(), random.Random(seed), {}
    pools = [f"nest{seed}", f"nest{seed}/a", f"nest{seed}/a/b", f"nest{seed}/c"]
    live = set()
    for step in range(100):
        pool, action = draw.choice(pools), draw.random()
        if action < 0.25:
            if http.call("PUT", f"/v1/pools/{pool}", json.dumps({"kind": draw.choice(["persistent", "volatile"]), "shards": 1})).status < 300:
                live.add(pool)
        elif action < 0.45:
            if http.call("DELETE", f"/v1/pools/{pool}?force=true").status < 300:
                live.discard(pool)
        elif any(pool.startswith(each) for each in live):  # a key in the root pool would keep its pool from being made
            written = http.put(f"{pool}/key", str(step))
            assert written.status in (200, 201) and (pool, written.headers["ETag"]) not in values
            values[pool, written.headers["ETag"]] = str(step).encode()
        for each in pools:
            if (found := http.get(f"{each}/key")).status == 200:
                assert values[each, found.headers["ETag"]] == found.body
    assert len({tag.split(".")[0] for _, tag in values if "." in tag}) > 1
