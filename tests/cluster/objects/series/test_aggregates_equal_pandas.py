"""Seeded readings with gaps, late and out-of-order arrivals, deletes and retention, on disk and in memory."""

import json
import os
import random
import signal
import time

import numpy
import pandas
import pytest
import sluice
from waiting import wait_for

pytestmark = pytest.mark.filterwarnings("ignore::sluice.InputWarning")
SEED = int(os.environ.get("SLUICE_SEED", "1"))
MINUTE = 60 * 10**9
STATISTICS = ["count", "min", "max", "sum", "mean", "first", "last"]
CLOCKS = {"commit": "platform", "event": "object"}


def write(client, keys, draw, now, rounds):
    """A row for each version. The pool's lateness is 30 days, and `now` is the sensors' clock."""
    rows, deleted = [], {key for key in keys if not any(client.list(key))}
    for _ in range(rounds):
        now += draw.choices([0, MINUTE, 300 * MINUTE], [5, 93, 2])[0]
        writes, numbers = [], []
        for key in keys:
            event = now - draw.choices([0, draw.randrange(200 * MINUTE), 60_000 * MINUTE], [80, 15, 5])[0]
            number = draw.choice([draw.randint(-9, 99), round(draw.gauss(20, 5), 2), draw.uniform(-1e3, 1e3)])
            value = draw.choices([{"id": "a", "t": number}, {"note": "x" * 300, "t": number}, {"t": None}, {"t": "7"}, {}, None], [80, 4, 4, 4, 4, 4 * (key not in deleted)])[0]
            condition = None if key in deleted else "*"  # so none is backdated, and each counts toward the limit
            (deleted.add if value is None else deleted.discard)(key)
            writes.append(sluice.Delete(key, event_time=event) if value is None else sluice.Put(key, value, event_time=event, if_match=condition))
            numbers.append(number if value and value["t"] is number else numpy.nan)
        rows += [(each.key, each.version, each.time_ns, each.object_time_ns, each.late, each.deleted, number)
                 for each, number in zip(client.batch(writes), numbers, strict=True)]
    return pandas.DataFrame(rows, columns=["key", "version", "commit", "event", "late", "deleted", "t"])


def expected_steps(rows, clock, step, origin):
    rows = rows.sort_values([clock, "version"])
    series = pandas.Series(rows.t.to_numpy(), pandas.to_datetime(rows[clock].to_numpy(), utc=True))
    steps = series.resample(pandas.Timedelta(step), origin=pandas.Timestamp(origin, tz="UTC"))
    return series, steps.agg(STATISTICS).assign(skipped=steps.size() - steps.count())


def rest_steps(client, query):
    found, page = {}, {"cursor": None}
    while "cursor" in page:
        page = client.request("GET", "/v1/aggregates", query={**query, "cursor": page["cursor"]})
        for series in page["series"]:
            found.setdefault(series["key"], []).extend(series["steps"])
    return found


def assert_close(found, expected, name):
    numpy.testing.assert_allclose(numpy.array(found, float), expected[name], rtol=1e-12 * (name in ("sum", "mean")), err_msg=name)


