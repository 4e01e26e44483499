"""A backup without history gives a key's current value and the backdated versions after it their own numbers."""

import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from backup_tools import Store
from large_kit import content

import sluice

HOUR = 3600 * 10**9


def put(store, key, value, hours_ago):
    assert store.client.put(key, value, Sluice_Object_Time=str(time.time_ns() - hours_ago * HOUR)).status in (200, 201)


def read(store, key, query=""):
    answer = store.client.get(key, query)
    return (answer.body, answer.headers["Sluice-Version"], answer.headers["Sluice-Time"]) if answer.status == 200 else answer.status


@pytest.mark.parametrize("kind", ["small", pytest.param("cold", marks=pytest.mark.deep), pytest.param("large", marks=pytest.mark.deep)])
def test_each_number_has_its_own_value_and_the_chain_continues(tmp_path, kind):
    lengths = {"a": 1, "b": 0, "c": 3, "d": 40}
    with Store() as source, Store() as target:
        source.put_pool("meter", shards=1)
        for name, length in lengths.items():
            put(source, f"meter/{name}", b"replaced", 2)
            put(source, f"meter/{name}", content(1) if (kind, name) == ("large", "c") else b"current", 1)
            for number in range(length):
                put(source, f"meter/{name}", b"%d" % number * (200_000 if kind == "cold" else 1), 10 + number)
        if kind == "cold":
            source.nodes[1].kill()
            source.nodes[1].start()
        for options in ["--no-history"], ["--since", tmp_path]:
            source.backup(*options, tmp_path)
            target.works("restore", tmp_path)
            for name, length in lengths.items():
                key = f"meter/{name}"
                assert read(target, key, "?version=1") == 410
                for query in "", f"?clock=object&at={time.time_ns()}", *(f"?version={number}" for number in range(2, 3 + length)):
                    assert read(target, key, query) == read(source, key, query), (key, query)
                put(source, key, b"later", 100)
                lengths[name] += 1


def same(target, source, key, *queries):
    for query in "", *queries:
        assert read(target, key, query) == read(source, key, query), query


@pytest.mark.parametrize("among", ["hold", pytest.param("many", marks=pytest.mark.long), *(pytest.param(each, marks=pytest.mark.deep) for each in ("bytes", "large"))])
def test_the_current_value_keeps_its_number_whatever_follows_it(tmp_path, among):
    with Store() as source, Store() as target:
        source.put_pool("meter", shards=1)
        put(source, "meter/other", b"replaced", 4)
        put(source, "meter/other", b"before", 3)
        put(source, "meter/a", b"replaced", 3)
        put(source, "meter/a", b"remains", 2)
        put(source, "meter/a", b"current", 1)
        put(source, "meter/a", b"old", 10)
        if among == "hold":
            source.works("hold", "put", "audit")
        elif among == "many":
            with sluice.Client(source.url, timeout=60) as client, ThreadPoolExecutor(16) as pool:
                list(pool.map(lambda number: client.put("meter/a", b"old", event_time=time.time_ns() - 20 * HOUR - number), range(4100)))
        else:
            for number in range(12 if among == "bytes" else 1):
                put(source, "meter/a", bytes(3 << 20) if among == "bytes" else content(1), 20 + number)
        put(source, "meter/a", b"older", 50)
        put(source, "meter/other", b"after", 2)
        assert read(source, "meter/a")[:2] == (b"current", "3")
        for options in ["--no-history"], ["--since", tmp_path]:
            source.backup(*options, tmp_path)
            target.works("restore", tmp_path)
            same(target, source, "meter/a", "?version=3", "?version=4", "?version=5", f"?clock=object&at={time.time_ns()}")
            same(target, source, "meter/other")
            assert read(target, "meter/a", "?version=1") == read(target, "meter/other", "?version=1") == 410
            put(source, "meter/a", b"later", 100)


def test_so_does_the_reading_that_remains_after_a_withdrawal(tmp_path):
    with Store() as source, Store() as target:
        for value, hours_ago in (b"replaced", 3), (b"remains", 2), (b"withdrawn", 1):
            put(source, "a", value, hours_ago)
        source.works("withdraw", "a", "--from", "-90m", "--to", "-30m")
        versions = source.client.call("GET", "/v1/history/a").json["versions"]
        (at,) = (each["time_ns"] for each in versions if "sluice/withdraws" in each.get("labels", {}))
        source.backup("--no-history", "--at", at, tmp_path)
        target.works("restore", tmp_path)
        assert read(target, "a") == read(source, "a", f"?at={at}") and read(target, "a")[0] == b"remains"
        source.backup("--since", tmp_path, tmp_path)
        target.works("restore", tmp_path)
        same(target, source, "a")


def test_so_does_the_value_at_a_hold(tmp_path):
    with Store() as source, Store() as target:
        put(source, "a", b"replaced", 3)
        put(source, "a", b"held", 2)
        holds = []
        for name in "first", "second":
            put(source, "a", b"old", 10)
            holds.append(source.client.call("PUT", f"/v1/holds/{name}", "{}", Content_Type="application/json").json["at_ns"])
        put(source, "a", b"current", 1)
        source.backup("--no-history", tmp_path)
        target.works("restore", tmp_path)
        same(target, source, "a", *(f"?at={each}" for each in holds))
        assert read(target, "a", "?version=3") == read(target, "a", "?version=4") == 410
