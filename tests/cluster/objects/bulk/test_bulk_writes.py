"""Bulk writes, imports and exports against a store."""

import base64
import csv
import hashlib
import json
import os
import random
import re
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice
from harness import Cluster, Empty
from sluice_cli import start_cli

START = 1_700_000_000 * 10**9
SEED = int(os.environ.get("SLUICE_SEED", "1"))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as running:
        yield running


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as opened:
        yield opened


def values(cluster, key):
    lines = cluster.cli("export", key, "--json").stdout.splitlines()
    return [row["value"] for row in json.loads(f"[{','.join(lines)}]")]


def post(cluster, body, **headers):
    return cluster.http().call("POST", "/v1/bulk", body, Content_Type="application/x-ndjson", **headers)


def lines_of(key, count):
    return "".join(f'{{"key":"{key}","object_time":{START + n},"value":{n}}}\n' for n in range(count)).encode()


def import_command(path, prefix, count, sensors=2):
    path.write_text("time,sensor,value\n" + "".join(f"{START + n * 10**9},{n % sensors},{n}\n" for n in range(count)))
    return "import", path, "--key", prefix + "/{sensor}", "--time-column", "time", "--json"


def test_a_streamed_request_keeps_its_order_and_a_longer_one_adds_the_rest(cluster):
    assert post(cluster, lines_of("stream", 1000)).json == {"stored": 1000, "skipped": 0}
    body = lines_of("stream", 32_000)
    assert post(cluster, (body[at:at + 9973] for at in range(0, len(body), 9973))).json == {"stored": 31_000, "skipped": 1000}
    assert values(cluster, "stream") == list(range(32_000))
    assert cluster.http().call("GET", "/v1/cause/stream").json["written_by"] == "client"


def test_concurrent_writers_store_unordered_and_tied_records_once(cluster, client):
    rng = random.Random(SEED)
    records = [(f"race/{rng.randrange(3)}", n, START + rng.randrange(400)) for n in range(1500)]
    with ThreadPoolExecutor(4) as threads:
        results = list(threads.map(client.put_many, [records[:700], records, records, records[:1200]]))
    assert sum(result.stored for result in results) == len(records)
    for key in ("race/0", "race/1", "race/2"):
        assert values(cluster, key) == [value for name, value, _ in records if name == key]
    assert client.put_many(rng.sample(records, 40)) == sluice.BulkResult(0, 40)


def test_equal_readings_count_within_one_time_and_a_correction_wins(cluster, client):
    records = [("ties", 1, START), ("ties", 1, START), ("ties", 2, START + 1), ("ties", 1, START)]
    assert client.put_many(records[:1]).stored == 1
    assert client.put_many(records).stored == 2
    assert client.put_many([*records, ("ties", 7, START)]).stored == 1
    assert values(cluster, "ties") == [1, 1, 2, 7]
    assert client.get("ties", event_time=START).value == b"7"
    with pytest.raises(sluice.Unprocessable, match="at most 1024 versions"):
        client.put_many(("ties", n, START) for n in range(1025))


def test_json_is_compared_by_its_meaning(client):
    client.put("spelled", '{"a": 20.0, "b": 1}', "application/json", event_time=START)
    client.put("spelled", 2**53, event_time=START + 1)
    assert client.put_many([("spelled", {"b": 1, "a": 20}, START), ("spelled", 2**53 + 1, START + 1)]) == sluice.BulkResult(1, 1)


