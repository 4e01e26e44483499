"""Where lambdas run: on every replica of a shard, whoever leads it; or on one of them each event, the leader or not."""

import json
import signal
import time
import uuid

import pytest
from farm import LOOP_S, Farm, Stream, module, put, status
from harness import Cluster
from lambda_upload import upload_lambda

TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"

LOOK = b"""
from sluice_lambda import on_prefix

@on_prefix("farm/")
def look(event, context):
    if bytes(event.value) == b"write":
        context.put("copies/" + event.key, event.value)
    if bytes(event.value) == b"alarm":
        context.trigger("alarms/" + event.key, event.value)
    context.count("seen", 1)
"""


def place(cluster, name, file, placement, **more):
    answer = upload_lambda(cluster, name, file, placement=placement, **more)
    assert answer.status == 201, f"{answer.status} {answer.body}"
    cluster.wait_for(lambda: [node["state"] for node in status(cluster, name)["nodes"]] == ["active"] * len(cluster.nodes), LOOP_S, f"{name} is not active everywhere")
    assert status(cluster, name)["placement"] == placement


def seen(cluster, name="look"):
    return status(cluster, name)["counters"].get("seen", 0)


def sees(cluster, count):
    cluster.wait_for(lambda: seen(cluster) >= count, LOOP_S, f"{count} events are not seen; {json.dumps(status(cluster, 'look'))}")
    time.sleep(0.3)
    assert seen(cluster) == count, status(cluster, "look")


def every_replica_looks(isolation):
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        assert client.call("PUT", "/v1/pools/alarms", json.dumps({"kind": "trigger"}).encode(), Content_Type="application/json").status in (200, 201)
        put(client, "farm/cow0", b"before it was there", "before")
        place(cluster, "look", LOOK, "all", isolation=isolation)
        for number in range(40):  # of all shards
            put(client, f"farm/cow{number}", b"moo", f"a{number}")
        sees(cluster, 3 * 40)
        alarms = Stream(cluster, "prefix=alarms/")
        assert client.put("farm/cow1", b"alarm", traceparent=f"00-{TRACE}-00f067aa0ba902b7-01").status == 200
        steps = [event["traceparent"].split("-") for _, event in alarms.wait(3)]
        assert {step[1] for step in steps} == {TRACE} and len({step[2] for step in steps}) == 3, f"each replica's run is a step of its own: {steps}"
        sees(cluster, 3 * 41)
        assert status(cluster, "look")["effects"] == 3, status(cluster, "look")

        # What each of them would do does not happen, and holds up nothing.
        put(client, "farm/cow1", b"write", "write")
        put(client, "farm/cow1", b"moo", "after")
        sees(cluster, 3 * 42)
        known = status(cluster, "look")
        assert "each replica would do it" in known["last_error"] and known["failures"] == 3 * 5 and not known["parked_events"], known
        assert client.get("copies/farm/cow1").status == 404

        # Another version goes on where this one was, and a node that comes back with what it applies from then on.
        place(cluster, "look", LOOK + b"\n", "all", isolation=isolation)
        put(client, "farm/cow1", b"moo", "upgraded")
        sees(cluster, 3 * 43)
        node = cluster.nodes[cluster.leader_of("farm/cow1")]
        node.kill(signal.SIGKILL)
        put(client, "farm/cow2", b"moo", "without it")
        node.start()
        cluster.wait_for(lambda: [each["state"] for each in status(cluster, "look")["nodes"]] == ["active"] * 3, LOOP_S, "it does not come back")
        others = seen(cluster)
        for number in range(8):
            put(client, f"farm/cow{number}", b"moo", uuid.uuid4().hex)
        cluster.wait_for(lambda: seen(cluster) >= others + 24, LOOP_S, "not every replica looks again")


def test_every_replica_calls_a_lambda_that_is_placed_on_all():
    every_replica_looks("inprocess")


@pytest.mark.deep
def test_every_replica_calls_it_in_a_process_of_its_own_too():
    every_replica_looks("process")


def runs(cluster):
    return {node["node"]: node["runs"] for node in status(cluster, "hello")["nodes"]}


def spread_while(disturb, isolation="inprocess"):
    """All nodes run events, and each event has its effect once, in order, whatever happens meanwhile."""
    with Cluster(nodes=3) as cluster:
        place(cluster, "hello", module("hello"), "spread", isolation=isolation)
        with Farm(cluster, writers=4, keys=12) as farm:
            cluster.wait_for(lambda: min(runs(cluster).values()) > 20, LOOP_S, f"not all nodes run events: {runs(cluster)}")
            disturb(cluster)
            before = runs(cluster)
            cluster.wait_for(lambda: all(runs(cluster)[node] > before[node] + 20 for node in before), LOOP_S, f"not all nodes run events again: {before}, {runs(cluster)}")
        total = farm.verify()
        print(f"      {total} events, each greeted once; runs by node: {runs(cluster)}", flush=True)


def kill_each_in_turn(cluster):
    for node in cluster.nodes.values():
        node.kill(signal.SIGKILL)
        time.sleep(1.5)
        node.start()
        cluster.wait_for(lambda: [each["state"] for each in status(cluster, "hello")["nodes"]] == ["active"] * 3, LOOP_S, "it does not come back")


def halt_each_in_turn(cluster):
    """For longer than a leader leads without the others: what it knows and answers afterwards is of yesterday."""
    for node in cluster.nodes.values():
        node.kill(signal.SIGSTOP)
        time.sleep(3)
        node.kill(signal.SIGCONT)
        time.sleep(1)


@pytest.mark.long
def test_events_are_spread_over_the_replicas_while_each_is_killed():
    spread_while(kill_each_in_turn)


@pytest.mark.long
def test_events_are_spread_over_the_replicas_while_each_is_halted_for_a_while():
    spread_while(halt_each_in_turn, isolation="process")


def test_a_placement_that_is_none_is_refused():
    with Cluster(nodes=1) as cluster:
        refused = upload_lambda(cluster, "look", LOOK, placement="moon")
        assert refused.status == 422 and '"leader", "all" or "spread"' in refused.json["detail"], refused.body
