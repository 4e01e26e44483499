"""What a lambda with permissions can do: every call, for each kind of prefix, in C and in Python."""

import pathlib
import subprocess
import sys

import pytest
from harness import ROOT
from sandbox_kit import WITHOUT_LANDLOCK
from teams_kit import PATIENCE_S, Teams

HERE = pathlib.Path(__file__).parent
KEY_READS = ["get", "get_version", "get_at", "history", "snapshot", "nearest", "event_time", "range", "resource"]
PREFIX_READS = ["list", "prefix_range"]
WRITES = ["put", "patch", "remove", "trigger"]
# Whether the token "a" may read and write there.
AREAS = {"a": (True, True), "shared": (True, False), "b": (False, False), "ab": (False, False)}


def prepare(teams):
    for area in AREAS:
        teams.pool(f"{area}/bell", kind="trigger")
        teams.put(f"{area}/data/x")


@pytest.fixture(scope="module")
def teams():
    with Teams() as cluster:
        prepare(cluster)
        yield cluster


def probe(language, folder):
    if language == "py":
        return (HERE / "probe.py").read_bytes()
    subprocess.run(["cc", "-shared", "-fPIC", "-I", ROOT, "-o", folder / "probe.so", HERE / "probe.c"], check=True)
    return (folder / "probe.so").read_bytes()


def run_matrix(teams, language, code, **manifest):
    name = f"probe-{language}"
    teams["a"].install(name, code, **manifest)
    assert teams["a"].show(name)["permissions"] == {"owner": "a/", "read": ["shared/"], "write": ["a/"]}

    reads = {(call, f"{area}/data/x"): may for area, (may, _) in AREAS.items() for call in KEY_READS}
    reads |= {(call, f"{area}/data/"): may for area, (may, _) in AREAS.items() for call in PREFIX_READS}
    reads |= {(call, prefix): False for call in PREFIX_READS for prefix in ("", "/", "a", "_sluice/")}
    reads |= {("get", "/b/data/x"): False, ("get", "/a/data/x"): True, ("get", f"_sluice/lambdas/{name}"): False, ("state", "b/data/x"): True}
    writes = {(call, f"{area}/{'bell' if call == 'trigger' else 'data'}/{language}-{call}"): may for area, (_, may) in AREAS.items() for call in WRITES}
    stored = {case: may for case, may in writes.items() if case[0] != "trigger"}
    for _, key in stored:
        teams.put(key)
    numbers = {case: number for number, case in enumerate(reads | writes)}
    for case, number in numbers.items():
        teams.put(f"a/in/{language}/{number}", " ".join(case).encode())

    answered = reads | {case: may for case, may in writes.items() if may}
    found = {case: teams.value(f"a/out/{language}/{numbers[case]}") for case in answered}
    assert found == {case: b"ok" if may else b"denied" for case, may in answered.items()}

    # The probe ignores a denied write. Its run fails all the same, and none of its writes is applied.
    denied = {f"a/in/{language}/{numbers[case]}": case[1] for case, may in writes.items() if not may}
    denials = list((reads | writes).values()).count(False)
    status = teams["a"].show_when(name, lambda now: {each["key"] for each in now.get("parked_events", [])} == set(denied) and now["denied"] >= denials)
    for event in status["parked_events"]:
        assert f'permissions do not allow writing "{denied[event["key"]]}"' in event["error"]
        assert teams.get(event["key"].replace("a/in/", "a/out/")) is None
    assert "permission denied" in status["last_error"]
    changed = {"put": b"new", "patch": b"old+", "remove": None}
    assert {case: teams.get(case[1]) for case in stored} == {case: changed[case[0]] if may else b"old" for case, may in stored.items()}


@pytest.mark.parametrize("language", ["c", pytest.param("py", marks=pytest.mark.deep)])
def test_a_lambda_can_do_what_its_uploader_can_and_no_more(teams, language, tmp_path):
    run_matrix(teams, language, probe(language, tmp_path))


@pytest.mark.deep
def test_permissions_hold_on_every_node_that_runs_the_lambda(tmp_path):
    with Teams(nodes=3) as cluster:
        prepare(cluster)
        cluster.wait_for_preferred_leaders()
        run_matrix(cluster, "c", probe("c", tmp_path), placement="spread")


@pytest.mark.deep
@pytest.mark.parametrize(
    "registration",
    [
        'on_key("b/data/x")',
        'on_prefix("")',
        'on_prefix("a")',
        'on_prefix("_sluice/")',
        'on_glob("*/data/x")',
        'on_glob("a*/**")',
        'on_regex("a/.*|b/.*")',
        'on_regex("a/?b.*")',
        'on_regex("(?i)a/.*")',
        'on_window("b/", size=1)',
        'on_all(["a/x/", "b/x/"], timeout=1)',
    ],
)
def test_a_watch_that_could_match_a_foreign_key_is_refused(teams, registration):
    code = f"from sluice_lambda import *\n@{registration}\ndef handle(event, context): pass\n"
    answer = teams["a"].upload("spy", code.encode(), **{"from": 0})
    assert answer.status == 403 and "permissions do not cover" in answer.json["detail"]
    assert "spy" not in teams["root"].names()


