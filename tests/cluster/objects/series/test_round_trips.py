"""Reading any slice through any interface, and writing the result back, changes nothing. arrow_checks.py does this for Arrow."""

import json
import os
import random

import pandas
import pytest
import sluice
from grpc_stubs import Client, pb
from random_readings import T0, random_slice, store_random_readings

SEED = int(os.environ.get("SLUICE_SEED", "1"))


@pytest.mark.filterwarnings("ignore::sluice.InputWarning")
@pytest.mark.parametrize("bare", [False, True], ids=["objects", "numbers"])
def test_writing_back_what_was_read_changes_nothing(cluster, client, pool, tmp_path, bare):
    def through_a_file(name):
        cluster.cli("export", key, "--from", f"{start}ns", "--to", f"{end - 1}ns", "-o", str(tmp_path / name))
        cluster.cli("import", str(tmp_path / name), "--key", key, "--time-column", "time")

    def through_rest():
        page = client.request("GET", f"/v1/history/{key}", query={"clock": "object", "from": f"{start}ns", "to": f"{end - 1}ns"})
        client.put_many((key, client.get(key, version=each["version"]).decode(), int(each["object_time_ns"])) for each in page["versions"])

    def through_grpc():
        found = Client(f"127.0.0.1:{cluster.grpc_port}").store.History(pb.HistoryRequest(key=key, data=True))
        client.put_many((key, json.loads(each.data), each.object_time_ns) for each in found)

    print("seed", SEED)
    draw = random.Random(SEED)
    for key in (f"{pool}/{n}" for n in range(3)):
        rows = store_random_readings(client, key, draw, bare=bare, nested=False)
        start, end = random_slice(draw, rows)
        part = client.tensor(key, clock="event")[start:end]
        ways = {"csv": lambda: through_a_file("a.csv"), "lines": lambda: through_a_file("a.jsonl"), "rest": through_rest, "grpc": through_grpc,
                "pandas": lambda part=part, key=key: client.put_many(part.pandas(), key),
                "frames": lambda part=part, key=key: client.put_many((key, each if not bare else float(each), time)
                                                                     for each, time in zip(part, part.times.view("int64").tolist(), strict=True))}
        for name, write_back in ways.items():
            write_back()
            assert client.get(key).version == rows, name


@pytest.mark.parametrize("way", ["frame", "file"])
def test_a_correction_keeps_the_shape_of_each_key(cluster, client, pool, way):
    client.put_many([(f"{pool}/bare", 21.5, T0), (f"{pool}/object", {"value": 21.5}, T0)])
    frame = pandas.DataFrame({"name": ["bare", "object", "new"], "value": 20.5}, pandas.to_datetime([T0] * 3, utc=True))
    if way == "frame":
        client.put_many(frame, pool + "/{name}", replace=True)
    else:
        cluster.cli("import", "-", "--key", pool + "/{name}", "--time-column", "column1", "--replace", input=frame.to_csv())
    assert [client.get(f"{pool}/{name}").decode() for name in frame["name"]] == [20.5, {"value": 20.5}, {"value": 20.5}]


def test_a_member_named_time_gets_its_name_back(client, pool):
    client.put_many(pandas.DataFrame({"value.time": [5], "a": [1]}, pandas.to_datetime([T0], utc=True)), pool)
    assert client.get(pool).decode() == {"time": 5, "a": 1}


def test_a_refusal_tells_how_to_name_a_column_without_a_name(cluster, pool):
    done = cluster.cli("import", "-", "--key", pool, "--time-column", "time", input=",a\n2024-03-13T06:00Z,1\n", status=1)
    assert "column 1 has no name; call it column1" in done.stderr


def test_a_dry_day_has_the_type_of_its_key_in_pandas(client, pool):
    client.put_many((pool, {"mm": mm, "tips": 0}, T0 + i) for i, mm in enumerate([0, 0, 0.4]))
    assert client.tensor(pool, clock="event")[T0:T0 + 2].pandas().dtypes.to_dict() == {"mm": "float64", "tips": "int64"}


@pytest.mark.filterwarnings("ignore::sluice.InputWarning")
def test_only_equal_readings_are_skipped(client, pool):
    values = [{"a": 2**53 + 1}, {"a": 2**53}, {"a": 1}, {"a": True}, {"a": 1, "b": 0}, {"a": [1]}, {"a": [1, None]}]
    assert [client.put_many([(pool, each, T0)]).stored for each in values] == [1] * len(values)
    assert client.put_many([(f"{pool}/b", {"a": 1, "b": None}, T0)]).stored == 1
    assert [client.put_many([(f"{pool}/b", {"a": 1.0}, T0)], replace=replace).stored for replace in (False, True)] == [0, 1]


def test_put_many_takes_a_value_column_and_reports_all_problems_of_a_header(client, pool):
    frame = pandas.DataFrame([[1, 2, 3]], pandas.to_datetime([T0], utc=True), columns=["a", "a", "b"])
    with pytest.raises(ValueError, match=r"no column 'barn'.*no column 'c'.*same name, 'a'"):
        client.put_many(frame, "{barn}", value_column="c")
    assert client.put_many(frame.iloc[:, 1:], pool, value_column="b") == sluice.BulkResult(1, 0) and client.get(pool).decode() == 3


def test_astype_states_the_types_of_a_function_and_refuses_what_does_not_fit(client, pool):
    start = 1717027200 * 10**9
    client.put_many([(pool, {"mm": 0}, start), (pool, {"mm": 0.4, "note": "hail", "id": 2**60 + 1}, start + 1)])
    rain, types = client.tensor(pool, clock="event").map(dict), {"mm": float, "note": str, "id": int}
    for part in slice(None, start), slice(None, start + 1), slice(None):
        assert [*map(str, rain.astype(types)[part].pandas().dtypes)] == ["float64", "string", "Int64"]
    assert rain.astype(types).pandas()["id"].iloc[1] == 2**60 + 1
    assert [*rain["mm"].astype({"value": float})] == [{"value": 0}, {"value": 0.4}]
    for wrong, words in ({**types, "mm": int}, "cannot hold 0.4"), ({**types, "id": float}, "cannot hold 1152"), ({"mm": float}, "no type for"):
        with pytest.raises(ValueError, match=words):
            rain.astype(wrong).pandas()
    with pytest.raises(TypeError, match="names of columns"):
        rain.astype(float)
