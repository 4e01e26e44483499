"""Timers at a local time of day."""

import time
from datetime import datetime

import pytest
from fake_clock import FakeClock
from harness import Cluster
from lambda_kit import PATIENCE_S
from reads_kit import status
from timed_kit import REPORT, VARIANTS, expect, install, state_keys

DAILY = """
@daily("02:30", time_zone="Europe/Berlin")
def tick(event, context):
    report(context, "tick", event.key, event.time_ns)
"""
SPRING = ["2030-03-30T02:30+01:00", "2030-03-31T03:00+02:00", "2030-04-01T02:30+02:00"]  # the clocks skip 02:30
AUTUMN = ["2030-10-26T02:30+02:00", "2030-10-27T02:30+02:00", "2030-10-28T02:30+01:00"]  # they show it twice


def check_ticks(folder, language, manifest, days):
    """The store is off until just before the last tick, so it runs the earlier ones late and that one on time."""
    ticks = [int(datetime.fromisoformat(day).timestamp()) for day in days]
    clock = FakeClock(folder / "clock", ticks[0] - 3600 - int(time.time()))
    cluster = Cluster(nodes=1)
    cluster.nodes[1].env = cluster.gateway.env = clock.env
    with cluster:
        install(cluster, folder, language, DAILY, "daily", **manifest)
        assert status(cluster, "timed")["timers"] == ["every day 02:30:00 Europe/Berlin"]
        cluster.wait_for(lambda: state_keys(cluster), PATIENCE_S, "the timer is not set")
        cluster.stop()
        clock.set(ticks[-1] - 3 - int(time.time()))
        cluster.start()
        expect(cluster, "tick", [("", tick * 10**9) for tick in ticks])


def test_a_time_that_the_clocks_skip_fires_when_they_jump(tmp_path):
    check_ticks(tmp_path, "py", {"isolation": "inprocess"}, SPRING)


@pytest.mark.deep
@VARIANTS
def test_a_time_that_the_clocks_repeat_fires_once(tmp_path, language, manifest):
    check_ticks(tmp_path, language, manifest, AUTUMN)


def test_a_local_run_calls_the_handler(tmp_path):
    (tmp_path / "report.py").write_text(REPORT + DAILY)
    with Cluster(nodes=1) as cluster:
        assert "out/tick/" in cluster.cli("lambda", "run", tmp_path / "report.py", "").stdout
