"""Times and JSON as people type them, through REST, gRPC, the CLI and the Python package."""

import datetime
import json
import time
import urllib.parse

import grpc
import pytest
import sluice
from harness import BUILD, Cluster, Empty, Http, Process, free_ports

SECONDS = 1795401600
MILLISECONDS = SECONDS * 1000 + 123
MS = 10**6
BOM = b"\xef\xbb\xbf"


def send(cluster, method, path, document):
    return cluster.http().call(method, path, json.dumps(document).encode())


def put_pool(cluster, name, unit):
    cluster.cli("pool", "put", name, "--shards", 1, "--event-time-unit", unit)
    wait_for_unit(cluster, name, unit)


def wait_for_unit(cluster, name, unit):
    Cluster.wait_for(lambda: cluster.http().call("GET", f"/v1/pools/{name}").json.get("event_time_unit", "") == unit, 20, "the unit is set")


def commit_time_requests(cluster, text):
    """The responses of every REST operation that takes a commit time."""
    http, query = cluster.http(), urllib.parse.quote(text)
    paths = ["/v1/objects/typed/a?at=", "/v1/objects?at=", "/v1/history/typed/a?from=", "/v1/history/typed/a?to=",
             "/v1/history?from=", "/v1/history?to=", "/v1/backup?at=", "/v1/watch?prefix=typed/&from="]
    yield from (http.call("GET", path + query) for path in paths)
    yield http.get("typed/a", Sluice_After=text)
    yield send(cluster, "POST", "/v1/snapshot", {"keys": ["typed/a"], "at": text})
    yield send(cluster, "PUT", "/v1/holds/typed", {"at": text})


@pytest.mark.parametrize(("text", "cause"), [(str(SECONDS), f'write \\"{SECONDS}s\\"'), (str(MILLISECONDS), "looks like milliseconds"),
                                             ("2026-11-23 02:40", "time zone is missing"), ("90s", "check its unit")])
def test_rest_refuses_a_doubtful_commit_time_everywhere(cluster, text, cause):
    for response in commit_time_requests(cluster, text):
        assert response.status == 400 and cause in response.body.decode(), response.body


def test_grpc_refuses_a_commit_time_in_seconds_everywhere(cluster, stubs):
    pb, client = stubs.pb, stubs.Client(f"127.0.0.1:{cluster.grpc_port}")
    store = client.store
    calls = [lambda: client.get("a", at_ns=SECONDS), lambda: client.get("a", after_ns=SECONDS),
             lambda: store.Get(pb.GetRequest(key="a"), metadata=[("sluice-after", str(SECONDS))], timeout=20),
             lambda: store.List(pb.ListRequest(at_ns=SECONDS), timeout=20),
             lambda: store.Snapshot(pb.SnapshotRequest(keys=["a"], at_ns=SECONDS), timeout=20),
             lambda: next(store.History(pb.HistoryRequest(key="a", time_from_ns=SECONDS), timeout=20)),
             lambda: next(store.Range(pb.RangeRequest(time_to_ns=SECONDS), timeout=20)),
             lambda: next(store.Backup(pb.BackupRequest(at_ns=SECONDS), timeout=20)),
             lambda: next(store.Watch(pb.WatchRequest(prefix="a", **{"from": str(SECONDS)}), timeout=20)),
             lambda: client.holds.Put(pb.PutHoldRequest(name="a", at_ns=SECONDS), timeout=20)]
    for call in calls:
        with stubs.fails(stubs.CODE.INVALID_ARGUMENT, "looks like seconds"):
            call()


def test_the_cli_refuses_a_commit_time_in_seconds_before_it_acts(cluster, tmp_path):
    for command in ("backup", tmp_path / "b", "--at"), ("restore", tmp_path / "b", "--at"), ("history", "a", "--from"), ("get", "a", "--at"):
        assert "looks like seconds" in cluster.cli(*command, SECONDS, input="x", status=2).stderr
    assert "time zone is missing" in cluster.cli("ls", "--at", "2026-11-23 02:40", status=2).stderr
    assert not list(tmp_path.iterdir())


