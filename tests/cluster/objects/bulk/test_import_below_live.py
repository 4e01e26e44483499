"""Importing the past never costs the present."""

import json
import os
import random
import time
import warnings
from concurrent.futures import ThreadPoolExecutor

import numpy
import pytest
import sluice
from harness import Cluster, Empty
from ledger import make_pool

PAST, MINUTE = 1_700_000_000 * 10**9, 60 * 10**9
NOW = time.time_ns() - 10 * MINUTE
SEED = int(os.environ.get("SLUICE_SEED", "1"))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000", "--volatile-bytes", "16M")) as running:
        yield running


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as opened:
        yield opened


def past(key, numbers):
    return [(key, n, PAST + n * MINUTE) for n in numbers]


def put_live(client, key, values):
    return [client.put(key, value, event_time=NOW + value) for value in values]


def exported(cluster, source):
    return [json.loads(line)["value"] for line in cluster.cli("export", source, "--json").stdout.splitlines()]


def totals(cluster, key, query="clock=object"):
    """The count and the sum, or the status of an error."""
    found = cluster.http().call("GET", f"/v1/aggregates/{key}?step=365d&{query}")
    if found.status != 200:
        return found.status
    steps = [step for series in found.json["series"] for step in series["steps"]]
    return sum(step["count"] for step in steps), sum(step["sum"] for step in steps)


def wait_until_gone(cluster, key, version):
    cluster.wait_for(lambda: cluster.http().get(key, f"?version={version}").status == 410, 90, "retention drops nothing")


def assert_readings(cluster, key, values, current):
    assert cluster.http().get(key).body == b"%d" % current
    assert exported(cluster, key) == exported(cluster, key.split("/")[0] + "/") == values
    assert totals(cluster, key) == totals(cluster, key, "clock=platform") == (len(values), sum(values))


def test_the_current_value_stays_at_every_timestamp_and_counts_once(cluster, client):
    live = client.put("kept/a", 900, event_time=NOW, labels={"unit": "l"})
    for numbers in range(3), range(5), range(5):
        client.put_many(past("kept/a", numbers))
    assert_readings(cluster, "kept/a", [900, 0, 1, 2, 3, 4], 900)
    current = client.get("kept/a")
    assert (current.version, current.object_time_ns, current.labels["unit"]) == (8, NOW, "l")
    for each in client.history("kept/a"):
        assert client.get("kept/a", at=each.time_ns).value == b"900"
        assert [found.object_time_ns for found in client.list("kept/", at=each.time_ns)] == [NOW]
    assert numpy.asarray(client.tensor("kept/a", clock="event")).tolist() == [0, 1, 2, 3, 4, 900]
    assert client.put_many([("kept/a", 900, NOW), ("kept/a", 901, NOW)]) == sluice.BulkResult(1, 1)
    client.put("kept/a", 902, event_time=NOW, labels=current.labels)  # passing the labels on hides nothing
    events = cluster.cli("watch", "kept/a", "--from", live.time_ns, "--count", 7, "--json").stdout.splitlines()
    assert [json.loads(line)["version"] for line in events] == [2, 3, 4, 6, 7, 9, 10]


def test_many_keys_are_restated_together_and_a_live_writer_keeps_none_from_it(cluster, client):
    make_pool(cluster, "fleet", shards=1)
    keys = [f"fleet/{n:03}" for n in range(150)]
    client.put_many((key, key.encode(), NOW) for key in keys)
    client.put_many(record for key in keys for record in past(key, [0]))
    found = list(client.list("fleet/"))
    assert [each.version for each in found] == [3] * 150
    assert len({each.time_ns for each in found}) == 3
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(lambda: [client.put_many(past(key, [n])[0] for key in keys) for n in range(1, 6)])
        while not running.done():
            client.put(keys[0], b"live")
    assert [result.stored for result in running.result()] == [150] * 5
    assert [(each.version, each.value) for each in map(client.get, keys[1:])] == [(13, key.encode()) for key in keys[1:]]


