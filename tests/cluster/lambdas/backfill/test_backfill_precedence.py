"""A backfill beside live events does not displace their results."""

import json
import time

import pytest
import sluice
from delivery_kit import kill_leader, pool, put, status, upload, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S

STALL_S = 3
# An event's value names its effect. Events that end in "!" fail, and so stand still, while the lambda is closed.
SOURCE = """
import json
import time
from sluice_lambda import config, on_prefix

OPTIONS = config()

@on_prefix("NAME/")
def run(event, context):
    action, key = bytes(event.value).decode(), "out/" + event.key
    if action.endswith("!") and OPTIONS["closed"]:
        raise RuntimeError("closed")
    result = {"of": event.version, "by": OPTIONS["edition"]}
    if action.startswith("count"):
        result["seen"] = context.state.get("seen", b"").decode() + str(event.version)
        context.state.put("seen", result["seen"])
    if action.startswith("delete"):
        context.remove(key)
    elif action.startswith("patch"):
        context.patch(key, json.dumps(result), "merge")
    else:
        context.put(key, json.dumps(result), content_type="application/json")
        context.put("second/" + event.key, json.dumps(result), content_type="application/json")
"""
COPY = """
from sluice_lambda import on_prefix

@on_prefix("out/NAME/")
def run(event, context):
    context.put("copy/" + event.key, bytes(event.value))
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as running:
        yield running


def install(cluster, folder, name, *options, edition=1, closed=False):
    settings = ("--retry-ms", "3600000", "--load-timeout-ms", "60000", "--deadline-ms", "60000",
                "--config", json.dumps({"edition": edition, "closed": closed}))
    return upload(cluster, folder, f"{name}.py", SOURCE.replace("NAME", name), *settings, "--no-wait", *options)


def start_unordered(cluster, name, **settings):
    body = json.dumps({"from": "0", "in_order": False, **settings})
    response = cluster.http().call("PATCH", f"/v1/lambdas/{name}", body, Content_Type="application/json")
    assert response.status == 200, response.body


def finish(cluster, name):
    return wait_status(cluster, name, lambda now: now["backfill"]["finished"] and now["queued"] == 0)


def current(cluster, key):
    response = cluster.http().get(key)
    return json.loads(response.body) if response.status == 200 else {}


def wait_for_result(cluster, key, version):
    cluster.wait_for(lambda: current(cluster, key).get("of") == version, PATIENCE_S, f"{key} lacks the result of version {version}")


def history(cluster, key):
    return sorted(sluice.Client(cluster.url).history(key, values=True), key=lambda each: each.version)


def events(cluster, key):
    return [json.loads(each.value)["of"] for each in history(cluster, key)]


def test_old_results_go_below_a_live_one_in_every_stage(cluster, tmp_path):
    pool(cluster, "out/a/few", retention={"count": 4})
    pool(cluster, "out/a/memory", kind="volatile")
    upload(cluster, tmp_path, "copy.py", COPY.replace("NAME", "a/chain"), "--load-timeout-ms", "60000")
    old = {"chain/k": "put! put", "memory/k": "put! put", "mixed": "patch! delete put", "gone": "put!", "few/k": "put! put put put", "quiet": "put! patch"}
    times = {key: [put(cluster, f"a/{key}", action.encode())["time_ns"] for action in actions.split()] for key, actions in old.items()}
    install(cluster, tmp_path, "a", "--from", "0", "--to", "now", closed=True)
    for key in old.keys() - {"quiet"}:
        wait_for_result(cluster, f"second/a/{key}", put(cluster, f"a/{key}", b"put")["version"])
    put(cluster, "a/gone", b"delete")
    wait_for_result(cluster, "out/a/gone", None)
    install(cluster, tmp_path, "a", edition=2)
    assert finish(cluster, "a")["refused"] == 3
    cluster.wait_for(lambda: len(history(cluster, "copy/out/a/chain/k")) == 3, PATIENCE_S, "the second stage lags")
    for key in "out/a/chain/k", "second/a/chain/k", "copy/out/a/chain/k", "out/a/memory/k":
        assert (current(cluster, key), events(cluster, key)) == ({"of": 3, "by": 1}, [3, 1, 2])
    assert json.loads(sluice.Client(cluster.url).get("out/a/chain/k", event_time=int(times["chain/k"][0])).value) == {"of": 1, "by": 2}
    assert (current(cluster, "out/a/mixed")["of"], events(cluster, "out/a/mixed")) == (4, [4, 3])
    assert (current(cluster, "out/a/few/k")["of"], events(cluster, "out/a/few/k")) == (5, [5, 1, 2, 3])
    assert current(cluster, "out/a/gone") == {}
    assert current(cluster, "out/a/quiet") == {"of": 2, "by": 2}


def test_a_live_delete_keeps_old_results_out_of_a_key_without_a_value(cluster, tmp_path):
    put(cluster, "out/e/deleted", b"{}")
    sluice.Client(cluster.url).delete("out/e/deleted")
    for key in "e/new", "e/deleted":
        put(cluster, key, b"put!")
    install(cluster, tmp_path, "e", "--from", "0", "--to", "now", closed=True)
    for key in ("e/new", "e/deleted") * 2:
        put(cluster, key, b"delete")
    wait_status(cluster, "e", lambda now: (now["effects"], now["refused"]) == (2, 2))
    install(cluster, tmp_path, "e")
    finish(cluster, "e")
    assert current(cluster, "out/e/new") == current(cluster, "out/e/deleted") == {}
    for key in "out/e/new", "out/e/deleted":
        assert [each.deleted for each in history(cluster, key)][-2:] == [True, False]


@pytest.mark.long_variants("set", "apply")
@pytest.mark.parametrize("command", ["put", "set", "apply"])
def test_a_plain_backfill_keeps_the_order_and_says_that_new_events_wait(cluster, tmp_path, command):
    name, closed = f"plain-{command}", json.dumps({"edition": 1, "closed": True})
    put(cluster, f"{name}/k", b"put!")
    assert "wait" not in install(cluster, tmp_path, name).stderr
    if command == "put":
        done = install(cluster, tmp_path, name, "--from", "0", closed=True)
    elif command == "set":
        done = cluster.cli("lambda", "set", name, "--from", "0", "--config", closed, "--no-wait")
    else:
        (tmp_path / "site.yaml").write_text(f"lambdas: {{{name}: {{file: {name}.py, from: 0, retry_ms: 1h, load_timeout_ms: 1m, config: {closed}}}}}")
        done = cluster.cli("apply", tmp_path / "site.yaml")
    assert "new events wait" in done.stderr and ("to: now" if command == "apply" else "--to now") in done.stderr
    assert "to" not in status(cluster, name)["backfill"]
    put(cluster, f"{name}/k", b"put")
    install(cluster, tmp_path, name)
    finish(cluster, name)
    assert events(cluster, f"out/{name}/k") == [1, 2]


@pytest.mark.deep
def test_the_reminder_offers_no_end_to_a_lambda_that_cannot_have_one(cluster, tmp_path):
    source = 'from sluice_lambda import on_window\non_window("timed/", size=60)(lambda window, context: None)'
    told = upload(cluster, tmp_path, "timed.py", source, "--from", "0", "--no-wait", "--load-timeout-ms", "60000").stderr
    assert "new events wait" in told and "--to" not in told


@pytest.mark.deep
def test_a_chosen_order_is_kept_without_a_reminder(cluster, tmp_path):
    assert "wait" not in install(cluster, tmp_path, "chosen", "--from", "0", "--in-order").stderr
    assert "to" not in finish(cluster, "chosen")["backfill"]
    (tmp_path / "site.yaml").write_text("lambdas: {chosen: {file: chosen.py, from: 2020-01-01T00:00Z, in_order: false, load_timeout_ms: 1m}}")
    assert "wait" not in cluster.cli("apply", tmp_path / "site.yaml").stderr
    assert "to" in finish(cluster, "chosen")["backfill"]


@pytest.mark.deep
def test_a_request_keeps_the_order_unless_it_says_otherwise(cluster, tmp_path):
    install(cluster, tmp_path, "f")
    for fields in {}, {"in_order": False}, {"in_order": True}:
        body = json.dumps({"from": "0", **fields})
        assert cluster.http().call("PATCH", "/v1/lambdas/f", body, Content_Type="application/json").status == 200
        assert ("to" not in finish(cluster, "f")["backfill"]) == fields.get("in_order", True)


@pytest.mark.deep
def test_without_order_only_results_that_depend_on_it_wait(cluster, tmp_path):
    pool(cluster, "b")
    for key, action in ("plain", b"put!"), ("state", b"count!"), ("patched", b"put!"), ("gone", b"put!"):
        put(cluster, f"b/{key}", action)
    install(cluster, tmp_path, "b")
    wait_for_result(cluster, "out/b/quiet", put(cluster, "b/quiet", b"put")["version"])
    start_unordered(cluster, "b", config={"edition": 2, "closed": True})
    for key, action in ("state", b"count"), ("patched", b"patch"), ("gone", b"delete"), ("plain", b"put"):
        put(cluster, f"b/{key}", action)
    wait_for_result(cluster, "out/b/plain", 2)
    time.sleep(STALL_S + 1)
    waiting = status(cluster, "b")
    assert waiting["queued"] >= 3 and (waiting["state"], waiting["stalled"]) == ("active", 0)
    install(cluster, tmp_path, "b", edition=2)
    assert finish(cluster, "b")["refused"] == 0
    assert current(cluster, "out/b/plain") == current(cluster, "out/b/patched") == {"of": 2, "by": 2}
    assert current(cluster, "out/b/state")["seen"] == "12"
    assert current(cluster, "out/b/gone") == {}
    assert current(cluster, "out/b/quiet") == {"of": 1, "by": 2}


@pytest.mark.long
@pytest.mark.parametrize(("option", "value"), [("placement", "leader"), ("processes", 1), ("order", "shard")])
def test_some_options_keep_all_events_in_order(cluster, tmp_path, option, value):
    name = f"{option}-{value}"
    put(cluster, f"{name}/k", b"put!")
    install(cluster, tmp_path, name)
    start_unordered(cluster, name, config={"edition": 1, "closed": True}, **{option: value})
    put(cluster, f"{name}/k", b"put")
    install(cluster, tmp_path, name)
    finish(cluster, name)
    assert events(cluster, f"out/{name}/k") == [1, 2]


@pytest.mark.long
def test_a_past_range_leaves_later_results_and_the_leader_restates_them(cluster, tmp_path):
    install(cluster, tmp_path, "c")
    times = [put(cluster, "c/k", b"put")["time_ns"] for _ in range(3)]
    wait_for_result(cluster, "out/c/k", 3)
    install(cluster, tmp_path, "c", "--from", "0", "--to", times[1], edition=2)
    finish(cluster, "c")
    cluster.wait_for(lambda: cluster.http().get("out/c/k", "?version=6").status == 200, PATIENCE_S, "no restatement")
    assert (current(cluster, "out/c/k"), events(cluster, "out/c/k")) == ({"of": 3, "by": 1}, [1, 2, 3, 1, 2])
    cluster.cli("lambda", "set", "c", "--from", "0")
    assert current(cluster, "out/c/k") == {"of": 3, "by": 2}


@pytest.mark.long
def test_under_races_and_kills_the_current_value_never_goes_back(tmp_path):
    keys = [f"d/{number}" for number in range(12)]
    with Cluster() as cluster:
        sluice.Client(cluster.url).put_many((key, b"put") for key in keys * 40)
        install(cluster, tmp_path, "d")
        start_unordered(cluster, "d")
        for number, key in enumerate(keys):
            put(cluster, key, b"put")
            if number in (4, 8):
                kill_leader(cluster, key)
        cluster.wait_for(lambda: status(cluster, "d")["backfill"]["finished"], 4 * PATIENCE_S, "the backfill does not finish")
        assert finish(cluster, "d")["parked"] == 0
        for key in (prefix + key for key in keys for prefix in ("out/", "second/")):
            assert current(cluster, key)["of"] == 41
            assert sorted(events(cluster, key), key=lambda version: version == 41) == list(range(1, 42))
        assert any(events(cluster, "out/" + key)[-1] != 41 for key in keys)
