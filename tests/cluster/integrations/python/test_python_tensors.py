"""Time tensors and the gateway's subsampling, compared with a list of what was written."""

import json
import os
import random
from datetime import UTC, datetime, timedelta

import numpy
import pytest
import sluice
from harness import Cluster, Http

T0 = datetime(2026, 5, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)
SEED = int(os.environ.get("SLUICE_SEED", "1"))


def nanoseconds(count):
    return numpy.timedelta64(count, "ns")


def film(store, key, count, shape=(4, 6)):
    store.put_pool(key, kind="volatile", shards=1, retention={"count": 100_000})
    for i in range(count):
        store.put(f"{key}/cam", numpy.full(shape, i % 256, "u1"), event_time=T0 + i * SECOND)
    return f"{key}/cam"


@pytest.mark.parametrize("clock", ["commit", "event"])
def test_random_selections_equal_a_model(store, key, clock):
    print("seed", SEED)
    generator, log = random.Random(SEED), []
    for number in range(60):  # event times are out of order, repeated, and start near 0
        deletes = bool(log) and log[-1][1] is not None and generator.random() < 0.15
        event_time = generator.randrange(1, 100)
        log.append((store.delete(key, event_time=event_time), None) if deletes else (store.put(key, number, event_time=event_time), number))
    for _ in range(25):
        cut = generator.choice([log[-1], generator.choice(log)])[0].time_ns
        known = sorted((each.object_time_ns if clock == "event" else each.time_ns, each.version, value) for each, value in log if each.time_ns <= cut)

        def as_of(time, known=known):
            return ([None] + [value for at, _, value in known if at <= time])[-1]

        low, high = (0, 110) if clock == "event" else (log[0][0].time_ns - 10**6, cut + 1)
        start, stop = sorted(generator.choice([low, generator.randint(low, high), generator.choice(known)[0]]) for _ in range(2))
        step, stride = generator.randint((high - low) // 110, (high - low) // 4), generator.randint(1, 4)
        tensor = store.tensor(key, clock=clock, at=cut)
        between = [value for at, _, value in known if start <= at < stop and value is not None]
        assert list(tensor[start:stop:stride]) == list(tensor[start:][:stop].iloc[::stride]) == between[::stride]
        sampled = tensor[start:stop:nanoseconds(step)]
        assert sampled.times.astype("int64").tolist() == list(range(start, stop, step))
        assert list(sampled) == list(tensor[:stop][start::nanoseconds(step)]) == [as_of(time) for time in range(start, stop, step)]
        expected = numpy.array([as_of(time) for time in range(start, stop, step)], float)
        assert numpy.array_equal(sampled.numpy(), expected, equal_nan=True)
        times = [generator.randint(low, high) for _ in range(generator.choice([3, 12]))]
        assert list(tensor.at(times)) == [as_of(time) for time in times]


def test_indexes_work_like_those_of_numpy(store, key):
    frames = numpy.arange(5 * 4 * 6 * 3, dtype="i2").reshape(5, 4, 6, 3)
    for i, frame in enumerate(frames):
        store.put(key, frame, event_time=T0 + i * SECOND)
    cam = store.tensor(key, clock="event")
    assert cam.shape == frames.shape and cam[T0 + 2.5 * SECOND, 1, 2, 0] == frames[2, 1, 2, 0]
    for got, expected in [(cam, frames), (cam[T0 + SECOND:, 1:3, ::2], frames[1:, 1:3, ::2]), (cam[..., 0][:, 1], frames[..., 0][:, 1]),
                          (cam[::2 * SECOND], frames[::2]), (cam[::2][T0 + SECOND:], frames[2::2]), (cam.iloc[::-1], frames[::-1]),
                          (cam.iloc[-1], frames[-1]), (cam["2026-05-01T00:00:01Z"], frames[1]), (cam[cam.times[3]], frames[3]),
                          (cam.map(lambda frame: frame.max()), frames.max((1, 2, 3)))]:
        assert numpy.array_equal(numpy.asarray(got), expected) and numpy.asarray(got).dtype == "i2"
    cam[T0][:] = -1
    assert (cam[T0] == frames[0]).all()
    with pytest.raises(sluice.NotFound, match="no value at 2026-04-30T23:59:59"):
        cam[T0 - SECOND]
    with pytest.raises(ValueError, match="int16 has no NaN"):
        cam[T0 - SECOND::SECOND].numpy()
    assert cam[T0 - SECOND::SECOND, 0, 0, 0].numpy(fill=-1).tolist() == [-1, *frames[:, 0, 0, 0]]
    for step in 0, -1, 0.5, 10**9, -SECOND:
        with pytest.raises(ValueError, match="a step must be"):
            cam[::step]
    with pytest.raises(ValueError, match="the limit is 10,000,000"):
        len(cam[::nanoseconds(1)])


@pytest.mark.parametrize("clock", ["commit", "event"])
def test_row_numbers_are_not_taken_for_times(store, key, clock):
    store.put(key, [1, 2], event_time=T0)
    tensor = store.tensor(key, clock=clock)
    for index in 0, slice(10), slice(5, None), (numpy.int64(0), 1), slice(int(T0.timestamp()), None):
        with pytest.raises(ValueError, match="use .iloc"):
            tensor[index]
    with pytest.raises(ValueError, match="use .iloc"):
        sluice.align({"a": tensor})[:10]
    with pytest.raises(TypeError, match="takes a dict"):
        sluice.align([tensor])


def test_a_slice_keeps_its_cut_and_the_tensor_stays_live(store, key):
    scale = store.tensor(key)
    assert scale.numpy().shape == (0,) and len(scale[::SECOND]) == 0
    store.put(key, 1)
    clip = scale[-timedelta(hours=1):]
    assert list(clip) == [1]
    store.put(key, 2)
    later = datetime.now(UTC) + timedelta(1)
    assert (list(clip[:later]), clip[later], list(scale), scale[later]) == ([1], 1, [1, 2], 2)


def test_formats(store, key):
    def tensor(*values, content_type=None, **options):
        name = f"{key}/{random.random()}"
        for value in values:
            store.put(name, value, content_type)
        return store.tensor(name, **options)

    assert tensor("38\r\n", "\ufeff 38.5", "1e1").numpy().tolist() == [38, 38.5, 10]
    assert tensor([1, 2], [3.5, 4])[:, 0].numpy().tolist() == [1, 3.5]
    assert tensor({"a": {"b": 1}}, {"a": {"b": None}})["a"]["b"].numpy(fill=0).tolist() == [1, 0]
    assert tensor(b"\1\0\2\0", dtype="<u2", shape=(2, 1)).numpy().tolist() == [[[1], [2]]]
    assert tensor(numpy.full((2, 3, 3), 9, "u1"), content_type="image/png").numpy().tolist() == numpy.full((1, 2, 3, 3), 9).tolist()
    assert tensor("1;2", decode=lambda found: [int(part) for part in found.value.split(b";")]).numpy().tolist() == [[1, 2]]
    assert tensor(2**60 + 1, dtype="i8").numpy().tolist() == [2**60 + 1]
    for bad, message in [(tensor("38,5"), "version 1.*neither a number nor JSON"), (tensor(b"ab"), "give the tensor dtype="),
                         (tensor(b"abc", dtype="u2"), "multiple of element size"), (tensor([1], [1, 2]), "version 2.*shape"),
                         (tensor(numpy.zeros(1, "u1"), numpy.full(1, 300)), "version 2.*int64"), (tensor(1.5, dtype="i4"), "does not fit int32"),
                         (tensor(2**60 + 1), "does not fit float64"), (tensor({"a": 1}), "not numeric")]:
        with pytest.raises((TypeError, ValueError), match=message):
            bad.numpy()


def test_align(store, key):
    for name, seconds in ("cam", [1, 2, 2, 5]), ("scale", [2, 4]):
        for i, second in enumerate(seconds):
            store.put(f"{key}/{name}", 10 * second + i, event_time=T0 + second * SECOND)
    tensors = {name: store.tensor(f"{key}/{name}", clock="event") for name in ("cam", "scale")}
    both = sluice.align(tensors)[:]
    assert len(both) == 4
    store.put(f"{key}/scale", -1, event_time=T0 + 5 * SECOND)  # after the cut, though before the scale is read
    assert [tuple(row.values()) for row in both] == [(10, None), (21, 20), (22, 20), (53, 41)]
    assert both[T0 + 3 * SECOND] == {"cam": 22, "scale": 20}
    fresh = sluice.align(tensors, tolerance=SECOND)[T0 + 2 * SECOND::SECOND].numpy(fill=0)
    assert {name: array.tolist() for name, array in fresh.items()} == {"cam": [22, 22, 0, 53], "scale": [20, 20, 41, -1]}


def test_only_selected_values_travel_and_only_once(store, key, relay):
    name = film(store, key, 100, (100, 100))
    cam = sluice.Client(relay.url, timeout=60).tensor(name, clock="event")
    clip = cam[T0::20 * SECOND]
    assert relay.requests == []
    assert clip.numpy()[:, 0, 0].tolist() == [0, 20, 40, 60, 80]
    assert 50_000 < relay.received < 58_000  # neither base64 nor the metadata of 100 versions
    relay.received = 0
    assert cam[T0 + 40 * SECOND, 3, 3] == 40 and len(list(clip)) == 5 and relay.received < 2000
    relay.requests.clear()
    assert [cam[T0 + i * SECOND, 0, 0] for i in range(50)] == list(range(50))
    assert sum("versions=" in line for line in relay.requests) <= 3  # read ahead


def test_a_load_continues_after_broken_connections(store, key, relay, monkeypatch):
    monkeypatch.setattr("sluice._frames.PREFETCH_BYTES", 100_000)
    monkeypatch.setattr("sluice._remote.RANGE_CHARACTERS", 30)
    clip = sluice.Client(relay.url, timeout=60).tensor(film(store, key, 150, (100, 100)), cache_bytes=50_000)[:, 99, 99]
    assert len(clip) == 150
    for read, expected in (clip.numpy, range(150)), (lambda: list(clip), range(150)), (clip.iloc[::2].numpy, range(0, 150, 2)):
        relay.allowances = [0, 100, 10_400, 25_000, 333_333]
        assert list(read()) == list(expected) and relay.allowances == []
    assert clip._frames._cached_bytes <= 50_000


def test_values_that_are_gone_are_an_error(store, key):
    name = film(store, key, 3)
    clip = store.tensor(name)[:]
    assert len(clip) == 3
    store.request("DELETE", f"/v1/pools/{key}", query={"force": True})
    with pytest.raises(sluice.Gone):
        clip.numpy()
    for _ in range(3):
        store.put(name, numpy.ones((4, 6), "u1"))  # the same numbers, in another epoch
    with pytest.raises(sluice.Gone):
        clip.numpy()


def test_the_gateway_selects_versions(store, key):
    for i in range(1, 8):
        store.put(key, i, event_time=f"{i}s")
    http = Http(int(store.url.rpartition(":")[2]))

    def get(query, accept="application/x-ndjson"):
        response = http.call("GET", f"/v1/history/{key}?{query}", Accept=accept)
        return [json.loads(line)["version"] for line in response.body.splitlines()] if response.status == 200 else response.status

    assert get("versions=6,2-3,9,7-99") == [6, 2, 3, 7] and get("versions=1-2,4-7&limit=3") == [1, 2, 4]
    grid = "clock=object&from=2.5s&to=9s"
    assert get(grid + "&step=2000000000") == [2, 4, 6, 7] and get(grid + "&step=1") == [2, 3, 4, 5, 6, 7]
    assert get(f"{grid}&step={2**63 - 1}") == [2] and get(grid + "&step=1&limit=2") == [2, 3]
    for query in ("versions=", "versions=0", "versions=3-2", "versions=1,", "versions=,1", "versions=1--2", "versions=1-", "versions=a", f"versions={2**64}",
                  "versions=1&from=1", "versions=1&clock=object", "versions=1&order=desc", "versions=1&step=1", "step=1", "step=1&from=1&to=5",
                  grid + "&step=0", grid + "&step=1s", grid + "&step=1&cursor=x", "clock=object&step=1&from=3s&to=2s"):
        assert get(query) == 400, query
    assert get("versions=1", "application/json") == 400


@pytest.mark.deep
def test_retention(forgetful, key):
    store = forgetful
    store.put_pool(key, shards=1, retention={"count": 3})
    written = [store.put(f"{key}/a", i) for i in range(10)]
    for i in range(10):
        store.put(f"{key}/late", i, event_time=T0 + i * SECOND)
    scale = store.tensor(f"{key}/a")
    Cluster.wait_for(lambda: len(scale) == 3 == len(store.tensor(f"{key}/late")), 60, "retention removes versions")
    assert list(scale) == [7, 8, 9] and next(iter(scale[::SECOND])) == 7
    assert list(store.tensor(f"{key}/late", clock="event")[::SECOND]) == [7, 8, 9]
    by_event_time = store.tensor(f"{key}/a", clock="event")
    assert next(iter(by_event_time[::SECOND])) == 7 == scale[written[7]] and by_event_time[written[9]] == 9
    for read in lambda: by_event_time[written[2]], lambda: scale[written[7].time_ns - 1], lambda: len(scale[written[2]:]), lambda: len(scale[written[2]::SECOND]):
        with pytest.raises(sluice.Gone):
            read()
    with pytest.raises(sluice.Gone):
        store._source.sample(f"{key}/a", "commit", range(written[2].time_ns, written[9].time_ns, 1000))


@pytest.mark.deep
def test_pandas(store, key):
    import pandas

    for i in range(2):
        for name, value in ("json", {"kg": 600 + i, "id": "ab"[i]}), ("vector", [i, 2]), ("frame", numpy.full((2, 2), i)), ("number", i):
            store.put(f"{key}/{name}", value, event_time=pandas.Timestamp(T0) + pandas.Timedelta(i + 1, "ns"))
    tensors = {name: store.tensor(f"{key}/{name}", clock="event") for name in ("json", "vector", "frame", "number")}
    table = sluice.align(tensors)[T0::pandas.Timedelta(1, "ns")].pandas()
    assert list(table.columns) == ["json.kg", "json.id", "vector.0", "vector.1", "frame", "number"]
    assert list(table.index) == [pandas.Timestamp(T0) + pandas.Timedelta(i, "ns") for i in range(3)]
    assert table.iloc[0].isna().all() and table["number"].dtype == float and table["frame"].iloc[2].tolist() == [[1, 1], [1, 1]]
    assert table.drop(columns="frame").iloc[2].tolist() == [601, "b", 1, 2, 1]
    for labelled in table, table.iloc[2]:
        with pytest.raises(TypeError, match="would lose its labels"):
            store.put(key, labelled)
    assert list(tensors["number"].at(table.index)) == [None, 0, 1]
    assert store.query(f"{key}/json").pandas().to_dict("index") == {f"{key}/json": {"kg": 601, "id": "b"}}