def test_live_writers_with_unusual_clocks_stay_current(client):
    client.put("clocks/ahead", 0, event_time=NOW + 10**6 * MINUTE)
    client.put_many([("clocks/ahead", 1, NOW), ("clocks/uptime", 0, "500s"), ("clocks/uptime", 1, "2s")])
    client.put_many(sluice.Put("clocks/frames", b"%d" % n, "video/h264", event_time=NOW - n) for n in (0, 1))
    assert [client.get(f"clocks/{name}").value for name in ("ahead", "uptime", "frames")] == [b"1"] * 3


def test_patches_and_conditional_puts_build_on_the_current_value_during_an_import(cluster, client):
    http, count = cluster.http(), 0
    client.put("busy/a", {"puts": 0})
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(client.put_many, (("busy/a", {"old": n}, PAST + n) for n in range(8000)))
        while not running.done():
            assert http.call("PATCH", "/v1/objects/busy/a", b'{"seen":1}', Content_Type="application/merge-patch+json").status == 200
            current = client.get("busy/a")
            assert json.loads(current.value) == {"puts": count, "seen": 1}
            count += http.put("busy/a", b'{"puts":%d}' % (count + 1), If_Match=current.etag).status == 200
    assert running.result().stored == 8000 and count > 0


def test_a_count_limit_keeps_the_newer_readings(cluster, client):
    make_pool(cluster, "few", shards=1, retention={"count": 10})
    put_live(client, "few/a", range(900, 905))
    with pytest.raises(sluice.Unprocessable, match="keeps 10 versions of few/a and has room for 9 older.*No record"):
        client.put_many(past("few/a", range(10)))
    assert client.put_many(past("few/a", range(9))) == sluice.BulkResult(9, 0)
    with pytest.warns(sluice.InputWarning, match="3 records were left out"):
        assert client.put_many(past("few/a", range(12))).left_out == 3
    put_live(client, "few/a", range(905, 911))
    wait_until_gone(cluster, "few/a", 1)
    assert_readings(cluster, "few/a", [*range(901, 905), *range(9), *range(905, 911)], 910)
    with pytest.warns(sluice.InputWarning, match="21 records exceed"):
        client.put_many(past("few/a", range(30)), evict=True)
    wait_until_gone(cluster, "few/a", 23)
    assert_readings(cluster, "few/a", [*range(11, 30), 910], 910)


def test_live_records_out_of_order_always_have_room(cluster, client):
    make_pool(cluster, "jitter", shards=1, retention={"count": 10})
    for first in range(0, 40, 4):
        assert client.put_many(("jitter/a", n, NOW + n) for n in range(first + 3, first - 1, -1)) == sluice.BulkResult(4, 0)


@pytest.mark.long
def test_live_readings_outlast_an_import_in_mirrors_and_restores(tmp_path):
    options, kept = ("--history-ms-min", "1000"), [*range(901, 950), *range(49), *range(950, 1001)]
    with Cluster(nodes=3, sluiced_options=options) as store, sluice.Client(store.url, timeout=60) as client:
        for pool in "farm", "copy":
            make_pool(store, pool, shards=1, retention={"count": 100})
        store.cli("mirror", "add", "copy", "--prefix", "farm/", "--from", store.url, "--into", "copy/")
        put_live(client, "farm/a", range(900, 950))
        client.put_many(past("farm/a", range(49)))
        store.wait_for(lambda: store.http().get("copy/a", "?version=100").status == 200, 90, "the mirror lags")
        put_live(client, "farm/a", range(950, 1001))
        store.nodes[store.leader_of("farm/a")].kill()
        for key in "farm/a", "copy/a":
            wait_until_gone(store, key, 1)
            assert_readings(store, key, kept, 1000)
        store.cli("backup", "--history", tmp_path)
    with Empty(nodes=1, sluiced_options=options) as restored, sluice.Client(restored.url, timeout=60) as client:
        restored.cli("restore", tmp_path)
        put_live(client, "farm/a", [1001])
        wait_until_gone(restored, "farm/a", 2)
        assert_readings(restored, "farm/a", [*kept[1:], 1001], 1001)
        put_live(client, "farm/a", range(1002, 1050))
        wait_until_gone(restored, "farm/a", 100)
        assert_readings(restored, "farm/a", list(range(950, 1050)), 1049)


