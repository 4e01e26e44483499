"""A fan-in's answer follows its inputs."""

import time

import pytest
from harness import Cluster
from results_kit import PAST, SECOND, Site

BRANCH = """
@on_prefix("SITE/frames")
def branch(frame, context):
    scale = context.get("SITE/scale", event_time=frame.event_time)
    if frame.decode() < 100 and scale.decode() != OPTIONS.get("blind"):
        context.put("SITE/" + OPTIONS["side"], frame.decode() * scale.decode())
"""
DECIDE = """
from sluice_lambda import on_all
@on_all(["SITE/left", "SITE/right"], timeout=2)
def decide(inputs, context):
    if OPTIONS.get("counts"):
        context.state.put("seen", str(int(context.state.get("seen") or 0) + 1).encode())
    context.put("SITE/answers", sum(each.decode() for each in inputs if each) if inputs.complete else -1)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    return Site(cluster, f"f{request.node.function.__code__.co_firstlineno}")


def answered(site, **config):
    site.install("left", BRANCH, side="left", blind=7)
    site.install("right", BRANCH, side="right")
    site.install("decide", DECIDE, **config)
    site.load("scale", {0: 1, 2: 1, 3: 1})
    site.load("frames", {1: 1, 2: 2, 3: 3})
    site.expect("answers", {1: 2, 2: 4, 3: 6})


def test_it_follows_corrections_and_withdrawals_of_its_origin(site):
    answered(site)
    site.load("frames", {1: 10}, replace=True)
    site.expect("answers", {1: 20, 2: 4, 3: 6})
    site.load("frames", {1: 100}, replace=True)
    site.expect("answers", {2: 4, 3: 6})
    site.client.withdraw(f"{site.name}/frames", PAST + 3 * SECOND, PAST + 3 * SECOND, backfill=True)
    site.expect("answers", {2: 4})
    assert site.value("answers") == 4


def test_it_follows_branches_that_are_repeated_after_its_timeout(site):
    answered(site)
    time.sleep(2.5)
    site.load("scale", {2: 5}, replace=True)
    site.expect("answers", {1: 2, 2: 20, 3: 6})
    site.load("scale", {2: 7}, replace=True)
    site.expect("answers", {1: 2, 2: -1, 3: 6})
    site.load("scale", {2: 3}, replace=True)
    site.expect("answers", {1: 2, 2: 12, 3: 6})
    assert (site.value("answers"), site.status("decide")["parked"]) == (6, 0)


@pytest.mark.deep
def test_its_state_sees_each_origin_once(site):
    answered(site, counts=True)
    site.load("scale", {2: 5}, replace=True)
    site.await_counter("decide", "outdated_runs")
    assert site.read("answers") == [(1, 2), (2, 4), (3, 6)]
