"""A backup without history gives a key's current value and the backdated versions after it their own numbers."""

import time

import pytest
from backup_tools import Store
from large_kit import content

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