def test_every_spelling_of_a_commit_time_reads_the_same_version(cluster):
    http = cluster.http()
    first = int(http.put("spelled/a", b"old").json["time_ns"])
    microseconds = -(-first // 1000)
    assert http.get("spelled/a", f"?at={microseconds * 1000}").body == b"old"  # this closes the time
    http.put("spelled/a", b"new")
    seconds, fraction = divmod(microseconds, 10**6)
    local = datetime.datetime.fromtimestamp(seconds, datetime.timezone(datetime.timedelta(hours=1))).replace(microsecond=fraction)
    texts = [f"{local:%F %T.%f%z}", f"{local:%F %T.%f %z}", f"{microseconds}us", f"{seconds}.{fraction:06}", f"{first}ns"]
    queries = [encode(text) for text in texts for encode in (urllib.parse.quote, urllib.parse.quote_plus)]
    for query in *queries, f"{local:%FT%T.%f}+01:00", f"{local:%FT%T.%f}%2001:00":
        assert http.get("spelled/a", f"?at={query}").body == b"old", query
    assert send(cluster, "POST", "/v1/snapshot", {"keys": ["spelled/a"], "at": microseconds / 1e6}).json["at_ns"] == str(microseconds * 1000)
    assert cluster.cli("get", "spelled/a", "--at", texts[0]).stdout == "old"
    with sluice.Client(f"127.0.0.1:{cluster.http_port}") as store:
        assert [store.get("spelled/a", at=at).value for at in (*texts, local.timestamp())] == [b"old"] * (len(texts) + 1)


def test_small_numbers_and_early_dates_still_mean_the_beginning(cluster):
    http = cluster.http()
    http.put("early/a", b"x")
    for start in "0", "1", "1000000000", "1970-01-02T00:00:00Z":
        assert len(http.call("GET", f"/v1/history/early/a?from={start}").json["versions"]) == 1
        assert '"version":1' in cluster.cli("history", "early/a", "--from", start, "--json").stdout
    assert len(http.call("GET", "/v1/history?prefix=early/&from=1").json["versions"]) == 1


@pytest.mark.filterwarnings("error::sluice.InputWarning")
@pytest.mark.parametrize("per_second", [1, 1000, 10**6])
def test_a_present_unix_event_time_needs_no_unit_on_any_interface(cluster, stubs, per_second):
    now = int(time.time()) - 3600
    http, key, number, exact = cluster.http(), f"sized{per_second}/a", now * per_second, now * 10**9
    written = http.put(key, b"x", Sluice_Object_Time=str(number))
    assert written.json["object_time_ns"] == str(exact) and "Sluice-Warning" not in written.headers
    assert [http.get(key, f"?clock=object&at={at}").status for at in (number - 1, number)] == [404, 200]
    assert stubs.Client(f"127.0.0.1:{cluster.grpc_port}").put(key, b"x", object_time_ns=number).object_time_ns == exact
    assert json.loads(cluster.cli("put", key, "--event-time", number, "--json", input="x").stdout)["object_time_ns"] == str(exact)
    with sluice.Client(f"127.0.0.1:{cluster.http_port}") as store:
        assert store.put(key, b"x", event_time=number).object_time_ns == exact
        for read in lambda: store.query(key, event_time=number), lambda: store.tensor(key, clock="event").at([number]):
            with pytest.raises(ValueError, match=f'"{number}(s|ms|us)"'):
                read()


@pytest.mark.parametrize("uptime_s", [1.5, 4, 20 * 60, 3600, 14 * 86400, 45 * 86400])
def test_an_uptime_is_not_taken_for_a_unix_time(cluster, stubs, uptime_s):
    http, number = cluster.http(), int(uptime_s * 10**9)
    for answer in http.put("booted/a", b"x", Sluice_Object_Time=str(number)), http.get("booted/a", f"?clock=object&at={number}"), \
            http.call("POST", "/write?db=booted", f"a v=1 {number}"):
        assert answer.status == 400 and b"event_time_unit" in answer.body
    with pytest.raises(grpc.RpcError, match="event_time_unit"):
        stubs.Client(f"127.0.0.1:{cluster.grpc_port}").put("booted/a", b"x", object_time_ns=number)
    assert http.call("GET", "/v1/objects?prefix=booted/").json["objects"] == []


def test_an_import_reads_old_seconds_unless_it_began_as_a_relative_clock(cluster):
    with sluice.Client(f"127.0.0.1:{cluster.http_port}") as store:
        store.put_many([("imported/a", 1, 1_300_000_000), ("imported/a", 2, 1_700_000_000)])
        assert [each.object_time_ns for each in store.history("imported/a")] == [13 * 10**17, 17 * 10**17]
        for times in [5 * 10**8, 15 * 10**8], [1_300_000_000_000]:
            with pytest.raises(sluice.Invalid, match="event_time_unit"):
                store.put_many(("imported/b", 1, each) for each in times)


def test_a_relative_clock_needs_its_unit(cluster):
    http, uptime = cluster.http(), 60 * 10**9
    refused = http.put("uptime/a", b"x", Sluice_Object_Time=str(uptime))
    assert refused.status == 400 and "event_time_unit" in refused.json["detail"]
    assert http.put("uptime/a", b"x", Sluice_Object_Time=f"{uptime}ns").json["object_time_ns"] == str(uptime)
    put_pool(cluster, "declared", "ns")
    for number in uptime, SECONDS:
        assert http.put("declared/a", b"x", Sluice_Object_Time=str(number)).json["object_time_ns"] == str(number)


@pytest.mark.filterwarnings("error::sluice.InputWarning")
@pytest.mark.parametrize("number", [MILLISECONDS, 5000])
def test_the_unit_of_a_pool_applies_to_writes_and_reads_on_every_interface(cluster, stubs, number):
    put_pool(cluster, "ms", "ms")
    http, key, exact = cluster.http(), f"ms/{number}", number * MS
    pb, client = stubs.pb, stubs.Client(f"127.0.0.1:{cluster.grpc_port}")
    written = http.put(key, b"x", Sluice_Object_Time=str(number)).json
    assert written["object_time_ns"] == str(exact) and "warning" not in written
    assert client.put(key, b"x", object_time_ns=number).object_time_ns == exact
    assert json.loads(cluster.cli("put", key, "--event-time", number, "--json", input="x").stdout)["object_time_ns"] == str(exact)
    assert json.loads(cluster.cli("put", key, "--event-time", f"{exact}ns", "--json", input="x").stdout)["object_time_ns"] == str(exact)

    for at, count in (number, 1), (number - 1, 0):
        assert (http.get(key, f"?clock=object&at={at}").status == 200) == count
        assert len(http.call("GET", f"/v1/objects?prefix={key}&clock=object&at={at}").json["objects"]) == count
        assert bool(http.call("GET", f"/v1/history/{key}?clock=object&to={at}").json["versions"]) == count
        assert len(send(cluster, "POST", "/v1/snapshot", {"keys": [key], "clock": "object", "at": at}).json["objects"]) == count
        assert len(client.store.List(pb.ListRequest(prefix=key, clock=pb.OBJECT, at_ns=at), timeout=20).objects) == count
    with sluice.Client(f"127.0.0.1:{cluster.http_port}") as store:
        version = store.put(key, b"y", event_time=number)
        assert version.object_time_ns == exact
        assert store.get(key, event_time=number).value == store.get(key, event_time=version).value == b"y"
        assert [each.object_time_ns for each in store.history(key, number, number, clock="event", limit=1)] == [exact]


def test_what_a_unit_makes_ambiguous_is_refused(cluster):
    put_pool(cluster, "s", "s")
    put_pool(cluster, "us", "us")
    http = cluster.http()
    assert "after the year 2262" in http.put("s/a", b"x", Sluice_Object_Time=str(MILLISECONDS)).json["detail"]
    assert "add the unit" in http.put("us/a", b"x", Sluice_Object_Time="5000.5").json["detail"]
    snapshot = {"keys": ["s/a", "us/a"], "clock": "object"}
    assert "differ in their event_time_unit" in send(cluster, "POST", "/v1/snapshot", {**snapshot, "at": 5000}).json["detail"]
    assert send(cluster, "POST", "/v1/snapshot", {**snapshot, "at": "5000s"}).status == 200
    assert "must be s, ms, us or ns" in send(cluster, "PUT", "/v1/pools/s", {"event_time_unit": "h"}).json["detail"]


def test_a_token_learns_nothing_about_the_unit_of_a_foreign_pool(cluster, tmp_path):
    put_pool(cluster, "private", "s")
    token, (port,) = "0123456789abcdef0123", free_ports(1)
    (tmp_path / "tokens.json").write_bytes(BOM + json.dumps({"tokens": [{"token": token, "role": "write", "prefix": "own/"}]}).encode())
    gateway = Process("gateway", [BUILD / "sluice-gateway", "--http", f"127.0.0.1:{port}", "--nodes", cluster.addresses[1],
                                  "--tokens", tmp_path / "tokens.json"], tmp_path / "gateway.log").start()
    try:
        Cluster.wait_for(lambda: "serving HTTP" in gateway.log.read_text() and Http(port).call("GET", "/readyz").status == 200, 20, "the gateway is ready")
        batches = (json.dumps({"operations": [{"op": "put", "key": f"{pool}/a", "object_time": MILLISECONDS}]}) for pool in ("private", "absent"))
        private, absent = (Http(port).call("POST", "/v1/batch", batch, Authorization=f"Bearer {token}") for batch in batches)
        assert private.status == absent.status == 403
    finally:
        gateway.kill()


def test_a_unit_stays_until_it_is_removed(cluster):
    put_pool(cluster, "kept", "ms")
    cluster.cli("pool", "put", "kept", "--lateness", 2)
    Cluster.wait_for(lambda: cluster.http().call("GET", "/v1/pools/kept").json["lateness"] != "0", 20, "the lateness is set")
    assert cluster.http().call("GET", "/v1/pools/kept").json["event_time_unit"] == "ms"
    put_pool(cluster, "kept", "")


@pytest.mark.deep
def test_a_replay_and_a_restore_keep_small_event_times_and_the_unit(tmp_path):
    with Empty(nodes=1) as source, Empty(nodes=1) as target:
        put_pool(source, "clips", "ms")
        source.http().put("clips/a/frame", b"x", Sluice_Object_Time="5000")
        source.cli("replay", "clips/a/", "--prefix-to", "clips/b/", "--speed", "max")
        source.cli("backup", tmp_path / "backup")
        target.cli("restore", tmp_path / "backup")
        wait_for_unit(target, "clips", "ms")
        assert [each["object_time_ns"] for each in target.http().call("GET", "/v1/objects?prefix=clips/").json["objects"]] == [str(5000 * MS)] * 2


def test_a_retention_size_may_have_a_unit(cluster):
    cluster.cli("pool", "put", "sized", "--shards", 1, "--policy", '{"retention": {"bytes": "1.5G"}}')
    assert cluster.http().call("GET", "/v1/pools/sized").json["retention"]["bytes"] == str(3 << 29)


def test_json_bodies_may_start_with_a_byte_order_mark(cluster, stubs):
    http = cluster.http()
    for method, path, document in [("PUT", "/v1/pools/marked", {"shards": 1}), ("POST", "/v1/snapshot", {"keys": ["a"]}),
                                   ("POST", "/v1/batch", {"operations": [{"op": "put", "key": "marked/a"}]}), ("PUT", "/v1/holds/marked", {})]:
        assert "UTF-16" in http.call(method, path, json.dumps(document).encode("utf-16")).json["detail"]
        response = http.call(method, path, BOM + json.dumps(document).encode())
        assert response.status == 200, response.body
    assert http.put("marked/value", BOM + b"{}", Content_Type="application/json").status == 201
    assert http.get("marked/value").body == BOM + b"{}"
    pools = stubs.rpc.PoolsStub(stubs.Client(f"127.0.0.1:{cluster.grpc_port}").channel)
    assert pools.Put(stubs.pb.PutPoolRequest(prefix="marked", policy_json='\ufeff{"shards": 1}'), timeout=20).shards == 1


def test_replay_does_not_take_prefix_for_the_place_to_write(cluster):
    cluster.http().put("replayed/a", b"x")
    assert "--prefix-to" in cluster.cli("replay", "--prefix", "copied/", "--speed", "max", status=2).stderr
    assert cluster.cli("ls", "copied/").stdout == ""
    cluster.cli("replay", "replayed/", "--prefix-to", "copied/", "--speed", "max")
    assert cluster.cli("ls", "copied/").stdout == "copied/a\n"


def test_an_age_may_be_in_milliseconds_and_a_refusal_starts_with_its_cause(cluster):
    cluster.http().put("aged/a", b"x")
    assert '"version":1' in cluster.cli("history", "aged/a", "--from", "-3600000ms", "--json").stdout
    assert cluster.cli("history", "aged/a", "--to", "-3600000ms", "--json").stdout == ""
    refusal = cluster.cli("get", "aged/a", "--at", "2026-11-23 02:40", status=2).stderr
    assert refusal.startswith('sluice get: "2026-11-23 02:40": the time zone is missing')