@pytest.mark.parametrize("policy", [{"retention": {"bytes": 3_000_000}}, {"retention": {"max_bytes": 3_000_000}}, {"kind": "volatile"}],
                         ids=["bytes", "max_bytes", "volatile"])
def test_a_limit_in_bytes_refuses_the_past_before_another_key_loses_readings(cluster, client, policy, request):
    pool = request.node.callspec.id
    make_pool(cluster, pool, shards=1, **policy)
    put_live(client, f"{pool}/live", range(5))
    records = [(f"{pool}/old", "x" * 50_000, PAST + n) for n in range(200)]
    with pytest.raises(sluice.Unprocessable, match="would push newer readings out"):
        client.put_many(records)
    stored = client.get(f"{pool}/old").version
    assert 50 < stored < (165 if pool == "volatile" else 60)
    assert client.put_many(records[:stored]).skipped == stored
    assert exported(cluster, f"{pool}/live") == list(range(5))
    assert client.put_many((f"{pool}/live", "x" * 50_000, NOW + n) for n in range(5, 10)).stored == 5
    with pytest.warns(sluice.InputWarning, match="exceed their pools' limits"):
        assert client.put_many(records, evict=True).stored > 0
    wait_until_gone(cluster, f"{pool}/live", 1)


def test_imported_times_are_readable_and_removed_ones_stay_gone(cluster, client):
    make_pool(cluster, "aged", shards=1, retention={"age": "1s"})
    put_live(client, "aged/a", range(900, 903))
    wait_until_gone(cluster, "aged/a", 2)
    cluster.cli("pool", "set", "aged", "--history-age", "1d")
    for numbers in range(10), range(11, 20), range(100, 110):
        client.put_many(past("aged/a", numbers))
    times = [PAST + 5 * MINUTE + 1, PAST + 109 * MINUTE, PAST + 50 * MINUTE, NOW + 901]
    assert [cluster.http().get("aged/a", f"?clock=object&at={at}").status for at in times] == [200, 200, 410, 410]
    assert totals(cluster, "aged/a", f"clock=object&from={PAST - MINUTE // 2}&to={PAST + 20 * MINUTE - 1}") == (19, 180)
    assert totals(cluster, "aged/a", f"clock=object&from={PAST}&to={PAST + 105 * MINUTE}") == 410
    assert_readings(cluster, "aged/a", [902, *range(10), *range(11, 20), *range(100, 110)], 902)
    cluster.cli("pool", "set", "--yes", "aged", "--history-age", "1s")
    wait_until_gone(cluster, "aged/a", client.get("aged/a").version - 1)
    assert_readings(cluster, "aged/a", [902], 902)


def test_a_full_quota_keeps_the_current_value_and_denies_no_stored_record(cluster, client):
    cluster.cli("quota", "put", "full", "--bytes", "5000")
    put_live(client, "full/a", [900])
    body = "\n".join(json.dumps({"key": key, "value": n, "object_time": at}) for key, n, at in past("full/a", range(100)))
    refusal = cluster.http().call("POST", "/v1/bulk", body.encode(), Content_Type="application/x-ndjson")
    assert refusal.status == 507 and b"nothing was" not in refusal.body and b"may be stored" in refusal.body
    stored = len(exported(cluster, "full/a")) - 1
    assert (client.get("full/a").value, client.get("full/a").version) == (b"900", stored + 2)
    assert client.put_many(past("full/a", range(stored))) == sluice.BulkResult(0, stored)


def test_a_rate_quota_slows_a_bulk_write_and_leaves_tokens_to_others(cluster, client):
    from grpc_stubs import Client, pb
    cluster.cli("quota", "put", "paced", "--rate", 10)
    records = [pb.PutRequest(key=f"paced/{n % 100}", data=b"1") for n in range(1000)]
    started = time.monotonic()
    assert Client(f"127.0.0.1:{cluster.grpc_port}").store.PutMany(iter([pb.PutManyRequest(records=records)] * 2), timeout=60).stored == 2000
    assert client.put_many((f"paced/{n % 100}", n, NOW + 60 * MINUTE + n) for n in range(3000)).stored == 3000
    assert time.monotonic() - started >= (5000 / 250 - 5) / 10
    assert [cluster.http().get("paced/0").status for _ in range(4)] == [200] * 4


