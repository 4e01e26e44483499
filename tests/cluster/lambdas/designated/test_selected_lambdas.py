"""Lambdas with a selector: where they are validated, loaded and run, and what they can do there."""

import hashlib
import json
import os
import signal

import pytest
from delivery_kit import wait_status
from designated_kit import Designated
from harness import BUILD
from lambda_kit import PATIENCE_S, log_until, value
from lambda_upload import install_lambda
from reads_kit import act, put, result, status

HEAD = """
import hashlib, json, os
from sluice_lambda import *

NODE = int(os.environ["NODE"])

def report(context, name, *items):
    context.put("out/" + name, json.dumps([NODE, *items]))
"""


def echo(prefix):
    return HEAD + f"""
@on_prefix("{prefix}/")
def run(event, context):
    report(context, event.key)
"""


@pytest.fixture(scope="module")
def cluster():
    with Designated("disk=ssd") as started:
        started.join(2, "gpu=a100,site=barn", "--device", "cuda:0=1000000", "--lambda-caps", "memory_mib=9000", "--lambda-workers", 2)
        yield started


def put_lambda(cluster, folder, source, *options):
    (folder / "one.py").write_text(source)
    return cluster.cli("lambda", "put", folder / "one.py", "--isolation", "process", "--timeout", 50, *options, status=None)


def install(cluster, name, source, **manifest):
    install_lambda(cluster, name, HEAD + source, **{"isolation": "process", "selector": "gpu", **manifest})


def test_a_lambda_that_only_a_compute_node_can_load_is_validated_and_run_there(cluster, tmp_path):
    source = HEAD + """
assert NODE == 2

@resource("models/m")
def model(loaded):
    return bytes(loaded.value).decode()

@on_prefix("first/")
def run(event, context):
    print("saw", event.key)
    count = int(bytes(context.state.get("count") or b"0")) + 1
    context.state.put("count", str(count))
    report(context, event.key, model.get(context), bytes(context.get("setting").value).decode(), count)
"""
    assert "memory_mib" in put_lambda(cluster, tmp_path, source, "--memory-mib", 8000).stderr
    done = put_lambda(cluster, tmp_path, source, "--memory-mib", 8000, "--selector", "gpu", "--name", "first")
    assert done.returncode == 0, done.stderr
    client = cluster.http()
    for number in (1, 2):
        put(client, "models/m", f"model {number}".encode())
        put(client, "setting", f"setting {number}".encode())
        put(client, "first/a" if number == 1 else "first/b", b"x")
    put(client, "setting", b"later")
    results = [result(cluster, "first", f"out/first/{key}") for key in "ab"]
    assert [each[:3] for each in results] == [[2, "model 1", "setting 1"], [2, "model 2", "setting 2"]]
    assert sorted(each[3] for each in results) == [1, 2]
    log_until(cluster, "first", "saw first/a", "saw first/b")
    now = wait_status(cluster, "first", lambda now: len(now["nodes"]) == 2)
    assert now["selector"] == "gpu"
    assert [(node["selected"], node["runs"] > 0) for node in now["nodes"]] == [(False, False), (True, True)]


def test_a_selector_that_cannot_work_is_refused_with_the_reason(cluster, tmp_path):
    for options, message in [
        (("--selector", "gpu=h100"), 'no node matches the selector "gpu=h100"'),
        (("--selector", "gpu in (a100)"), "is not KEY, !KEY, KEY=VALUE or KEY!=VALUE"),
        (("--selector", "gpu", "--placement", "all"), "runs on every replica, so it allows no selector"),
    ]:
        done = put_lambda(cluster, tmp_path, echo("never"), *options)
        assert done.returncode != 0
        assert message in done.stderr
    assert cluster.http().call("GET", "/v1/lambdas/one").status == 404


@pytest.mark.deep
def test_retries_replays_traces_deletes_and_triggers_run_there(cluster):
    install(cluster, "tries", """
MENDED = config().get("mended")

@on_prefix("tries/")
def run(event, context):
    if event.key == "tries/third" and event.attempt < 3 or event.key == "tries/parked" and not MENDED:
        raise ValueError(f"not on node {NODE}")
    report(context, event.key + "-deleted" * event.deleted, event.attempt, event.traceparent)
""", deletes=True)
    client, trace = cluster.http(), "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
    assert cluster.put_pool("tries/bell", kind="trigger", shards=1).status == 200
    put(client, "tries/third", b"x")
    assert client.put("tries/parked", b"x", traceparent=trace).status == 201
    assert result(cluster, "none", "out/tries/third")[:2] == [2, 3]
    assert "not on node 2" in wait_status(cluster, "tries", lambda now: now.get("parked_events"))["parked_events"][0]["error"]
    cluster.cli("lambda", "config", "tries", '{"mended": true}')
    act(cluster, "tries", "replay")
    assert json.loads(value(cluster, "out/tries/parked")) == [2, 1, trace]
    assert trace.split("-")[1] in client.call("GET", "/v1/history/out/tries/parked").json["versions"][0]["traceparent"]
    wait_status(cluster, "tries", lambda now: not now.get("parked_events"))
    client.call("DELETE", "/v1/objects/tries/third")
    assert result(cluster, "tries", "out/tries/third-deleted")[0] == 2
    cluster.wait_for(lambda: client.put("tries/bell/ring", b"x") and client.get("out/tries/bell/ring").status == 200, PATIENCE_S, "no trigger is handled")
    assert result(cluster, "tries", "out/tries/bell/ring")[0] == 2


