"""Backfills with the order latest, and backfills that run beside live events."""

import base64
import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from subprocess import PIPE

import pytest
import sluice
from delivery_kit import Feeder, kill_leader, pool, put, status, upload, wait_status
from backup_tools import WRITERS, writer_build
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S
from relay import Relay
from sluice_cli import run_cli, start_cli

# Each run is one version of out/EDITION/KEY. Events with the value in `stuck` fail, and so stand still.
SOURCE = """
import time
from sluice_lambda import config, on_prefix

OPTIONS = config()

@on_prefix("NAME/")
def run(event, context):
    if bytes(event.value).decode() == OPTIONS.get("stuck"):
        raise RuntimeError("stuck")
    time.sleep(OPTIONS.get("pause", 0))
    context.put(f"out/{OPTIONS['edition']}/{event.key}", str(event.version))
"""


def install(cluster, folder, name, edition, *options, **config):
    settings = ("--retry-ms", "3600000", "--load-timeout-ms", "60000", "--config", json.dumps({"edition": edition, **config}))
    return upload(cluster, folder, f"{name}.py", SOURCE.replace("NAME", name), *settings, *options)


def runs(cluster, edition, prefix, count=0):
    """The versions in the order of their runs, once there are `count`."""
    def read():
        history = sluice.Client(cluster.url).history(prefix=f"out/{edition}/{prefix}", values=True)
        return [int(each.value) for each in sorted(history, key=lambda each: each.time_ns) if "sluice/restated" not in each.labels]
    cluster.wait_for(lambda: len(read()) >= count, 2 * PATIENCE_S, "runs are missing")
    return read()


def finish(cluster, name):
    return wait_status(cluster, name, lambda now: now["backfill"]["finished"])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as running:
        yield running


def test_the_order_latest_handles_all_old_and_imported_rows_unless_a_sample_is_wanted(cluster, tmp_path):
    for _ in range(5):
        put(cluster, "rows/a")
    rows = [{"key": "rows/a", "data": base64.b64encode(b"x").decode(), "object_time": str(time.time_ns() - hours * 3600 * 10**9)} for hours in (4, 3)]
    response = cluster.http().call("POST", "/v1/bulk", "".join(json.dumps(row) + "\n" for row in rows), Content_Type="application/x-ndjson")
    assert response.status == 200, response.body
    assert put(cluster, "rows/a")["version"] == 9  # 8 restates 5
    everything = [1, 2, 3, 4, 5, 6, 7, 9]
    for edition, options, expected in (1, (), everything), (2, ("--batch", "4"), everything), (3, ("--sample",), [9]):
        install(cluster, tmp_path, "rows", edition, "--order", "latest", "--from", "0", *options)
        assert runs(cluster, edition, "rows/") == expected


def test_live_events_pass_a_range_which_continues_after_an_upgrade(cluster, tmp_path):
    times = [put(cluster, "range/a", b"old")["time_ns"] for _ in range(6)]
    install(cluster, tmp_path, "range", 1, "--from", times[1], "--to", times[3], "--no-wait", stuck="old")
    put(cluster, "range/a", b"new")
    assert runs(cluster, 1, "range/", 1) == [7]
    assert not status(cluster, "range")["backfill"]["finished"]
    install(cluster, tmp_path, "range", 1)
    backfill = finish(cluster, "range")["backfill"]
    assert runs(cluster, 1, "range/") == [7, 2, 3, 4]
    assert backfill["done"] == backfill["total"] >= 3 and backfill["gap"] is None


@pytest.mark.deep
@pytest.mark.parametrize("mode", [["--to=now"], pytest.param([], marks=pytest.mark.long)])
def test_a_cancelled_backfill_leaves_the_live_events(cluster, tmp_path, mode):
    name = f"cancel-{len(mode)}"
    for value in b"fine", b"old", b"fine":
        put(cluster, f"{name}/a", value)
    install(cluster, tmp_path, name, 1, "--from", "0", *mode, "--no-wait", stuck="old")
    assert runs(cluster, 1, name, 1) == [1]
    put(cluster, f"{name}/a", b"new")
    cluster.cli("lambda", "cancel-backfill", name)
    assert runs(cluster, 1, name, 2) == [1, 4]
    install(cluster, tmp_path, name, 1)
    put(cluster, f"{name}/a", b"new")
    assert runs(cluster, 1, name, 3) == [1, 4, 5]
    assert status(cluster, name)["backfill"]["cancelled"]


