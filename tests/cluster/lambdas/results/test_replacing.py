"""`--replace` leaves no hole, and shares syncs."""

import pytest
from delivery_kit import wait_status
from harness import Cluster
from results_kit import PAST, SECOND, Site
from syncs import Counted

SCORE = """
@on_prefix("SITE/raw/")
def score(event, context):
    time.sleep(OPTIONS.get("pause", 0))
    assert event.decode() != OPTIONS.get("fails")
    if event.decode() != OPTIONS.get("drops"):
        context.put("SITE/scores", event.decode() * OPTIONS.get("factor", 1), event_time=event.object_time_ns + OPTIONS.get("shift", 0))
"""
REPLACE = ("--from", "0", "--replace")


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    return Site(cluster, f"r{request.node.function.__code__.co_firstlineno}")


def scored(site, count, **config):
    site.install("score", SCORE, **config)
    site.load("raw/a", {n: n for n in range(1, count + 1)})
    site.await_events("score", count)


def test_each_event_has_one_result_at_every_moment(site):
    scored(site, 10)
    site.install("score", SCORE, *REPLACE, "--no-wait", factor=100, pause=0.1)
    seen = set()
    while not site.status("score")["backfill"]["finished"]:
        results = site.read("scores")
        assert [second for second, _ in results] == list(range(1, 11))
        seen.add(sum(value >= 100 for _, value in results))
    assert seen - {0, 10}, "no moment of the backfill was seen"
    assert site.read("scores") == [(n, 100 * n) for n in range(1, 11)]


def test_a_failed_run_keeps_its_result_anywhere_in_the_history(site):
    scored(site, 4)
    site.install("score", SCORE, *REPLACE, factor=10, fails=2, drops=4)
    assert (site.read("scores"), site.value("scores")) == ([(1, 10), (2, 2), (3, 30)], 30)


def test_only_the_stale_one_of_two_results_at_one_time_goes_and_can_come_back(site):
    scored(site, 1)
    site.load("raw/b", {1: 5})
    site.await_events("score", 2)
    site.install("score", SCORE, *REPLACE, drops=5)
    assert site.read("scores") == [(1, 1)]
    site.install("score", SCORE, *REPLACE)
    assert site.read("scores") == [(1, 1), (1, 5)]


def test_results_with_other_times_go_however_many_lie_between_the_new_ones(site):
    scored(site, 200, shift=10**9 // 2)
    site.install("score", SCORE, *REPLACE, factor=2)
    assert site.read("scores") == [(n, 2 * n) for n in range(1, 201)]


def test_a_clients_correction_of_a_result_stays(site):
    scored(site, 3)
    site.load("scores", {2: 77}, replace=True)
    site.install("score", SCORE, *REPLACE, factor=10)
    assert site.read("scores") == [(1, 10), (2, 77), (3, 30)]


@pytest.mark.deep
def test_corrections_and_withdrawals_during_it_count(site):
    scored(site, 20)
    site.install("score", SCORE, *REPLACE, "--no-wait", factor=10, pause=0.1)
    site.cluster.wait_for(lambda: site.read("scores")[0] == (1, 10), 30, "the backfill does not run")
    site.load("raw/a", {18: 50}, replace=True)
    site.client.withdraw(f"{site.name}/raw/a", *[site.versions("raw/a")[18].object_time_ns] * 2, backfill=True)
    wait_status(site.cluster, f"{site.name}-score", lambda now: now["backfill"]["finished"] and now["queued"] == 0)
    assert site.read("scores") == [(n, 500 if n == 18 else 10 * n) for n in range(1, 21) if n != 19]


@pytest.mark.deep
def test_revisions_and_retractions_share_syncs():
    events = 600
    with Counted() as cluster:
        site = Site(cluster, "slow")
        scored(site, events)
        cluster.disk.set(100)
        before = cluster.syncs()
        site.install("score", SCORE, *REPLACE, factor=2)
        replaced = cluster.syncs()
        site.client.withdraw("slow/raw/a", PAST + 2 * SECOND, PAST + events * SECOND, backfill=True)
        site.expect("scores", {1: 2})
        assert replaced - before < events / 5
        assert cluster.syncs() - replaced < events / 5


def test_the_replay_of_a_failed_run_retracts_what_it_no_longer_writes(site):
    scored(site, 2)
    site.install("score", SCORE, *REPLACE, fails=1)
    site.install("score", SCORE, drops=1)
    site.cluster.cli("lambda", "replay", f"{site.name}-score")
    site.expect("scores", {2: 2})


def test_a_result_does_not_count_against_its_own_condition(site):
    source = SCORE.replace('OPTIONS.get("shift", 0))', 'OPTIONS.get("shift", 0), if_absent=True)')
    site.install("score", source)
    site.load("raw/a", {1: 1, 2: 2})
    site.await_events("score", 2)
    site.install("score", source, *REPLACE, factor=10)
    assert (site.read("scores"), site.value("scores")) == ([(1, 10)], 10)
