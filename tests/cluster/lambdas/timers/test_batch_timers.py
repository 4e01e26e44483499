"""A lambda with batches can have timers, windows and a fan-in, and gets the results that it would get without batches."""

import time

import pytest
from delivery_kit import pool, wait_idle
from harness import Cluster
from reads_kit import put, status
from timed_kit import MS, expect, install

SILENCE = """
@on_prefix("in/", batch=True)
def heard(events, context):
    for event in events:
        with context.for_event(event):
            context.set_timer("silent", 0.3)

@on_timer("silent")
def silent(event, context):
    report(context, "silent", event.key, event.time_ns)
"""
WINDOWS = """
@on_prefix("in/", batch=True)
def each(events, context):
    with context.for_event(events[0]):
        report(context, "batch", len(events))

@on_window("in/", size=0.1)
def count(window, context):
    report(context, "window", window.key, window.start_ns, len([*window.versions()]))
"""
FAN_IN = """
@on_prefix("in/frames/")
def split(event, context):
    for side in "left", "right":
        context.put(f"in/{side}/1", bytes(event.value))

@on_all(["in/left/", "in/right/"], timeout=600)
def join(inputs, context):
    report(context, "joined", *(bytes(each.value).decode() for each in inputs))
"""


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ["process", pytest.param("inprocess", marks=pytest.mark.long)])
def test_a_timer_fires_between_two_events_of_a_batch(tmp_path, isolation):
    with Cluster(nodes=1) as cluster:
        pool(cluster, "in")
        install(cluster, tmp_path, "py", SILENCE, "", batch=4, batch_ms=10000, isolation=isolation)
        client, events = cluster.http(), []
        for keys in "abac", "ab", "ac":  # the second batch spans the silence of a
            events += [(f"in/{key}", int(put(client, f"in/{key}", b"")["time_ns"])) for key in keys]
            time.sleep(0.35)
        expect(cluster, "silent", [(key, at + 300 * MS) for key, at in events
                                   if not any(other == key and at < later <= at + 300 * MS for other, later in events)])
        assert status(cluster, "timed")["failures"] == 0


@pytest.mark.deep
def test_each_event_of_a_batch_opens_its_windows(tmp_path):
    with Cluster(nodes=1) as cluster:
        pool(cluster, "in", lateness="100ms")
        install(cluster, tmp_path, "py", WINDOWS, "", batch=6, batch_ms=10000)
        start = (time.time_ns() // (100 * MS) + 8) * 100 * MS
        for key, offset in ("a", 0), ("b", 10), ("a", 20), ("a", 100), ("c", 110), ("c", 120):
            put(cluster.http(), f"in/{key}", b"", start + offset * MS)
        expect(cluster, "window", [("in/a", start, 2), ("in/a", start + 100 * MS, 1), ("in/b", start, 1), ("in/c", start + 100 * MS, 2)])
        expect(cluster, "batch", [(6,)])


@pytest.mark.deep
def test_the_inputs_of_a_fan_in_run_alone_beside_batches(tmp_path):
    with Cluster(nodes=1) as cluster:
        pool(cluster, "in")
        install(cluster, tmp_path, "py", FAN_IN, "", batch=4, batch_ms=10000)
        for frame in "abcd":
            put(cluster.http(), f"in/frames/{frame}", frame.encode())
        expect(cluster, "joined", [(frame, frame) for frame in "abcd"])
        assert "batch_warning" not in wait_idle(cluster, "timed", 12)
