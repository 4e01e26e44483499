"""Disconnection, retention, lost data and restarts."""

import os
import random

import pytest
from mirror_sites import Mirror, Site
from waiting import wait_for


def wait_until_removed(site, key):
    """Writes the key until retention has removed the first of those versions."""
    at = site.put(key, bytes(2000))
    wait_for(lambda: site.put(key, bytes(2000)) and site.ask("GET", f"objects/{key}?at={at}").status == 410, 60, "retention removes nothing")


def test_retention_waits_for_unsent_versions(mirror):
    for pool in (mirror.name, mirror.name + "-control"):
        mirror.source.ok("PUT", f"pools/{pool}", {"shards": 2, "retention": {"count": 1}})
    mirror.add()
    mirror.catch_up()
    with mirror.disconnected():
        times = [mirror.put("k") for _ in range(20)]
        wait_until_removed(mirror.source, mirror.name + "-control/k")
    assert (mirror.times(), mirror.status()["gap_count"]) == ({"k": times}, 0)
    wait_for(lambda: mirror.source.ask("GET", f"objects/{mirror.prefix}k?version=1").status == 410, 60, "sent versions stay")


@pytest.mark.deep
@pytest.mark.parametrize("limit", [{"hold_bytes": "20kB"}, {"hold_age": "3s"}], ids=["bytes", "age"])
@pytest.mark.long_variants("from-age")
def test_beyond_the_limit_a_gap_is_reported_and_all_keys_are_brought_up_to_date(mirror, limit):
    mirror.source.ok("PUT", f"pools/{mirror.name}", {"shards": 1, "retention": {"age": "200ms"}})
    mirror.add(**limit)
    for key in ("a-deleted", "changed", "z-deleted"):
        mirror.put(key)
    before = mirror.put("unchanged")
    mirror.catch_up()
    with mirror.disconnected():
        lost = mirror.put("changed", b"lost")
        mirror.put("changed", b"last")
        mirror.source.ok("POST", "batch", {"operations": [{"op": "put", "key": f"{mirror.prefix}new{i}", "data": "eHh4" * 300} for i in range(600)]})
        for key in ("a-deleted", "z-deleted"):
            mirror.source.delete(mirror.prefix + key)
        while mirror.source.ask("GET", f"objects/{mirror.prefix}z-deleted").code != "not_found":
            wait_until_removed(mirror.source, mirror.prefix + "filler")
    times = mirror.times()
    assert mirror.target.values(mirror.into) == mirror.target.values(mirror.into, clock="source") == mirror.source.values(mirror.prefix)
    assert times["unchanged"] == [before] and lost not in times["changed"]
    assert any(int(gap["from_ns"]) < lost < int(gap["to_ns"]) for gap in mirror.status()["gaps"])
    refused = mirror.read("changed", lost)
    assert refused.status == 410 and b"has a gap" in refused.body
    wait_for(lambda: mirror.status(mirror.source)["gap_count"] > 0, 30, "the source does not show the gap")


@pytest.mark.deep
@pytest.mark.parametrize("policy", [{"retention": {"age": "200ms"}}, {"kind": "volatile", "retention": {"count": 2}}], ids=["age", "volatile"])
def test_each_version_arrives_once_or_lies_in_a_gap(push, policy):
    chance = random.Random(os.environ.get("SLUICE_SEED", "24"))
    push.source.ok("PUT", f"pools/{push.name}", {"shards": 3, **policy})
    push.add(hold_bytes="300kB")
    push.catch_up()
    written, live = [], set()
    for _ in range(int(os.environ.get("SLUICE_MIRROR_WRITES", "2000"))):
        key = f"k{int(chance.expovariate(0.05))}"
        if chance.random() < 0.005:
            push.link.allowance = push.link.passed + chance.choice([0, 100_000, 10**9])
        deletes = key in live and chance.random() < 0.2
        written.append((key, push.source.delete(push.prefix + key) if deletes else push.put(key, chance.randbytes(3000))))
        live = live - {key} if deletes else live | {key}
    push.link.allowance = float("inf")
    arrived = push.times()
    gaps = [range(int(gap["from_ns"]) + 1, int(gap["to_ns"]) + 1) for gap in push.status()["gaps"]]
    assert all(times == sorted(set(times)) for times in arrived.values())
    assert [(key, at) for key, at in written if at not in arrived.get(key, ()) and not any(at in gap for gap in gaps)] == []
    assert push.target.values(push.into) == push.source.values(push.prefix)


def test_a_mirror_starts_with_the_history_that_is_left(push):
    push.source.ok("PUT", f"pools/{push.name}", {"retention": {"count": 2}})
    at = push.put("old")
    wait_until_removed(push.source, push.prefix + "hot")
    push.add()
    assert push.times()["old"] == [at]
    assert push.target.values(push.into) == push.source.values(push.prefix)
    assert (push.status()["gap_count"], push.read("old", at).status) == (0, 410)