@pytest.mark.deep
def test_state_is_removed_there(cluster):
    install(cluster, "toggles", """
@on_prefix("toggles/")
def run(event, context):
    was = context.state.get("on") is not None
    context.state.remove("on") if was else context.state.put("on", "1")
    report(context, event.key, was)
""")
    for number, was in enumerate([False, True, False]):
        put(cluster.http(), f"toggles/{number}", b"x")
        assert result(cluster, "toggles", f"out/toggles/{number}") == [2, was]


@pytest.mark.deep
def test_a_run_that_never_returns_is_parked_after_one_try(cluster):
    install_lambda(cluster, "hangs", """
import time
from sluice_lambda import on_prefix

@on_prefix("hangs/")
def run(event, context):
    time.sleep(600 if event.key == "hangs/bad" else 0)
""", isolation="inprocess", selector="gpu", deadline_ms=300)
    put(cluster.http(), "hangs/bad", b"x")
    now = wait_status(cluster, "hangs", lambda now: now.get("parked_events"))
    assert "has not returned" in now["parked_events"][0]["error"]
    assert now["failures"] == 1


@pytest.mark.deep
def test_timers_windows_and_fan_in_run_there(cluster):
    assert cluster.put_pool("timed", lateness=str(2 * 10**9), shards=1).status == 200
    install(cluster, "timed", """
@on_prefix("timed/alarm")
def heard(event, context):
    context.set_timer("silent", 0.1)

@on_timer("silent")
def silent(event, context):
    report(context, "silent", event.key)

@every(0.2)
def tick(event, context):
    report(context, "tick")

@on_window("timed/window", size=0.2)
def total(window, context):
    report(context, "window", [bytes(each.value).decode() for each in window.versions()])

@on_prefix("timed/raw/")
def stage(event, context):
    context.put("timed/cooked/a", "cooked")

@on_all(["timed/raw/", "timed/cooked/"], timeout=600)
def join(inputs, context):
    report(context, "joined", [bytes(each.value).decode() for each in inputs])
""")
    for key in ("alarm", "window", "raw/a"):
        put(cluster.http(), f"timed/{key}", b"raw")
    assert {name: result(cluster, "timed", f"out/{name}") for name in ("silent", "tick", "window", "joined")} == {
        "silent": [2, "timed/alarm"], "tick": [2], "window": [2, ["raw"]], "joined": [2, ["raw", "cooked"]]}
    act(cluster, "timed", "disable")


@pytest.mark.deep
def test_batches_and_large_values_travel_whole_and_a_faulty_event_is_parked_alone(cluster):
    assert cluster.put_pool("many", shards=1).status == 200
    install(cluster, "many", """
@on_prefix("many/", batch=True)
def run(events, context):
    assert all(event.key != "many/bad" for event in events)
    for event in events:
        with context.for_event(event):
            report(context, event.key, len(events), event.content_type, hashlib.sha256(event.value).hexdigest())
            context.put("copy/" + event.key, event.value)
""", batch=4, deadline_ms=30000)
    act(cluster, "many", "disable")
    values = {f"many/{number}": os.urandom(size) for number, size in enumerate([0, 1, 20 << 20, 70000, 7, 8, 9, 10])}
    for key, body in [*values.items(), ("many/bad", b""), ("many/last", b"x")]:
        assert cluster.http().put(key, body, Content_Type="image/raw").status == 201
    act(cluster, "many", "enable")
    assert json.loads(value(cluster, "out/many/last"))[0] == 2
    results = {key: json.loads(value(cluster, f"out/{key}")) for key in values}
    assert {key: (each[0], *each[2:]) for key, each in results.items()} == {key: (2, "image/raw", hashlib.sha256(body).hexdigest()) for key, body in values.items()}
    assert max(each[1] for each in results.values()) > 1
    assert value(cluster, "copy/many/2") == values["many/2"]
    assert [each["key"] for each in wait_status(cluster, "many", lambda now: now.get("parked_events"))["parked_events"]] == ["many/bad"]


