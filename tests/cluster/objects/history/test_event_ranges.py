"""The history of a prefix by event time and label, against the histories of its keys."""

import contextlib
import json
import os
import random
import signal
import time

import pytest
import sluice
from harness import Cluster, Empty
from mixed import Released, upgrade
from waiting import wait_for

SEED = os.environ.get("SLUICE_SEED", "1")
START, SECOND = 1_709_251_200 * 10**9, 10**9
POOLS = {"plain": {"shards": 3}, "memory": {"kind": "volatile"}, "strict": {"shards": 1, "lateness": "2s"}}


def put_pool(cluster, name, policy):
    assert cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps(policy), Content_Type="application/json").status == 200


def write(client, pool, draw):
    """Sensors in order, reversed and shuffled; single puts, which a lateness makes late; live values and a delete."""
    orders = {"s1": range(300), "s10": range(299, -1, -1), "s2": draw.sample(range(300), 300)}
    for _ in range(10):
        client.put(f"{pool}/s1", {"n": -1}, event_time=START + draw.randrange(300) * SECOND + 1)
    client.put_many([sluice.Put(f"{pool}/{name}", {"n": n, "pad": "x" * draw.choice([0, 0, 400])}, event_time=START + n * SECOND,
                                labels={"class": "cow"} if n % 7 == 0 else None) for name, order in orders.items() for n in order], backfill=True)
    for name in ("s2", "live", "live"):
        client.put(f"{pool}/{name}", {"n": -2})
    client.delete(f"{pool}/s10", event_time=START + 100 * SECOND)


@pytest.fixture(scope="module")
def site():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 200)) as cluster, pytest.warns(sluice.InputWarning):
        cluster.client = sluice.Client(cluster.url, timeout=90)
        for name, policy in POOLS.items():
            put_pool(cluster, name, policy)
        for name in ("plain", "strict"):
            write(cluster.client, name, random.Random(SEED))
        put_pool(cluster, "fleet", {"shards": 2})
        cluster.client.put_many((f"fleet/{sensor}", {"n": n}, START + n * SECOND) for n in range(12) for sensor in range(300))
        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.nodes[1].start()
        cluster.wait_ready(60)
        write(cluster.client, "memory", random.Random(SEED))
        cluster.client.put("plain/s1", {"n": -3}, event_time=START + 150 * SECOND)
        yield cluster


def names(versions):
    return [(each.key, each.version, each.value) for each in versions]


def compare(cluster, pool):
    client, draw = sluice.Client(cluster.url, timeout=90), random.Random(SEED)
    everything = [*client.history(prefix=f"{pool}/")]
    assert sorted(names(everything)) == sorted(names(each for name in ("s1", "s10", "s2", "live") for each in client.history(f"{pool}/{name}")))
    assert [each.time_ns for each in everything] == sorted(each.time_ns for each in everything)
    for _ in range(8):
        low, high = sorted(draw.choice(everything).object_time_ns for _ in range(2))
        low, high, label = draw.choice([low, low, None]), draw.choice([high, high, None]), draw.choice([None, "class=cow"])
        expected = [each for each in everything if (low or 0) <= each.object_time_ns <= (high or 2**63) and (not label or "class" in each.labels)]
        assert names(client.history(None, low, high, prefix=f"{pool}/", clock="event", labels=label)) == names(expected)
        query, found = {"prefix": f"{pool}/", "object_from": low, "object_to": high, "label": label, "limit": draw.randint(20, 90)}, []
        while query.get("cursor", "") is not None:
            page = client.request("GET", "/v1/history", query=query)
            found += [(each["key"], each["version"]) for each in page["versions"]]
            query["cursor"] = page.get("cursor")
        assert found == [(each.key, each.version) for each in expected]


@pytest.mark.parametrize("pool", POOLS)
def test_bounds_and_labels_select_from_the_history(site, pool):
    compare(site, pool)


@pytest.mark.long
def test_a_restored_history_has_the_same_ranges(site, tmp_path):
    site.cli("backup", "--history", tmp_path / "backup")
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "backup")
        compare(restored, "strict")


@pytest.mark.deep
def test_the_export_of_a_key_has_the_version_of_a_restored_cut(site, tmp_path):
    site.cli("backup", "--no-history", tmp_path / "backup")
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "backup")
        assert exported(restored, "plain/live", "--from", "-1d") == [-2]


