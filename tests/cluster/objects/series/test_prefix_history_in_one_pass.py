"""A prefix's versions that come with their values equal those that are listed first and loaded afterwards."""

import gzip
import os
import random

import pytest
import sluice
from relay import Relay
from sluice._remote import RemoteSource
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
S = 10**9
T0 = 1_750_000_000 * S


def in_two_passes(monkeypatch, read):
    def nothing(_, query, limit):
        yield from ()
        return query, limit

    with monkeypatch.context() as patch:
        patch.setattr(RemoteSource, "small_changes", nothing)
        return read()


def fields(versions):
    return [(each, each.late) for each in versions]


@pytest.mark.parametrize("large", [0, 20_000], ids=["small", "mixed"])
def test_one_pass_equals_two(client, pool, monkeypatch, large):
    print("seed", SEED)
    draw, times = random.Random(SEED), []
    for i in range(70):
        key, time = f"{pool}/{i % 4}", T0 + draw.randrange(30) * S
        if i % 9 == 8:
            client.delete(key, event_time=time)
        elif i % 9 == 5:
            client.put_many([(key, {"n": i}, time)], replace=True)
        elif i % 9 == 6:
            client.withdraw(key, time, time + 5 * S)
            client.put(key, gzip.compress(b"%d" % i), "text/plain", content_encoding="gzip")
        else:
            value = draw.randbytes(large) if i == 40 else draw.choice([b"", "a\nb", {"n": i}])
            times.append(client.put(key, value, event_time=time, labels={"odd": str(i % 2)}).time_ns)
    monkeypatch.setattr("sluice._remote.STREAM_LINES", 8)
    monkeypatch.setattr("sluice._remote.STREAM_BYTES", 10_000)
    for options in ({}, {"limit": 0}, {"limit": 16}, {"limit": 60}, {"start": times[5], "end": times[40]}, {"labels": {"odd": "1"}},
                    {"start": T0 + 5 * S, "end": T0 + 20 * S, "clock": "event"}):
        def read(options=options):
            return fields(client.history(prefix=f"{pool}/", **options))

        assert read() == in_two_passes(monkeypatch, read)
        assert len(read()) == options["limit"] if "limit" in options else len(read()) > 16


def test_small_values_need_no_second_request_and_a_break_loses_nothing(cluster, client, pool, monkeypatch):
    monkeypatch.setattr("sluice._remote.STREAM_LINES", 40)
    client.put_many((f"{pool}/{i % 3}", i) for i in range(100))
    expected = in_two_passes(monkeypatch, lambda: list(client.history(prefix=f"{pool}/")))
    with Relay(cluster.url) as relay:
        assert list(sluice.Client(relay.url, timeout=60).history(prefix=f"{pool}/")) == expected
        assert ["data=true" in line for line in relay.requests] == [True, True, True, False]
    with Relay(cluster.url) as relay:
        relay.allowances = [0, 3000]
        assert list(sluice.Client(relay.url, timeout=60).history(prefix=f"{pool}/")) == expected and relay.allowances == []


def test_a_history_ends_where_it_began(client, pool, monkeypatch):
    monkeypatch.setattr("sluice._remote.STREAM_LINES", 2)
    client.put_many((f"{pool}/a", i) for i in range(5))
    history = client.history(prefix=f"{pool}/")
    assert next(history).version == 1
    client.put(f"{pool}/a", 5)
    assert [each.version for each in history] == [2, 3, 4, 5]


def test_removed_versions_are_an_error_only_after_a_start(cluster, client, pool, monkeypatch):
    monkeypatch.setattr("sluice._remote.STREAM_LINES", 2)
    client.put_pool(f"{pool}/short", shards=1)
    first = [client.put(f"{pool}/{name}/a", i) for i in range(6) for name in ("long", "short")][0]
    cluster.cli("pool", "set", "--yes", f"{pool}/short", "--policy", '{"retention": {"count": 2}}')
    wait_for(lambda: len(client.tensor(f"{pool}/short/a")) == 2, 60, "retention removes nothing")
    assert [each.decode() for each in client.history(prefix=f"{pool}/")] == [0, 1, 2, 3, 4, 4, 5, 5]
    with pytest.raises(sluice.Gone):
        next(client.history(prefix=f"{pool}/", start=first.time_ns))
