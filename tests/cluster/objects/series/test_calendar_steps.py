"""Local hours, days, weeks, months and years, and the increase of counters, against pandas."""

import json
import os
import random
import zoneinfo

import numpy
import pandas
import pytest
import sluice
from grpc_stubs import CODE, Client, fails, pb

SEED = int(os.environ.get("SLUICE_SEED", "1"))
PERIODS = {"1d": "D", "1w": "W", "1mo": "M", "3mo": "Q", "1y": "Y"}
# A change of each zone's clocks, in UTC.
CHANGES = {
    "Europe/Berlin": ["2011-03-27T01:00", "2011-10-30T01:00"],
    "America/Sao_Paulo": ["2011-02-20T02:00", "2011-10-16T03:00"],  # skips midnight
    "America/Havana": ["2011-03-20T05:00", "2011-11-13T05:00"],  # also repeats it
    "Australia/Lord_Howe": ["2011-04-02T15:00", "2011-10-01T15:30"],  # by half an hour
    "Pacific/Apia": ["2011-12-30T10:00"],  # skips a day
    "Asia/Kathmandu": [],
    "-03:30": [],
}


@pytest.fixture(scope="module")
def meter(cluster):
    """A counter with resets. It has readings on and just before each half hour around the changes, and few elsewhere."""
    print("seed", SEED)
    draw = numpy.random.default_rng(SEED)
    near = [pandas.Timestamp(each).value + half * 1800 * 10**9 - early for changes in CHANGES.values() for each in changes for half in range(-50, 52) for early in (0, 1)]
    times = numpy.unique([*near, *draw.integers(pandas.Timestamp("2010-12-01").value, pandas.Timestamp("2012-03-05").value, 300)])
    frame = pandas.DataFrame({"used": draw.integers(1, 9, len(times))}, pandas.to_datetime(times, utc=True))
    frame["reading"] = frame.used.groupby(numpy.arange(len(times)) // 37).cumsum()
    frame.iloc[0, 0] = 0
    with sluice.Client(cluster.url, timeout=60) as client:
        for key in "meters/a", "meters/b":
            client.put_many(frame.reading, key)
    return frame


def used(meter):
    """Each rise, 1 ns before its reading."""
    return meter.used.shift(-1, "ns")


def rises(steps):
    return [each["increase"] for each in steps if each["increase"]]


def rest_steps(client, key, **query):
    steps, page = [], {"cursor": None}
    while "cursor" in page:
        page = client.request("GET", f"/v1/aggregates/{key}".rstrip("/"), query={"clock": "object", "cursor": page["cursor"], **query})
        steps += [step for series in page["series"] for step in series["steps"]]
    return steps


def assert_python_agrees(client, key, steps, step, **options):
    tensor = client.tensor(key, clock="event")
    for each in tensor, tensor.iloc[:]:  # in the store, and in Python
        resampled = each.resample(step, **options)
        increase = resampled.increase().pandas()[(resampled.count().numpy() > 0) | (resampled.increase().numpy() > 0)]
        assert [*zip(increase.index.asi8, increase, strict=True)] == [(int(found["start_ns"]), found["increase"]) for found in steps], (step, options)
        assert each is not tensor or resampled._tensor._known is None, "the rows were downloaded"


@pytest.mark.long_variants("Europe/Berlin", "America/Sao_Paulo", "Asia/Kathmandu")
@pytest.mark.parametrize("zone", CHANGES)
def test_steps_are_the_local_periods_of_pandas(client, meter, zone):
    for step, period in PERIODS.items():
        expected = pandas.concat([each.groupby(each.index.tz_convert(zone).tz_localize(None).to_period(period)).sum() for each in (used(meter), meter.reading)],
                                 axis=1).fillna(0).sort_index()
        steps = rest_steps(client, "meters/a", step=step, time_zone=zone, increase=True, limit=11)
        assert [[each["increase"], each["sum"]] for each in steps] == expected.to_numpy().tolist()
        starts = pandas.to_datetime([int(each["start_ns"]) for each in steps], utc=True).tz_convert(zone)
        assert [each["local_start"] for each in steps] == [each.isoformat() for each in starts]
        assert (starts.tz_localize(None).to_period(period) == expected.index).all()
        assert ((starts - pandas.Timedelta(1)).tz_localize(None).to_period(period) < expected.index).all()
        assert_python_agrees(client, "meters/a", steps, step, time_zone=zone)
    assert_python_agrees(client, "meters/a", rest_steps(client, "meters/a", step="2h", time_zone=zone, increase=True), "2h", time_zone=zone)


@pytest.mark.parametrize(("step", "zone"), [("1h", "Europe/Berlin"), ("1h", "Asia/Kolkata"), ("D", "Europe/Berlin"), ("MS", "America/New_York"), ("1.5H", None)])
def test_a_result_equals_that_of_pandas_with_its_empty_steps_and_zone(client, meter, step, zone):
    found = client.tensor("meters/a", clock="event").resample(step, time_zone=zone and zoneinfo.ZoneInfo(zone)).mean().pandas()
    pandas.testing.assert_series_equal(found, meter.reading.tz_convert(zone or "UTC").resample(step).mean(), check_names=False, check_freq=False)


@pytest.mark.parametrize(("step", "origin", "period", "hours"), [("1d", "2030-07-01T06:00+02:00", "D", 6), ("1w", "2024-01-07T00:00+01:00", "W-SAT", 0),
                                                                 ("1y", "2000-04-01T00:00+02:00", "A-MAR", 0), ("1mo", "2024-01-15T00:00+01:00", "M", 14 * 24)])
def test_an_origin_is_a_local_time(client, meter, step, origin, period, hours):
    local = used(meter).index.tz_convert("Europe/Berlin").tz_localize(None) - pandas.Timedelta(hours=hours)
    steps = rest_steps(client, "meters/a", step=step, origin=origin, time_zone="Europe/Berlin", increase=True)
    assert rises(steps) == [each for each in used(meter).groupby(local.to_period(period)).sum() if each]
    assert_python_agrees(client, "meters/a", steps, step, origin=origin, time_zone="Europe/Berlin")


def test_the_cli_and_grpc_start_again_for_each_key(cluster, client, meter):
    expected = used(meter).tz_convert("Asia/Kolkata").resample("MS").sum().tolist() * 2
    command = ["aggregate", "--prefix", "meters/", "--step", "1mo", "--time-zone", "Asia/Kolkata", "--increase", "--clock", "event"]
    assert [json.loads(line)["increase"] for line in cluster.cli(*command, "--json").stdout.splitlines()] == expected
    row = dict(zip(*map(str.split, cluster.cli(*command).stdout.splitlines()[:2]), strict=True))
    assert (row["START"], row["INCREASE"]) == ("2010-12-01T00:00:00+05:30", str(expected[0]))
    store, found = Client(f"127.0.0.1:{cluster.grpc_port}").store, []
    request = pb.AggregateRequest(prefix="meters/", step="1mo", time_zone="+05:30", increase=True, clock="OBJECT", limit=5)
    while request.cursor or not found:
        page = store.AggregatePrefix(request)
        found += [step.increase for series in page.series for step in series.steps]
        request.cursor = page.cursor
    assert found == expected
    request.cursor, request.time_zone = store.AggregatePrefix(request).cursor, "UTC"
    with fails(CODE.INVALID_ARGUMENT, "another request"):
        store.AggregatePrefix(request)


@pytest.mark.filterwarnings("ignore::sluice.InputWarning")
def test_an_increase_spans_steps_without_numbers(client, pool):
    client.put_many((pool, {"wh": value}, f"{second}s") for second, value in {10: 100, 11: 104, 20: None, 41: 110, 42: 110, 51: 3, 52: "off", 53: 5}.items())
    assert [each["increase"] for each in rest_steps(client, pool, step="10s", member="wh", increase=True, limit=1)] == [4, 0, 6, 5]
    assert client.tensor(pool, clock="event").resample("10s").increase().pandas().wh.tolist() == [4, 0, 0, 6, 5]


@pytest.mark.filterwarnings("ignore::sluice.InputWarning")
@pytest.mark.parametrize("gap", [0, 40, 3000])
def test_an_increase_starts_at_the_last_number_before_its_range(client, pool, gap):
    def increases(start, clock="event", at=None):
        tensor = client.tensor(pool, clock=clock, at=at)[start:]
        steps = rest_steps(client, pool, step="1y", member="wh", increase=True, at=at and f"{at}ns",
                           **{"from": start, "clock": "object" if clock == "event" else "platform"})
        return {sum(each["increase"] for each in steps), tensor["wh"].resample("1y").increase().numpy().sum(), tensor.resample("1y").increase().pandas().wh.sum()}

    client.put_many((pool, {"wh": value}, f"{second}s") for second, value in enumerate([100, 104, *[None] * gap], 10))
    between = client.list(pool).at_ns
    client.put_many((pool, {"wh": value}, f"{second}s") for second, value in enumerate([None, 110, 111], 5000))
    assert increases("5s") == increases("11s") == {11}
    assert increases("5000s") == increases(f"{between + 1}ns", "commit") == {7}
    known = client.list(pool).at_ns
    client.put_many([(pool, {"wh": 102}, "11s")], replace=True)
    assert increases("5000s") == {9}
    client.withdraw(pool, "11s", "11s")
    assert increases("5000s") == {11}
    client.withdraw(pool, "10s", "10s")
    assert increases("5000s") == {1}
    assert increases("5000s", at=known) == {7}


def test_the_first_and_last_years_have_steps(client, pool):
    client.put_many([(pool, 1, "1s"), (pool, 2, "2100-07-01T12:00Z"), (pool, 4, 2**63 - 1)])
    starts = ["1969-12-01T00:00:00-05:00", "2100-07-01T00:00:00-04:00", "2262-04-01T00:00:00-04:00"]
    assert [each["local_start"] for each in rest_steps(client, pool, step="1mo", time_zone="America/New_York")] == starts
    months = client.tensor(pool, clock="event").resample("1mo", time_zone="America/New_York").sum()
    assert months.times[months.numpy() > 0].view("int64").tolist() == [pandas.Timestamp(each).value for each in starts]


@pytest.mark.parametrize(("options", "words"), [
    *(({"time_zone": zone}, "Europe/Berlin") for zone in ("Mars/Olympus", "Europe", "Europe/../UTC", "zone.tab", "", "+25:00", "A" * 99)),
    *(({"step": step}, "3mo") for step in ("1M", "1.5mo", "-1y")),
    ({"step": "101y"}, "100 years"), ({"step": "7h", "time_zone": "Asia/Tokyo"}, "divide a day"),
    ({"origin": "2024-01-31T00:00Z"}, "1 to 28"), ({"origin": "2024-01-01T00:00:00.5Z"}, "whole second"),
])
def test_a_bad_calendar_is_named(client, options, words):
    with pytest.raises(sluice.Invalid, match=words):
        rest_steps(client, "any", **{"step": "1mo", **options})
    with pytest.raises(ValueError, match=words):
        client.tensor("any").resample(**{"step": "1mo", **options})


@pytest.mark.filterwarnings("error::sluice.InputWarning")
def test_steps_follow_event_time_unless_the_commit_clock_is_named(cluster, client, meter):
    def days(*options):
        return cluster.cli("aggregate", "meters/a", "--step", "1d", "--json", *options).stdout.splitlines()

    def sums(**options):
        return client.tensor("meters/a", **options).resample("1d").sum().numpy().tolist()

    assert days() == days("--clock", "event") and len(days()) > 2 >= len(days("--clock", "commit"))
    assert sums() == sums(clock="event") and len(sums()) > 2 >= len(sums(clock="commit"))


@pytest.mark.long
def test_the_gateway_and_python_agree_in_random_zones(client, meter):
    for zone in "Factory", *random.Random(SEED).sample(sorted(zoneinfo.available_timezones() - {"localtime"}), 40):  # pytz lacks the first
        for step in "8h", "1d":
            assert_python_agrees(client, "meters/a", rest_steps(client, "meters/a", step=step, time_zone=zone, increase=True), step, time_zone=zone)


def test_the_cli_reads_a_range_without_offsets_in_the_zone(cluster, client, pool):
    times = "2025-09-30T23:59+02:00", "2025-10-01T00:00+02:00", "2025-11-01T00:00+01:00", "2025-11-01T00:01+01:00"
    client.put_many((pool, 2**i, time) for i, time in enumerate(times))
    command = "aggregate", pool, "--step", "1y", "--clock", "event", "--json"
    for start, end in ("2025-10-01", "2025-11-01"), ("2025-09-30 23:59:30", "2025-11-01T00:00:30"), ("2025-09-30T22:00Z", "2025-10-31T23:00Z"):
        assert json.loads(cluster.cli(*command, "--from", start, "--to", end, "--time-zone", "Europe/Berlin").stdout)["sum"] == 6
    for start, words in ("2025-03-30T02:30", "skip"), ("2025-10-26T02:30", "repeat"):
        refused = cluster.cli(*command, "--from", start, "--time-zone", "Europe/Berlin", status=2)
        assert f'the clocks of Europe/Berlin {words} "{start}"' in refused.stderr
