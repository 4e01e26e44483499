"""A fan-in's answer follows its inputs."""

import time

import pytest
from harness import Cluster
from results_kit import PAST, SECOND, Site

ANSWERED_TIMEOUT_S = 3
BRANCH = """
@on_prefix("SITE/frames")
def branch(frame, context):
    time.sleep(OPTIONS.get("pause", 0))
    scale = context.get("SITE/scale", event_time=frame.event_time)
    if frame.decode() < 100 and scale.decode() != OPTIONS.get("blind"):
        context.put("SITE/" + OPTIONS["side"], frame.decode() * scale.decode())
"""
DECIDE = """
from sluice_lambda import on_all
@on_all(["SITE/left", "SITE/right"], timeout=OPTIONS.get("timeout", 1))
def decide(inputs, context):
    if OPTIONS.get("counts"):
        context.state.put("seen", str(int(context.state.get("seen") or 0) + 1).encode())
    context.put("SITE/answers", sum(each.decode() for each in inputs if each) if inputs.complete else -1)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--lambda-caps", "network=yes")) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    return Site(cluster, f"f{request.node.function.__code__.co_firstlineno}")


def install(site, *options, pause=0, **config):
    """The left branch writes nothing while the scale shows 7."""
    site.install("left", BRANCH, side="left", blind=7)
    site.install("right", BRANCH.replace("* scale.decode()", "* scale.decode()" * (pause == 0)), side="right", pause=pause)
    site.install("decide", DECIDE, *options, **config)
    site.load("scale", {0: 1, 2: 1, 3: 1, 5: 7})


def answered(site, *options, **config):
    install(site, *options, **{"timeout": ANSWERED_TIMEOUT_S} | config)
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
    time.sleep(ANSWERED_TIMEOUT_S + 0.2)
    site.load("scale", {2: 5}, replace=True)
    site.expect("answers", {1: 2, 2: 20, 3: 6})
    site.load("scale", {2: 7}, replace=True)
    site.expect("answers", {1: 2, 2: -1, 3: 6})
    site.load("scale", {2: 3}, replace=True)
    site.expect("answers", {1: 2, 2: 12, 3: 6})
    assert (site.value("answers"), site.status("decide")["parked"]) == (6, 0)


LIST = """
@on_prefix("SITE/frames")
def detect(frame, context):
    context.put("SITE/lists", ["left", "right"])
"""
ANSWER = """
from sluice_lambda import on_results
@on_results("SITE/lists", "SITE/parts/", timeout=OPTIONS["timeout"])
def answer(results, context):
    context.put("SITE/answers", -1 if results.missing else sum(each.decode() for each in results.values()))
"""


@pytest.mark.deep
@pytest.mark.parametrize("timeout", [ANSWERED_TIMEOUT_S, 3600])
def test_the_answer_to_a_list_follows_its_results(cluster, timeout):
    site = Site(cluster, f"listed{timeout}")
    site.install("detect", LIST)
    site.install("left", BRANCH, side="parts/left", blind=7)
    site.install("right", BRANCH, side="parts/right")
    site.install("answer", ANSWER, timeout=timeout)
    site.load("scale", {0: 1, 2: 1, 3: 1})
    site.load("frames", {1: 1, 2: 2, 3: 3})
    site.expect("answers", {1: 2, 2: 4, 3: 6})
    time.sleep((timeout + 0.2) * (timeout == ANSWERED_TIMEOUT_S))
    for scale, answer in (5, 20), (7, -1), (3, 12):
        site.load("scale", {2: scale}, replace=True)
        site.expect("answers", {1: 2, 2: answer, 3: 6})
    assert site.value("answers") == 6 and "results_outdated" not in site.status("answer")


SEGMENT = """
@on_prefix("SITE/segments")
def detect(segment, context):
    for frame, value in enumerate(segment.decode()):
        time_ns = segment.object_time_ns + frame * 10**9
        context.put("SITE/lists", [f"{frame}"], event_time=time_ns)
        context.put(f"SITE/crops/{frame}", value, event_time=time_ns)
"""
SCORE = """
@on_prefix("SITE/crops/")
def score(crop, context):
    scale = context.get("SITE/scale", event_time=crop.event_time)
    context.put(crop.key.replace("crops", "parts"), crop.decode() * scale.decode())
"""
ALARM = """
from sluice_lambda import on_results
@on_results("SITE/lists", "SITE/parts/", timeout=3600)
def alarm(results, context):
    for each in results.values():
        if each.decode() >= 10:
            context.put("SITE/alarms", each.decode())
"""


@pytest.mark.deep
def test_each_list_of_an_origin_has_its_own_answer(site):
    for name, code in ("detect", SEGMENT), ("score", SCORE), ("alarm", ALARM):
        site.install(name, code)
    site.load("scale", {0: 1, 2: 1, 3: 1})
    site.load("segments", {1: [10, 20, 3]})
    site.expect("alarms", {1: 10, 2: 20})
    site.load("scale", {2: 0, 3: 5}, replace=True)
    site.expect("alarms", {1: 10, 3: 15})
    site.load("segments", {1: [1, 20, 4]}, replace=True)
    site.expect("alarms", {3: 20})
    site.load("segments", {1: [12]}, replace=True)
    site.expect("alarms", {1: 12})
    assert site.value("alarms") == 12 and "results_outdated" not in site.status("alarm")


@pytest.mark.deep
def test_its_state_sees_each_origin_once(site):
    answered(site, counts=True)
    site.load("scale", {2: 5}, replace=True)
    site.await_counter("decide", "outdated_runs")
    assert site.read("answers") == [(1, 2), (2, 4), (3, 6)]


@pytest.mark.deep
def test_it_answers_once_if_a_branch_is_revised_while_the_other_runs(site):
    install(site, pause=2, timeout=8)
    site.load("frames", {2: 2})
    site.expect("left", {2: 2})
    site.load("scale", {2: 5}, replace=True)
    site.expect("answers", {2: 12})


@pytest.mark.deep
def test_it_takes_an_input_that_only_a_repeat_writes(site):
    install(site, pause=0.001)
    site.load("frames", {5: 2})
    site.expect("answers", {5: -1})
    site.load("scale", {5: 3}, replace=True)
    site.expect("answers", {5: 8})


@pytest.mark.deep
def test_an_origin_that_is_withdrawn_gets_no_timeout(site):
    install(site, timeout=2)
    site.load("frames", {5: 1, 6: 1})
    site.expect("right", {5: 7, 6: 7})
    site.client.withdraw(f"{site.name}/frames", PAST + 5 * SECOND, PAST + 5 * SECOND, backfill=True)
    site.expect("answers", {6: -1})


@pytest.mark.deep
def test_with_network_it_is_not_called_again(site):
    install(site, "--network", pause=0.001, timeout=10)
    site.load("frames", {2: 2})
    site.expect("answers", {2: 4})
    site.load("scale", {2: 7}, replace=True)
    site.await_counter("decide", "withheld_revisions")
    time.sleep(0.5)
    assert site.read("answers") == [(2, 4)]
