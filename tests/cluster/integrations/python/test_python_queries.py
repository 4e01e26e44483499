"""Queries through a client."""

from dataclasses import dataclass
from datetime import timedelta

import pytest
import sluice


@dataclass
class Cow:
    barn: str
    litres: float


def test_operators():
    words = sluice.Query(iter(["bb", "a", "cc", "ddd", "a"]))
    assert words.where(lambda word: word != "a").select(len).to_list() == [2, 2, 3]
    assert words.order_by(len, descending=True).skip(1).take(2).to_list() == ["bb", "cc"]
    assert words.distinct().to_list() == ["bb", "a", "cc", "ddd"] and words.distinct(len).count() == 3
    assert [(group.key, group.count()) for group in words.group_by(len)] == [(2, 2), (1, 2), (3, 1)]
    assert words.join([1, 3, 3], len, int, lambda word, n: word * n).to_list() == ["a", "d" * 9, "d" * 9, "a"]
    assert (words.sum(len), words.average(len), words.min(), words.max(len), words.fold("", str.__add__)) == (9, 1.8, "a", 3, "bbaccddda")
    assert (words.first(), words.any(), words.any(str.isupper), words.all(str.islower), words.count(str.isalpha)) == ("bb", True, False, True, 5)
    none = words.take(0)
    assert words and sluice.Query([0]) and not none
    assert (none.first(), none.any(), none.sum(), none.average(), none.min(), none.max()) == (None, False, 0, None, None, None)


def test_a_query_and_what_it_joins_keep_one_cut(store, key):
    store.put(f"{key}/cows/1", Cow("north", 20))
    store.put(f"{key}/barns/north", "old")
    cows, barns = store.query(f"{key}/cows/", Cow), store.query(f"{key}/barns/")
    assert cows.count() == 1
    store.put(f"{key}/cows/1", Cow("north", 30))
    store.put(f"{key}/cows/2", Cow("north", 5))
    store.put(f"{key}/barns/north", "new")

    def joined(left, right):
        return left.join(right, lambda cow: f"{key}/barns/{cow.data.barn}", lambda barn: barn.key, lambda cow, barn: (cow.data.litres, barn.data)).to_list()

    assert barns.first().data == "new"
    assert joined(cows, barns) == joined(store.query(f"{key}/cows/", Cow, at=cows.at_ns), barns) == [(20, "old")]
    assert joined(cows, store.query(f"{key}/barns/", at=timedelta(0))) == [(20, "new")]


def test_values_are_fetched_when_used_and_together(store, key, relay):
    for i in range(30):
        store.put(f"{key}/{i:02}", i, event_time=100)
    store.put(f"{key}/00", -1, event_time=200)
    store.put(f"{key}/photo", bytes(500_000))
    client = sluice.Client(relay.url, timeout=60)
    rows = client.query(key)
    assert rows.sum(lambda row: row.size) == 500_051 and len(relay.requests) == 2
    assert rows.where(lambda row: row.size < 9).sum(lambda row: row.data) == 434
    assert len(relay.requests) == 4 and relay.received < 100_000
    assert client.query(key, event_time=150).sum(lambda row: row.data) == 435
    assert (rows.first().time, rows.first().event_time) == (store.head(f"{key}/00").time, store.head(f"{key}/00").event_time)
    assert rows.to_list()[-1].value == bytes(500_000)
    with pytest.raises(ValueError, match=f"{key}/00 version 2.*Cow must be a JSON object"):
        client.query(key, Cow).select(lambda row: row.data).first()