@pytest.mark.deep
def test_upgrades_rollbacks_and_canaries_move_a_lambda_between_nodes(cluster):
    def nodes(round_):
        for number in range(16):
            put(cluster.http(), f"moves/{round_}-{number}", b"x")
        return {result(cluster, "moves", f"out/moves/{round_}-{number}")[0] for number in range(16)}

    install_lambda(cluster, "moves", echo("moves"), isolation="process")
    assert nodes("plain") == {1}
    install_lambda(cluster, "moves", echo("moves"), isolation="process", selector="gpu", canary=0.5)
    wait_status(cluster, "moves", lambda now: now["canary"]["state"] == "active")
    assert nodes("canary") == {1, 2}
    cluster.cli("lambda", "canary", "moves", "promote")
    wait_status(cluster, "moves", lambda now: now["state"] == "active" and len(now["nodes"]) == 2)
    assert nodes("promoted") == {2}
    act(cluster, "moves", "rollback")
    wait_status(cluster, "moves", lambda now: now["state"] == "active" and len(now["nodes"]) == 2)
    assert nodes("back") == {1}
    install_lambda(cluster, "moves", echo("moves"), isolation="process", selector="!spot")
    assert nodes("both") <= {1, 2}
    install_lambda(cluster, "moves", echo("moves"), isolation="process", canary=0.5)
    assert status(cluster, "moves")["canary"]["selector"] == "!spot"


@pytest.mark.deep
def test_a_bundle_and_a_graph_vertex_carry_a_selector(cluster, tmp_path):
    (tmp_path / "packed").mkdir()
    (tmp_path / "packed/main.py").write_text(echo("packed"))
    (tmp_path / "packed/sluice.json").write_text('{"selector": "site=barn", "devices": ["cuda"]}')
    done = cluster.cli("lambda", "put", tmp_path / "packed", status=None)
    assert done.returncode == 0, done.stderr
    install_lambda(cluster, "image", echo("staged"), isolation="process", enabled=False)
    graph = {"vertices": [{"name": "far", "prefix": "staged/", "lambda": "image", "selector": "gpu"}, {"name": "out", "prefix": "out/"}],
             "edges": [{"from": "far", "to": "out"}]}
    applied = cluster.http().call("PUT", "/v1/graphs/g", json.dumps(graph), Content_Type="application/json", Sluice_Timeout="30s")
    assert applied.status == 200, applied.body
    for name, prefix in [("packed", "packed"), ("g.far", "staged")]:
        put(cluster.http(), f"{prefix}/a", b"x")
        assert result(cluster, name, f"out/{prefix}/a") == [2]


@pytest.mark.deep
def test_a_delta_codec_allows_no_selector(cluster):
    done = cluster.cli("lambda", "put", BUILD / "lambdas/heat.so", "--selector", "gpu", status=None)
    assert "a delta codec runs on the replicas of its pool" in done.stderr


@pytest.mark.deep
def test_events_wait_while_no_selected_node_runs_and_the_status_says_why(tmp_path):
    with Designated("") as cluster:
        cluster.join(2, "gpu=a100")
        install_lambda(cluster, "waits", echo("in"), isolation="process", selector="gpu")
        cluster.nodes[2].kill()
        put(cluster.http(), "in/dead", b"x")
        now = wait_status(cluster, "waits", lambda now: now["state"] == "waiting" and now["stalled"] == 1)
        assert 'no node that matches the selector "gpu" is running' in now["error"]
        assert "such as node 2" in put_lambda(cluster, tmp_path, echo("in"), "--selector", "gpu").stderr
        cluster.relabel(2, "cpu=many")
        wait_status(cluster, "waits", lambda now: 'no node matches the selector "gpu"' in (now["error"] or ""))
        cluster.join(3, "gpu=h100")
        assert result(cluster, "waits", "out/in/dead") == [3]
        cluster.relabel(2, "gpu=a100")
        cluster.nodes[3].kill(signal.SIGSTOP)
        for number in range(12):
            put(cluster.http(), f"in/{number}", b"x")
        assert {result(cluster, "waits", f"out/in/{number}")[0] for number in range(12)} == {2}
        assert status(cluster, "waits")["failures"] == 0


@pytest.mark.deep
def test_a_waiting_event_that_the_next_version_does_not_watch_is_parked():
    with Designated("") as cluster:
        cluster.join(2, "gpu=a100")
        install_lambda(cluster, "turns", echo("old"), isolation="process", selector="gpu")
        cluster.nodes[2].kill()
        put(cluster.http(), "old/a", b"x")
        wait_status(cluster, "turns", lambda now: now["queued"] == 1)
        install_lambda(cluster, "turns", echo("new"), isolation="process", selector=None)
        assert "does not watch the key" in wait_status(cluster, "turns", lambda now: now.get("parked_events"))["parked_events"][0]["error"]
        put(cluster.http(), "new/a", b"x")
        assert json.loads(value(cluster, "out/new/a")) == [1]