def test_a_purge_arrives_as_a_delete_and_costs_no_other_history(push):
    push.add()
    push.put("person")
    push.catch_up()
    with push.disconnected():
        times = [push.put("k"), push.put("k")]
        push.put("person", b"secret")
        push.source.ok("POST", f"purge/{push.prefix}person")
    assert [each["deleted"] for each in push.arrived()["person"]] == [False, True]
    assert push.times()["k"] == times


@pytest.mark.deep
def test_purges_while_the_mirror_reads_cause_no_gap(mirror):
    mirror.add()
    mirror.catch_up()
    times = []
    for number in range(300):
        times.append(mirror.put("k"))
        mirror.put(f"person{number}", b"")
        mirror.source.ok("POST", f"purge/{mirror.prefix}person{number}")
    assert (mirror.times()["k"], mirror.status()["gaps"]) == (times, [])
    assert set(mirror.target.values(mirror.into)) == {"k"}


@pytest.mark.deep
def test_removed_pools_at_either_end(push):
    push.source.ok("PUT", f"pools/{push.prefix}cache", {"shards": 1})
    push.source.ok("PUT", f"pools/{push.prefix}events", {"kind": "trigger", "shards": 1})
    push.target.ok("PUT", f"pools/{push.into}herd", {"shards": 1})
    push.add()
    push.put("cache/k")
    push.catch_up()
    with push.disconnected():
        times = {key: [push.put(key), push.put(key)] for key in ("herd/k", "k")}
        push.source.ok("DELETE", f"pools/{push.prefix}cache?force=true")
    arrived = push.times()
    assert {key: arrived[key] for key in times} == times and push.status()["gap_count"] == 1
    assert set(push.target.values(push.into)) == set(times)
    push.target.ok("DELETE", f"pools/{push.into}herd?force=true")
    assert set(push.target.values(push.into, clock="source")) == set(times)
    assert push.times() == arrived


@pytest.mark.deep
def test_a_refused_version_stops_the_mirror_and_nothing_arrives_twice(mirror):
    blocked = "k" * (1024 - len(mirror.prefix))
    for _ in range(5):
        mirror.put("a")
        mirror.source.delete(mirror.prefix + "a")
    mirror.put(blocked)
    mirror.put("z")
    mirror.add()
    mirror.fails_with("kkkk")
    mirror.add(glob=mirror.prefix + "?")
    expected = mirror.source.histories(mirror.prefix)
    del expected[blocked]
    assert mirror.arrived() == expected


@pytest.mark.deep
def test_a_large_object_starts_again_when_its_upload_is_gone(push):
    value = random.Random(3).randbytes(68_000_000)
    at = push.put("model", value)
    push.link.allowance = 30_000_000
    push.add()
    push.fails_with("cannot reach")
    states = [push.target.ok("GET", "objects/" + each["key"]) for each in push.target.pages("objects?prefix=_sluice/mirrors/")]
    upload = next(each["upload"] for each in states if "offset" in each.get("position", {}))
    push.target.ok("DELETE", f"uploads/{push.into}model?upload={upload}")
    push.link.allowance = float("inf")
    assert push.times() == {"model": [at]} and push.read("model", at).body == value


@pytest.mark.deep
def test_restarts_lose_only_volatile_objects_and_a_restored_target_resumes(tmp_path, backup_kind):
    with Site() as source, Site() as target, Site() as restored:
        source.ok("PUT", "pools/farm/live", {"kind": "volatile", "shards": 1})
        with Mirror("farm", source, target, "to") as mirror:
            mirror.add()
            mirror.put("live/frame")
            times = [mirror.put("k"), source.delete("farm/k")]
            mirror.catch_up()
            target.cli("backup", *backup_kind, tmp_path / "backup")
            with mirror.disconnected():
                times += [mirror.put("k"), mirror.put("k")]
                for site in (source, target):
                    site.nodes[1].kill()
                    site.gateway.kill()
                    site.start()
            assert mirror.times()["k"] == times
            assert (set(target.values(mirror.into)), mirror.status()["gap_count"]) == ({"k"}, 1)
        restored.cli("restore", tmp_path / "backup")
        with Mirror("farm", source, restored, "to") as mirror:
            assert mirror.try_add().status == 409
            mirror.add(resume=True)
            assert mirror.times()["k"] == times
            assert set(restored.values(mirror.into)) == {"k"}
        with Mirror("onward", restored, target, "to") as onward:
            onward.prefix = mirror.into
            onward.add()
            onward.check()
