"""The results of withdrawn readings go by themselves."""

import pytest
from delivery_kit import pool, wait_status
from harness import Cluster, Empty
from results_kit import PAST, SECOND, Site

DOUBLE = """
@on_prefix("SITE/raw/")
def double(event, context):
    time.sleep(OPTIONS.get("pause", 0))
    for copy in range(OPTIONS.get("copies", 1)):
        context.put(f"SITE/doubled/{copy}", event.decode() * 2)
"""
PLUS = """
@on_prefix("SITE/doubled/0")
def plus(event, context):
    context.put("SITE/plus", event.decode() + 1)
"""
TOTAL = """
@on_window("SITE/SOURCE", size=OPTIONS.get("size", 10))
def total(window, context):
    context.put("SITE/totals", sum(each.decode() for each in window.versions()), event_time=window.start_ns)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--lambda-caps", "network=yes")) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    return Site(cluster, f"w{abs(hash(request.node.name))}")


def withdraw(site, first, last, key="raw/a"):
    site.client.withdraw(f"{site.name}/{key}", PAST + first * SECOND, PAST + last * SECOND, backfill=True)


def test_all_stages_follow_and_earlier_reads_stay(site):
    pool(site.cluster, site.name, lateness="1s")
    site.install("double", DOUBLE)
    site.install("plus", PLUS)
    site.install("total", TOTAL.replace("SOURCE", "plus"))
    site.load("raw/a", {1: 1, 2: 2, 11: 3, 21: 4})
    site.load("raw/b", {2: 50})
    site.expect("totals", {0: 109, 10: 7, 20: 9})
    before = site.client.list(site.name).at_ns

    withdraw(site, 2, 11)
    site.expect("plus", [(1, 3), (2, 101), (21, 9)])
    site.expect("totals", {0: 104, 20: 9})
    withdraw(site, 21, 21)
    site.expect("totals", {0: 104})
    assert (site.value("plus"), site.value("totals")) == (101, 104)
    assert site.client.get(f"{site.name}/totals", at=before).decode() == 9

    site.load("raw/a", {11: 3})
    site.expect("plus", [(1, 3), (2, 101), (11, 7)])
    assert [site.status(stage)["refused"] for stage in ("double", "plus", "total")] == [0, 0, 0]


@pytest.mark.parametrize("options", [(), ("--order", "free"), ("--order", "latest"), ("--batch", "4"), ("--network",)], ids=str)
def test_they_go_under_every_option(site, options):
    site.install("double", DOUBLE, *options)
    for second in 1, 2, 3:
        site.client.put(f"{site.name}/raw/a", second, event_time=PAST + second * SECOND)
        site.expect("doubled/0", {each: 2 * each for each in range(1, second + 1)})
    withdraw(site, 1, 2)
    site.client.put(f"{site.name}/raw/a", 4, event_time=PAST + 4 * SECOND)
    site.expect("doubled/0", {3: 6, 4: 8})


@pytest.mark.parametrize("order", ["key", "free"])
def test_so_do_those_of_events_that_were_still_waiting(site, order):
    site.install("double", DOUBLE, "--order", order, pause=0.1)
    site.load("raw/a", {n: n for n in range(1, 7)})
    withdraw(site, 4, 5)
    site.await_events("double", 7)
    assert site.read("doubled/0") == [(n, 2 * n) for n in (1, 2, 3, 6)]


def test_a_range_may_have_more_results_than_a_run_can_write(site):
    site.install("double", DOUBLE, copies=5)
    site.load("raw/a", {n: n for n in range(300)})
    site.await_events("double", 300)
    withdraw(site, 1, 298)
    for copy in range(5):
        site.expect(f"doubled/{copy}", {0: 0, 299: 598})


@pytest.mark.deep
def test_a_range_may_have_more_windows_than_a_run_can_open(site):
    pool(site.cluster, site.name, lateness="1s")
    site.install("total", TOTAL.replace("SOURCE", "raw/"), size=2)
    site.load("raw/a", dict.fromkeys(range(600), 1))
    site.expect("totals", dict.fromkeys(range(0, 600, 2), 2))
    withdraw(site, 1, 598)
    site.expect("totals", {0: 1, 598: 1})


def test_a_total_stays_and_is_counted_as_outdated(site):
    site.install("count", """
