"""A restored store answers by event time as its source did, or with 410 where the backup cannot tell."""

import json
import time

import pytest
import sluice
from history_kit import hasty, pool, wait_until_forgotten, wait_until_trimmed
from lambda_upload import install_lambda
from mirror_sites import Mirror, Site
from mixed import upgrade
from waiting import wait_for

SECOND = 10**9
HOUR = 3600 * SECOND
PAST = time.time_ns() - 24 * HOUR

JOIN = b"""
import json
from sluice_lambda import on_key

@on_key("cams/gate")
def join(frame, context):
    at = frame.object_time_ns
    found = [context.get("doors/gate", event_time=at), context.nearest("doors/gate", at, 48 * 3600 * 10**9)]
    context.put("pairs/" + bytes(frame.value).decode(), json.dumps([bytes(each.value).decode() for each in found]))
"""


def report(site, key, *times):
    """Writes a reading for each event time; None gives it none."""
    for at in times:
        site.put(key, json.dumps((at or 0) % 1_000_003), **({"Sluice_Object_Time": str(at)} if at else {}))


def reading(site, key, at):
    answer = site.ask("GET", f"objects/{key}?clock=event&at={at}")
    return answer.body if answer.status == 200 else answer.status


def listing(site, prefix, at):
    answer = site.ask("GET", f"objects?prefix={prefix}&clock=event&at={at}")
    return [(each["key"], each["object_time_ns"]) for each in answer.json["objects"]] if answer.status == 200 else answer.status


def count(site, key, start):
    answer = site.ask("GET", f"aggregates/{key}?clock=event&step=365d&from={start}")
    return sum(step["count"] for each in answer.json["series"] for step in each["steps"]) if answer.status == 200 else answer.status


@pytest.fixture
def stores():
    with hasty("--root-shards", "2") as source, hasty("--root-shards", "1") as target:
        yield source, target


def test_a_restored_current_value_is_the_reading_from_its_event_time_on(stores, tmp_path):
    source, target = stores
    last, ahead = PAST + SECOND, source.now() + HOUR
    report(source, "doors/gate", PAST, last)
    report(source, "doors/tied", last, last)
    report(source, "doors/once", last + 5)
    report(source, "uptime/k", 5, 7)
    report(source, "ahead/k", ahead - SECOND, ahead)
    report(source, "imported/timed", PAST + HOUR, source.now())
    report(source, "imported/plain", None, None)
    with sluice.Client(source.url) as client:
        client.put_many([(key, 1, PAST) for key in ("imported/timed", "imported/plain")])
    report(source, "deleted/k", PAST, last)
    deleted = source.delete("deleted/k")
    source.cli("backup", "--no-history", tmp_path)
    assert target.cli("restore", tmp_path).stdout == "8 versions are restored\n"
    now = target.now()

    exact = {"doors/gate": [last, last + 1, now], "doors/tied": [last, now], "doors/once": [last, last + 5], "doors/none": [last],
             "uptime/k": [7, 8, now], "ahead/k": [ahead, ahead + 1], "imported/timed": [now], "imported/plain": [now], "deleted/k": [deleted, now]}
    for key, times in exact.items():
        assert [reading(target, key, at) for at in times] == [reading(source, key, at) for at in times], key
    for key, at in ("doors/gate", last - 1), ("uptime/k", 6), ("ahead/k", now), ("imported/plain", last), ("deleted/k", last):
        assert reading(target, key, at) == 410, key
    for prefix, at in ("doors/", last), ("doors/", now), ("uptime/", 7):
        assert listing(target, prefix, at) == listing(source, prefix, at) != []
    assert [listing(target, "doors/", last - 1), listing(target, "deleted/", last), listing(target, "ahead/", last)] == [410] * 3
    assert [count(target, "doors/gate", start) for start in (last - 1, last, last + 1)] == [410, 1, 0]
    assert [count(target, "doors/tied", start) for start in (last, last + 1)] == [410, 0]