@pytest.mark.parametrize("in_order", [True, False])
def test_a_cancelled_backfill_leaves_the_events_that_were_waiting(cluster, tmp_path, in_order):
    name = f"waiting-{in_order}".lower()
    install(cluster, tmp_path, name, 1, stuck="waits")
    for value in b"fine", b"old", b"fine", b"waits", b"fine":
        put(cluster, f"{name}/a", value)
    assert runs(cluster, 1, name, 3) == [1, 2, 3]
    settings = {"from": "0", "in_order": in_order, "config": {"edition": 2, "stuck": "old"}}
    assert cluster.http().call("PATCH", f"/v1/lambdas/{name}", json.dumps(settings), Content_Type="application/json").status == 200
    assert runs(cluster, 2, name, 1) == [1]
    cluster.cli("lambda", "cancel-backfill", name)
    assert finish(cluster, name)["backfill"]["cancelled"]
    put(cluster, f"{name}/a", b"new")
    assert runs(cluster, 2, name, 4) == [1, 4, 5, 6]


def start_range(cluster, name, start, end, **more):
    return cluster.http().call("PATCH", f"/v1/lambdas/{name}", json.dumps({"from": start, "to": end, **more}), Content_Type="application/json")


def start_stuck_range(cluster, folder, name):
    """Writes six versions, and backfills the last two, of which the second stands still. Returns their times."""
    times = [put(cluster, f"{name}/a", value)["time_ns"] for value in [b"fine"] * 5 + [b"old"]]
    install(cluster, folder, name, 1, "--from", times[4], "--to", times[5], "--no-wait", stuck="old")
    assert runs(cluster, 1, name, 1) == [5]
    return times


def test_backfills_wait_for_an_unfinished_one_and_then_run_in_turn(cluster, tmp_path):
    times = start_stuck_range(cluster, tmp_path, "turns")
    assert "this backfill waits for the one from" in cluster.cli("lambda", "set", "turns", "--from", times[2], "--to", times[3], "--no-wait").stderr
    assert start_range(cluster, "turns", times[0], times[0]).status == 200
    put(cluster, "turns/a", b"new")
    assert runs(cluster, 1, "turns", 2) == [5, 7]
    backfill = wait_status(cluster, "turns", lambda now: now["backfill"]["waits_for"][0]["done"] > 0)["backfill"]
    assert backfill["from"] == backfill["to"] and [each["finished"] for each in (*backfill["waits_for"], backfill)] == [False] * 3
    assert "waits for 2" in cluster.cli("lambda", "get", "turns", "--summary").stdout
    install(cluster, tmp_path, "turns", 1)
    assert "waits_for" not in finish(cluster, "turns")["backfill"]
    assert runs(cluster, 1, "turns") == [5, 7, 6, 3, 4, 1]


def test_a_backfill_replaces_only_those_whose_range_it_covers(cluster, tmp_path):
    times = start_stuck_range(cluster, tmp_path, "covers")
    assert start_range(cluster, "covers", times[0], times[0]).status == 200
    assert start_range(cluster, "covers", times[3], "now", config={"edition": 2}).status == 200
    finish(cluster, "covers")
    # The second range starts at once, so the first edition runs it if the second is still loading.
    assert (runs(cluster, 1, "covers"), runs(cluster, 2, "covers")) in (([5], [1, 4, 5, 6]), ([5, 1], [4, 5, 6]))


def test_a_command_returns_when_its_own_backfill_has_finished(cluster, tmp_path):
    times = [put(cluster, "own/a", value)["time_ns"] for value in (b"fine", b"old")]
    install(cluster, tmp_path, "own", 1, stuck="old", pause=3)
    with ThreadPoolExecutor() as threads:
        first = threads.submit(cluster.cli, "lambda", "set", "own", "--from", times[0], "--to", times[0])
        wait_status(cluster, "own", lambda now: now.get("backfill", {}).get("total"))
        assert start_range(cluster, "own", times[1], times[1]).status == 200
        assert "backfill finished" in first.result().stdout
    assert runs(cluster, 1, "own") == [1] and not status(cluster, "own")["backfill"]["finished"]