def test_an_idempotency_key_covers_records_without_a_time(cluster, client):
    records = [("untimed", n // 2) for n in range(600)]
    assert client.put_many(records[:301], idempotency_key="once").stored == 301
    assert client.put_many(records, idempotency_key="once") == sluice.BulkResult(299, 301)
    assert values(cluster, "untimed") == [value for _, value in records]


def test_large_and_small_values_keep_their_order_and_labels(cluster):
    from grpc_stubs import CODE, Client, fails, pb
    store = Client(f"127.0.0.1:{cluster.grpc_port}").store
    puts = [pb.PutRequest(key="mixed", data=bytes([n]) * size, object_time_ns=START + n, labels={"n": str(n)})
            for n, size in enumerate([1, 3 << 20, 0, 100_000, 2 << 20, 5, 300_000, 7])]
    messages = [pb.PutManyRequest(records=puts[n:n + 2]) for n in range(0, 8, 2)]
    assert store.PutMany(iter(messages), timeout=60).stored == 8
    assert store.PutMany(iter(messages), timeout=60).skipped == 8
    assert store.PutMany(iter([]), timeout=60).stored == 0
    found = [store.Get(pb.GetRequest(key="mixed", version=n + 1)) for n in range(8)]
    assert [(each.data, dict(each.labels)) for each in found] == [(put.data, dict(put.labels)) for put in puts]
    with fails(CODE.INVALID_ARGUMENT, "without conditions"):
        store.PutMany(iter([pb.PutManyRequest(records=[pb.PutRequest(key="mixed", if_absent=True)])]), timeout=60)


@pytest.mark.parametrize(("line", "cause"), [
    (b'{"key":"bad/b","value":01}', "valid JSON"), (b'{"key":"bad//b","value":1}', "key is malformed"),
    (b'{"key":"bad/b","value":1,"time":5}', "members are"), (b'{"key":"bad/b","value":1', "one JSON object"),
    (b'{"key":"bad/b","value":1,"object_time":"2024-03-01 06:00"}', "zone"), (b'{"key":"bad/b","data":"!"}', "base64")])
def test_a_bad_record_is_named(cluster, line, cause):
    response = post(cluster, lines_of("bad/a", 1) + line)
    assert response.status == 400
    assert response.json["detail"].startswith("record 2: ")
    assert cause in response.json["detail"]
    assert cluster.http().get("bad/a").status == 404


def test_a_wrong_digest_stores_nothing(cluster):
    body = lines_of("digested", 20_000)
    digest = f"sha-256=:{base64.b64encode(hashlib.sha256(lines_of('digested', 5)).digest()).decode()}:"
    assert post(cluster, body, Content_Digest=digest).status == 400
    assert post(cluster, lines_of("digested", 5), Content_Digest=digest).json == {"stored": 5, "skipped": 0}


def test_a_frame_becomes_objects_and_a_series_numbers(cluster, client):
    import pandas
    frame = pandas.DataFrame({"at": pandas.to_datetime([START, START + 1], utc=True), "id": [1, 1], "t": [1.5, None], "n": [2**60, 3]})
    assert client.put_many(frame, "frame/{id}", time_column="at").stored == 2
    assert [json.loads(client.get("frame/1", event_time=START + n).value) for n in (0, 1)] == [{"t": 1.5, "n": 2**60}, {"n": 3}]
    client.put_many(frame.set_index("at")["t"], "series")
    assert values(cluster, "series") == [1.5, None]
    client.put_many(frame.set_index("at")["n"][::-1], "falling")
    assert values(cluster, "falling") == [2**60, 3]
    with pytest.raises(ValueError, match="none to store"):
        client.put_many(frame.set_index("at")["n"], "named/{n}")
    with pytest.raises(ValueError, match="time zone"):
        client.put_many(frame.set_index("at").tz_localize(None), "naive")


def test_a_pool_with_a_lateness_takes_history(cluster, client, tmp_path):
    cluster.cli("pool", "put", "final", "--lateness", "1s")
    command = import_command(tmp_path / "old.csv", "final", 10)
    assert json.loads(cluster.cli(*command).stdout)["stored"] == 10
    assert client.get("final/0", event_time=START + 3 * 10**9).value == b'{"value":2}'
    assert json.loads(cluster.cli(*command, "--backfill").stdout)["skipped"] == 10
    assert "final" not in [each["pool"] for node in cluster.status()["nodes"] for each in node.get("late", ())]


def test_an_import_that_a_quota_stopped_continues(cluster, tmp_path):
    cluster.cli("quota", "put", "tight", "--bytes", "20K")
    command = import_command(tmp_path / "many.csv", "tight", 3000, sensors=1)
    assert "quota" in cluster.cli(*command, status=1).stderr
    cluster.cli("quota", "rm", "tight")
    cluster.cli(*command)
    assert values(cluster, "tight/0") == list(range(3000))


def test_an_error_names_the_key_with_which_a_retry_stores_nothing_twice(cluster, client):
    cluster.cli("quota", "put", "untimed", "--bytes", "5000")
    records = [("untimed/a", n) for n in range(100)]
    with pytest.raises(sluice.QuotaExceeded) as refusal:
        client.put_many(records)
    cluster.cli("quota", "rm", "untimed")
    client.put_many(records, idempotency_key=re.search(r"idempotency_key='(\w+)'", str(refusal.getrepr()))[1])
    assert values(cluster, "untimed/a") == list(range(100))


@pytest.mark.parametrize("options", [("--format", "csv"), ("--decimal", "comma"), ("--format", "jsonl")], ids=lambda options: options[1])
def test_an_export_keeps_text_as_text_and_imports_again(cluster, client, tmp_path, options):
    texts = ["=1+1", "@SUM(A1)", "-5", "007", "1,5", "true", "NaN", "", "'=x", " pad ", 'a;"b"\nc', "grün", "\t=1"]
    client.put_many(("texts/a", {"=note": text, "n": -n / 4}, START + n * 1000) for n, text in enumerate(texts))
    path = tmp_path / "out"
    cluster.cli("export", "texts/", "-o", path, *options)
    cluster.cli("import", path, "--key", options[1] + "/{key}", "--time-column", "time")
    original, copy = ([*map(json.loads, cluster.cli("export", key, "--json").stdout.splitlines())] for key in ("texts/a", options[1] + "/texts/a"))
    assert copy == original
    assert [row["=note"] for row in copy] == texts
    if options[1] == "csv":
        with path.open(encoding="utf-8-sig", newline="") as file:
            assert [row[2] for row in csv.reader(file)][:8] == ["'" + text for text in ["=note", *texts[:7]]]


def test_an_export_takes_a_range_and_leaves_no_partial_file(cluster, client, tmp_path):
    client.put_many(("ranged/a", f"{n}.5\n", START + n * 10**9) for n in range(5))
    client.delete("ranged/a")
    assert cluster.cli("export", "ranged/a", "--from", START + 4 * 10**9).stdout == "time,value\n2023-11-14T22:13:24Z,4.5\n"
    client.put("ranged/b", b"\xff\xd8")
    assert "ranged/b" in cluster.cli("export", "ranged/", "-o", tmp_path / "out.csv", status=1).stderr
    assert not list(tmp_path.iterdir())


@pytest.mark.deep
def test_readings_that_retention_keeps_are_still_skipped(cluster, client):
    client.request("PUT", "/v1/pools/short", json={"retention": {"count": 5}})
    records = [("short/a", n, START + n) for n in range(60)]
    client.put_many(records[:50])
    cluster.wait_for(lambda: cluster.http().get("short/a", "?version=45").status == 410, 90, "retention drops nothing")
    assert client.put_many(records[45:]) == sluice.BulkResult(10, 5)


@pytest.mark.deep
def test_an_import_survives_the_death_of_its_leader_its_gateway_and_itself(tmp_path):
    count = 90_000
    command = import_command(tmp_path / "long.csv", "long", count)
    with Cluster(nodes=3, fabric="tcp") as three:
        def wait_for_version(number):
            three.wait_for(lambda: three.http().get("long/0", f"?version={number}").status == 200, 120, "the import stalls")

        with start_cli(*command, url=three.url, stdout=subprocess.PIPE) as first:
            wait_for_version(100)
            first.kill()
        with start_cli(*command, url=three.url, stdout=subprocess.PIPE) as second:
            wait_for_version(13_000)
            three.nodes[three.leader_of("long/0")].kill()
            wait_for_version(25_000)
            three.gateway.kill()
            three.gateway.start()
            counts = json.loads(second.communicate(timeout=200)[0])
        three.wait_ready()
        assert counts["stored"] + counts["skipped"] == count
        for sensor in (0, 1):
            assert values(three, f"long/{sensor}") == list(range(sensor, count, 2))


@pytest.mark.deep
def test_an_import_resumes_after_a_restart_and_in_a_restored_store(tmp_path, backup_kind):
    def run(store, count):
        return json.loads(store.cli(*import_command(tmp_path / "log.csv", "log", count), "--backfill").stdout)

    with Cluster(nodes=1) as source:
        source.cli("pool", "put", "log", "--lateness", "1s")
        run(source, 300)
        source.nodes[1].kill()
        source.nodes[1].start()
        assert run(source, 400) == {"stored": 100, "skipped": 300, "ignored": 0}
        source.cli("backup", *backup_kind, tmp_path / "backup")
    with Empty(nodes=1) as target:
        target.cli("restore", tmp_path / "backup")
        assert run(target, 500) == {"stored": 100, "skipped": 400, "ignored": 0}


@pytest.mark.deep
def test_history_between_stored_readings_equals_a_model():
    """Rising times below newer readings use the node's cache of event times; a restart moves those to the disk."""
    rng, model = random.Random(SEED), {}
    with Cluster(nodes=1) as store, sluice.Client(store.url, timeout=60) as writer:
        for turn in range(12):
            start = rng.randrange(3000)
            pairs = sorted({(start + rng.randrange(rng.choice([200, 3000])), rng.randrange(3)) for _ in range(400)})
            records = [("between", 3 * time + variant, START + time) for time, variant in pairs]
            # New records first, so that a known one arrives while the cache is in use.
            records = [each for n, each in enumerate(records) if n > 200 or each[1] not in model]
            assert writer.put_many(records).skipped == sum(value in model for _, value, _ in records)
            model |= dict.fromkeys(value for _, value, _ in records)
            if turn == 5:
                store.nodes[1].kill(signal.SIGTERM)
                store.nodes[1].start()
        assert values(store, "between") == list(model)


@pytest.mark.deep
def test_windows_and_mirrors_get_all_imported_rows(cluster, client, tmp_path):
    cluster.cli("pool", "put", "windowed", "--lateness", "1s")
    (tmp_path / "count.py").write_text("""from sluice_lambda import on_window
@on_window("windowed/", size=100)
def count(window, context):
    context.put(f"counts/{window.start_ns}", str(len(list(window.versions()))), "text/plain")
""")
    cluster.cli("lambda", "put", tmp_path / "count.py")
    with Cluster(nodes=1) as target:
        cluster.cli("mirror", "add", "out", "--prefix", "windowed/", "--to", target.url, "--into", "site/")
        for count in (200, 2000):
            cluster.cli(*import_command(tmp_path / "w.csv", "windowed", count, sensors=1), "--backfill")
        target.wait_for(lambda: target.http().get("site/0", "?version=2000").status == 200, 90, "the mirror lags")
        assert values(target, "site/0") == list(range(2000))
        assert post(target, lines_of("site/1", 1)).status == 403
    cluster.wait_for(lambda: len(client.list("counts/")) == 20, 90, "windows are missing")
    assert values(cluster, "counts/") == [100] * 20