@pytest.mark.deep
def test_timers_windows_fan_in_and_backfill_work_within_the_permissions(teams):
    code = b"""
from sluice_lambda import *
@on_prefix("shared/old/")
def backfilled(event, context):
    context.set_timer("later", key="any name", after=0.02)
@on_timer("later")
def later(event, context):
    try:
        context.get("b/data/x")
    except PermissionError:
        context.put("a/timed/timer", b"denied")
@on_window("a/series/", size=0.05)
def window(event, context):
    context.put("a/timed/window", b"ran")
@on_all(["a/left/", "shared/right/"], timeout=0.05)
def joined(event, context):
    context.put("a/timed/fan-in", b"ran")
"""
    teams.pool("a/series", lateness=2_000_000_000)
    teams.put("shared/old/x")
    teams["a"].install("timed", code, **{"from": 0})
    teams.put("a/series/x")
    teams.put("a/left/x")
    assert [teams.value(f"a/timed/{what}") for what in ("timer", "window", "fan-in")] == [b"denied", b"ran", b"ran"]


@pytest.mark.deep
def test_a_codec_sees_only_the_keys_that_it_may_write(teams):
    teams["a"].install("adder", b"from sluice_lambda import deltas\ndeltas(lambda value, patch: bytes(value) + bytes(patch))\n")
    for area, status, value in (("a", 200, b"old+"), ("shared", 409, b"old"), ("b", 409, b"old")):
        teams.pool(f"{area}/sums", deltas={"lambda": "adder"})
        teams.put(f"{area}/sums/x")
        answer = teams["root"].call("PATCH", f"/v1/objects/{area}/sums/x", b"+", Content_Type="application/vnd.sluice.delta")
        assert (answer.status, teams.get(f"{area}/sums/x")) == (status, value), answer.body
        assert status == 200 or "permissions do not cover" in answer.json["detail"]
    teams["a"].install("no-codec", config={"watch": "a/none/*", "into": "a/none/"})
    teams.pool("b/pried", deltas={"lambda": "no-codec"})
    teams.put("b/pried/x")
    assert "permissions do not cover" in teams["b"].call("PATCH", "/v1/objects/b/pried/x", b"+", Content_Type="application/vnd.sluice.delta").json["detail"]


@pytest.mark.deep
def test_an_admin_of_all_keys_is_restricted_only_by_the_manifest(teams):
    config = {"watch": "narrow/in/*", "get": "b/data/x"}
    teams["root"].install("wide", config={**config, "into": "wide/"}, isolation="process")
    teams["root"].install("narrow", config={**config, "into": "narrow/"}, permissions={"write": "/narrow"})
    assert "permissions" not in teams["root"].show("wide")
    assert teams["root"].show("narrow")["isolation"] == "process"
    teams.put("narrow/in/x")
    assert teams.value("wide/x") == b"old+secret"
    teams.wait_for(lambda: "PermissionError" in (teams["root"].show("narrow")["last_error"] or ""), PATIENCE_S, "the read is not denied")
    assert teams.get("narrow/x") is None


@pytest.mark.deep
def test_a_team_does_not_get_the_variables_of_the_operator(teams):
    code = b"import os, sluice_lambda\nraise SystemError('found ' + os.environ.get('OPERATOR_SECRET', 'nothing'))\n"
    assert "found nothing" in teams["a"].upload("curious", code).json["detail"]
    assert "found +secret" in teams["root"].upload("curious", code, isolation="process").json["detail"]
    teams["a"].install("plain", config={"watch": "a/plain/*", "into": "a/copied/"})
    teams.put("a/plain/x")
    assert teams.value("a/copied/x") == b"old"


@pytest.mark.deep
def test_a_node_without_landlock_runs_no_code_of_a_team():
    cluster, config = Teams(), {"watch": "a/in/*", "into": "a/out/"}
    node = cluster.nodes[1]
    with cluster:
        cluster["a"].install("earlier", config=config)
        node.kill()
        node.command[:0] = [sys.executable, "-c", WITHOUT_LANDLOCK]
        node.start()
        cluster.wait_ready()
        cluster.wait_for(lambda: "needs Landlock" in (cluster["a"].call("GET", "/v1/lambdas/earlier").json.get("error") or ""), PATIENCE_S, "the lambda is loaded")
        answer = cluster["a"].upload("later", b"import sluice_lambda\nraise SystemError('it ran')\n")
        assert answer.status == 422 and "needs Landlock" in answer.json["detail"]


@pytest.mark.deep
def test_a_disabled_lambda_holds_back_the_history_of_its_own_team_only():
    with Teams(sluiced_options=("--history-ms-min", 200)) as cluster:
        for area in "ab":
            cluster.pool(area, retention={"count": 1})
        cluster["a"].install("paused", config={"watch": "a/in/*", "into": "a/out/"})
        assert cluster["a"].call("POST", "/v1/lambdas/paused/disable").status == 200
        cluster.wait_for(lambda: not cluster["root"].show("paused")["cursors"], PATIENCE_S, "it still has subscriptions")
        for key in ["a/in/x"] * 3 + ["b/x"] * 3:
            cluster.put(key)
        cluster.wait_for(lambda: cluster.http().get("b/x", "?version=2").status == 410, PATIENCE_S, "the other team's history is kept")
        assert cluster.http().get("a/in/x", "?version=1").status == 200
        assert cluster["a"].call("POST", "/v1/lambdas/paused/enable").status == 200
        cluster.wait_for(lambda: cluster["a"].show("paused")["effects"] >= 3, PATIENCE_S, "it does not catch up")
        assert cluster["a"].show("paused")["skipped"] == 0