def test_a_current_value_that_an_earlier_version_overtakes_is_never_the_wrong_reading(stores, tmp_path):
    source, target = stores
    pool(source, "late", lateness="1s")
    pool(source, "jumped")  # a shard has one range of event times for each size of lead
    now = source.now()
    report(source, "late/k", None, PAST)
    report(source, "swapped/k", PAST + SECOND, PAST)
    report(source, "jumped/k", now + 1000 * HOUR, None)
    report(source, "fast/k", now + HOUR // 4, now + HOUR, None)
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    now = target.now()
    for key, at in ("jumped/k", now + 1001 * HOUR), ("fast/k", now + HOUR // 3), ("fast/k", now + 9 * HOUR):
        assert reading(target, key, at) == 410, key
    for key in "late/k", "swapped/k":
        assert reading(target, key, now) == reading(source, key, now), key
    assert reading(target, "jumped/k", now) == reading(source, "jumped/k", now) == b"0"
    report(target, "swapped/k", now)
    assert isinstance(reading(target, "swapped/k", now), bytes)


@pytest.mark.deep
def test_a_restored_join_reads_a_quiet_sensor(stores, tmp_path):
    source, target = stores
    for state, at in ("open", PAST), ("shut", PAST + SECOND):
        source.put("doors/gate", state, Sluice_Object_Time=str(at))
    install_lambda(source, "join", JOIN, ".py")
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    target.put("cams/gate", "new")
    wait_for(lambda: target.ask("GET", "objects/pairs/new").status == 200)
    assert target.ask("GET", "objects/pairs/new").json == ["shut", "shut"]


@pytest.mark.deep
def test_readings_survive_retention_a_chain_a_restart_and_a_second_backup(stores, tmp_path):
    source, target = stores
    pool(source, "short", retention={"count": 1})
    pool(source, "aged", retention={"age": "1ms"})
    keys = ("quiet/k", "later/k", "short/k")
    for key in *keys, "aged/gone":
        report(source, key, PAST, PAST + 2)
    report(source, "later/k", PAST + 1)
    source.delete("aged/gone")
    wait_until_forgotten(source, "aged/gone")
    report(source, "aged/k", PAST)
    source.cli("backup", "--no-history", tmp_path / "first")
    for key in keys[1:]:
        report(source, key, PAST + 3, PAST + 4)
    wait_until_trimmed(source, {"short/k": 1})
    source.cli("backup", "--since", tmp_path / "first", tmp_path / "first")
    target.cli("restore", tmp_path / "first")
    target.nodes[1].kill()
    target.nodes[1].start()
    target.wait_ready(60)
    assert listing(target, "quiet/", PAST + 2) == listing(source, "quiet/", PAST + 2) != []
    assert listing(target, "aged/", PAST + 2) == 410
    target.cli("backup", "--no-history", tmp_path / "second")
    with Site() as second:
        second.cli("restore", tmp_path / "second")
        for site in target, second:
            assert [reading(site, key, PAST + 4) for key in keys] == [reading(source, key, PAST + 4) for key in keys]
            assert reading(site, "short/k", PAST + 3) == 410


@pytest.mark.deep
def test_a_mirror_of_a_restored_store_has_its_readings(stores, tmp_path):
    source, target = stores
    report(source, "doors/gate", PAST, PAST + SECOND)
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    with Mirror("doors", target, source, "to") as mirror:
        mirror.add()
        wait_for(lambda: reading(source, "copy/doors/gate", PAST + HOUR) == reading(source, "doors/gate", PAST + HOUR))


def test_a_released_backup_cannot_tell_but_an_upgraded_store_can(release, tmp_path):
    with Site().use(release.build) as source:
        report(source, "doors/gate", PAST, PAST + SECOND)
        source.cli("backup", tmp_path / "old")
        upgrade(source)
        source.cli("backup", "--no-history", tmp_path / "new")
        wanted = reading(source, "doors/gate", PAST + HOUR)
    for name, answer in ("old", wanted if release.level >= 7 else 410), ("new", wanted):
        with Site() as target:
            target.cli("restore", tmp_path / name)
            assert reading(target, "doors/gate", PAST + HOUR) == answer
