"""A copy of versions gives current values, held ones and the backdated versions after them their own numbers."""

import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from backup_tools import Store
from corruption import corrupt_value
from history_kit import restart
from large_kit import content
from sluice_cli import AS_COPY
from waiting import wait_for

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


def hold(store, name, *at):
    store.works("hold", "put", name, *(["--at", *at] if at else []))
    return store.client.call("GET", f"/v1/holds/{name}").json["at_ns"]


def withdraw_current(store, key):
    """Returns the withdrawal's commit timestamp, at which its reinstatement does not exist yet."""
    store.works("withdraw", key, "--from", "-90m", "--to", "-30m")
    versions = store.client.call("GET", f"/v1/history/{key}").json["versions"]
    return next(each["time_ns"] for each in versions if "sluice/withdraws" in each.get("labels", {}))


@pytest.mark.parametrize("kind", ["persistent", *(pytest.param(each, marks=pytest.mark.long) for each in ("cold", "volatile"))])
def test_a_held_value_keeps_its_number_across_gaps_and_withdrawals(tmp_path, kind):
    keys = ["meter/gap", "meter/twice", "meter/withdrawn", "meter/both"]
    with Store(options=("--history-ms-min", "200")) as source:
        source.put_pool("meter", shards=1, kind="volatile" if kind == "volatile" else "persistent")
        for key in keys[1::2]:
            put(source, key, b"remains", 2)
            put(source, key, b"first", 1)
        holds = [hold(source, "first")]
        for key in keys[::2]:
            put(source, key, b"remains", 2)
            put(source, key, b"second", 1)
        for number in range(12):
            put(source, keys[number % 4], b"old %d" % number, 10 + number)
        holds += [hold(source, key[6:], withdraw_current(source, key)) for key in keys[2:]]
        for number in range(12):
            put(source, keys[number % 4], b"new %d" % number, 0)
        numbers = {(key, number): read(source, key, f"?version={number}") for key in keys for number in range(1, 13)}
        held = {(key, at): read(source, key, f"?at={at}") for key in keys for at in holds}

        def check(*options, exact=keys[:2]):
            folder = tmp_path / str(len(list(tmp_path.iterdir())))
            source.backup(*options, folder)
            with Store() as target:
                target.works("restore", folder)
                for (key, number), expected in numbers.items():
                    assert read(target, key, f"?version={number}") in (expected, 410), (options, key, number)
                for (key, at), expected in held.items():
                    found = read(target, key, f"?at={at}")
                    # The remaining reading may be its spare, as in a store whose retention has removed the original.
                    assert found == expected or (key not in exact and found not in (404, 410) and found[0] == expected[0] and found == numbers[key, int(found[1])]), (options, key, at, found, expected)
                for key in keys:
                    same(target, source, key)

        check("--no-history", exact=keys[:3])
        source.works("pool", "set", "--yes", "meter", "--policy", '{"retention": {"count": 1}}')
        wait_for(lambda: read(source, "meter/both", "?version=9") == 410, what="retention removes nothing")
        if kind == "cold":
            restart(source)
        check(AS_COPY)
        check("--no-history")


def test_a_corrupt_backdated_row_costs_only_itself(tmp_path):
    value = random.Random(1).randbytes(5000)
    with Store() as source:
        for each, hours_ago in (b"replaced", 2), (b"current", 1), (b"old", 10), (value, 11):
            put(source, "a", each, hours_ago)
        corrupt_value(source, value)
        for option in "--no-history", AS_COPY:
            assert 'version 4 of "a"' in source.fails("backup", option, tmp_path / option)
            with Store() as target:
                assert 'version 4 of "a"' in target.fails("restore", tmp_path / option)
                same(target, source, "a", "?version=2", "?version=3", f"?clock=object&at={time.time_ns()}")
                assert read(target, "a", "?version=4") == read(target, "a", f"?clock=object&at={time.time_ns() - 21 * HOUR // 2}") == 410


def time_of(store, key, number):
    (version,) = store.client.call("GET", f"/v1/history/{key}?from={number}&to={number}").json["versions"]
    return int(version["time_ns"])


@pytest.mark.deep
def test_holds_directly_before_a_version_keep_their_values(tmp_path):
    """They leave no time for a stand-in after a backdated version, such as a spare or its withdrawal."""
    with Store(options=("--history-ms-min", "200")) as source:
        source.put_pool("meter", shards=1)
        put(source, "meter/spare", b"remains", 2)
        put(source, "meter/spare", b"withdrawn", 1)
        withdraw_current(source, "meter/spare")
        for value, hours_ago in (b"held", 2), (b"old", 10), (b"older", 11), (b"current", 1):
            put(source, "meter/plain", value, hours_ago)
        before = ("meter/spare", 4), ("meter/spare", 5), ("meter/plain", 2), ("meter/plain", 4)
        holds = [hold(source, f"{key[6:]}{number}", time_of(source, key, number) - 1) for key, number in before]
        put(source, "meter/other", b"old", 1)
        put(source, "meter/other", b"new", 0)
        put(source, "meter/spare", b"new", 0)
        keys = "meter/spare", "meter/plain"
        held = {(key, at): read(source, key, f"?at={at}") for key in keys for at in holds}
        versions = {(key, number): read(source, key, f"?version={number}") for key in keys for number in range(1, 7)}
        shown = {(key, number): read(source, key, f"?at={found[2]}") for (key, number), found in versions.items() if found != 404}

        def check(option):
            folder = tmp_path / str(len(list(tmp_path.iterdir())))
            source.backup(option, folder)
            with Store() as target:
                target.works("restore", folder)
                for (key, at), expected in held.items():
                    found = read(target, key, f"?at={at}")
                    assert found == expected or (found not in (404, 410) and found[0] == expected[0]), (option, key, at, found)
                # The number of a hold's backdated version has the value that the key showed at its time.
                for (key, number), expected in versions.items():
                    found = read(target, key, f"?version={number}")
                    assert found in (expected, 410) or (number in (3, 4) and found == (shown[key, number][0], *expected[1:])), (option, key, number, found)
                for key in keys:
                    same(target, source, key, f"?clock=object&at={time.time_ns()}")

        check("--no-history")
        source.works("pool", "set", "--yes", "meter", "--policy", '{"retention": {"count": 1}}')
        wait_for(lambda: read(source, "meter/other", "?version=1") == 410, what="retention removes nothing")
        check(AS_COPY)
        check("--no-history")
