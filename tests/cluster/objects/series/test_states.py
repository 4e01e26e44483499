"""The time in each state, and shifts, in the nodes and in Python."""

import collections
import csv
import io
import json
import os
import random
import subprocess
import time

import pandas
import pytest
import sluice
from grpc_stubs import Client, pb
from harness import BUILD
from lambda_upload import install_lambda
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
SECOND, MINUTE, HOUR = 10**9, 60 * 10**9, 3600 * 10**9
SHIFTS, ZONE = "06:00,14:00,22:00", "Europe/Berlin"
MAY_30 = 1717027200 * SECOND


def local(text):
    return pandas.Timestamp(text, tz=ZONE).value


def rest_steps(client, key, **query):
    steps, page = [], {"cursor": None}
    while "cursor" in page:
        page = client.request("GET", f"/v1/aggregates/{key}".rstrip("/"), query={"clock": "object", "cursor": page["cursor"], **query})
        steps += [step | {"key": series["key"]} for series in page["series"] for step in series["steps"]]
    return steps


def states(client, key, step, start, end, member="state", time_zone=None, limit=None):
    """The seconds of each step and state, after checking that Python finds the same in the store and in the rows."""
    steps = rest_steps(client, key, step=step, states=True, member=member, time_zone=time_zone, limit=limit, to=f"{end}ns", **{"from": start and f"{start}ns"})
    found = {int(each["start_ns"]): each["states"] for each in steps}
    assert [*found] == sorted(int(each["start_ns"]) for each in steps)
    part = client.tensor(key, clock="event")[start:end]
    part = part[member] if member else part
    for tensor in part, part.map(lambda frame: frame) if member else client.tensor(key, clock="event", decode=lambda each: each.value)[start:end]:
        resampled = tensor.resample(step, time_zone=time_zone)
        rows = resampled.states().pandas()
        rows = {when.value: {name: seconds for name, seconds in row.items() if seconds} for when, row in rows.iterrows()} if len(rows) else {}
        assert {when: row for when, row in rows.items() if row} == found
        assert tensor is not part or not found or resampled._tensor._known is None, "the rows were downloaded"
    return found


@pytest.fixture
def press(client, pool):
    """In the night in which Berlin's clocks are put back."""
    changes = {"2024-10-26 13:00": "running", "2024-10-26 21:30": "fault", "2024-10-26 22:15": "running", "2024-10-27 07:00": "idle"}
    client.put_many((f"{pool}/press", {"state": state}, local(when)) for when, state in changes.items())
    return f"{pool}/press"


PRESS_END = local("2024-10-27 14:00")
PRESS = {local("2024-10-26 06:00"): {"running": 3600}, local("2024-10-26 14:00"): {"running": 27000, "fault": 1800},
         local("2024-10-26 22:00"): {"fault": 900, "running": 31500}, local("2024-10-27 06:00"): {"running": 3600, "idle": 25200}}
PRESS_ROWS = [(start, state, seconds) for start, each in PRESS.items() for state, seconds in each.items()]


def test_every_interface_gives_the_states_of_each_shift(cluster, client, press):
    assert states(client, press, SHIFTS, None, PRESS_END, time_zone=ZONE) == PRESS
    command = ["aggregate", press, "--member", "state", "--states", "--shifts", "6:00, 14:00, 22:00", "--time-zone", ZONE, "--clock", "event",
               "--from", "2024-10-26 22:00", "--to", "2024-10-27 06:00"]
    assert [line.split() for line in cluster.cli(*command).stdout.splitlines()] == [
        ["START", "TIME", "SHARE", "STATE"], ["2024-10-26T22:00:00+02:00", "0:15:00", "2.8%", "fault"],
        ["2024-10-26T22:00:00+02:00", "8:45:00", "97.2%", "running"]]
    assert json.loads(cluster.cli(*command, "--json").stdout)["states"] == {"fault": 900, "running": 31500}
    path = f"/v1/aggregates/{press}?member=state&states=true&step={SHIFTS}&time_zone={ZONE}&clock=event&to={PRESS_END}ns&limit=1"
    table = csv.DictReader(io.StringIO(cluster.http().call("GET", path, Accept="text/csv").body.decode()))
    assert [(pandas.Timestamp(row["local_start"]).value, row["state"], int(row["seconds"])) for row in table] == PRESS_ROWS
    request = pb.AggregateRequest(key=press, member="state", states=True, step=SHIFTS, time_zone=ZONE, clock="OBJECT", time_to_ns=PRESS_END)
    steps = Client(f"127.0.0.1:{cluster.grpc_port}").store.Aggregate(request).series[0].steps
    assert {step.start_ns: {each.name: each.duration_ns / SECOND for each in step.states} for step in steps} == PRESS