@pytest.mark.parametrize(("name", "pause"), [("overtaken", 1), ("gone", 0)])
def test_a_command_knows_its_backfill_if_another_comes_before_its_first_look(cluster, tmp_path, name, pause):
    times = [put(cluster, f"{name}/a", value)["time_ns"] for value in (b"fine", b"old")]
    install(cluster, tmp_path, name, 1, stuck="old", pause=pause)
    queued = []

    class Racing(Relay):
        def request(self, data):
            if data.startswith(f"GET /v1/lambdas/{name} ".encode()) and "backfill" in status(cluster, name) and not queued:
                queued.append(start_range(cluster, name, times[1], times[1]).status)
                wait_status(cluster, name, lambda now: pause or "waits_for" not in now["backfill"])
            return super().request(data)

    with Racing(cluster.url) as relay:
        done = run_cli("lambda", "set", name, "--from", times[0], "--to", times[0], url=relay.url, timeout=PATIENCE_S)
    assert queued == [200] and "backfill finished" in done.stdout and "waits for" not in done.stderr
    assert runs(cluster, 1, name) == [1] and not status(cluster, name)["backfill"]["finished"]


def test_the_gap_of_a_backfill_outlasts_its_turn(tmp_path):
    with Cluster(nodes=1, sluiced_options=("--root-shards", 1)) as cluster:
        pool(cluster, "gaps/memory", kind="volatile")
        lost = put(cluster, "gaps/memory/a")["time_ns"]
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready(PATIENCE_S)
        put(cluster, "gaps/memory/a")
        times = start_stuck_range(cluster, tmp_path, "gaps")
        command = start_cli("lambda", "set", "gaps", "--from", lost, "--to", lost, url=cluster.url, stdout=PIPE, stderr=PIPE, text=True)
        with command:
            try:
                assert any("earlier backfill" in line for line in command.stderr)
                command.send_signal(signal.SIGSTOP)  # it misses its own turn
                assert start_range(cluster, "gaps", times[0], times[0], config={"edition": 1}).status == 200
                backfill = finish(cluster, "gaps")["backfill"]
                command.send_signal(signal.SIGCONT)
                assert "finished with gaps" in command.stdout.read() and "lost its memory" in command.stderr.read()
            finally:
                command.kill()
        [earlier] = backfill["incomplete"]
        assert backfill["gap"] is None and earlier["from"] == earlier["to"] < backfill["from"] and "lost its memory" in earlier["gap"]
        assert "backfill gaps 1 earlier" in cluster.cli("lambda", "get", "gaps", "--summary").stdout
        assert start_range(cluster, "gaps", lost, times[0]).status == 200
        assert "incomplete" not in status(cluster, "gaps")["backfill"]


def test_skipping_a_backlog_tells_every_client_what_it_drops(cluster, tmp_path):
    times = start_stuck_range(cluster, tmp_path, "ends")
    assert start_range(cluster, "ends", times[0], times[0]).status == 200
    assert "--skip-backlog" in cluster.cli("lambda", "set", "ends", "--from", "now", status=1).stderr
    assert "needs that" in cluster.cli("lambda", "set", "ends", "--skip-backlog", status=1).stderr
    assert "of 2 unfinished backfills" in cluster.cli("lambda", "set", "ends", "--from", "now", "--skip-backlog").stderr

    def start_at(time_ns):
        response = cluster.http().call("PATCH", "/v1/lambdas/ends", json.dumps({"from": time_ns, "skip_backlog": True}), Content_Type="application/json")
        assert response.status == 200
        return response.json.get("warning", "")
    finish(cluster, "ends")
    stuck = put(cluster, "ends/a", b"old")["time_ns"]
    for time_ns in stuck, str(int(stuck) + 1):
        wait_status(cluster, "ends", lambda now: stuck in [each.get("oldest_ns") for each in now["cursors"]])
        assert ("of its backlog" in start_at(time_ns)) == (time_ns != stuck)
    wait_status(cluster, "ends", lambda now: now["backfill"]["finished"] and now["queued"] == 0)
    assert start_at(str(time.time_ns())) == ""
    cluster.cli("lambda", "disable", "ends")
    with pytest.warns(Warning, match="of its backlog"):
        sluice.Client(cluster.url).put_lambda(tmp_path / "ends.py", config={"edition": 1}, start=time.time_ns(), skip_backlog=True)


