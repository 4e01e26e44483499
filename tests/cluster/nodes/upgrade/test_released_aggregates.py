"""Aggregates of a release's readings, and the cursors that it gave out, hold after the upgrade."""

import json
from datetime import timedelta

import sluice
from harness import BUILD
from mixed import LEVEL, Mixed, Released, upgrade
from released_data import ok


def record(cluster, readings):
    for event_time, value in readings:
        ok(cluster.http().put("meter", json.dumps(value), Content_Type="application/json", Sluice_Object_Time=event_time))


def aggregate(cluster, query, field):
    page = ok(cluster.http().call("GET", f"/v1/aggregates/meter?clock=object&{query}")).json
    return [each[field] for each in page["series"][0]["steps"]], page.get("cursor")


def test_readings_from_before_aggregates_are_summed_and_not_stored_again(released_4):
    with Released(released_4) as cluster:
        record(cluster, [(f"{second}s", {"t": second}) for second in (2, 5, 3, 4)])
        upgrade(cluster)
        assert aggregate(cluster, "step=2s&member=t", "sum")[0] == [5, 9]
        with sluice.Client(cluster.url, timeout=60) as client:
            tensor = client.tensor("meter", clock="event")["t"]
            assert (tensor.numpy().tolist(), list(tensor.resample(timedelta(seconds=2)).sum())) == ([2, 3, 4, 5], [5, 9])
            result = client.put_many(("meter", {"t": second}, f"{second}s") for second in range(2, 7))
        assert (result.stored, result.skipped) == (1, 4)


def test_a_cursor_of_level_5_stays_valid(released_5):
    with Released(released_5) as cluster:
        record(cluster, [("2024-01-30T20:00:00Z", 1), ("2024-01-31T20:00:00Z", 4)])
        cursor = aggregate(cluster, "step=1d&limit=1", "sum")[1]
        upgrade(cluster)
        assert aggregate(cluster, f"step=1d&cursor={cursor}", "sum")[0] == [4]
        assert aggregate(cluster, "step=1mo&time_zone=Asia/Tokyo&increase=true", "increase")[0] == [0, 3]


def test_a_cursor_of_level_6_that_counted_glitches_as_resets_is_refused(released_6):
    query = "step=1d&increase=true"
    with Released(released_6) as cluster:
        record(cluster, [(f"2024-01-0{day}T12:00:00Z", reading) for day, reading in enumerate([100, 0, 101], 1)])
        cursor = aggregate(cluster, f"{query}&limit=1", "increase")[1]
        upgrade(cluster)
        assert aggregate(cluster, query, "increase")[0] == [0, 0, 1]
        refusal = cluster.http().call("GET", f"/v1/aggregates/meter?clock=object&{query}&cursor={cursor}")
        assert refusal.status == 400 and "begin again" in refusal.json["detail"]


def test_shifts_work_beside_old_nodes_and_states_wait_for_the_last_of_them(released_7):
    states = "step=06:00,14:00&states=true&to=2024-01-01T16:00:00Z"
    with Mixed(released_7, BUILD, nodes=1) as cluster:
        cluster.wait_level(7)
        record(cluster, [("2024-01-01T07:00:00Z", 1), ("2024-01-01T15:00:00Z", 2)])
        assert aggregate(cluster, "step=06:00,14:00", "sum")[0] == [1, 2]
        refusal = cluster.http().call("GET", f"/v1/aggregates/meter?clock=object&{states}")
        assert refusal.status == 422 and "upgrade all nodes" in refusal.json["detail"]
        with sluice.Client(cluster.url, timeout=60) as client:
            found = client.tensor("meter", clock="event")[:"2024-01-01T16:00:00Z"].resample("06:00,14:00").states().pandas()
        assert found.to_dict("list") == {"1": [25200, 3600], "2": [0, 3600]}
        cluster.replace(1, BUILD / "sluiced", LEVEL)
        cluster.wait_level(LEVEL)
        cluster.wait_for(lambda: cluster.http().call("GET", f"/v1/aggregates/meter?clock=object&{states}").status == 200, 20, "states are refused")
        assert aggregate(cluster, states, "states")[0] == [{"1": 25200}, {"1": 3600, "2": 3600}]


def test_a_cursor_of_level_7_with_a_calendar_stays_valid(released_7):
    query = "step=1d&time_zone=Asia/Tokyo&increase=true"
    with Released(released_7) as cluster:
        record(cluster, [(f"2024-01-0{day}T12:00:00Z", 100 + day * day) for day in (1, 2, 3)])
        cursor = aggregate(cluster, f"{query}&limit=1", "increase")[1]
        upgrade(cluster)
        assert aggregate(cluster, f"{query}&cursor={cursor}", "increase")[0] == [3, 5]
