"""test_arrow_tools.py runs these as if the packages in $WITHOUT were not installed."""

import os
import sys

sys.modules.update(dict.fromkeys(os.environ["WITHOUT"].split()))

import gzip
import json
import pathlib
import pickle
import random
import subprocess
import tracemalloc
import uuid
import warnings

import duckdb
import numpy
import polars
import polars.testing
import pytest
import sluice
from random_readings import random_slice, store_random_readings
from sluice import _bulk, _remote
from sluice._source import Unsuited
from sluice.arrow import _batches, _records

pytestmark = pytest.mark.filterwarnings("error::sluice.InputWarning")
SECOND = 10**9
T0 = 1_711_753_200 * SECOND  # the midnight in Berlin before a day of 24 hours and one of 23
client = sluice.Client(timeout=60)
database = duckdb.connect(config={"autoinstall_known_extensions": False})


@pytest.fixture
def key():
    return "k" + uuid.uuid4().hex[:8]


@pytest.fixture
def small_batches(monkeypatch):
    for module, name in (_remote, "SCAN_ROWS"), (_batches, "COLUMN_ROWS"), (_batches, "OBJECT_ROWS"), (_records, "PORTION_ROWS"):
        monkeypatch.setattr(module, name, 2)


def stored(key, values, start=T0, step=SECOND):
    client.put_many((key, value, start + i * step) for i, value in enumerate(values))
    return client.tensor(key, clock="event")


def readings(rows):
    n = polars.int_range(rows, eager=True)
    return polars.DataFrame({"time": (T0 + n * 100_000_001).cast(polars.Datetime("ns", "UTC")), "n": n + 2**60, "celsius": n / 4, "open": n % 2 == 0,
                             "note": [None if i % 3 == 1 else f"Kuh № {i}, in a long text" for i in n], "place": [{"x": i, "y": [0.5] * (i % 3)} for i in n]})


def test_polars_copies_parquet_in_and_out(key, tmp_path):
    readings(300).write_parquet(tmp_path / "in.parquet", row_group_size=100)
    assert client.put_many(polars.read_parquet(tmp_path / "in.parquet")[3:], key).stored == 297
    polars.DataFrame(client.tensor(key, clock="event")).write_parquet(tmp_path / "out.parquet")
    polars.testing.assert_frame_equal(polars.read_parquet(tmp_path / "out.parquet"), readings(300)[3:], check_exact=True)
    assert client.put_many(client.tensor(key, clock="event"), key) == sluice.BulkResult(0, 297)


def test_other_types_of_polars_become_json(key):
    frame = readings(1).select("time", barn=polars.lit("a").cast(polars.Categorical), void=None, rest=polars.duration(seconds=3), raw=polars.lit(b"x"))
    client.put_many(frame, key)
    assert client.get(key).decode() == {"barn": "a", "rest": 3, "raw": "eA=="}
    nested = [{"a": [None] * i, "b": f"{i:20}"} if i != 2 else None for i in range(4)]
    client.put_many(readings(4).select("time", x=polars.Series(nested))[1:], f"{key}/nulls")
    assert [each.get("x") for each in client.tensor(f"{key}/nulls")] == nested[1:]
    client.put_many(readings(40).select("time", text=polars.Series([f"{i:5000}" for i in range(40)])), f"{key}/long")  # in many buffers
    assert [int(each["text"]) for each in client.tensor(f"{key}/long")] == [*range(40)]


def test_pyarrow_copies_parquet_in_and_out(key, tmp_path):
    import pyarrow.dataset

    readings(300).write_parquet(tmp_path / "in.parquet", row_group_size=100)
    client.put_many(pyarrow.dataset.dataset(tmp_path / "in.parquet").scanner().to_reader(), key)
    tensor = client.tensor(key, clock="event")
    pyarrow.table(tensor).validate(full=True)
    pyarrow.dataset.write_dataset(pyarrow.RecordBatchReader.from_stream(tensor), tmp_path / "out", format="parquet")
    polars.testing.assert_frame_equal(polars.read_parquet(tmp_path / "out"), readings(300), check_exact=True)
    assert pyarrow.table(client.history(key)).num_rows == sum(pyarrow.table(tensor["celsius"].resample("1s"))["count"].to_pylist()) == 300


