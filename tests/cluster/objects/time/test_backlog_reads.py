"""What a lambda with a backlog can still read of other pools."""

import pytest
from harness import Cluster
from lambda_upload import install_lambda, lambda_status
from ledger import make_pool
from reads_kit import act, put, result
from waiting import wait_for

SHORT_HISTORY = ["--history-ms-min", "1000"]
LISTER = """
import json
from sluice_lambda import on_prefix
@on_prefix("farm/cow/")
def look(event, context):
    try:
        whole = len(context.list("farm/"))
    except LookupError:
        whole = None
    context.allow_partial_reads()
    keys = [each.key for each in context.list("farm/")]
    try:
        frames = len(context.list("farm/cam/"))
    except LookupError:
        frames = None
    context.put("herd/" + event.key, json.dumps([whole, keys, context.lost_pools(), frames]))
"""
RANGER = """
import json
from sluice_lambda import on_prefix
@on_prefix("ask")
def look(event, context):
    if event.key == "ask":
        context.allow_partial_reads()
    values = [int(bytes(each.value)) for each in context.range(prefix="farm/", start=int(bytes(event.value)))]
    context.put("answer", json.dumps([values, context.lost_pools()]))
"""
SCORER = """
from sluice_lambda import on_prefix
@on_prefix("cam/")
def look(event, context):
    context.put("seen/" + event.key, context.get("models/m").value)
"""


def is_removed(cluster, key):
    return cluster.http().call("GET", f"/v1/objects/{key}?version=1").status == 410


def test_a_backlog_runs_after_a_nested_volatile_pool_has_lost_its_past():
    with Cluster(nodes=1) as cluster:
        make_pool(cluster, "farm/cam", kind="volatile", shards=2)
        install_lambda(cluster, "look", LISTER)
        act(cluster, "look", "disable")
        wait_for(lambda: not lambda_status(cluster, "look")["cursors"])
        for key in "farm/cam/old", "farm/cow/1":
            put(cluster.http(), key, b"1")
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        wait_for(lambda: cluster.http().call("GET", "/v1/objects?prefix=farm/").status == 200)
        for key in "farm/cam/new", "farm/cow/2":
            put(cluster.http(), key, b"1")
        act(cluster, "look", "enable")
        assert result(cluster, "look", "herd/farm/cow/1") == [None, ["farm/cow/1"], ["farm/cam"], None]
        assert result(cluster, "look", "herd/farm/cow/2") == [3, ["farm/cam/new", "farm/cow/1", "farm/cow/2"], [], 1]
        assert lambda_status(cluster, "look")["counters"] == {"incomplete_reads": 1}


def test_a_range_over_a_nested_pool_that_lost_versions_fails_unless_it_may_be_partial():
    with Cluster(nodes=1, sluiced_options=SHORT_HISTORY) as cluster:
        make_pool(cluster, "farm/cam", shards=1, retention={"count": 1})
        written = [put(cluster.http(), key, str(i).encode()) for i, key in enumerate(["farm/cow", "farm/cam/a"] * 2)]
        wait_for(lambda: is_removed(cluster, "farm/cam/a"))
        install_lambda(cluster, "look", RANGER)
        put(cluster.http(), "ask", written[0]["time_ns"].encode())
        assert result(cluster, "look", "answer") == [[0, 2, 3], ["farm/cam"]]
        put(cluster.http(), "ask-for-all", written[0]["time_ns"].encode())
        wait_for(lambda: "LookupError" in (lambda_status(cluster, "look")["last_error"] or ""), show=lambda: lambda_status(cluster, "look"))
        assert cluster.http().get("answer").headers["Sluice-Version"] == "1"


@pytest.mark.deep
@pytest.mark.parametrize("outage", [False, True], ids=["steady", "without-quorum"])
def test_a_model_stays_until_the_events_of_another_node_no_longer_need_it(outage):
    with Cluster(sluiced_options=SHORT_HISTORY) as cluster:
        make_pool(cluster, "models", shards=1, retention={"count": 1})
        make_pool(cluster, "cam", shards=1, replicas=2)
        make_pool(cluster, "private", shards=1, retention={"age": "7s"})
        http = cluster.http()
        for key in "models/m", "cam/0", "seen/full", "private/a":
            put(http, key, b"1")
        cluster.wait_for_preferred_leaders()
        assert cluster.leader_of("models/m") != cluster.leader_of("cam/0")
        cluster.cli("quota", "put", "seen", "--objects", 1)
        wait_for(lambda: http.put("seen/probe", b"").status == 507 or not http.call("DELETE", "/v1/objects/seen/probe"))
        install_lambda(cluster, "look", SCORER, order="shard", isolation="process", permissions={"read": ["cam", "models"], "write": ["seen"]})
        for key in "cam/1", "cam/2", "models/m", "cam/3", "private/a":
            put(http, key, b"2")
        leader = cluster.nodes[cluster.leader_of("cam/0")]
        if outage:
            leader.kill()
        wait_for(lambda: is_removed(cluster, "private/a"), what="the backlog holds back a pool that the lambda cannot read")
        assert not is_removed(cluster, "models/m")
        if outage:
            leader.start()
        cluster.cli("quota", "rm", "seen")
        assert [result(cluster, "look", f"seen/cam/{n}") for n in (1, 2, 3)] == [1, 1, 2]
        wait_for(lambda: is_removed(cluster, "models/m"))