def test_the_backfill_of_a_vertex_keeps_earlier_waiting_events(cluster, tmp_path):
    install(cluster, tmp_path, "staged", 1, "--for-graphs")

    def apply(**backfill):
        vertex = {"name": "v", "prefix": "staged/", "lambda": "staged", "config": {"edition": 1, "stuck": "old"}, **backfill}
        (tmp_path / "drops.json").write_text(json.dumps({"vertices": [vertex], "edges": []}))
        return cluster.cli("graph", "apply", tmp_path / "drops.json").stderr
    assert "warning" not in apply()
    stuck = put(cluster, "staged/a", b"old")["time_ns"]
    wait_status(cluster, "drops.v", lambda now: now["failures"] > 0)
    assert "warning" not in apply(**{"from": str(int(stuck) + 1), "config": {"edition": 2}})
    assert runs(cluster, 2, "staged/", 1) == [1]


@pytest.mark.parametrize("manifest", [{}, pytest.param({"in_order": False}, marks=pytest.mark.deep)])
def test_a_plain_backfill_keeps_earlier_waiting_events_and_repeats_no_others(cluster, tmp_path, manifest):
    name = f"keeps{len(manifest)}"
    install(cluster, tmp_path, name, 1, stuck="old")
    for value in b"new", b"old", b"new":
        last = put(cluster, f"{name}/a", value)["time_ns"]
    wait_status(cluster, name, lambda now: now["failures"] > 0)
    client = sluice.Client(cluster.url)
    client.set_lambda(name, start=int(last), config={"edition": 2}, **manifest)
    assert runs(cluster, 2, name, 2) == [2, 3]
    put(cluster, f"{name}/a")
    runs(cluster, 2, name, 3)
    client.set_lambda(name, start=time.time_ns(), config={"edition": 3})
    put(cluster, f"{name}/a")
    assert runs(cluster, 3, name, 1) == [5]


def test_a_disabled_lambda_keeps_its_backlog_through_two_backfills(cluster, tmp_path):
    install(cluster, tmp_path, "twice", 1)
    put(cluster, "twice/a")
    runs(cluster, 1, "twice", 1)
    cluster.cli("lambda", "disable", "twice")
    put(cluster, "twice/a")
    for edition in 2, 3:
        sluice.Client(cluster.url).set_lambda("twice", start=time.time_ns(), config={"edition": edition})
    cluster.cli("lambda", "enable", "twice")
    assert runs(cluster, 3, "twice", 1) == [2]


def test_a_range_does_not_hide_an_unfinished_backfill_in_order(cluster, tmp_path):
    times = [put(cluster, "hides/a", value)["time_ns"] for value in (b"fine", b"old", b"fine")]
    install(cluster, tmp_path, "hides", 1, "--from", "0", "--no-wait", stuck="old")
    assert runs(cluster, 1, "hides", 1) == [1]
    assert start_range(cluster, "hides", times[2], times[2]).status == 200
    assert runs(cluster, 1, "hides", 2) == [1, 3]
    backfill = wait_status(cluster, "hides", lambda now: now["backfill"]["done"] == now["backfill"]["total"] > 0)["backfill"]
    assert not backfill["finished"] and [("to" in each, each["finished"]) for each in backfill["waits_for"]] == [(False, False)]
    install(cluster, tmp_path, "hides", 1)
    assert "waits_for" not in finish(cluster, "hides")["backfill"]
    assert runs(cluster, 1, "hides") == [1, 3, 2, 3]


@pytest.mark.deep
def test_a_backfill_can_be_cancelled_after_a_restore(tmp_path):
    with Cluster(nodes=1) as source, Empty(nodes=1) as target:
        start_stuck_range(source, tmp_path, "rest")
        source.cli("backup", tmp_path / "backup")
        target.cli("restore", tmp_path / "backup")
        assert target.cli("lambda", "cancel-backfill", "rest").stderr == ""
        wait_status(target, "rest", lambda now: now["queued"] == 0)
        put(target, "rest/a", b"new")
        assert runs(target, 1, "rest", 2) == [5, 7]


