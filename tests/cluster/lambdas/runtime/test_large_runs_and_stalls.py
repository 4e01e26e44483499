"""Every legal run commits, and a stall neither repeats an event nor costs another lambda anything."""

import time

import pytest
from harness import Cluster
from lambda_kit import log_until
from lambda_upload import install_lambda, lambda_status
from ledger import keys, make_pool, settled
from quota_kit import put, set_quota
from waiting import wait_for

CUT = """
from sluice_lambda import on_prefix

@on_prefix("clips/in/")
def cut(event, context):
    for number in range(int(bytes(event.value))):
        context.put(f"frames/{event.key}/{number}", bytes(1_000_000))
"""

ROUTE = """
import uuid
from sluice_lambda import on_prefix

@on_prefix("in/")
def route(event, context):
    folder, size = bytes(event.value).decode().split()
    context.put(f"out/{event.key}/{uuid.uuid4().hex}", "1")
    if int(size):
        context.put(f"{folder}/{event.key}", bytes(int(size)))
"""

SLOW = """
import time
from sluice_lambda import on_prefix

@on_prefix("in/")
def slow(event, context):
    context.log("began")
    time.sleep(500)
"""


def move_leader(cluster, shard):
    leader = next(each["leader"] for each in cluster.status()["shards"] if each["id"] == shard)
    cluster.cli("cluster", "transfer", "--shard", shard, "--to", leader % 3 + 1)


@pytest.mark.parametrize("clips", [[35], pytest.param([66, 35, 35, 1], marks=pytest.mark.deep)], ids=["one", "several"])
@pytest.mark.deep
def test_runs_that_exceed_the_room_for_outboxes_commit(clips):
    with Cluster(nodes=1) as cluster:
        make_pool(cluster, "clips", shards=1)
        install_lambda(cluster, "cut", CUT, deadline_ms=60000)
        for number, frames in enumerate(clips):
            put(cluster.http(), "clips/unwatched")
            put(cluster.http(), f"clips/in/{number}", str(frames).encode())
        wait_for(lambda: lambda_status(cluster, "cut")["effects"] == sum(clips), show=lambda: lambda_status(cluster, "cut"), interval=0.2)
        assert len(keys(cluster, "frames/")) == sum(clips)


@pytest.mark.deep
def test_the_outboxes_of_a_removed_lambda_are_dropped():
    with Cluster(nodes=1) as cluster:
        def held():
            return cluster.status()["nodes"][0]["figures"]["volatile_bytes"]

        make_pool(cluster, "out", kind="volatile", shards=1)
        make_pool(cluster, "in", kind="volatile", shards=1)
        set_quota(cluster.http(), "full", bytes=1000)
        install_lambda(cluster, "route", ROUTE, deadline_ms=60000)
        put(cluster.http(), "in/1", b"full 4000000")
        wait_for(lambda: lambda_status(cluster, "route")["stalled"] == 1, interval=0.2)
        before = held()
        cluster.cli("lambda", "rm", "route")
        wait_for(lambda: held() < before - 3_900_000, show=lambda: (before, held()), interval=0.2)


@pytest.mark.parametrize("stall_s", [pytest.param(0, marks=pytest.mark.deep), pytest.param(16 * 60, marks=pytest.mark.long)])
def test_events_behind_a_stalled_one_are_applied_once_across_a_leader_change(stall_s):
    with Cluster() as cluster:
        make_pool(cluster, "in", shards=1)
        make_pool(cluster, "out", shards=1)
        set_quota(cluster.http(), "full", bytes=1000)
        install_lambda(cluster, "route", ROUTE, deadline_ms=60000)
        shard = cluster.http().put("in/stalled", b"full 5000").json["shard"]
        for number in range(20):
            put(cluster.http(), f"in/{number}", b"none 0")
        wait_for(lambda: len(keys(cluster, "out/in/")) == 21 and lambda_status(cluster, "route")["stalled"] == 1, interval=0.2)
        first = keys(cluster, "out/in/")
        time.sleep(stall_s)
        for _ in range(5):  # a shard expires records as it applies entries
            put(cluster.http(), "out/other")
        move_leader(cluster, shard)
        set_quota(cluster.http(), "full", bytes=1_000_000)
        wait_for(lambda: keys(cluster, "full/"), interval=0.2)
        settled(cluster, "route")
        assert keys(cluster, "out/in/") == first


@pytest.mark.deep
def test_a_stalled_trigger_event_survives_the_search_for_removed_lambdas():
    with Cluster(nodes=1) as cluster:
        make_pool(cluster, "in", kind="trigger", shards=1)
        make_pool(cluster, "out", shards=1)
        set_quota(cluster.http(), "out/full", bytes=1000)
        install_lambda(cluster, "route", ROUTE)
        for key, value in ("in/1", b"out/full 5000"), ("in/2", b"none 0"):
            assert cluster.http().call("POST", f"/v1/objects/{key}", value).status < 300
        wait_for(lambda: any(each["no_progress_ms"] > 5000 for each in cluster.status()["nodes"][0]["activities"]), interval=0.2)
        set_quota(cluster.http(), "out/full", bytes=1_000_000)
        wait_for(lambda: keys(cluster, "out/full/"), interval=0.2)
        assert len(keys(cluster, "out/in/")) == 2


@pytest.mark.deep
def test_a_run_that_a_leader_change_interrupts_has_not_failed():
    with Cluster() as cluster:
        install_lambda(cluster, "slow", SLOW, isolation="process", deadline_ms=60000, load_timeout_ms=30000)
        shard = cluster.http().put("in/1", b"").json["shard"]
        log_until(cluster, "slow", "began")
        move_leader(cluster, shard)
        log_until(cluster, "slow", "run on in/1 version 1 was interrupted, because the shard's leader changed or the lambda was stopped")
        status = lambda_status(cluster, "slow")
        assert (status["failures"], status["crashes"], status["last_error"]) == (0, 0, None)