def test_duckdb_copies_parquet_in_and_out(key, tmp_path):
    database.sql("SELECT to_timestamp(1700000000 + i) AS taken, i % 2 AS sensor, i * 1.5 AS kg, 'nan'::DOUBLE AS void, DATE '2024-03-01' AS born, "
                 "TIMESTAMP_NS '1969-03-01 01:02:03.000000004' AS seen FROM range(4) t(i)").write_parquet(f"{tmp_path}/in.parquet")
    client.put_many(database.read_parquet(f"{tmp_path}/in.parquet"), key + "/{sensor}", time_column="taken")
    assert client.get(f"{key}/1").decode() == {"kg": 4.5, "born": "2024-03-01", "seen": "1969-03-01T01:02:03.000000004"}
    database.register("history", client.history(prefix=f"{key}/")).sql(f"COPY history TO '{tmp_path}/out.parquet'")
    found = database.sql(f"SELECT key, epoch(event_time), kg FROM '{tmp_path}/out.parquet' ORDER BY 2").fetchall()
    assert found == [(f"{key}/{i % 2}", 1700000000 + i, i * 1.5) for i in range(4)]


def test_two_sensors_join_as_of_on_one_cut(key, small_batches):
    stored(f"{key}/air", ({"celsius": i} for i in range(9)))
    stored(f"{key}/fan", ({"rpm": 100 * i} for i in range(3)), T0 + SECOND // 2, 3 * SECOND)
    cut = client.list(f"{key}/").at_ns
    air, fan = (client.tensor(f"{key}/{name}", clock="event", at=cut) for name in ("air", "fan"))
    stored(f"{key}/air", [{"celsius": -1}], T0 + 5)
    stored(f"{key}/fan", [{"rpm": -1}], T0 + 2 * SECOND)
    expected = [(i, (i - 1) // 3 * 100 if i else None) for i in range(9)]
    assert database.sql("SELECT celsius, rpm FROM air ASOF LEFT JOIN fan USING (time) ORDER BY time").fetchall() == expected
    assert polars.DataFrame(air).join_asof(polars.DataFrame(fan), on="time").drop("time").rows() == expected
    for second in fan["rpm"], fan["rpm"].map(abs):
        assert polars.DataFrame(sluice.align({"air": air, "rpm": second}))["air.celsius", "rpm"].rows() == expected
    assert polars.DataFrame(pickle.loads(pickle.dumps(air))).height == 9


def test_aggregates_keep_their_time_zone(key, small_batches):
    stored(key, range(47), step=3600 * SECOND)
    days = stored(key, [3], T0 + 80 * 3600 * SECOND).resample("1d", time_zone="Europe/Berlin")
    assert database.sql("SELECT count, max FROM days ORDER BY time").fetchall() == [(24, 23), (23, 46), (0, None), (1, 3)]
    assert [(time.day, time.hour, value) for time, value in polars.DataFrame(days.increase()).rows()] == [(30, 0, 24), (31, 0, 22), (1, 0, 0), (2, 0, 3)]


def test_a_correction_counts_once_and_only_from_its_commit(key):
    client.put_many(readings(3), key)
    before = client.tensor(key, clock="event", at=client.list(key).at_ns)
    client.put_many(readings(1).with_columns(celsius=9), key, replace=True)
    *tensors, history = each_way(client.tensor(key, clock="event"))
    assert [polars.DataFrame(each)["celsius"].sum() for each in (*tensors, *each_way(before)[:3])] == [9.75] * 3 + [0.75] * 3
    assert polars.DataFrame(history).filter(superseded=False)["celsius"].sum() == 9.75


def each_way(tensor):
    """From pages of columns, from known rows, from decoded frames and from versions."""
    return tensor, tensor.iloc[:], tensor.map(lambda frame: frame), client.history(tensor.key)


@pytest.mark.parametrize(("early", "late", "widened"), [
    (1, 1.5, 1), (None, "on", None), (None, [1], None), (1, 2**63, 1), (True, None, True), ([], ["a", None], []), ([1], [2.5, 3], [1]),
    ({"a": 1}, {"a": 0.5, "b": {"c": "d"}}, {"a": 1, "b": None}),
])
def test_a_member_that_appears_or_widens_late_is_kept(key, small_batches, early, late, widened):
    for source in each_way(stored(key, [{"x": early}] * 4 + [{"x": late, "new": 7}])):
        assert polars.DataFrame(source)["x", "new"].rows() == [(widened, None)] * 4 + [(late, 7)]


@pytest.mark.parametrize(("early", "late"), [(21.5, "ERR"), (1, True), (0.5, 2**53 + 1), (1, 10**30), ([1], 2), ({"a": 1}, [1])])
def test_a_member_that_changes_its_type_late_becomes_text_with_a_warning(key, small_batches, early, late):
    values = [early] * 4 + [late]
    for source in each_way(stored(key, [{"x": each} for each in values])):
        with pytest.warns(sluice.InputWarning, match=r"as text or bytes: x \("):
            assert polars.DataFrame(source)["x"].to_list() == [json.dumps(each).replace(" ", "").strip('"') for each in values]


def test_nothing_is_lost_to_a_late_large_value_or_to_a_column_of_the_same_name(key, small_batches):
    for source in each_way(stored(key, [1, 2, 3, 4, {"time": "x" * 70_000}])):
        assert polars.DataFrame(source)["value", "value.time"].rows() == [(1, None), (2, None), (3, None), (4, None), (None, "x" * 70_000)]


def test_a_live_tensor_gets_new_rows_but_never_another_schema(key):
    live = stored(key, [{"x": 1}])
    total = database.sql("SELECT sum(x) FROM live")
    stored(key, [{"x": 2}], T0 + 1)
    assert polars.DataFrame(live)["x"].sum() == 3
    stored(key, [{"x": 0.5}], T0 + 2)
    with pytest.raises((duckdb.Error, ValueError), match=r"\['x'\] have changed"):
        total.fetchall()
    assert polars.DataFrame(live[:])["x"].sum() == 3.5


@pytest.mark.parametrize("bare", [False, True], ids=["objects", "numbers"])
def test_each_slice_has_the_schema_of_its_key_and_writing_it_back_changes_nothing(key, bare):
    print("seed", seed := int(os.environ.get("SLUICE_SEED", "1")))
    draw = random.Random(seed)
    rows = store_random_readings(client, key, draw, bare=bare, nested=True)
    whole = client.tensor(key, clock="event")
    for start, end in (random_slice(draw, rows) for _ in range(8)):
        frame = polars.DataFrame(whole[start:end])
        assert dict(frame.schema) == dict(polars.DataFrame(whole).schema)
        assert dict(polars.DataFrame(client.history(key, start, end, clock="event")).schema) == dict(polars.DataFrame(client.history(key)).schema)
        assert client.put_many(frame, key) == sluice.BulkResult(0, frame.height)


def test_a_part_of_a_prefix_has_the_types_of_its_keys(key):
    stored(f"{key}/a", [{"mm": 0}, {"mm": 0}])
    stored(f"{key}/b", [{"mm": 0}, {"mm": 0.4, "note": "hail"}])
    client.put(f"{key}/c", b"\xff", event_time=T0 + 9 * SECOND)
    for start, rows in (T0 - 1, 0), (T0, 2), (T0 + SECOND, 2):
        frame = polars.DataFrame(client.history(prefix=f"{key}/", start=start, end=start, clock="event"))
        assert (frame.height, frame.schema["mm"], frame.schema["note"]) == (rows, polars.Float64, polars.String)


def test_astype_gives_all_slices_of_a_function_the_same_types(key):
    rain = stored(key, [{"mm": 0}, {"mm": 0.4, "note": "hail", "tips": 2.0}])
    types = {"mm": float, "note": str, "tips": int}
    for tensor in rain.map(dict), client.tensor(key, clock="event", decode=lambda found: json.loads(found.value)):
        for part in slice(None, T0), slice(None, T0 + 1), slice(T0 + 1, None), slice(None):
            assert [*polars.DataFrame(tensor.astype(types)[part]).schema.items()][1:] == [("mm", polars.Float64), ("note", polars.String), ("tips", polars.Int64)]
    assert polars.DataFrame(rain.astype(types)).drop("time").rows() == [(0, None, None), (0.4, "hail", 2)]


def test_a_slice_has_the_shape_of_its_key_but_keeps_its_numbers(key):
    assert polars.DataFrame(stored(key, [[1, 2], [3, 4], [5]])[:T0 + 1]).schema["value"] == polars.List(polars.Float64)
    assert polars.DataFrame(stored(f"{key}/mixed", [{"x": 1}, {"x": "ERR"}])[:T0 + 1])["x"].to_list() == [1]


def test_a_slice_that_is_wider_than_the_oldest_rows_of_a_long_key_gets_a_warning(key, small_batches, monkeypatch):
    monkeypatch.setattr(_batches, "SAMPLE_BYTES", 1)
    rain = stored(key, [{"mm": 0}, {"mm": 0}, {"mm": 0.4}])
    with pytest.warns(sluice.InputWarning, match=r"\['mm'\] have other types"):
        assert polars.DataFrame(rain[T0 + 1:])["mm"].to_list() == [0, 0.4]


def test_arrays_keep_their_shape_and_type(key, small_batches):
    frames = numpy.arange(30, dtype=">u2").reshape(5, 2, 3)
    found = polars.DataFrame(stored(key, frames))["value"]
    assert (found.dtype, found.to_list()) == (polars.Array(polars.UInt16, (2, 3)), frames.tolist())
    vectors = stored(f"{key}/v", [[1, 2], [3, 4], [5]])
    assert polars.DataFrame(vectors)["value"].to_list() == [[1, 2], [3, 4], [5]]
    assert polars.DataFrame(vectors.at([T0 - 1, T0]))["value"].to_list() == [None, [1, 2]]


def test_a_history_has_deletions_and_bytes_and_may_be_empty(key):
    for empty in client.history(key), client.tensor(key), client.tensor(key).resample("1d"):
        assert database.register("nothing", empty).sql('SELECT count(time) FROM "nothing"').fetchall() == [(0,)]
    client.put(key, b"\xff", labels={"a": "b"})
    client.delete(key)
    history = client.history(key)
    assert next(history).version == 1
    assert polars.DataFrame(history)["version", "deleted", "labels", "value"].rows() == [(1, False, '{"a": "b"}', b"\xff"), (2, True, "{}", None)]


def test_a_history_parses_json_in_every_spelling(key):
    spellings = [(b'{"a":1}', "", None), (b' {"a": 2}\n', "", None), ('{"a":3}'.encode("utf-16"), "", None), ('{"a":4}'.encode("utf-8-sig"), "", None),
                 ('{"a":5,"é":0}'.encode("latin-1"), "; charset=latin-1", None), (gzip.compress(b'{"a":6}'), "", "gzip"), (b'{"a":7} {}', "", None)]
    for value, parameter, encoding in spellings:
        client.put(f"{key}/a", value, "application/json" + parameter, content_encoding=encoding)
    for history in client.history(f"{key}/a"), client.history(prefix=f"{key}/"):
        assert polars.DataFrame(history)["a", "value"].rows() == [*((a, None) for a in range(1, 7)), (None, '{"a":7} {}')]


def read_both_ways(monkeypatch, **options):
    """The history's rows, which must not depend on the way, and whether it came as columns alone."""
    def refuse(*_):
        raise Unsuited

    def read():
        with warnings.catch_warnings():
            warnings.simplefilter("ignore")
            table = polars.DataFrame(client.history(**options))
        return table.schema, repr(table.rows())

    with monkeypatch.context() as patch:
        patch.setattr("sluice._remote.RemoteSource.columns", refuse)
        wanted = read()
    with monkeypatch.context() as patch:
        patch.setattr("sluice.Client._history", lambda *arguments, read=sluice.Client._history: (calls.append(1), read(*arguments))[1])
        calls = []
        assert read() == wanted, options
    return len(calls) == 1


def test_a_history_that_comes_as_columns_equals_one_that_python_parses(key, monkeypatch):
    monkeypatch.setattr("sluice._remote.PAGE_MAX", 7)
    draw, start = random.Random(1), 1_700_000_000 * 10**9
    for i in range(90):
        name, time = f"{key}/é{i % 3}", start + draw.randrange(40) * 10**9
        members = {"n": draw.choice([1, 2.5, None]), "big": 2**60 + i, "on": i % 2 == 0, "name": f"ü{i}", "at": {"x": [i, 0.5]}, f"m{i // 30}": i}
        value = draw.choice([dict(draw.sample([*members.items()], draw.randrange(7)))] * 5 + [i, 0.5, None])
        if i % 11 == 10:
            client.delete(name, event_time=time)
        else:
            client.put(name, json.dumps(value), draw.choice(["application/json", "text/plain; charset=UTF-8"]), event_time=time, labels={"odd": "ä"} if i % 13 == 1 else None)
    client.put_many([(f"{key}/é0", {"n": 7}, start + second * 10**9) for second in range(10)], replace=True)
    for options in {}, {"limit": 0}, {"limit": 14}, {"limit": 20}, {"labels": {"odd": "ä"}}, {"start": start + 5 * 10**9, "end": start + 20 * 10**9, "clock": "event"}:
        assert read_both_ways(monkeypatch, prefix=f"{key}/", **options)
        assert read_both_ways(monkeypatch, key=f"{key}/é0", descending=True, **options)


@pytest.mark.parametrize("value", [b"[1]", b"+1", b"01", b"NaN", b"", b"on", b'"\xff"', b'{"n":1,"n":2}', b'{"n":1,"\\u006e":2}', b'{"n":"off"}', b'{"n":9007199254740993}', b'{"value":1}'])
def test_a_history_that_does_not_fit_into_columns_is_read_again(key, monkeypatch, value):
    monkeypatch.setattr("sluice._remote.PAGE_MAX", 2)
    for each in b'{"n":1}', b'{"n":1.5}', b"3", value:
        client.put(f"{key}/a", each, "application/json")
    assert not read_both_ways(monkeypatch, prefix=f"{key}/")


def test_all_rows_are_checked_first_and_those_from_new_to_old_are_reversed(key, small_batches, monkeypatch):
    monkeypatch.setattr(_bulk, "REQUEST_BYTES", 1)
    with pytest.raises(ValueError, match="infinity"):
        client.put_many(readings(5).reverse().with_columns(ratio=1 / polars.col("celsius")), key)
    client.put_many(readings(5).reverse(), key)
    assert [each.decode()["celsius"] for each in client.history(key)] == [0, 0.25, 0.5, 0.75, 1]


@pytest.mark.parametrize(("columns", "words"), [
    ("now()::TIMESTAMP t, 1 id", "no time zone"), ("now() t, now() u, 1 id", "give time_column"), ("now() t", "no column 'id'"),
    ("NULL::TIMESTAMPTZ t, 1 id", "needs a time"), ("now() t, NULL id", "no value for the key"), ("now() t, 1 id, ['inf'::DOUBLE] x", "column 'x'"),
    ("now() t, 1 id, 0.12345678901234567891 x", "more digits"),
])
def test_rows_that_would_be_misread_are_refused(key, columns, words):
    with pytest.raises((TypeError, ValueError), match=words) as refusal:
        client.put_many(database.sql(f"SELECT {columns}"), key + "/{id}")
    assert refusal.tb and database.sql("SELECT 1").fetchall() == [(1,)], "a notebook keeps the traceback"


def test_pandas_reads_the_times_of_an_export_with_its_defaults(key, tmp_path):
    import pandas

    tensor = stored(key, range(20), step=SECOND // 10)
    for name in "a.csv", "a.jsonl":
        subprocess.run(["sluice", "export", key, "-o", tmp_path / name], check=True)
    for frame in pandas.read_csv(tmp_path / "a.csv"), pandas.read_json(tmp_path / "a.jsonl", lines=True):
        assert pandas.to_datetime(frame.time).tolist() == tensor.pandas().index.tolist()


@pytest.mark.parametrize("way", [0, 2, 3], ids=["columns", "frames", "versions"])
def test_memory_does_not_grow_with_the_rows(key, way, monkeypatch):
    monkeypatch.setattr(_remote, "PAGE_MAX", 500)
    monkeypatch.setattr(_batches, "OBJECT_ROWS", 500)
    peaks = []
    for rows in 3000, 12_000:
        source = each_way(stored(f"{key}/{rows}", ({"n": i, "text": f"{i:1000}"} for i in range(rows))))[way]
        tracemalloc.start()
        source.__arrow_c_stream__()
        peaks.append(tracemalloc.get_traced_memory()[1])
        tracemalloc.stop()
    assert peaks[1] < 1.3 * peaks[0]


def test_the_example_of_the_manual(tmp_path, monkeypatch):
    page = (pathlib.Path(sluice.__file__).parents[2] / "docs/guides/history/arrow.md").read_text()
    monkeypatch.chdir(tmp_path)
    stored("barn/air", [{"celsius": 1}, {"celsius": 2}])
    stored("barn/fan", [{"rpm": 900}])
    exec(page.split("```")[1].removeprefix("python"), {"client": client, "duckdb": database, "polars": polars})
    assert client.get("barn/joined").decode() == {"celsius": 2, "rpm": 900}