def compare(client, pool, log, draw, clock, bounded):
    shown = log[~log.deleted]
    times = sorted(shown[clock])
    low, high = (draw.choice(times[:len(times) // 3]), draw.choice(times[len(times) // 2:])) if bounded else (None, None)
    cut = draw.choice(list(log.commit[len(log) // 2:])) if bounded else None
    step = draw.choice([7, 60]) * MINUTE if clock == "event" else (times[-1] - times[0]) // draw.randint(5, 80)
    origin = draw.choice([0, draw.choice(times)])
    if bounded:
        shown = shown[shown[clock].between(low, high) & (shown.commit <= cut)]
    rest = rest_steps(client, {"prefix": f"{pool}/", "member": "t", "clock": CLOCKS[clock], "step": f"{step}ns", "origin": origin, "from": low, "to": high,
                               "at": cut, "limit": draw.choice([1, 7, None])})
    assert list(rest) == sorted(set(shown.key))
    for key, rows in shown.groupby("key"):
        series, expected = expected_steps(rows, clock, step, origin)
        filled = expected[expected["count"] + expected.skipped > 0]
        assert [int(each["start_ns"]) for each in rest[key]] == list(filled.index.asi8)
        tensor = client.tensor(key, clock=clock, at=cut)["t"][low:high and high + 1]
        assert numpy.array_equal(tensor.times, series.index.values)
        in_store, in_python = (each.resample(pandas.Timedelta(step), origin=origin) for each in (tensor, tensor.iloc[:]))
        for name in expected:
            assert_close([each[name] for each in rest[key]], filled, name)
            for steps in in_store, in_python:
                found = getattr(steps, name)().pandas()
                assert found.index.equals(expected.index)
                assert_close(found, expected, name)


@pytest.mark.parametrize(("rounds", "queries"), [(80, 1), pytest.param(700, 8, marks=pytest.mark.deep)])
def test_aggregates_equal_those_of_pandas(cluster, client, pool, rounds, queries):
    print("seed", SEED)
    draw, keys, start = random.Random(SEED), [f"{pool}/a", f"{pool}/b"], (time.time_ns() // MINUTE - 25_000) * MINUTE
    client.put_pool(pool, shards=1, lateness=43_200 * MINUTE)
    log = write(client, keys, draw, start, rounds)
    cluster.nodes[1].kill(signal.SIGTERM)
    cluster.nodes[1].start()
    cluster.wait_ready(60)
    log = pandas.concat([log, write(client, keys, draw, int(log.event.max()), rounds), write(client, keys, draw, start, 1)], ignore_index=True)
    assert log.late.any() and log.deleted.any()
    for clock in [*CLOCKS] * queries:
        compare(client, pool, log, draw, clock, bounded=True)

    kept = rounds * 3 // 2
    cluster.cli("pool", "set", "--yes", pool, "--policy", json.dumps({"retention": {"count": kept}}))
    wait_for(lambda: all(len(list(client.history(key))) == kept for key in keys), 60, "retention removes nothing")
    for clock in CLOCKS:
        compare(client, pool, log[log.version > log.version.max() - kept], draw, clock, bounded=False)
        command = ["aggregate", "--prefix", f"{pool}/", "--step", "1h", "--member", "t", "--clock", clock, "--json"]
        cluster.cli(*command, "--from", int(log.event.min()), status=3)
        partial = cluster.cli(*command, "--from", int(log.event.min()), "--gaps")
        assert f"{pool}/b: versions after --from may have been removed" in partial.stderr
        assert partial.stdout == cluster.cli(*command).stdout and json.loads(partial.stdout.splitlines()[0])["key"] == keys[0]
        with pytest.raises(sluice.Gone):
            client.tensor(keys[0], clock=clock)["t"][start:].resample(pandas.Timedelta("1h")).mean().numpy()


@pytest.mark.long
def test_a_long_history_whose_older_half_came_later(cluster, client, pool):
    index = pandas.date_range("2024-01-01", periods=60_000, freq="7s", tz="UTC", name="time")
    frame = pandas.DataFrame({"t": numpy.random.default_rng(SEED).normal(20, 5, len(index)).round(2), "n": range(len(index))}, index)
    for half in frame[30_000:], frame[:30_000]:
        client.put_many(half, pool)
    cluster.nodes[1].kill(signal.SIGTERM)
    cluster.nodes[1].start()
    tensor = client.tensor(pool, clock="event")
    pandas.testing.assert_frame_equal(tensor.pandas(), frame, check_exact=True, check_freq=False)
    assert tensor["n"].iloc[-1] == len(index) - 1
    for step in map(pandas.Timedelta, ("20s", "1d")):
        numpy.testing.assert_allclose(tensor["t"].resample(step).mean(), frame.t.resample(step).mean(), rtol=1e-12)
