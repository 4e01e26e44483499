"""Nodes enforce the limits on bytes, objects and shards, and count what is stored."""

import concurrent.futures
import json
import signal

import pytest
from harness import Cluster
from quota_kit import OVERHEAD, VALUE, put, put_json, quota, set_quota, wait_for_usage

# isort: split
from large_kit import CHUNK, SIZE, append, begin, content
from stream_kit import lambda_status, make_pool

import sluice
from lambda_upload import install_lambda
from sluice_cli import run_cli


def test_bytes_count_existing_data_and_history_and_the_refusal_says_so(quota_store):
    http = quota_store.http()
    for key in ("bytes/a", "bytes/a", "bytes/b", "bytes", "bytesland/a"):
        assert put(http, key).status in (200, 201)
    assert set_quota(http, "bytes", bytes="4KB")["used"] == {"bytes": 3000, "objects": 2, "shards": 0}
    assert put(http, "bytes/c").status == 201
    refusal = put(http, "bytes/d")
    assert (refusal.status, refusal.code) == (507, "quota_exceeded")
    assert "the quota of bytes allows 4000 bytes; 4000 are in use and this write needs 1000 more" in refusal.json["detail"]
    assert quota(http, "bytes")["refused"]["bytes"] == 1, "the write was retried"
    assert http.call("PATCH", "/v1/objects/bytes/a", b"more", Content_Type="application/vnd.sluice.append").code == "quota_exceeded"
    assert http.get("bytes/a").body == VALUE
    assert http.call("DELETE", "/v1/objects/bytes/a").status in (200, 204)
    assert put(http, "bytesland/b").status == 201
    wait_for_usage(http, "bytes", 4000 + OVERHEAD, 2)
    assert http.call("DELETE", "/v1/quotas/bytes").json == {"prefix": "bytes", "deleted": True}
    assert put(http, "bytes/d").status == 201


def test_concurrent_writers_fill_a_quota_exactly(quota_store):
    set_quota(quota_store.http(), "race", objects=25)

    def write(writer):
        http = quota_store.http()
        return [put(http, f"race/{writer}/{number}").status for number in range(10)]

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        statuses = [status for each in pool.map(write, range(8)) for status in each]
    assert (statuses.count(201), statuses.count(507)) == (25, 55)


def test_a_batch_counts_by_its_net_effect_on_objects(quota_store):
    make_pool(quota_store, "net", shards=1)
    with sluice.Client(f"127.0.0.1:{quota_store.http_port}", timeout=30) as client:
        assert client.put_quota("net/", objects=2)["objects"] == 2
        client.put("net/a", b"")
        with pytest.raises(sluice.QuotaExceeded, match="allows 2 objects"):
            client.batch([sluice.Put("net/b", b""), sluice.Put("net/c", b"")])
        client.batch([sluice.Delete("net/a"), sluice.Put("net/b", b""), sluice.Put("net/c", b"")])
        client.put("net/b", b"again")
        assert client.get_quota("net")["used"]["objects"] == 2
        assert "net" in [each["prefix"] for each in client.list_quotas()]
        client.delete_quota("net")
        with pytest.raises(sluice.NotFound):
            client.get_quota("net")


def test_shards_are_limited_when_a_pool_is_created_and_removal_frees_everything(quota_store):
    http = quota_store.http()
    set_quota(http, "pools", shards=3, bytes=1000)
    make_pool(quota_store, "pools/a", shards=2)
    refusal = put_json(http, "pools/pools/b", {"shards": 2})
    assert refusal.status == 409
    assert "the quota of pools allows 3 shards; 2 are in use and this pool needs 2 more" in refusal.json["detail"]
    make_pool(quota_store, "pools/a", shards=2, retention={"count": 5})
    assert [put(http, "pools/a/x").status, put(http, "pools/y").status] == [201, 507]
    assert http.call("DELETE", "/v1/pools/pools/a?force=true").status in (200, 204)
    wait_for_usage(http, "pools", 0, 0)
    make_pool(quota_store, "pools/b", shards=3, kind="trigger")
    assert put(http, "pools/y").status == 201
    assert http.call("POST", "/v1/objects/pools/b/event", VALUE).status < 300


@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_what_retention_removes_is_free_again(quota_store, kind):
    http = quota_store.http()
    make_pool(quota_store, kind, kind=kind, shards=1)
    set_quota(http, kind, bytes=3000)
    assert [put(http, f"{kind}/a").status for _ in range(4)] == [201, 200, 200, 507]
    make_pool(quota_store, kind, retention={"count": 1})
    wait_for_usage(http, kind, 1000, 1)
    assert put(http, f"{kind}/a").status == 200


@pytest.mark.parametrize(("prefix", "limits", "cause"), [
    ("bad", {"bytes": "ten"}, '"bytes" must be a size'),
    ("bad", {"bytes": -1}, '"bytes" must be a size'),
    ("bad", {"objects": 1.5}, '"objects" must be a whole number'),
    ("bad", {"rate": 0}, '"rate" must be a whole number from 1'),
    ("bad", {"byte": 1}, "no other field"),
    ("bad", [], "JSON object"),
    ("_sluice/state", {}, "_sluice/"),
    ("%2F", {}, "root"),
    ("x" * 129, {}, "128 bytes"),
])
def test_a_bad_quota_is_refused_with_its_cause(quota_store, prefix, limits, cause):
    answer = put_json(quota_store.http(), f"quotas/{prefix}", limits)
    assert answer.status == 400
    assert cause in answer.json["detail"]


