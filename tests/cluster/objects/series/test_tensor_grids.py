"""A dense grid comes from one scan, and shows the same rows as a query for each instant."""

import math
import os
import random
import re
from datetime import timedelta

import pytest
import sluice
from lambda_upload import install_lambda
from relay import Relay
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
S = 10**9
T0 = 1_750_000_000 * S
SECOND = timedelta(seconds=1)


def observed(view):
    return (view.times.tolist(), view.present.tolist(), repr(view.numpy().tolist()), repr(list(view)), repr(view.pandas().to_dict()),
            [each and each.version for each in view.versions], repr(list(view.map(lambda value: -value))))


def with_and_without_scans(monkeypatch, read):
    def attempt():
        try:
            return read()
        except sluice.Gone:
            return "gone"

    scanned = attempt()
    with monkeypatch.context() as patch:
        patch.setattr("sluice._timeline.Timeline._scanned", lambda *_: None)
        return scanned, attempt()


@pytest.mark.filterwarnings("ignore:.*both count")
@pytest.mark.parametrize("writes", ["puts", "imports", "corrections"])
@pytest.mark.parametrize("clock", ["event", "commit"])
def test_a_grid_equals_its_instants_with_gaps_deletes_and_corrections(client, pool, monkeypatch, clock, writes):
    print("seed", SEED)
    draw, cuts = random.Random(SEED), [client.put(pool, {"t": 0}, event_time=T0 + 5 * S).time_ns]
    for i in range(1, 50):
        time, kind = T0 + draw.choice([draw.randrange(20), 40 + draw.randrange(20)]) * S, i % 6
        if kind == 1:
            client.delete(pool, event_time=time)
        elif kind == 3 and writes != "puts":
            client.put_many([(pool, {"t": i}, time)], replace=writes == "corrections" and i % 4 == 1)
        elif kind == 4 and writes == "corrections":
            client.withdraw(pool, time, time + S)
        else:
            cuts.append(client.put(pool, {"t": i} if i % 7 else {}, event_time=time).time_ns)
    first, last = (T0, T0 + 60 * S) if clock == "event" else (cuts[0], cuts[-1])
    monkeypatch.setattr("sluice._remote.SCAN_ROWS", 20)
    for _ in range(12):
        tensor = client.tensor(pool, clock=clock, at=draw.choice([cuts[-1], draw.choice(cuts)]))["t"]
        span = last - first
        start, stop = first + draw.randrange(-2, 8) * span // 10, draw.choice([None, last + draw.randrange(-1, 2) * span // 10])
        index = slice(start, stop, timedelta(microseconds=span // 1000 // draw.choice([20, 60, 120])))
        scanned, sampled = with_and_without_scans(monkeypatch, lambda tensor=tensor, index=index: observed(tensor[index]))
        assert scanned == sampled != "gone"


def test_a_grid_by_commit_timestamp_shows_no_backdated_put(client, pool):
    times = [client.put(pool, second, event_time=T0 + second * S).time_ns for second in (5, 1, 7)]
    tensor = client.tensor(pool, clock="commit")
    step = timedelta(microseconds=max(1, min(times[1] - times[0], times[2] - times[1]) // 1000 // 50))
    assert set(tensor[times[0]:times[2]:step].numpy().tolist()) == {5}


def test_a_dense_grid_is_scanned_and_a_sparse_one_is_sampled(cluster, client, pool):
    client.put_many((pool, i, T0 + i * S) for i in range(2000))
    for step, is_sampled in (2, False), (100, True):
        with Relay(cluster.url) as relay:
            tensor = sluice.Client(relay.url, timeout=60).tensor(pool, clock="event")
            assert tensor[T0::step * SECOND].numpy().tolist() == list(range(0, 2000, step))
            assert any("step=" in line for line in relay.requests) == is_sampled
            scans = [int(re.search(r"limit=(\d+)", line)[1]) for line in relay.requests if "/columns/" in line]
            assert len(scans) == 2 - is_sampled and (not is_sampled or scans[0] < 1000)


def test_a_grid_over_removed_versions_fails_as_its_instants_do(cluster, client, pool, monkeypatch):
    client.put_pool(pool, shards=1)
    for second in [30, *range(10), *range(31, 40), *range(10, 30)]:
        client.put(f"{pool}/a", second, event_time=T0 + second * S, if_match="*" if second < 30 else None)  # so each counts toward the limit
    cluster.cli("pool", "set", "--yes", pool, "--policy", '{"retention": {"count": 29}}')
    wait_for(lambda: len(client.tensor(f"{pool}/a")) == 29, 60, "retention removes nothing")
    tensor, outcomes = client.tensor(f"{pool}/a", clock="event"), []
    for start in None, T0, T0 + 12 * S, T0 + 31 * S:
        scanned, sampled = with_and_without_scans(monkeypatch, lambda start=start: observed(tensor[start::SECOND / 2]))
        assert scanned == sampled
        outcomes.append(scanned == "gone")
    assert outcomes == [False, True, True, False]


def test_a_lambda_sees_a_long_grid_as_a_client_does(cluster, client, pool):
    client.put_many((f"{pool}/a", i, T0 + i * i * S) for i in range(50))
    client.delete(f"{pool}/a", event_time=T0 + 500 * S)
    install_lambda(cluster, pool, f"""
import datetime, sluice_lambda
@sluice_lambda.on_key("{pool}/go")
def run(event, context):
    context.put("{pool}/out", context.tensor("{pool}/a", clock="event")[{T0 - S}::datetime.timedelta(seconds=1)].numpy(fill=-1).tolist())
""")
    client.put(f"{pool}/go", 1)
    wait_for(lambda: client.list(f"{pool}/out"), 60, "the lambda writes nothing")
    assert client.get(f"{pool}/out").decode() == [-1, *(-1 if 500 <= second < 23**2 else math.isqrt(second) for second in range(49**2 + 1))]