def test_the_data_of_level_5_gives_the_same(released_5):
    with Released(released_5) as cluster:
        cluster.wait_level(5)
        write(sluice.Client(cluster.url, timeout=90), "plain", random.Random(SEED))
        upgrade(cluster)
        compare(cluster, "plain")
        assert exported(cluster, "plain/s2", "--from", "-1d") == [-2]


def test_many_keys_lose_and_repeat_nothing_where_the_index_takes_over(site):
    def evict():
        for path in site.directory.glob("node1/store/*"):
            with contextlib.suppress(OSError), path.open() as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)

    def readings(versions):
        return sorted((each.key, json.loads(each.value)["n"]) for each in versions)

    for first in (9, 0):
        expected = sorted((f"fleet/{sensor}", n) for n in range(first, 12) for sensor in range(300))
        evict()
        assert readings(site.client.history(None, START + first * SECOND, prefix="fleet/", clock="event")) == expected
    evict()
    with site.client.watch("fleet/", start=START) as watch:
        assert readings(watch.poll(90) for _ in expected) == expected


def test_grpc_takes_the_bounds(site, stubs):
    store = stubs.Client(f"127.0.0.1:{site.grpc_port}").store
    bounds = {"prefix": "plain/s1", "object_from_ns": START + 7 * SECOND, "object_to_ns": START + 7 * SECOND}
    assert sorted(each.key for each in store.Range(stubs.pb.RangeRequest(**bounds))) == ["plain/s1", "plain/s10"]
    assert [each.key for each in store.Range(stubs.pb.RangeRequest(exact=True, **bounds))] == ["plain/s1"]


def exported(cluster, *arguments):
    return [json.loads(line)["n"] for line in cluster.cli("export", "--format", "jsonl", *arguments).stdout.splitlines()]


def test_the_cli_lists_and_exports_a_range(site):
    bounds = "--from", "2024-03-01T00:00:07Z", "--to", "2024-03-01T00:00:14Z", "--label", "class=cow"
    heading, *lines = site.cli("history", "plain/", "--clock", "event", *bounds).stdout.splitlines()
    assert heading.split() == ["KEY", "VERSION", "WHAT", "SIZE", "TYPE", "EVENT-TIME"]
    assert sorted(line.split()[0] for line in lines) == sorted(["plain/s1", "plain/s10", "plain/s2"] * 2)
    assert sorted(exported(site, "plain/", *bounds)) == [7, 7, 7, 14, 14, 14]
    assert exported(site, "plain/s1", *bounds) == [7, 14]
    assert exported(site, "strict/s1", "--from", "2024-03-01T00:00:00Z").count(-1) == 10
    assert exported(site, "plain/", "--to", "2020-01-01T00:00Z") == []
    assert exported(site, "plain/live", "--at", site.client.get("plain/live", version=1).time_ns) == [-2]
    for source in ("nowhere/", "nowhere"):
        assert "has no versions" in site.cli("export", source, *bounds, status=None).stderr


def test_the_holes_of_a_filter_are_no_loss_to_retention(site):
    put_pool(site, "brief", {"shards": 1, "retention": {"count": 20}})
    now = time.time_ns()
    for n in range(40):
        site.client.put("brief/a", {"n": n}, event_time=now - n % 2 * 10 * SECOND, if_match="*" if n else None)  # so each counts toward the limit
    wait_for(lambda: site.http().get("brief/a", "?version=20").status == 410, 60, "retention does not begin")
    assert exported(site, "brief/", "--from", now) == exported(site, "brief/a", "--from", now) == [*range(20, 40, 2)]


def test_a_prefix_has_the_value_that_only_a_hold_keeps(site):
    put_pool(site, "held", {"shards": 1, "retention": {"count": 1}})
    site.client.put("held/a", b"0")
    site.cli("hold", "put", "first")
    for n in range(1, 30):
        site.client.put("held/a", b"%d" % n)
    wait_for(lambda: site.http().get("held/a", "?version=29").status == 410, 60, "retention does not begin")
    for start in (None, START):
        assert [each.value for each in site.client.history(None, start, prefix="held/", clock="event")] == [b"0", b"29"]
    site.cli("hold", "rm", "first")


@pytest.mark.parametrize(("query", "error"), [("object_from=noon", "object_from"), ("object_from=9&object_to=8", "after the latest"), ("exact=true", "needs a key")])
def test_bad_bounds_are_refused(site, query, error):
    response = site.http().call("GET", f"/v1/history?{query}")
    assert response.status == 400 and error in response.json["detail"]
