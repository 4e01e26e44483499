"""Pools with a TTL or a size limit, with real processes."""

import json
import random
import signal
from datetime import timedelta

import pytest
import sluice


def put(http, key, body):
    """Until it is taken: these statuses say that nothing was applied, or that it may be repeated."""
    for _ in range(200):
        answer = http.put(key, body, Sluice_Timeout="20s")
        if answer.status not in (429, 503, 504):
            break
    assert answer.status in (200, 201), answer.body
    return answer.json


@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_a_pool_of_one_megabyte_keeps_its_newest_frames(store, kind):
    shown = store.cli("pool", "put", kind, "--kind", kind, "--shards", 1, "--max-bytes", "1MB").stdout
    assert "deletes its oldest objects beyond" in shown
    http, keys = store.http(), [f"{kind}/{number:03}" for number in range(40)]
    for key in keys:
        put(http, key, bytes(100_000))
    store.wait_for(lambda: store.keys(f"{kind}/") == keys[-9:], 20, "the pool does not keep just its newest frames")
    store.wait_for(lambda: http.get(keys[0], "?version=1").status == 410, 20, "the first frame is still history")


def test_a_watch_sees_the_ttl_pass_and_a_hold_keeps_the_value(new_store):
    # In a shared store, another pool's retention could pass the hold's time before the hold is made.
    with new_store() as store, sluice.Client(store.url) as client:
        client.put_pool("brief", shards=2)
        written = client.put("brief/a", b"one")
        store.cli("hold", "put", "kept")
        held = json.loads(store.cli("hold", "ls", "--json").stdout)["at_ns"]
        with client.watch(prefix="brief/") as events:
            pool = client.put_pool("brief", retention={"ttl": timedelta(milliseconds=300)})
            event = next(iter(events))
        assert "300000000" in json.dumps(pool)
        assert (event.key, event.deleted) == ("brief/a", True)
        assert event.time_ns - written.time_ns >= 300_000_000
        store.wait_for(lambda: store.http().call("GET", f"/v1/objects?prefix=brief/&at={event.time_ns - 1}").status == 410,
                       20, "retention does not pass the delete")
        assert store.http().get("brief/a", f"?at={held}").body == b"one"
        store.cli("hold", "rm", "kept")
        store.wait_for(lambda: store.http().get("brief/a").code == "not_found", 20, "the tombstone stays")


@pytest.mark.parametrize(("retention", "words"), [
    ({"ttl": 3600}, "nanoseconds"), ({"ttl": "1.5h"}, "whole number"), ({"ttl": "-1s"}, "ttl"), ({"ttl": "1mo"}, "unit"),
    ({"ttl": 7 * 86_400_000}, "JSON number"), ({"ttl": 3600 * 10**6}, "JSON number"), ({"ttl": "3600"}, "nanoseconds"),
    ({"max_bytes": 20}, "at least 1000"), ({"max_bytes": "much"}, "500MB"), ({"max_size": "1G"}, "max_bytes"),
])
def test_a_limit_that_may_be_a_mistake_is_refused(store, retention, words):
    answer = store.put_pool("mistake", retention=retention)
    assert answer.status == 400 and words in answer.json["detail"], answer.body


def test_options_join_the_policy_and_zero_lifts_the_limits(store):
    assert "unit" in store.cli("pool", "put", "options", "--ttl", 60, status=2).stderr
    assert store.put_pool("bell", kind="trigger", retention={"ttl": "1s"}).status == 400
    shown = store.cli("pool", "put", "options", "--ttl", "36h", "--shards", 1, "--history-age", "1m", "--policy", '{"retention": {"count": 2, "ttl": "1s"}}').stdout
    assert "deletes objects after 36h" in shown
    assert json.loads(store.cli("pool", "get", "options", "--json").stdout)["retention"] == {
        "count": "2", "age": "60000000000", "ttl": "129600000000000"}
    assert "deletes" not in store.cli("pool", "put", "options", "--ttl", 0).stdout


@pytest.mark.deep
def test_the_root_pool_expires_objects_but_not_lambdas(new_store):
    source = ("from sluice_lambda import on_prefix\n@on_prefix('in/')\ndef note(event, context):\n"
              "    context.put('log/' + event.key + ('.gone' if event.deleted else ''), bytes(event.value or b'-'))\n")
    with new_store() as store, sluice.Client(store.url) as client:
        client.put_pool("log", shards=1)
        client.put_lambda(source=source, name="note", deletes=True)
        client.control_lambda("note", "disable")
        client.put_pool("/", retention={"ttl": "200ms"})
        client.put("in/a", b"frame")
        store.wait_for(lambda: store.keys("in/") == [], 20, "the object does not expire")
        store.nodes[1].kill(signal.SIGTERM)
        store.nodes[1].start()
        store.wait_ready()
        client.control_lambda("note", "enable")
        store.wait_for(lambda: store.keys("log/") == ["log/in/a", "log/in/a.gone"], 40, "the lambda misses an event")
        assert client.get("log/in/a").value == b"frame"


@pytest.mark.deep
def test_large_objects_count_with_their_real_size(store):
    store.cli("pool", "put", "films", "--shards", 1, "--max-bytes", "100MB")
    http = store.http()
    for name in "ab":
        put(http, f"films/{name}", bytes(68_000_000))
    store.wait_for(lambda: store.keys("films/") == ["films/b"], 20, "the older film stays")


@pytest.mark.deep
def test_a_node_that_was_down_brings_no_expired_frame_back(new_store):
    def shard():
        return next(each for each in store.status()["shards"] if each["pool"] == "camera")

    with new_store(nodes=3) as store:
        store.cli("pool", "put", "camera", "--shards", 1, "--max-bytes", 50 * 1128)
        http, keys = store.http(), [f"camera/{number:05}" for number in range(1600)]
        for key in keys[:50]:
            put(http, key, bytes(1000))
        away = shard()["replicas"][0]["node"]  # the preferred leader
        store.nodes[away].kill(signal.SIGTERM)
        for key in keys[50:]:
            put(http, key, bytes(1000))
        store.wait_for(lambda: http.get(keys[-51]).code == "not_found", 30, "the tombstones stay")
        store.cli("pool", "put", "camera", "--max-bytes", 0)  # or the limit would delete a revived frame again
        store.nodes[away].start()
        store.wait_for(lambda: shard()["leader"] == away, 60, "the node does not lead again")
        assert "is installed" in (store.directory / f"node{away}.log").read_text()
        store.wait_for(lambda: store.keys("camera/") == keys[-50:], 20, "the returned node has other frames")


@pytest.mark.deep
def test_restored_objects_expire_and_a_stream_leaves_the_disk(new_store, tmp_path):
    def stored_bytes():
        sizes = (path.stat().st_blocks * 512 for path in (target.directory / "node1" / "store").iterdir())
        try:
            return sum(sizes)
        except FileNotFoundError:
            return float("inf")

    with new_store(history_ms=20_000) as source:
        source.cli("pool", "put", "camera", "--shards", 1, "--max-bytes", "1MB")
        put(source.http(), "camera/old", bytes(500_000))
        source.cli("backup", tmp_path)
    with new_store() as target:
        target.cli("restore", tmp_path)
        assert target.keys("camera/") == ["camera/old"]
        http, frame = target.http(), random.Random(1).randbytes(500_000)
        for number in range(400):
            put(http, f"camera/{number:03}", frame)
        target.wait_for(lambda: target.keys("camera/") == ["camera/399"], 20, "old frames stay")
        target.wait_for(lambda: stored_bytes() < 140_000_000, 60, "most of 200 MB stays on the disk")