def test_the_cli_shows_usage_against_limits(quota_store):
    port = quota_store.http_port
    put(quota_store.http(), "shown/gr%C3%B6%C3%9Fe/a")
    run_cli("quota", "put", "/shown/größe/", "--bytes", "1.5k", "--objects", 7, "--rate", 100, url=f"http://127.0.0.1:{port}")
    wait_for_usage(quota_store.http(), "shown/gr%C3%B6%C3%9Fe", 1000, 1)
    assert " ".join(run_cli("quota", "get", "shown/größe", url=f"http://127.0.0.1:{port}").stdout.splitlines()[1].split()) == "shown/größe 1000 B / 1.5 KiB 1 / 7 0 / - 100/s live"
    assert "shown/größe" in [json.loads(line)["prefix"] for line in run_cli("quota", "ls", "--json", url=f"http://127.0.0.1:{port}").stdout.splitlines()]
    run_cli("quota", "rm", "shown/größe", url=f"http://127.0.0.1:{port}")
    assert run_cli("quota", "get", "shown/größe", url=f"http://127.0.0.1:{port}", status=None).returncode == 3
    assert run_cli("quota", "put", "shown", "--bytes", "lots", url=f"http://127.0.0.1:{port}", status=None).returncode == 2


@pytest.mark.deep
def test_a_large_object_counts_in_full_and_an_upload_stops_early(quota_store):
    http = quota_store.http()
    set_quota(http, "large", bytes=SIZE + CHUNK + 1000)
    assert put(http, "large/a", content(1)).status == 201
    wait_for_usage(http, "large", SIZE + OVERHEAD, 1)
    upload = begin(http, "large/b")
    assert append(http, "large/b", upload, 0, content(2, CHUNK)).status == 200
    assert append(http, "large/b", upload, CHUNK, content(3, CHUNK)).code == "quota_exceeded"
    assert http.call("DELETE", f"/v1/uploads/large/b?upload={upload}").status in (200, 204)
    assert http.call("DELETE", "/v1/quotas/large").status == 200
    assert set_quota(http, "large", bytes=None)["used"]["bytes"] == SIZE + OVERHEAD


COPY = """
from sluice_lambda import on_prefix

@on_prefix("source/")
def copy(event, context):
    context.put("copies/" + event.key, event.value)
"""


@pytest.mark.deep
def test_a_lambda_waits_at_the_limit_and_loses_nothing(quota_store):
    http = quota_store.http()
    set_quota(http, "copies", objects=2)
    install_lambda(quota_store, "copy", COPY, isolation="process")
    for number in range(5):
        put(http, f"source/{number}")
    quota_store.wait_for(lambda: quota(http, "copies")["refused"]["objects"] > 0, 30, "the lambda is not refused")
    wait_for_usage(http, "copies", 2000, 2)
    set_quota(http, "copies", objects=5)
    wait_for_usage(http, "copies", 5000, 5)


INFLATE = """
from sluice_lambda import on_prefix

@on_prefix("seeds/")
def inflate(event, context):
    context.put("inflated/" + event.key, bytes(8 << 20))
"""


@pytest.mark.deep
@pytest.mark.parametrize("order", ["key", "latest"])
@pytest.mark.long_variants("key")
def test_a_lambda_at_the_limit_does_not_pile_up_its_results_in_memory(order):
    events = 40
    with Cluster(nodes=1, sluiced_options=("--lambda-workers", 2)) as cluster:
        http = cluster.http()
        make_pool(cluster, "seeds", shards=1)
        make_pool(cluster, "inflated", shards=1, kind="volatile")
        set_quota(http, "inflated", bytes=0)
        install_lambda(cluster, "inflate", INFLATE, isolation="process", order=order)
        for number in range(events):
            put(http, f"seeds/{number}")
        cluster.wait_for(lambda: lambda_status(cluster, "inflate")["stalled"] > 0, 60, "the lambda does not stall")
        assert lambda_status(cluster, "inflate")["runs"] < events / 2
        set_quota(http, "inflated", bytes=None, objects=events)
        wait_for_usage(http, "inflated", events * ((8 << 20) + OVERHEAD), events)


@pytest.mark.deep
def test_the_count_survives_failover_and_restarts():
    with Cluster(nodes=3) as cluster:
        http = cluster.http()
        set_quota(http, "farm", bytes=40_000)
        assert all(put(http, f"farm/{number % 30}").status < 300 for number in range(40))
        for stopped in ([cluster.leader_of("farm/0")], [1, 2, 3]):
            for node in stopped:
                cluster.nodes[node].kill(signal.SIGKILL)
            for node in stopped if len(stopped) > 1 else ():
                cluster.nodes[node].start()
            wait_for_usage(http, "farm", 40_000, 30)
            cluster.wait_for(lambda: http.put("farm/0", VALUE, If_Match='"99"').code == "quota_exceeded", 30, "the limit is forgotten")


@pytest.mark.deep
def test_expired_objects_are_free_again(quota_store):
    http = quota_store.http()
    make_pool(quota_store, "brief", shards=2)
    set_quota(http, "brief", objects=5)
    assert [put(http, f"brief/{number}").status for number in range(6)] == [201] * 5 + [507]
    make_pool(quota_store, "brief", retention={"ttl": "1s"})
    wait_for_usage(http, "brief", 0, 0)
    assert put(http, "brief/5").status == 201


def test_a_full_prefix_can_be_deleted_and_a_purge_frees_its_bytes(quota_store):
    http = quota_store.http()
    set_quota(http, "purged", bytes=3000)
    assert [put(http, f"purged/{key}").status for key in "aabc"] == [201, 200, 201, 507]
    run_cli("rm", "--prefix", "purged/", url=quota_store.url)
    wait_for_usage(http, "purged", 3000 + 2 * OVERHEAD, 0)
    assert http.call("POST", "/v1/purge/purged/a").status == 200
    wait_for_usage(http, "purged", 1000 + 2 * OVERHEAD, 0)
    assert put(http, "purged/c").status == 201
