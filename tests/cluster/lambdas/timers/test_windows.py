"""Event-time windows against a plain reference, on input that is out of order and partly late."""

import collections
import random
import time

import pytest
from harness import Cluster
from ledger import make_pool
from reads_kit import put
from timed_kit import MS, VARIANTS, each_node_killed, install, parked, reports, state_keys

LATENESS = 700 * MS
SHAPES = [(200 * MS, 200 * MS), (500 * MS, 150 * MS)]
TOTALS = """
@on_window("in/", size=0.2)
@on_window(glob="in/*", size=0.5, step=0.15)
def total(window, context):
    numbers = [int(bytes(each.value)) for each in window.versions()]
    report(context, "window", window.key, window.start_ns, window.end_ns, len(numbers), sum(numbers))
"""


def reference(readings):
    windows = collections.defaultdict(list)
    for key, event_time, number in readings:
        for size, step in SHAPES:
            for start in range(event_time // step * step, event_time - size, -step):
                windows[key, start, start + size].append(number)
    return [(*window, len(numbers), sum(numbers)) for window, numbers in windows.items()]


def expect_windows(cluster, readings):
    """Each window has one result, with all of its readings."""
    wanted = sorted(reference(readings))
    cluster.wait_for(lambda: not state_keys(cluster) and reports(cluster, "window") == wanted, 90, "windows differ",
                     show=lambda: set(reports(cluster, "window")) ^ set(wanted))


@pytest.mark.deep
@VARIANTS
@pytest.mark.long_variants("py-process", "c-spread")
def test_windows_equal_the_reference_while_nodes_are_killed(tmp_path, language, manifest):
    with Cluster() as cluster:
        make_pool(cluster, "in", lateness=str(LATENESS), shards=3)
        install(cluster, tmp_path, language, TOTALS, "windows", **manifest)
        client, chance, on_time, late = cluster.http(), random.Random(5), [], []
        with each_node_killed(cluster) as over:
            while not over() or (len(on_time) <= 30 and len(late) < 300):
                key, number = f"in/cow{chance.randrange(5)}", chance.randrange(1000)
                event_time = time.time_ns() + chance.randrange(-900 * MS, 100 * MS)
                event_time -= event_time % chance.choice([1, 50 * MS])  # many on a boundary, and some equal
                delay = int(put(client, key, str(number).encode(), event_time)["time_ns"]) - event_time
                (late if delay > LATENESS else on_time).append((key, event_time, number))
                time.sleep(0.03)
        assert late and len(on_time) > 30
        expect_windows(cluster, on_time + late)


@pytest.mark.deep
def test_a_window_needs_a_lateness_follows_a_raised_one_and_ignores_deletions(tmp_path):
    with Cluster(nodes=1) as cluster:
        make_pool(cluster, "in")
        install(cluster, tmp_path, "py", TOTALS, "windows")
        client = cluster.http()
        readings = [("in/a", int(put(client, "in/a", b"1")["time_ns"]), 1)]
        assert "its pool has no lateness" in parked(cluster, "timed")["error"]
        cluster.cli("pool", "put", "in", "--lateness", "1")
        cluster.cli("lambda", "replay", "timed")
        put(client, "in/b", b"2", now := time.time_ns() + 500 * MS)
        client.call("DELETE", "/v1/objects/in/b")
        cluster.cli("pool", "put", "in", "--lateness", "3")
        time.sleep(max(0, 1.6 - (time.time_ns() - now) / 1e9))
        put(client, "in/b", b"3", now)
        expect_windows(cluster, [*readings, ("in/b", now, 2), ("in/b", now, 3)])
