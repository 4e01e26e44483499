"""Background work that makes no progress says what it waits for, until the cause is gone."""

import subprocess

import pytest
from doctor_kit import until
from harness import ROOT, Empty
from lambda_upload import install_lambda
from large_kit import begin
from ledger import make_pool
from monitoring_kit import Monitored
from quota_kit import put, put_json, set_quota
from sluice_cli import start_cli
from teams_kit import Teams
from waiting import wait_for

OPTIONS = ("--stall-ms", 1000)
COPY = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def copy(event, context):
    context.put("full/" + event.key, event.value)
"""
TICK = """
from sluice_lambda import every

@every(1)
def tick(event, context):
    context.put("full/tick", "1")
"""
WATCHDOG = """
from sluice_lambda import on_prefix, on_timer

@on_prefix("in/")
def seen(event, context):
    context.set_timer("silent", 0.1)
    context.put("full/seen", "1")

@on_timer("silent")
def silent(event, context):
    context.put("silent", "1")
"""


def activities(site):
    return [each for node in site.status()["nodes"] for each in node.get("activities", [])]


def reported(site, kind, words, stalled=True, **fields):
    def find():
        return next((each for each in activities(site) if each.items() >= {"kind": kind, "stalled": stalled, **fields}.items() and words in each["waits_for"]), None)

    return wait_for(find, 60, f"no {kind} waits for {words!r}", show=lambda: activities(site), interval=0.2)


def recovers(site):
    wait_for(lambda: not any(each["stalled"] for each in activities(site)), show=lambda: activities(site), interval=0.2)


def test_lambdas_backfills_timers_and_retention_report_what_they_wait_for():
    with Monitored(1, (*OPTIONS, "--history-ms-min", 1000)) as site:
        make_pool(site, "in", shards=1, retention={"count": 1})
        set_quota(site.http(), "full", bytes=0)
        install_lambda(site, "copy", COPY)
        install_lambda(site, "tick", TICK)
        put(site.http(), "in/%C3%A4")
        shard = site.http().put("in/%C3%A4", b"2").json["shard"]
        install_lambda(site, "past", COPY, **{"from": "0"})

        stall = reported(site, "lambda", "full/in/ä cannot be written")
        assert (stall["lambda"], stall["shard"]) == ("copy", shard) and stall["no_progress_ms"] >= 1000
        assert reported(site, "backfill", "quota")["lambda"] == "past"
        assert reported(site, "timers", "quota")["lambda"] == "tick"
        reported(site, "retention", "a lambda", stalled=False, shard=shard)  # other pools can wait too
        wait_for(lambda: site.node_metrics(1)("sluiced_stalled_activities", kind="lambda") == 1)
        until(site, lambda report: report.says("progress", "warning", f"lambda copy in shard {shard} has made no progress"))

        set_quota(site.http(), "full", bytes=1 << 20)
        recovers(site)
        until(site, lambda report: report.says("progress", "ok"))


@pytest.mark.deep
def test_a_timer_that_cannot_fire_reports_the_event_before_it():
    with Monitored(1, OPTIONS) as site:
        set_quota(site.http(), "full", bytes=0)
        install_lambda(site, "watchdog", WATCHDOG)
        put(site.http(), "in/1")
        assert reported(site, "timers", "earlier events")["lambda"] == "watchdog"
        set_quota(site.http(), "full", bytes=1 << 20)
        recovers(site)
        wait_for(lambda: site.http().get("silent").status == 200)


@pytest.mark.deep
def test_a_mirror_reports_the_time_since_its_last_progress():
    with Empty(nodes=1) as edge, Empty(nodes=1) as centre:
        def activity():
            return edge.http().call("GET", "/v1/mirrors/north").json.get("activity")

        set_quota(centre.http(), "north", bytes=0)
        put(edge.http(), "barn/gate")
        assert put_json(edge.http(), "mirrors/north", {"prefix": "barn/", "into": "north/", "to": centre.url, "heartbeat": "100ms"}).status < 300
        wait_for(lambda: activity()["no_progress_ms"] > 3000 and "quota" in activity()["waits_for"], show=activity, interval=0.2)
        set_quota(centre.http(), "north", bytes=1 << 20)
        wait_for(lambda: activity() is None, show=activity, interval=0.2)


@pytest.mark.deep
def test_catch_up_behind_a_hung_disk_and_collection_without_a_quorum_stall(tmp_path):
    library, hang = tmp_path / "stalled_disk.so", tmp_path / "hang"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, ROOT / "tests/cluster/objects/delivered/stalled_disk.c"], check=True)
    site = Monitored(3, (*OPTIONS, "--upload-keep-ms", 1000))
    site.nodes[3].env = {"LD_PRELOAD": str(library), "STALL_FILE": str(hang)}
    with site:
        begin(site.http(), "clip")
        site.wait_for_preferred_leaders()
        key = next(key for key in map(str, range(100)) if site.leader_of(key) != 3)
        hang.touch()
        try:
            put(site.http(), key)
            reported(site, "catch_up", "node 3 to store revision")
        finally:
            hang.unlink()
        recovers(site)
        site.halt(2, 3)
        reported(site, "collection", "unused chunks cannot be found or deleted")
        site.resume(2, 3)
        recovers(site)


@pytest.mark.deep
def test_a_team_sees_only_the_activities_of_its_own_lambdas():
    with Teams() as teams:
        def seen_by(caller):
            return {each.get("lambda") for each in teams[caller].call("GET", "/v1/cluster").json["nodes"][0]["activities"]
                    if "a/full/" in each["waits_for"]}

        set_quota(teams.http(), "a/full", bytes=0)
        teams["a"].install("copy", COPY.replace('("', '("a/'))
        teams.put("a/in/1")
        wait_for(lambda: seen_by("a") == seen_by("root") == {"copy"}, interval=0.2)
        assert seen_by("b") == set()


@pytest.mark.deep
def test_the_command_that_follows_a_backfill_says_why_it_is_stalled(tmp_path):
    source, errors = tmp_path / "past.py", tmp_path / "errors"
    source.write_text(COPY)
    with Empty(nodes=1) as site, errors.open("w") as file:
        set_quota(site.http(), "full", bytes=0)
        put(site.http(), "in/1")
        with start_cli("lambda", "put", source, "--from", 0, url=site.url, stderr=file) as command:
            try:
                wait_for(lambda: "full/in/1 cannot be written" in errors.read_text(), show=errors.read_text, interval=0.2)
            finally:
                set_quota(site.http(), "full", bytes=1 << 20)
            assert command.wait(90) == 0
