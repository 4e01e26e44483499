"""Tensors that travel as arrays equal those that are decoded one by one, and a resampled tensor is a tensor."""

import gzip
import os
import random
import re
from datetime import UTC, datetime, timedelta

import numpy
import pandas
import pytest
import sluice
from relay import Relay
from sluice._remote import RemoteSource
from sluice._source import Source
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
T0 = datetime(2026, 5, 1, tzinfo=UTC)
SECOND = timedelta(seconds=1)
NAN = numpy.nan
assert_equal = numpy.testing.assert_array_equal


def record(client, key, values, seconds=None):
    for value, second in zip(values, seconds or range(len(values)), strict=True):
        client.put(key, value, event_time=T0 + second * SECOND)
    return client.tensor(key, clock="event")


def test_arrays_equal_objects_and_no_version_is_listed(cluster, client, pool, monkeypatch):
    print("seed", SEED)
    draw = random.Random(SEED)
    for i in range(60):
        value = {"n": i, "t": draw.choice([i, draw.random(), None]), "é/~": {"x": i / 7}, "v": [i, 0.5], "s": draw.choice(["a", 'ü",']), "on": i % 2 == 0, "id": 2**60 + i}
        client.put(pool, {name: each for name, each in value.items() if name in ("n", "id") or i == 0 or draw.random() < 0.8}, event_time=T0 + (i and draw.randrange(40)) * SECOND)
        if i % 9 == 8:
            client.delete(pool, event_time=T0 + draw.randrange(1, 40) * SECOND)

    def observe(source):
        whole = source.tensor(pool, clock="event")
        views = [whole, whole[T0 + 5 * SECOND::3], whole.iloc[::-1], whole.at([T0 + i * SECOND / 2 for i in range(-2, 90)], tolerance=SECOND)]
        members = [each for view in views for each in (view["t"], view["é/~"]["x"], view["v"], view["none"])]
        return [each.pandas() for each in views + members], [(len(each), each.present.tolist(), each.numpy(fill=-1).tolist(), repr(list(each))) for each in members]

    monkeypatch.setattr("sluice._remote.SCAN_ROWS", 25)
    monkeypatch.setattr("sluice._tensor.ITERATION_ROWS", 40)
    with Relay(cluster.url) as relay:
        tables, values = observe(sluice.Client(relay.url, timeout=60))
        assert [line for line in relay.requests if "/history/" in line and not re.search(r"limit=1\b", line)] == []
    monkeypatch.setattr(RemoteSource, "scan", Source.scan)
    expected_tables, expected_values = observe(client)
    assert values == expected_values
    for table, expected in zip(tables, expected_tables, strict=True):
        pandas.testing.assert_frame_equal(pandas.DataFrame(table), pandas.DataFrame(expected), check_exact=True, check_like=True)


def test_a_missing_member_is_nan(client, pool):
    tensor = record(client, pool, [{"t": 1}, {}, {"t": None}, 5])["t"]
    assert_equal(tensor, [1, NAN, NAN, NAN])
    assert numpy.isnan(tensor[T0 + SECOND]) and tensor.versions[1].version == 2


def test_columns_resume_after_broken_connections(cluster, client, pool, monkeypatch):
    monkeypatch.setattr("sluice._remote.SCAN_ROWS", 10)
    record(client, pool, range(60))
    with Relay(cluster.url) as relay:
        relay.allowances = [0, 100, 1500, 700, 900]
        assert sluice.Client(relay.url, timeout=60).tensor(pool).numpy().tolist() == list(range(60)) and relay.allowances == []
        assert sum("/columns/" in line and "cursor" not in line for line in relay.requests) == 1


def test_rows_keep_their_positions_when_retention_removes_some(cluster, client, pool):
    client.put_pool(pool, shards=1)
    tensor = record(client, f"{pool}/a", range(6), [1, 2, 2, 2, 3, 4])[:]
    assert len(tensor) == 6
    cluster.cli("pool", "set", "--yes", pool, "--policy", '{"retention": {"count": 3}}')
    wait_for(lambda: len(client.tensor(f"{pool}/a")) == 3, 60, "retention removes nothing")
    assert tensor.iloc[3] == 3 and tensor.iloc[3:].numpy().tolist() == [3, 4, 5]
    for read in tensor.numpy, lambda: tensor.iloc[2]:
        with pytest.raises(sluice.Gone):
            read()


def test_a_statistic_is_a_lazy_tensor_from_one_scan(cluster, client, pool):
    record(client, pool, [1, 3, 8, 10, 20], [0, 1, 2, 6, 7])
    with Relay(cluster.url) as relay:
        steps = sluice.Client(relay.url, timeout=60).tensor(pool, clock="event").resample(2 * SECOND)
        mean = steps.mean()
        assert relay.requests == []
        assert list(mean) == [2, 8, None, 15] and mean.shape == (4,)
        client.put(pool, 99, event_time=T0)
        assert mean[T0 + 3 * SECOND] == 8 and mean.iloc[-1] == 15 and list(steps.count()) == [2, 1, 0, 2]
        assert_equal(mean[T0 + SECOND:].map(lambda value: -value), [-8, NAN, -15])
        assert_equal(mean.resample(4 * SECOND).max(), [8, 15])
        assert_equal(sluice.align({"low": steps.min(), "high": steps.max()}).pandas(), [[1, 3], [8, 8], [NAN, NAN], [10, 20]])
        assert [line.split("/")[2] for line in relay.requests if "/objects?" not in line] == ["aggregates"]
    assert len(client.tensor("none").resample(SECOND).mean().pandas()) == 0
    for step, words in (0 * SECOND, "must be positive"), (3600, "must be a timedelta"), (numpy.timedelta64(1, "ns"), "the limit is 10,000,000"):
        with pytest.raises((TypeError, ValueError), match=words):
            len(client.tensor(pool, clock="event").resample(step).mean())


def test_python_resamples_what_the_store_cannot(cluster, client, pool):
    objects = record(client, f"{pool}/objects", [{"t": 1, "rh": 50, "id": "a"}, {"t": 2, "rh": 70}])
    mean = objects.resample(5 * SECOND).mean()
    assert mean.pandas().to_dict("records") == list(mean) == [{"t": 1.5, "rh": 60}] and list(mean["rh"]) == [60]
    with pytest.warns(sluice.InputWarning, match=r"not numbers \(2\)"):
        assert_equal(objects["typo"].resample(5 * SECOND).mean(), [NAN])
    frames = record(client, f"{pool}/frames", [numpy.full((2, 2), i, "u1") for i in (200, 100)])
    assert list(frames[:, 0, 0].resample(5 * SECOND).sum()) == [300]
    with pytest.raises(TypeError, match="has the shape"):
        frames.resample(SECOND).sum().numpy()
    assert cluster.http().put(f"{pool}/packed", gzip.compress(b"7"), Content_Type="text/plain", Content_Encoding="gzip").status == 201
    assert list(client.tensor(f"{pool}/packed").resample(SECOND).sum()) == [7]