def test_libsluice_gives_the_states_of_each_shift(cluster, press):
    def call(step):
        program = BUILD / "tests/cluster/objects/series/states_caller"
        return subprocess.check_output([program, cluster.addresses[1], press, step, ZONE, str(PRESS_END)], text=True, timeout=60)

    assert call(SHIFTS).splitlines() == [f"{start} {state} {seconds * SECOND}" for start, state, seconds in PRESS_ROWS]
    assert "step must be" in call("25:00")


def test_a_lambda_gets_the_states_of_each_shift(cluster, client, pool, press):
    install_lambda(cluster, pool, f"""
import sluice_lambda
@sluice_lambda.on_key("{pool}/go")
def run(event, context):
    shifts = context.tensor("{press}", clock="event")["state"][{local("2024-10-26 22:00")}:{PRESS_END}].resample("{SHIFTS}", time_zone="{ZONE}")
    context.put("{pool}/out", shifts.states()["running"].numpy().tolist())
""")
    client.put(f"{pool}/go", 1)
    wait_for(lambda: client.list(f"{pool}/out"), 60, "the lambda writes nothing")
    assert client.get(f"{pool}/out").decode() == [31500, 3600]


@pytest.mark.parametrize("day", ["2024-03-30", "2024-10-26"])
def test_shifts_of_any_lengths_follow_the_clocks(client, pool, day):
    """The clocks skip or repeat 02:30."""
    first = local(day)
    client.put_many((pool, 1000 + i, first + i * 15 * MINUTE) for i in range(4 * 72))
    dates = [(pandas.Timestamp(day) + pandas.Timedelta(days=days)).date() for days in range(-1, 4)]
    borders = [pandas.Timestamp(f"{date} {start}").tz_localize(ZONE, ambiguous=True, nonexistent="shift_forward").value
               for date in dates for start in ("02:30", "07:15", "19:00")]
    readings = range(first, first + 72 * HOUR, 15 * MINUTE)
    counts = collections.Counter(max(each for each in borders if each <= when) for when in readings)
    rises = collections.Counter(max(each for each in borders if each < when) for when in readings[1:])
    steps = rest_steps(client, pool, step="19:00,02:30,07:15", time_zone=ZONE, increase=True, limit=2)
    assert [(int(each["start_ns"]), each["count"], each["increase"]) for each in steps] == [(start, count, rises[start]) for start, count in counts.items()]
    tensor = client.tensor(pool, clock="event")
    for each in tensor, tensor.iloc[:]:
        found = each.resample("19:00,02:30,07:15", time_zone=ZONE).count().pandas()
        assert dict(zip(found.index.asi8, found, strict=True)) == counts


