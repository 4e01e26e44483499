"""A counter's increase with resets, glitches and readings at midnight, in the nodes and in Python."""

import json
import os
import random
import struct

import numpy
import pytest
import sluice
from grpc_stubs import Client, pb

pytestmark = pytest.mark.filterwarnings("ignore::sluice.InputWarning")
SEED = int(os.environ.get("SLUICE_SEED", "1"))
HOUR, DAY = 3600 * 10**9, 86400 * 10**9
MAY_30 = 1717027200 * 10**9


def tallies(client, key, step="1d", start=None, end=None, resets=None, time_zone=None, limit=None):
    """The increase, resets and glitches of the steps that have any, after checking that Python finds the same."""
    found, page = {}, {"cursor": None}
    while "cursor" in page:
        page = client.request("GET", f"/v1/aggregates/{key}", query={
            "clock": "object", "step": step, "increase": True, "resets": resets, "time_zone": time_zone, "limit": limit, "cursor": page["cursor"],
            "from": start and f"{start}ns", "to": end and f"{end - 1}ns"})
        for each in (each for series in page["series"] for each in series["steps"]):
            assert int(each["start_ns"]) > max(found, default=0)
            found[int(each["start_ns"])] = round(each["increase"], 6), each.get("resets", 0), each.get("glitches", 0)
    part = client.tensor(key, clock="event")[start:end]
    for tensor in part, part.map(lambda frame: frame):
        steps = tensor.resample(step, time_zone=time_zone)
        for i, statistic in enumerate([steps.increase(resets=resets or "auto"), steps.resets(), steps.glitches()][:1 if resets else 3]):
            values = dict(zip(statistic.times.view("int64").tolist(), statistic.numpy().round(6).tolist(), strict=True))
            assert {time: value for time, value in values.items() if value} == {time: each[i] for time, each in found.items() if each[i]}
    return {time: each for time, each in found.items() if any(each)}


@pytest.mark.parametrize(("readings", "resets", "expected"), [
    ([8215.5, 8215.7, 8215.6, 8215.8], None, (0.3, 0, 1)), ([8215.5, 8215.7, 0, 8215.8], None, (0.3, 0, 1)),
    ([8215.5, 0, 0, 0, 8215.5, 0, 8215.8], None, (0.3, 0, 2)), ([8215.5, 8215.7, 821.5, 8215.8], None, (0.3, 0, 1)),
    ([8215.5, 8215.7, 3.4e38, 8215.8], None, (0.3, 0, 1)), ([8215.5, 8215.6, 0.1, 0.2], None, (0.3, 1, 0)),
    ([8215.5, 8215.6, 0, 0, 0.2], None, (0.3, 1, 0)), ([3.2, 3.4, 0, 0.2, 0, 0.2], None, (0.6, 2, 0)),
    ([-100, -101, -99.5], None, (0.5, 0, 1)), ([5, 3, 0, -2, 1], "never", (-4, 0, 0)), ([100, 95, 0, 99], "always", (194, 2, 0)),
], ids=["dip", "zero", "zeros", "lost digit", "spike", "reset", "reset to 0", "daily rain", "negative", "signed", "always"])
def test_glitches_are_told_from_resets(client, pool, readings, resets, expected):
    client.put_many((pool, each, MAY_30 + (i + 1) * HOUR) for i, each in enumerate(readings))
    assert tallies(client, pool, resets=resets) == {MAY_30: expected}


REGISTERS = {
    "signed": ([32750, 32760, -32766, -32756], (30, 0, 0)), "signed after an outage": ([9990, 10000, -30000], (25546, 0, 0)),
    "unsigned": ([65520, 65530, 4, 14], (30, 0, 0)), "onto 0": ([65516, 65526, 0, 0, 10], (30, 0, 0)),
    "fast": ([55000, 60000, 464, 5464], (16000, 0, 0)), "signed 32": ([2**31 - 5, 5 - 2**31], (10, 0, 0)),
    "unsigned 32": ([2**32 - 9000, 2**32 - 4000, 1000], (10000, 0, 0)), "through 0": ([-20, -10, 0, 10], (30, 0, 0)),
    "reset far from the end": ([59990, 60000, 4, 14], (24, 1, 0)), "fractions": ([65520.5, 65530.5, 4], (14, 1, 0)),
    "zero near the end": ([65516, 65526, 0, 65530], (14, 0, 1)), "error code": ([20000, -32768, -32768, 20010], (10, 0, 1)),
    "reset while negative": ([-20010, -20000, 0, 10], (20, 1, 0)), "zero while negative": ([-20010, -20000, 0, -19990], (20, 1, 1)),
}