def test_the_levels_of_an_index_are_stored(client):
    import pandas
    index = pandas.MultiIndex.from_product([["n"], [10, 30], pandas.to_datetime([PAST], utc=True)], names=["id", "depth", "time"])
    frame = pandas.DataFrame({"t": 8.5}, index)
    assert client.put_many(frame, "soil/{id}", time_column="time").stored == client.put_many(frame, "soil/{id}").skipped == 2
    assert json.loads(client.get("soil/n").value) == {"depth": 30, "t": 8.5}
    with pytest.raises(ValueError, match="index level 'depth'"):
        client.put_many(frame["t"], "soil/{id}")
    with pytest.raises(ValueError, match="has no name"):
        client.put_many(frame.rename_axis(["id", None, "time"]), "soil/{id}")


@pytest.mark.deep
def test_lambdas_mirrors_and_backups_get_each_reading_once(tmp_path):
    (tmp_path / "echo.py").write_text("""from sluice_lambda import on_prefix
@on_prefix("farm/")
def echo(event, context):
    context.put("echo/a", bytes(event.value), "application/json", labels=dict(event.labels))
""")
    values = [900, 0, 1, 2]
    with Cluster(nodes=1) as source, Cluster(nodes=1) as target, sluice.Client(source.url) as client:
        source.cli("pool", "put", "farm", "--lateness", "1h", "--shards", 1)
        source.cli("lambda", "put", tmp_path / "echo.py")
        source.cli("mirror", "add", "out", "--prefix", "farm/", "--to", target.url, "--into", "site/")
        put_live(client, "farm/a", [900])
        client.put_many(past("farm/a", range(3)), backfill=True)
        middle = client.get("farm/a", version=3).time_ns
        target.wait_for(lambda: target.http().get("site/a", "?version=5").status == 200, 90, "the mirror lags")
        assert_readings(target, "site/a", values, 900)
        assert target.http().get("site/a", f"?clock=source&at={middle}").body == b"900"
        source.cli("backup", "--history", tmp_path / "history")
        source.cli("backup", "--no-history", "--at", middle, tmp_path / "middle")
        put_live(client, "farm/a", [901])
        source.wait_for(lambda: source.http().get("echo/a").body == b"901", 90, "the lambda lags")
        echoes = [(int(each.value), each.labels) for each in client.history("echo/a") if "sluice/restated" not in each.labels]
        assert echoes == [(900, {}), *[(value, {"sluice/backdated": ""}) for value in values[1:]], (901, {})]
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "history")
        assert_readings(restored, "farm/a", values, 900)
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "middle")
        assert restored.http().get("farm/a").body == b"900"


@pytest.mark.deep
def test_a_lambda_that_skips_to_the_newest_version_gets_the_current_value(cluster, client, tmp_path):
    (tmp_path / "gauge.py").write_text("""from sluice_lambda import on_prefix
@on_prefix("gauged/")
def gauge(event, context):
    context.put("gauge", bytes(event.value), "application/json")
""")
    make_pool(cluster, "gauged", shards=1)
    first = put_live(client, "gauged/a", [900, 901])[0]
    client.put_many(past("gauged/a", range(300)))
    cluster.cli("lambda", "put", tmp_path / "gauge.py", "--order", "latest", "--sample", "--from", first.time_ns - 1)
    cluster.wait_for(lambda: cluster.http().get("gauge").status == 200, 90, "the lambda lags")
    put_live(client, "gauged/a", [902])
    cluster.wait_for(lambda: cluster.http().get("gauge").body == b"902", 90, "the lambda lags")
    cluster.cli("lambda", "rm", "gauge")
    assert exported(cluster, "gauge") == [901, 902]