def test_after_a_restore_from_0_7_0_a_cancellation_says_how_to_stop_the_rest(released_7, tmp_path):
    with Cluster(nodes=1).use(released_7) as source, Empty(nodes=1) as target:
        start_stuck_range(source, tmp_path, "rest")
        source.cli("backup", tmp_path / "backup")
        assert source.cli("lambda", "cancel-backfill", "rest").stderr == ""
        target.cli("restore", tmp_path / "backup")
        wait_status(target, "rest", lambda now: now["queued"] == 1)
        assert "stopped nothing" in target.cli("lambda", "cancel-backfill", "rest").stderr
        assert "of its backlog" in target.cli("lambda", "set", "rest", "--from", "now", "--skip-backlog").stderr
        put(target, "rest/a", b"new")
        assert runs(target, 1, "rest", 2) == [5, 7]


@pytest.mark.deep
@pytest.mark.parametrize("manifest", [{}, {"in_order": False}])
@pytest.mark.parametrize("writer", WRITERS)
def test_a_plain_backfill_keeps_the_waiting_events_of_a_restore(request, tmp_path, manifest, writer):
    with Cluster(nodes=1).use(writer_build(request, writer)) as source, Empty(nodes=1) as target, Empty(nodes=1) as third:
        install(source, tmp_path, "rest", 1, stuck="old")
        put(source, "rest/a", b"old")
        source.cli("backup", tmp_path / "backup")
        target.cli("restore", tmp_path / "backup")
        wait_status(target, "rest", lambda now: now["queued"] == 1)
        client = sluice.Client(target.url)
        client.set_lambda("rest", start=time.time_ns(), config={"edition": 3, "stuck": "old"}, **manifest)
        wait_status(target, "rest", lambda now: now["version"] == 2 and now["failures"] > 0)
        target.cli("backup", tmp_path / "again")
        third.cli("restore", tmp_path / "again")
        for cluster in target, third:
            sluice.Client(cluster.url).configure_lambda("rest", {"edition": 2})
            assert runs(cluster, 2, "rest/a", 1) == [1]


def test_a_command_does_not_take_an_earlier_cancellation_for_its_own(cluster, tmp_path):
    install(cluster, tmp_path, "after", 1, stuck="old")
    times = [put(cluster, "after/a", value)["time_ns"] for value in (b"old", b"fine")]
    cluster.cli("lambda", "set", "after", "--from", "0", "--no-wait")
    cluster.cli("lambda", "cancel-backfill", "after")  # the waiting events still have to run
    with ThreadPoolExecutor() as threads:
        command = threads.submit(cluster.cli, "lambda", "set", "after", "--from", times[1], "--to", times[1])
        assert runs(cluster, 1, "after", 1) == [2]
        install(cluster, tmp_path, "after", 1)
        assert "backfill finished" in command.result().stdout
    assert runs(cluster, 1, "after") == [2, 1, 2]


PINNED = """
import os
from sluice_lambda import on_prefix, resource

model = resource("model")(lambda load: str(load.value, "ascii"))

@on_prefix("in/")
def run(event, context):
    assert not os.path.exists("GATE")
    context.put("out/" + event.key, model.get(context))
"""


@pytest.mark.deep
@pytest.mark.parametrize("elsewhere", [False, True])
def test_overlapping_backfills_each_run_with_their_own_pins(tmp_path, elsewhere):
    gate = tmp_path / "gate"
    gate.touch()
    with Cluster(nodes=3 if elsewhere else 1, sluiced_options=("--lambda-env", "LACKS")) as cluster:
        for model in b"a", b"b", b"c":
            put(cluster, "model", model)
        times = [put(cluster, "in/k", b"")["time_ns"] for _ in range(3)]
        source = PINNED.replace("GATE", str(gate)) + 'assert "LACKS" not in os.environ\n'
        client = sluice.Client(cluster.url)
        client.put_lambda(source=source, name="pinned", isolation="inprocess", retry_ms=3600000, pins={"model": 1}, **{"from": times[0], "to": times[2]})
        assert start_range(cluster, "pinned", times[1], times[1], pins={"model": 2}).status == 200
        if elsewhere:
            cluster.wait_for_preferred_leaders()
            leader = cluster.nodes[cluster.leader_of("in/k")]
            leader.kill()
            leader.env = {"LACKS": "1"}
            leader.start()
            wait_status(cluster, "pinned", lambda now: now["state"] == "failed")
            cluster.wait_for_preferred_leaders()
        gate.unlink()
        finish(cluster, "pinned")
        assert [each.value for each in sorted(client.history(prefix="out/", values=True), key=lambda each: each.time_ns)] == [b"a", b"a", b"a", b"b"]


