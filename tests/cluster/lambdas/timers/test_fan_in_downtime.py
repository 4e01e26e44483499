"""Downtime is no part of a fan-in's timeout."""

import time

import pytest
from harness import Cluster
from lambda_upload import install_lambda, lambda_status
from reads_kit import act, put
from timed_kit import REPORT, reports, state_keys
from waiting import wait_for

TIMEOUT_S = 6
FIRST = """
from sluice_lambda import on_prefix

@on_prefix("frames/")
def detect(frame, context):
    name = frame.key.removeprefix("frames/")
    context.put("found/" + name, [name])
    context.put("crops/" + name, b"")
"""
SECOND = """
from sluice_lambda import on_prefix
on_prefix("crops/")(lambda crop, context: crop.key == "crops/lost" or context.put("classes/" + crop.key.removeprefix("crops/"), b""))
"""
FAN_INS = {
    "listed": f'on_results("found/", "classes/", timeout={TIMEOUT_S})(lambda found, context: report(context, "listed", found.list.key, found.complete))',
    "fixed": f'on_all(["found/", "classes/"], timeout={TIMEOUT_S})(lambda found, context: report(context, "fixed", found[0].key, found.complete))',
}


@pytest.mark.deep
@pytest.mark.alone
@pytest.mark.parametrize(("nodes", "stopped"), [(1, [1]), (3, [2, 3])], ids=["restart", "no-quorum"])
@pytest.mark.long_variants("no-quorum")
def test_an_outage_longer_than_the_timeout_causes_none_and_prevents_none(nodes, stopped):
    with Cluster(nodes=nodes) as cluster:
        for name, source in {"first": FIRST, "second": SECOND, **{name: REPORT + each for name, each in FAN_INS.items()}}.items():
            install_lambda(cluster, name, source)
        act(cluster, "second", "disable")
        wait_for(lambda: not lambda_status(cluster, "second")["cursors"])
        for name in "cow", "lost":
            put(cluster.http(), f"frames/{name}", b"")
        wait_for(lambda: all(len(state_keys(cluster, name)) == 2 for name in FAN_INS))
        for node in stopped:
            cluster.nodes[node].kill()
        time.sleep(TIMEOUT_S + 1)
        for node in stopped:
            cluster.nodes[node].start()
        cluster.wait_ready()
        act(cluster, "second", "enable")
        for name in FAN_INS:
            wait_for(lambda name=name: not state_keys(cluster, name) and len(reports(cluster, name)) >= 2, 60, "a timeout is left")
            assert reports(cluster, name) == [("found/cow", True), ("found/lost", False)]
            assert "late_inputs" not in lambda_status(cluster, name)["counters"]
