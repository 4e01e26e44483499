"""Windows over the results of a pipeline that has fallen behind by more than the lateness."""

import collections
import concurrent.futures
import signal
import time

import pytest
from harness import Cluster
from lambda_upload import install_lambda
from ledger import make_pool
from reads_kit import act, put
from slow_disk import slow_disk
from timed_kit import MS, REPORT, expect, reports, state_keys
from waiting import wait_for

LATENESS = 500 * MS
STAGE = """
import time
from sluice_lambda import on_prefix
@on_prefix("{}/")
def copy(event, context):
    time.sleep({})
    context.put("{}/a", event.value)
"""
WINDOWS = REPORT + """
def total(window):
    return sum(int(bytes(each.value)) for each in window.versions())

@on_window("scores/", size=0.1)
def short(window, context):
    report(context, "short", window.start_ns, total(window))
    context.put("sums/a", str(total(window)))

@on_window("sums/", size=0.4)
def long(window, context):
    report(context, "long", window.start_ns, total(window))
"""


def start_pipeline(cluster, **manifest):
    for pool in "in", "middle", "scores", "sums":
        make_pool(cluster, pool, shards=2, lateness=str(LATENESS))
    install_lambda(cluster, "first", STAGE.format("in", 0.04, "middle"), cut="origin")
    act(cluster, "first", "disable")
    install_lambda(cluster, "second", STAGE.format("middle", 0.03, "scores"), cut="origin")
    install_lambda(cluster, "timed", WINDOWS, cut="origin", **manifest)


def write_backlog(cluster, count):
    """Returns the readings' event times, once their lateness has passed."""
    http, times = cluster.http(), []
    while len(times) < count:
        times.append(int(put(http, f"in/{len(times) % 3}", b"1")["time_ns"]))
        time.sleep(0.02)
    wait_for(lambda: final_read(cluster, times[-1]) == (404, "true"))
    return times


def final_read(cluster, event_time):
    response = cluster.http().call("GET", f"/v1/objects/scores/a?clock=object&at={event_time}")
    return response.status, response.headers["Sluice-Closed"]


def expect_windows(cluster, times):
    for kind, size in ("long", 400 * MS), ("short", 100 * MS):
        expect(cluster, kind, collections.Counter(each - each % size for each in times).items())


def test_each_window_runs_once_with_all_results():
    with Cluster(nodes=1) as cluster:
        start_pipeline(cluster)
        times = write_backlog(cluster, 20)
        act(cluster, "first", "enable")
        expect_windows(cluster, times)
        assert final_read(cluster, times[-1]) == (200, "true")


@pytest.mark.deep
def test_open_windows_go_on_waiting_for_a_stage_that_is_renamed():
    with Cluster(nodes=1) as cluster:
        start_pipeline(cluster)
        times = write_backlog(cluster, 20)
        for old, new in ("first", "other"), ("other", "last"):
            install_lambda(cluster, new, STAGE.format("in", 0.2, "middle"), cut="origin", renamed_from=old)
            wait_for(lambda: state_keys(cluster) or reports(cluster, "short"))
        expect_windows(cluster, times)


def test_a_window_waits_for_an_input_that_has_its_timestamp_but_is_not_committed():
    cluster = Cluster(nodes=1)
    disk = slow_disk(cluster)
    with cluster, concurrent.futures.ThreadPoolExecutor(1) as writer:
        for pool in "in", "scores", "sums":
            make_pool(cluster, pool, shards=1, lateness="3s")
        install_lambda(cluster, "first", STAGE.format("in", 0, "scores"), cut="origin")
        install_lambda(cluster, "timed", WINDOWS, cut="origin")
        event_time = time.time_ns()
        put(cluster.http(), "in/a", b"1", event_time)
        wait_for(lambda: state_keys(cluster))
        time.sleep(0.3)  # the lambdas become idle
        with disk.paused():
            second = writer.submit(cluster.http().put, "in/a", b"1", Sluice_Object_Time=str(event_time), Sluice_Timeout="30s")
            time.sleep(4)
        assert second.result().status == 200
        expect_windows(cluster, [event_time] * (1 if second.result().json.get("late") else 2))


@pytest.mark.deep
def test_windows_keep_waiting_after_a_restart_that_one_node_misses():
    with Cluster() as cluster:
        start_pipeline(cluster, placement="spread")
        times = write_backlog(cluster, 50)
        act(cluster, "first", "enable")
        wait_for(lambda: state_keys(cluster))
        for node in cluster.nodes.values():
            node.kill()
        for number in 1, 2:
            cluster.nodes[number].start()
        wait_for(lambda: all(cluster.http().call("GET", f"/v1/objects?prefix={each}").status == 200 for each in ("", "_sluice/state/")))
        expect_windows(cluster, times)


@pytest.mark.deep
def test_windows_stop_waiting_for_a_lambda_that_is_removed():
    with Cluster(nodes=1, sluiced_options=["--stall-ms", "1000"]) as cluster:
        start_pipeline(cluster)
        act(cluster, "timed", "disable")
        times = write_backlog(cluster, 1)
        act(cluster, "first", "enable")
        wait_for(lambda: cluster.http().call("GET", "/v1/history/scores/a?order=desc").json["versions"][0]["object_time_ns"] == str(times[0]))
        act(cluster, "first", "disable")
        cluster.nodes[1].kill(signal.SIGTERM)  # the results are then read from disk
        cluster.nodes[1].start()
        cluster.wait_ready()
        act(cluster, "timed", "enable")
        wait_for(lambda: "timed wait for the lambda first" in cluster.nodes[1].log.read_text())
        wait_for(lambda: any(each["stalled"] and "upstream of a window" in each["waits_for"] for each in cluster.status()["nodes"][0]["activities"]))
        assert reports(cluster, "short") == []
        cluster.cli("lambda", "rm", "first")
        expect_windows(cluster, times)


@pytest.mark.deep
def test_a_window_stops_waiting_for_windows_that_an_upgrade_has_abandoned():
    with Cluster(nodes=1) as cluster:
        for pool, lateness in ("in", "2s"), ("in/slow", "1h"), ("sums", "2s"):
            make_pool(cluster, pool, shards=1, lateness=lateness)
        install_lambda(cluster, "first", REPORT + 'on_window("in/", size=0.1)(lambda window, context: context.put("sums/a", "1"))', cut="origin")
        install_lambda(cluster, "timed", REPORT + 'on_window("sums/", size=0.1)(lambda window, context: report(context, "long", 1))')
        for key in "in/slow/a", "in/a":
            put(cluster.http(), key, b"1")
        wait_for(lambda: "timed wait for the lambda first" in cluster.nodes[1].log.read_text())
        install_lambda(cluster, "first", STAGE.format("in", 0, "middle"))
        expect(cluster, "long", [(1,)])