def test_waiting_backfills_have_a_limit_and_are_cancelled_together(cluster, tmp_path):
    times = start_stuck_range(cluster, tmp_path, "many")
    for number in range(63):
        assert start_range(cluster, "many", int(times[0]) - number, int(times[0]) - number).status == 200
    refused = start_range(cluster, "many", times[1], times[1])
    assert refused.status == 409 and b"64 unfinished backfills" in refused.body
    cluster.cli("lambda", "cancel-backfill", "many")
    assert finish(cluster, "many")["backfill"]["cancelled"]
    install(cluster, tmp_path, "many", 1, "--from", times[2], "--to", times[2])
    assert runs(cluster, 1, "many") == [5, 3]


@pytest.mark.deep
def test_a_waiting_backfill_keeps_its_history_and_survives_a_restart(tmp_path):
    with Cluster(sluiced_options=("--history-ms-min", 500)) as cluster:
        pool(cluster, "later")
        times = start_stuck_range(cluster, tmp_path, "later")
        assert start_range(cluster, "later", times[0], times[3]).status == 200
        pool(cluster, "later", retention={"count": 1})
        wait_status(cluster, "later", lambda now: now["failures"] >= 7)
        kill_leader(cluster, "later/a")
        assert cluster.http().get("later/a", "?version=1").status == 200
        install(cluster, tmp_path, "later", 1)
        assert finish(cluster, "later")["backfill"]["gap"] is None
        assert runs(cluster, 1, "later") == [5, 6, 1, 2, 3, 4]


@pytest.mark.long
def test_a_live_event_goes_before_the_waiting_events_of_a_backfill(cluster, tmp_path):
    for number in range(300):
        put(cluster, f"spare/{number}")
    install(cluster, tmp_path, "spare", 1, "--processes", "1", pause=0.1)
    cluster.cli("lambda", "set", "spare", "--from", "0", "--to", "now", "--no-wait")
    runs(cluster, 1, "spare/", 3)
    put(cluster, "spare/299")
    begun = len(runs(cluster, 1, "spare/"))
    assert 2 in runs(cluster, 1, "spare/", begun + 10)
    cluster.cli("lambda", "rm", "spare")


@pytest.mark.long
def test_retention_waits_for_a_backfill_and_then_goes_on(cluster, tmp_path):
    pool(cluster, "kept")
    for _ in range(5):
        put(cluster, "kept/a", b"old")
    install(cluster, tmp_path, "kept", 1, "--from", "0", "--to", "now", "--no-wait", stuck="old")
    pool(cluster, "kept", retention={"count": 1})
    put(cluster, "kept/a", b"new")
    wait_status(cluster, "kept", lambda now: now["failures"] >= 7)
    assert cluster.http().get("kept/a", "?version=2").status == 200
    install(cluster, tmp_path, "kept", 1)
    put(cluster, "kept/a", b"new")
    cluster.wait_for(lambda: cluster.http().get("kept/a", "?version=6").status == 410, PATIENCE_S, "retention stands still")
    cluster.cli("lambda", "disable", "kept")
    cluster.cli("lambda", "enable", "kept")
    now = finish(cluster, "kept")
    assert (now["backfill"]["gap"], now["skipped"]) == (None, 0)
    assert sorted(runs(cluster, 1, "kept/")) == [1, 2, 3, 4, 5, 6, 7]


@pytest.mark.long
def test_under_kills_old_and_new_events_each_run_once_and_in_their_order(tmp_path):
    keys = ["long/a", "long/b"]
    with Cluster() as cluster:
        pool(cluster, "long")
        for key in keys * 300:
            put(cluster, key)
        with Feeder(cluster, keys, 0.1):
            install(cluster, tmp_path, "long", 1, "--from", "0", "--to", "now", "--no-wait", pause=0.03)
            assert not wait_status(cluster, "long", lambda now: now["backfill"]["done"] > 10)["backfill"]["finished"]
            for _ in range(2):
                kill_leader(cluster, keys[0])
            finish(cluster, "long")
        for key in keys:
            last = put(cluster, key)["version"]
            handled = runs(cluster, 1, key, last)
            assert sorted(handled) == list(range(1, last + 1)) != handled
            first_live = next(version for version in handled if version > 300)
            assert sorted(handled, key=lambda version: version >= first_live) == sorted(handled)