def test_random_states_equal_a_count_of_their_minutes_in_any_steps_pages_and_ranges(client, pool):
    print("seed", SEED)
    draw = random.Random(SEED)
    values = [("run", "run"), ("störung \"5\"", "störung \"5\""), (True, "true"), (False, "false"), (3, "3"), (3.0, "3"), (-1, "-1"), (0.5, "0.5"),
              ("é" * 70, "é" * 63), (None, None), ("", None)]
    readings, minutes, state = [], [], None
    for _ in range(150):
        value, name = draw.choice(values)
        has_state = draw.random() < 0.7
        readings.append((pool, {"state": value} if has_state else draw.choice([{"other": 1}, {"state": {"a": 1}}]), MAY_30 + len(minutes) * MINUTE))
        state = name if has_state else state
        minutes += [state] * draw.choice([1, 1, 7, 60, 200])
    client.put_many(readings)
    for step in 25, 60, 1440:
        for low, high in (None, len(minutes)), sorted(draw.sample(range(len(minutes)), 2)):
            expected = collections.defaultdict(collections.Counter)
            for minute in range(low or 0, high):
                when = MAY_30 + minute * MINUTE
                if minutes[minute] is not None:
                    expected[when - when % (step * MINUTE)][minutes[minute]] += 60
            start = None if low is None else MAY_30 + low * MINUTE
            assert states(client, pool, f"{step}m", start, MAY_30 + high * MINUTE, limit=draw.choice([3, 11, None])) == expected


def test_a_state_lasts_through_many_readings_without_it(client, pool):
    client.put_many([(pool, {"state": "on"}, MAY_30), *((pool, {"rpm": i}, MAY_30 + (i + 1) * SECOND) for i in range(6000))])
    assert states(client, pool, "1h", MAY_30 + 2 * HOUR, MAY_30 + 3 * HOUR) == {MAY_30 + 2 * HOUR: {"on": 3600}}


def test_a_step_with_many_changes_is_whole_in_one_page(client, pool):
    client.put_many((f"{pool}/{key}", {"state": f"state {i % 3}"}, MAY_30 + i * SECOND) for key in "ab" for i in range(9000))
    steps = rest_steps(client, "", prefix=f"{pool}/", member="state", states=True, step="75m", origin=f"{MAY_30}ns", to=f"{MAY_30 + 9000 * SECOND}ns", limit=1)
    assert [(each["key"][-1], [*each["states"].values()]) for each in steps] == [(key, [1500] * 3) for key in "aabb"]


def test_plain_words_are_states_and_a_delete_ends_one(cluster, client, pool):
    for minute, word in enumerate(["ON\n", "=OFF", "ON"]):
        cluster.cli("put", pool, "--event-time", f"{MAY_30 + minute * MINUTE}ns", input=word)
    assert states(client, pool, "1h", None, MAY_30 + HOUR, member=None) == {MAY_30: {"ON": 3540, "=OFF": 60}}
    assert b",'=OFF,60\r\n" in cluster.http().call("GET", f"/v1/aggregates/{pool}?states=true&step=100y&clock=event", Accept="text/csv").body
    client.delete(pool)
    *_, deleted = client.history(pool)
    (found,) = states(client, pool, "100y", MAY_30 + HOUR, time.time_ns() + HOUR, member=None).values()
    assert found == {"ON": (deleted.object_time_ns - MAY_30 - HOUR) / 1e9}


def test_the_last_state_lasts_until_the_cut(client, pool):
    first, second = (client.put(pool, each).time_ns for each in (True, False))
    page = client.request("GET", f"/v1/aggregates/{pool}", query={"step": "100y", "states": True})
    assert page["series"][0]["steps"][0]["states"] == {"true": (second - first) / SECOND, "false": (int(page["at_ns"]) - second) / SECOND}


@pytest.mark.parametrize(("query", "words"), [
    ({"step": "06:00,24:30"}, "such as 06:00,14:00,22:00"), ({"step": ",".join(f"1:{i:02}" for i in range(25))}, "up to 24 shifts"),
    ({"step": SHIFTS, "origin": "2024-01-01T06:00Z"}, "no origin"), ({"step": "1h", "states": True, "increase": True}, "either increase or states"),
    ({"step": "100y", "states": True}, "more than 64 states"), ({"step": "100y", "states": True, "cursor": "AAAA"}, "begin again"),
])
def test_a_request_that_makes_no_sense_names_the_cause(client, pool, query, words):
    client.put_many((pool, i / 4, MAY_30 + i) for i in range(65))
    with pytest.raises(sluice.Error, match=words):
        rest_steps(client, pool, **query)
