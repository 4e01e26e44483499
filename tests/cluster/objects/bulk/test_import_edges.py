"""Withdrawals beside live writers, records without room for a mark, and long imports that retention has trimmed."""

import json
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import takewhile

import pytest
import sluice
from harness import Cluster

pytestmark = [pytest.mark.deep, pytest.mark.filterwarnings("ignore:.*replace=True")]

PAST, MINUTE = 1_700_000_000 * 10**9, 60 * 10**9


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as running:
        yield running


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as opened:
        yield opened


def readings(client, key):
    return [int(each.value) for each in client.history(key, clock="event")]


def labels_of(size):
    return {"a": "x" * 253, "b": "x" * 253, "c": "x" * 253, "d": "x" * (size - 771)}


@pytest.mark.parametrize("size", [1, pytest.param(300_000, marks=pytest.mark.long)])
def test_a_spare_directly_precedes_each_withdrawal_of_the_current_value(client, size):
    key, done, refusals = f"raced/{size}", threading.Event(), []
    client.put(key, b"1".ljust(size), event_time=PAST)

    def write():
        while not done.wait(0.003):
            client.put(key, 2, event_time=PAST + 1)

    with ThreadPoolExecutor() as pool:
        writer = pool.submit(write)
        try:
            for _ in range(80):
                try:
                    client.withdraw(key, PAST + 1)
                except sluice.Unprocessable as error:
                    refusals.append(str(error))
        finally:
            done.set()
        writer.result()
    assert all(size > 1 and "keep arriving" in each for each in refusals)
    client.put(key, 2, event_time=PAST + 1)
    client.withdraw(key, PAST + 1)
    current, spared, hits = PAST, False, []
    for each in client.history(key):
        if "sluice/withdraws" in each.labels and current > PAST:
            hits.append(spared)
            current = PAST
        spared = {"sluice/backdated", "sluice/reinstated"} <= set(each.labels)
        current = current if "sluice/backdated" in each.labels else each.object_time_ns
    assert hits and all(hits)
    assert readings(client, key) == [1]


@pytest.mark.parametrize("earlier", [[], [1], [2]], ids=["none", "older", "tied"])
def test_the_spare_has_the_reading_of_a_concurrent_import(client, earlier):
    with ThreadPoolExecutor() as pool:
        for attempt in range(30):
            key = f"overtaken/{sum(earlier)}-{attempt}"
            client.put_many((key, n, PAST + n) for n in [*earlier, 9])
            withdrawal = pool.submit(client.withdraw, key, PAST + 9)
            client.put_many([(key, 7, PAST + 2)])
            withdrawal.result()
            before = list(takewhile(lambda each: "sluice/withdraws" not in each.labels, client.history(key)))
            if any(int(each.value) == 7 for each in before):
                assert "sluice/reinstated" in before[-1].labels and int(before[-1].value) == 7


def test_a_sampled_mirror_gets_the_remaining_reading(cluster, client):
    cluster.cli("mirror", "add", "few", "--prefix", "few/", "--to", cluster.url, "--into", "copy/", "--heartbeat", "100ms", "--one-in", 10)
    for name in "abc":
        client.put_many((f"few/{name}", n, PAST + n) for n in range(33))
        client.withdraw(f"few/{name}", PAST + 3)
    now = client.put("now", 0).time_ns
    cluster.wait_for(lambda: cluster.http().get("copy/a", f"?clock=source&at={now}").status in (200, 404), 30, "the mirror lags")
    for name in "abc":
        assert cluster.http().get(f"copy/{name}").body == b"2"
        assert readings(client, f"copy/{name}").count(2) == 1


@pytest.mark.parametrize("labels", [labels_of(1005), {f"n{n}": "" for n in range(32)}], ids=["long", "many"])
@pytest.mark.parametrize("labeled", [1, 3], ids=["older", "current"])
def test_records_without_room_for_a_mark_need_evict(client, labels, labeled):
    key = f"full/{len(labels)}-{labeled}"
    client.put_many((key, n, PAST + n) for n in (2, 0))
    records = [sluice.Put(key, 10 + n, event_time=PAST + n, labels=labels if n == labeled else None) for n in (3, 2, 1)]
    with pytest.raises(sluice.Unprocessable, match="option evict"):
        client.put_many(records)
    assert readings(client, key) == [0, 2]
    assert client.put_many(records, evict=True).stored == client.put_many(records).skipped == 3
    assert (readings(client, key), int(client.get(key).value)) == ([0, 11, 2, 12, 13], 11)
    assert labels in [each.labels for each in client.history(key)]


def test_a_backdated_record_may_have_1004_bytes_of_labels(client):
    client.put("fits", 9, event_time=PAST + 9)
    client.put_many(sluice.Put("fits", n, event_time=PAST + n, labels=labels_of(1004)) for n in (2, 1, 3))
    assert (readings(client, "fits"), int(client.get("fits").value)) == ([1, 2, 3, 9], 9)


@pytest.mark.parametrize(("name", "files", "count"), [
    pytest.param("falling", [range(4999, 0, -1)], 2400, marks=pytest.mark.long),
    pytest.param("filled", [[4900], [5001], range(4999, 4499, -1), range(5002, 5601)], 600, marks=pytest.mark.long),
    ("restated", [range(4950, 5000)], 20)])
def test_a_range_is_readable_exactly_if_it_is_whole(cluster, client, name, files, count):
    key, stored = f"{name}/a", {5000}.union(*files)
    cluster.cli("pool", "put", name, "--shards", 1)
    for file in [5000], *files:
        client.put_many((key, n, PAST + n * MINUTE) for n in file)
    client.put_many((f"{name}/probe", n, PAST + n) for n in range(count + 1))
    cluster.cli("pool", "set", "--yes", name, "--policy", json.dumps({"retention": {"count": count}}))
    cluster.wait_for(lambda: cluster.http().get(f"{name}/probe", "?version=1").status == 410, 90, "nothing is removed")
    kept = set(readings(client, key))
    low, gone = min(kept), min(stored - kept)
    for first, last in (low, max(low, gone - 1)), (low, max(low, gone)), (low + 1, 4999), (5000, 5000):
        wanted = stored & set(range(first, last + 1))
        found = cluster.http().call("GET", f"/v1/aggregates/{key}?step=1d&clock=object&from={PAST + first * MINUTE}&to={PAST + last * MINUTE}")
        if not wanted <= kept:
            assert found.status == 410, (first, last)
        elif first < 5000 or 4999 in kept:  # only its neighbor tells that a restated reading was alone at its time
            assert found.status == 200, (first, last)
            assert sum(step["sum"] for step in found.json["series"][0]["steps"]) == sum(wanted)
