"""The history of a result that comes and goes follows its readings, whether the key has a value now or not."""

import json

import pytest
from delivery_kit import pool
from harness import Cluster
from results_kit import PAST, SECOND, Site

SWITCH = """
@on_prefix("SITE/raw")
def switch(reading, context):
    if reading.decode() > OPTIONS.get("on", 100):
        context.put("SITE/alarm", reading.decode())
    elif reading.decode() < OPTIONS.get("off", 50):
        context.remove("SITE/alarm")
"""
COPY = """
@on_prefix("SITE/alarm")
def copy(event, context):
    context.remove("SITE/copy") if event.deleted else context.put("SITE/copy", event.decode())
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    site = Site(cluster, f"d{abs(hash(request.node.name))}")
    site.install("switch", SWITCH)
    return site


def timeline(site, key):
    versions = site.client.history(f"{site.name}/{key}", clock="event", values=True)
    return {(each.object_time_ns - PAST) // SECOND: None if each.deleted else each.decode() for each in versions if each.object_time_ns > PAST}


def expect(site, wanted, keys=("alarm",)):
    for key in keys:
        site.cluster.wait_for(lambda key=key: site.read(key) and timeline(site, key) == wanted, 30, f"{key} is not {wanted}", show=lambda key=key: timeline(site, key))
        assert site.value(key) == wanted[max(wanted)]
        assert [site.value(key, second) for second in wanted] == list(wanted.values())


def test_late_and_corrected_readings_change_the_history_of_a_deleted_key_in_every_stage(site):
    site.install("copy", COPY, "--deletes")
    both = ("alarm", "copy")
    site.load("raw", {10: 110, 20: 0})
    expect(site, {10: 110, 20: None}, both)
    deleted = site.client.list(site.name).at_ns
    site.load("raw", {1: 101, 2: 0, 3: 0})
    expect(site, {1: 101, 2: None, 10: 110, 20: None}, both)
    site.load("raw", {10: 210}, replace=True)
    site.client.withdraw(f"{site.name}/raw", PAST + 2 * SECOND, PAST + 2 * SECOND, backfill=True)
    expect(site, {1: 101, 3: None, 10: 210, 20: None}, both)

    for each in site.versions("alarm"):
        if each.time_ns >= deleted:
            assert [listed.key for listed in site.client.list(f"{site.name}/alarm", at=each.time_ns)] == []
    site.client.put(f"{site.name}/alarm", 7, if_absent=True)


def test_a_late_alarm_ends_with_the_first_later_event_that_deletes_it(site):
    site.install("copy", COPY, "--deletes")
    site.load("raw", {second: 75 if second < 20 else 0 for second in range(2, 1000, 2)})
    site.await_events("switch", 499)
    site.load("raw", {11: 110})
    expect(site, {11: 110, 20: None}, ("alarm", "copy"))
    site.load("raw", {500: 120}, replace=True)
    expect(site, {11: 110, 20: None, 500: 120, 502: None}, ("alarm", "copy"))
    assert site.status("switch")["events"] < 520 and "results_outdated" not in site.status("switch")


def test_a_late_delete_ends_an_old_alarm_and_leaves_the_current_one(site):
    site.load("raw", {10: 110})
    expect(site, {10: 110})
    site.load("raw", {1: 101, 2: 0})
    expect(site, {1: 101, 2: None, 10: 110})
    assert [each.key for each in site.client.list(f"{site.name}/alarm")] == [f"{site.name}/alarm"]
    assert [each.deleted for each in sorted(site.versions("alarm"), key=lambda each: each.version)] == [False, False, True]
    site.client.withdraw(f"{site.name}/raw", PAST + 10 * SECOND, PAST + 10 * SECOND, backfill=True)
    expect(site, {1: 101, 2: None})
    site.load("raw", {0: 102})
    site.await_events("switch", 4)
    assert site.value("alarm") is None


@pytest.mark.parametrize("retention", [{}, {"retention": {"count": 6}}], ids=["all", "count"])
def test_replace_takes_back_the_deletes_that_the_new_code_omits(site, retention):
    pool(site.cluster, f"{site.name}/alarm", **retention)
    site.load("raw", {1: 101, 2: 40, 3: 103, 4: 10, 5: 105, 6: 10})
    expect(site, {1: 101, 2: None, 3: 103, 4: None, 5: 105, 6: None})
    site.cluster.cli("lambda", "set", f"{site.name}-switch", "--from", "0", "--to", PAST + 5 * SECOND, "--replace", "--config", json.dumps({"off": 20}))
    expect(site, {1: 101, 3: 103, 4: None, 5: 105, 6: None})