@on_prefix("SITE/raw/")
def count(event, context):
    so_far = context.get("SITE/count")
    context.put("SITE/count", (so_far.decode() if so_far else 0) + 1)
""")
    site.load("raw/a", {1: 1, 2: 2, 3: 3})
    site.await_events("count", 3)
    withdraw(site, 2, 2)
    site.await_counter("count", "outdated_runs")
    assert site.value("count") == 3


@pytest.mark.deep
def test_a_long_withdrawal_continues_after_a_kill():
    with Cluster(nodes=1) as cluster:
        site = Site(cluster, "killed")
        site.install("double", DOUBLE)
        site.install("plus", PLUS)
        site.load("raw/a", {n: n for n in range(1000)})
        site.await_events("plus", 1000)
        withdraw(site, 1, 998)
        cluster.wait_for(lambda: site.value("doubled/0", 1) == 0, 60, "no result is taken back")
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        site.expect("plus", {0: 1, 999: 1999})


def test_a_result_goes_although_a_later_withdrawn_reading_had_deleted_its_key(site):
    site.install("switch", """
@on_prefix("SITE/raw/")
def switch(event, context):
    context.put("SITE/alarm", event.decode()) if event.decode() else context.remove("SITE/alarm")
""")
    site.load("raw/a", {1: 1, 2: 2, 3: 0, 4: 4})
    site.await_events("switch", 4)
    withdraw(site, 2, 3)
    site.expect("alarm", {1: 1, 4: 4})
    site.cluster.wait_for(lambda: site.value("alarm", 3) == 1, 30, "the delete stays")


@pytest.mark.parametrize("is_corrected", [False, True])
def test_a_parked_event_that_no_longer_counts_does_not_run(site, is_corrected):
    site.install("double", DOUBLE.replace("time.sleep(OPTIONS.get(\"pause\", 0))", "assert event.decode() != 999"))
    site.load("raw/a", {1: 1, 2: 999})
    wait_status(site.cluster, f"{site.name}-double", lambda now: now["parked"] == 1)
    site.load("raw/a", {2: 2}, replace=True) if is_corrected else withdraw(site, 2, 2)
    site.install("double", DOUBLE)
    site.cluster.cli("lambda", "replay", f"{site.name}-double")
    wait_status(site.cluster, f"{site.name}-double", lambda now: now["parked"] == 0 and now["queued"] == 0)
    assert site.read("doubled/0") == [(1, 2), (2, 4)][:1 + is_corrected]


def test_the_end_of_a_withdrawal_hides_no_later_import(site):
    site.install("copy", """
@on_prefix("SITE/raw/")
def copy(event, context):
    context.remove("SITE/copy") if event.deleted else context.put("SITE/copy", event.decode())
""", "--deletes")
    site.load("raw/a", {1: 1, 5: 5})
    site.await_events("copy", 2)
    withdraw(site, 1, 5)
    site.await_events("copy", 4)
    site.load("raw/a", {2: 2, 3: 3})
    site.expect("copy", {2: 2, 3: 3})
    assert site.value("copy") == site.value("copy", 9) == 3


@pytest.mark.long
def test_the_results_in_a_restored_copy_are_counted_as_outdated(tmp_path):
    with Cluster(nodes=1) as cluster:
        site = Site(cluster, "copied")
        site.install("double", DOUBLE)
        site.load("raw/a", {1: 1, 2: 2, 3: 3})
        site.await_events("double", 3)
        cluster.cli("backup", "--history", "--no-mirrors", tmp_path / "copy")
    with Empty(nodes=1) as cluster:
        cluster.cli("restore", tmp_path / "copy")
        site = Site(cluster, "copied")
        withdraw(site, 2, 2)
        site.await_counter("double", "outdated_runs")