@pytest.mark.parametrize("name", REGISTERS)
def test_a_register_that_wraps_keeps_counting(client, pool, name):
    readings, expected = REGISTERS[name]
    client.put_many((pool, each, MAY_30 + (i + 1) * HOUR) for i, each in enumerate(readings))
    assert tallies(client, pool) == {MAY_30: expected}


@pytest.mark.parametrize(("bits", "signed"), [(16, True), (16, False), (32, True), (32, False)])
def test_each_step_of_a_wrapping_register_has_its_parts_in_any_range(client, pool, bits, signed):
    print("seed", SEED)
    draw, low = random.Random(SEED), -(2 ** (bits - 1)) if signed else 0
    parts = [draw.randrange(2**bits // 32, 2**bits // 11) for _ in range(60)]
    client.put_many((pool, int(total - low) % 2**bits + low, MAY_30 + i * HOUR) for i, total in enumerate(numpy.cumsum([0, *parts])))
    expected = {MAY_30 + i * HOUR: (each, 0, 0) for i, each in enumerate(parts)}
    assert tallies(client, pool, "1h", limit=7) == expected
    start = draw.choice([*expected])
    assert tallies(client, pool, "1h", start) == {time: each for time, each in expected.items() if time >= start}


def test_a_reading_at_midnight_ends_the_day_before(client, pool):
    client.put_many((pool, reading, MAY_30 + day * DAY) for day, reading in {0: 100, 1: 101, 2: 151, 3: 153, 4: 15, 5: 154, 9: 160}.items())
    days = {MAY_30 + day * DAY: tally for day, tally in {0: (1, 0, 0), 1: (50, 0, 0), 2: (2, 0, 0), 4: (1, 0, 1), 8: (6, 0, 0)}.items()}
    assert tallies(client, pool) == tallies(client, pool, time_zone="Africa/Abidjan", limit=1) == days
    assert [*tallies(client, pool, "1mo").values()] == [(51, 0, 0), (9, 0, 1)]
    assert tallies(client, pool, start=MAY_30 + DAY, end=MAY_30 + 2 * DAY) == {MAY_30 + DAY: (50, 0, 0)}
    assert tallies(client, pool, start=MAY_30 + 8 * DAY, end=MAY_30 + 9 * DAY) == {MAY_30 + 8 * DAY: (6, 0, 0)}
    assert tallies(client, pool, start=MAY_30 + 5 * DAY - HOUR, end=MAY_30 + 6 * DAY) == {MAY_30 + 4 * DAY: (1, 0, 1)}


def test_random_meters_keep_their_total_in_any_steps_pages_and_ranges(client, pool):
    print("seed", SEED)
    draw, start = random.Random(SEED), 1711753200 * 10**9  # Berlin's clocks change on the next day
    times = start + numpy.cumsum([draw.choice([HOUR // 2, HOUR, 5 * HOUR, DAY]) for _ in range(60)])
    true = 5000 + numpy.cumsum([draw.randrange(1, 9) for _ in times])
    readings = [draw.choice([0, each - 20, 7, 10**6, None]) if i % 5 == 3 else each for i, each in enumerate(true.tolist())]
    client.put_many(zip([pool] * len(times), readings, times.tolist(), strict=True))
    for step in "1h", "1d", "1w":
        whole = tallies(client, pool, step, time_zone="Europe/Berlin", limit=draw.choice([1, 2, 7]))
        assert [*numpy.sum([*whole.values()], 0)[:2]] == [true[-1] - true[0], 0]
        border = draw.choice([*whole])
        assert tallies(client, pool, step, border, time_zone="Europe/Berlin") == {time: each for time, each in whole.items() if time >= border}
        assert tallies(client, pool, step, None, border, time_zone="Europe/Berlin") == {time: each for time, each in whole.items() if time < border}
        tallies(client, pool, step, *sorted(draw.sample(times.tolist(), 2)), time_zone="Europe/Berlin")


@pytest.mark.parametrize("wild", [0, 7, 9999])
@pytest.mark.parametrize("hours", [[1, 2, 3, 4, 5, 6, 7], [0.5, 1.5, 2.5, 3.5, 4.5, 5.5, 6.5], [1, 2, 3, 3, 4, 4, 5]], ids=["borders", "inside", "ties"])
@pytest.mark.parametrize("next_ones", [[502, 503, 504], [None, None, 502]], ids=["numbers", "skipped"])
def test_a_step_has_the_same_increase_in_every_range(client, pool, wild, hours, next_ones):
    client.put_many((pool, each, MAY_30 + int(hour * HOUR)) for hour, each in zip(hours, [499, 500, 501, wild, *next_ones], strict=True))
    whole = tallies(client, pool, "1h")
    assert [*numpy.sum([*whole.values()], 0)] == [next_ones[-1] - 499, 0, 1]
    assert all(0 <= increase <= 3 for increase, _, _ in whole.values())
    for start in range(MAY_30 + 2 * HOUR, MAY_30 + 6 * HOUR, HOUR):
        assert tallies(client, pool, "1h", start, start + HOUR, limit=1) == {time: each for time, each in whole.items() if time == start}


@pytest.mark.parametrize("clock", ["commit", "event"])
@pytest.mark.parametrize(("wild", "increase"), [(0, 1), (7, 8), (9999, 9500)])
def test_a_wild_reading_is_unconfirmed_until_the_key_has_a_later_one(client, pool, clock, wild, increase):
    def found(at=None):
        part = client.tensor(pool, clock=clock, at=at)[:end]
        both = [each.resample("100y") for each in (part, part.map(lambda frame: frame))]
        return {tuple(each.numpy().sum() for each in (steps.increase(), steps.unconfirmed())) for steps in both}

    last = [client.put(pool, each, event_time=MAY_30 + i * HOUR) for i, each in enumerate([499, 500, wild])][-1]
    end = (last.time_ns if clock == "commit" else MAY_30 + 2 * HOUR) + 9
    assert found() == {(increase, 1)}
    client.put(pool, 501, event_time=MAY_30 + DAY)
    assert found() == {(1, 0)}
    assert found(last.time_ns) == {(increase, 1)}


def test_every_interface_reports_resets_and_glitches(cluster, client, pool):
    client.put_many((pool, each, MAY_30 + (i + 1) * HOUR) for i, each in enumerate([100, 101, 0, 102, 3]))
    command, path = ["aggregate", pool, "--step", "1d", "--clock", "event"], f"/v1/aggregates/{pool}?step=1d&clock=object&increase=true"
    assert "1 reset to 0 and 1 glitch," in cluster.cli(*command, "--increase").stderr
    assert "last reading may be a glitch" in cluster.cli(*command, "--increase").stderr
    assert json.loads(cluster.cli(*command, "--resets", "never", "--json").stdout)["increase"] == -97
    assert cluster.http().call("GET", path, Accept="text/csv").body.endswith(b",5,1,1,true\r\n")
    assert cluster.http().call("GET", path, Accept="application/octet-stream").body[8 + 72:] == struct.pack("<d", 5)
    store = Client(f"127.0.0.1:{cluster.grpc_port}").store
    for resets, expected in {"": (5, 1, 1, True), "always": (106, 2, 0, False)}.items():
        step, = store.Aggregate(pb.AggregateRequest(key=pool, step="1d", clock="OBJECT", increase=True, resets=resets)).series[0].steps
        assert (step.increase, step.resets, step.glitches, step.unconfirmed) == expected
    for query, words in ({"increase": True, "resets": "often"}, "auto, always or never"), ({"resets": "never"}, "needs increase"):
        with pytest.raises(sluice.Invalid, match=words):
            client.request("GET", f"/v1/aggregates/{pool}", query={"step": "1d", **query})