@pytest.mark.deep
def test_a_crash_in_an_import_costs_no_current_value_and_a_volatile_pool_takes_history_again():
    with Cluster(nodes=1) as store, sluice.Client(store.url, timeout=60) as client, ThreadPoolExecutor(1) as thread:
        make_pool(store, "memory", kind="volatile", shards=1)
        put_live(client, "memory/a", [900])
        put_live(client, "disk/a", [900])
        records = past("disk/a", range(8000))
        body = "\n".join(json.dumps({"key": key, "value": n, "object_time": at}) for key, n, at in records)
        thread.submit(store.http().call, "POST", "/v1/bulk", body.encode(), Content_Type="application/x-ndjson")
        store.wait_for(lambda: store.http().get("disk/a", "?version=2").status == 200, 60, "the import stalls")
        store.gateway.kill()
        store.nodes[1].kill()
        store.nodes[1].start()
        store.gateway.start()
        store.wait_ready()
        assert client.get("disk/a").value == b"900"
        client.put_many(records[:1])
        assert client.get("disk/a").version == len(exported(store, "disk/a")) + 1
        client.put_many(past("memory/a", range(5)))
        assert [store.http().get("memory/a", f"?clock=object&at={at}").status for at in (PAST, NOW + 900)] == [200, 410]
        assert totals(store, "memory/a", f"clock=object&from={PAST}") == (5, 10)


class Model:
    """One key under a count limit. Its rows are versions in commit order; a restatement repeats a value."""

    def __init__(self, limit):
        import pandas
        self.limit, self.versions = limit, pandas.DataFrame({"value": []}, dtype="int64")

    def add(self, values):
        """Values rise with their event times."""
        for value in values:
            self.versions.loc[len(self.versions) + 1] = value
        if values and values[-1] < self.versions.value.max():
            self.add([self.versions.value.max()])

    def counted(self):
        return self.versions.value.cummax().drop_duplicates().tail(self.limit)

    def kept(self):
        """Everything from the oldest reading that the limit would keep without backdated rows."""
        return self.versions.loc[self.counted().index[0]:] if len(self.versions) else self.versions

    def readings(self):
        return self.kept().value.drop_duplicates().tolist()


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_imports_and_live_writes_under_retention_equal_a_pandas_model(cluster, client, kind):
    rng, limit, pool = random.Random(SEED), 24, f"model-{kind}"
    cluster.http().call("DELETE", "/v1/pools/volatile?force=true")
    make_pool(cluster, pool, shards=2, kind=kind, retention={"count": limit})
    models = {f"{pool}/{n}": Model(limit) for n in range(12)}

    def import_some(key, model):
        before, start = model.readings(), rng.randrange(150)
        rows = list(range(start, start + rng.choice([2, 8, 30])))
        if rng.random() < 0.3:
            rng.shuffle(rows)
        new = [n for n in rows if n not in before]
        fits = len(model.kept()) - len(model.counted()) + len(new) < limit
        try:
            result = client.put_many(past(key, rows))
        except sluice.Unprocessable:
            assert len(model.versions) < limit and not fits
            return
        assert result.stored + result.left_out == len(new) and result.stored + result.skipped == len(rows)
        newest = [n for i, n in enumerate(new) if n == max(before + new[:i + 1])]
        older = sorted(set(new) - set(newest))[result.left_out:]
        model.add([n for n in new if n in newest + older])
        assert result.left_out == 0 or not fits or len(model.counted()) == limit

    for turn in range(5):
        for key, model in models.items():
            with warnings.catch_warnings():
                warnings.simplefilter("ignore", sluice.InputWarning)
                import_some(key, model)
            assert int(client.get(key).value) == model.versions.value.max()
            live = [1000 + 10 * turn + n for n in range(rng.choice([0, 1, 6, 10]))]
            put_live(client, key, live)
            model.add(live)
        for key, model in models.items():
            if model.kept().index[0] > 1:
                wait_until_gone(cluster, key, model.kept().index[0] - 1)
            readings = model.readings()
            assert [int(each.value) for each in client.history(key)] == readings
            assert [int(each.value) for each in client.history(key, clock="event")] == sorted(readings)
            assert totals(cluster, key) == totals(cluster, key, "clock=platform") == (len(readings), sum(readings))
