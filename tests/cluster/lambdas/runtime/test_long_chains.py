"""A lambda that writes what it watches is reported and throttled, or parked, unless a graph marks the cycle."""

import json
import time

import pytest
from delivery_kit import kill_leader, put, status, upload, wait_idle, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S

COUNTDOWN = """
from sluice_lambda import config, on_prefix

@on_prefix(config()["watch"])
def run(event, context):
    if left := int(bytes(event.value)):
        context.put(event.key, str(left - 1))
"""
BRANCHING = """
from sluice_lambda import config, on_prefix

widths = config()["widths"] + [0]

@on_prefix(config()["watch"])
def run(event, context):
    for branch in range(widths[event.hops]):
        context.put(f"{event.key}.{branch}", "")
"""
OBSERVER = """
from sluice_lambda import on_prefix

@on_prefix("marked/")
def run(event, context):
    pass
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster() as running:
        yield running


def install(cluster, folder, name, *options):
    upload(cluster, folder, f"{name}.py", COUNTDOWN, "--config", json.dumps({"watch": f"{name}/"}), *options)


def version(cluster, key):
    return int(cluster.http().get(key).headers["Sluice-Version"])


@pytest.mark.deep
def test_a_runaway_loop_is_reported_and_throttled_while_other_keys_go_on(cluster, tmp_path):
    install(cluster, tmp_path, "loop")
    put(cluster, "loop/a", b"-1")
    error = wait_status(cluster, "loop", lambda now: now["throttled"] > 0)["last_error"]
    assert "loop/a version" in error and "chain of" in error and "max_hops" in error
    started, before = time.monotonic(), version(cluster, "loop/a")
    put(cluster, "loop/b", b"50")
    cluster.wait_for(lambda: version(cluster, "loop/b") == 51 and version(cluster, "loop/a") > before + 3, PATIENCE_S, "it stops")
    assert version(cluster, "loop/a") - before <= 10 * (time.monotonic() - started) + 2
    cluster.cli("lambda", "rm", "loop")


@pytest.mark.deep
def test_a_loop_that_branches_is_reported_but_a_wide_stage_is_not(cluster, tmp_path):
    upload(cluster, tmp_path, "wide.py", BRANCHING, "--config", '{"watch": "wide/", "widths": [2, 520]}')
    put(cluster, "wide/a", b"")
    assert wait_idle(cluster, "wide", 1043)["last_error"] is None
    upload(cluster, tmp_path, "twice.py", BRANCHING, "--config", json.dumps({"watch": "twice/", "widths": [2] * 14}))
    put(cluster, "twice/a", b"")
    assert "several keys that it watches" in wait_status(cluster, "twice", lambda now: now["last_error"])["last_error"]
    cluster.cli("lambda", "rm", "twice")


def test_a_marked_cycle_counts_neither_for_its_stages_nor_for_other_lambdas(cluster, tmp_path):
    upload(cluster, tmp_path, "step.py", COUNTDOWN, "--for-graphs", "--max-hops", 5)
    upload(cluster, tmp_path, "observer.py", OBSERVER)
    graph = {"vertices": [{"name": "step", "prefix": "marked/", "lambda": "step", "config": {"watch": "marked/"}}],
             "edges": [{"from": "step", "to": "step", "loop": True}]}
    assert cluster.http().call("PUT", "/v1/graphs/g", json.dumps(graph), Content_Type="application/json").status == 200
    put(cluster, "marked/a", b"120")
    for name in "g.step", "observer":
        now = wait_idle(cluster, name, 121)
        assert (now["throttled"], now["parked"], now["last_error"]) == (0, 0, None)


@pytest.mark.deep
def test_max_hops_parks_at_the_same_hop_across_a_failover(cluster, tmp_path):
    install(cluster, tmp_path, "bounded", "--max-hops", 600, "--placement", "spread")
    put(cluster, "bounded/a", b"-1")
    kill_leader(cluster, "bounded/a")
    (parked,) = wait_status(cluster, "bounded", lambda now: now.get("parked_events"))["parked_events"]
    assert (parked["version"], version(cluster, "bounded/a")) == (601, 601)
    assert "chain of 600 lambda runs, and max_hops is 600" in parked["error"]
    assert status(cluster, "bounded")["throttled"] == 0
