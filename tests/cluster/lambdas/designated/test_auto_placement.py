"""The placement `auto`: runs go to the nodes that may have them, and keep their order."""

import itertools
import json
import signal

import pytest
from designated_kit import Designated
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda, lambda_status
from sluice_cli import start_cli

import sluice

CAMERAS = 8

TRACK = """
import json, os, time, uuid
from sluice_lambda import config, on_prefix

PROCESS = uuid.uuid4().hex

@on_prefix(config()["prefix"] + "/")
def track(event, context):
    time.sleep(0.04)
    if bytes(event.value) == b"flaky" and event.attempt == 1:
        raise ValueError("once")
    count = int(context.state.get(event.key, 0)) + 1
    context.state.put(event.key, str(count))
    context.put("seen/" + event.key, json.dumps({"node": int(os.environ["NODE"]), "process": PROCESS, "version": event.version, "count": count,
                                                 "arrived": event.arrived}))
"""


@pytest.fixture(scope="module")
def cluster():
    with Designated("site=barn", "site=barn", "site=field", sluiced_options=("--lambda-workers", 1)) as started:
        started.join(4, "site=barn")
        yield started


def deploy(cluster, name, pool=None, **manifest):
    """With one replica, the leader stays, and the other nodes do not have the events."""
    assert cluster.put_pool(name, shards=1, replicas=1, **(pool or {})).status == 200
    install_lambda(cluster, name, TRACK, config={"prefix": name}, **manifest)


def film(cluster, name, frames=4, value=b"frame"):
    """Returns each camera's runs so far."""
    client, keys = sluice.Client(cluster.url), [f"{name}/cam{number}" for number in range(CAMERAS)]
    for _ in range(frames):
        last = client.batch([sluice.Put(key, value) for key in keys])[0].version

    def runs(key):
        return [json.loads(each.value) for each in sorted(client.history(prefix="seen/" + key, values=True), key=lambda each: each.version)]

    for key in keys:
        cluster.wait_for(lambda key=key: [run["version"] for run in runs(key)][-1:] == [last], PATIENCE_S, f"{key} is not handled",
                         show=lambda: lambda_status(cluster, name))
    return [runs(key) for key in keys]


def nodes_of(cameras):
    return {run["node"] for runs in cameras for run in runs}


def film_until(cluster, name, nodes):
    cluster.wait_for(lambda: nodes_of(film(cluster, name)) >= nodes, PATIENCE_S, "a node stays idle")


def test_a_backlog_uses_every_storage_node_with_order_state_and_retries_intact(cluster):
    deploy(cluster, "busy")
    film_until(cluster, "busy", {1, 2, 3})
    cameras = film(cluster, "busy", 1, b"flaky")
    assert nodes_of(cameras) == {1, 2, 3}
    for runs in cameras:
        assert [(run["version"], run["count"]) for run in runs] == [(number + 1, number + 1) for number in range(len(runs))]
    status = lambda_status(cluster, "busy")
    assert (status["placement"], status["failures"], status["parked"], status["stalled"]) == ("auto", CAMERAS, 0, 0)


def test_values_stay_on_the_nodes_that_their_pool_selects(cluster):
    deploy(cluster, "private", {"selector": "site=barn"})
    film_until(cluster, "private", {1, 2})
    assert nodes_of(film(cluster, "private")) == {1, 2}


def test_a_new_version_of_a_lambda_on_the_leader_stays_there(cluster):
    deploy(cluster, "old", placement="leader")
    install_lambda(cluster, "old", TRACK, config={"prefix": "old"})
    assert lambda_status(cluster, "old")["placement"] == "leader"
    assert nodes_of(film(cluster, "old", 3)) == cluster.holders("old")


@pytest.mark.deep
def test_a_key_arrives_exactly_when_it_changes_processes_although_versions_are_skipped(cluster):
    deploy(cluster, "roams", order="latest", selector="site=barn", pool={"selector": "site=field"})
    film_until(cluster, "roams", {1, 2, 4})
    cluster.nodes[4].kill(signal.SIGSTOP)
    try:
        film(cluster, "roams")
    finally:
        cluster.nodes[4].kill(signal.SIGCONT)
    cluster.wait_for(lambda: any(runs[-1]["node"] == 4 for runs in film(cluster, "roams")), PATIENCE_S, "no key returns")
    for runs in film(cluster, "roams"):
        assert [run["arrived"] for run in runs] == [True] + [one["process"] != other["process"] for one, other in itertools.pairwise(runs)], runs


COPY = """
import os, time
from sluice_lambda import on_prefix

@on_prefix("past/")
def copy(event, context):
    time.sleep(0.04)
    context.put(f"copies/{bytes(event.value).decode()}/{event.key}", f"{event.version} {os.environ['NODE']}")
"""


@pytest.mark.deep
def test_a_backfill_beside_live_events_uses_other_nodes_and_keeps_both_orders(cluster):
    assert cluster.put_pool("past", shards=1, replicas=1).status == 200
    client = sluice.Client(cluster.url)

    def write(kind):
        for _ in range(6):
            client.batch([sluice.Put(f"past/cam{number}", kind) for number in range(CAMERAS)])

    def copies(prefix):
        return [each.value.split() for each in sorted(client.history(prefix="copies/" + prefix, values=True), key=lambda each: each.version)]

    write("old")
    install_lambda(cluster, "past", COPY)
    backfill = start_cli("lambda", "set", "past", "--from", "0", "--to", "now", url=cluster.url)
    cluster.wait_for(lambda: copies("old/"), PATIENCE_S, "the backfill does not start")
    write("new")
    cluster.wait_for(lambda: len(copies("")) >= 12 * CAMERAS, PATIENCE_S, "events are missing")
    backfill.communicate(timeout=PATIENCE_S)
    assert backfill.returncode == 0 and len({node for _, node in copies("old/")}) > 1
    for number in range(CAMERAS):
        assert [int(version) for kind in ("old", "new") for version, _ in copies(f"{kind}/past/cam{number}")] == list(range(1, 13))
