"""A run that Sluice repeats by itself leaves state, clients' values and unrelated results alone."""

import time

import pytest
from harness import Cluster
from results_kit import PAST, SECOND, Site

WEIGH = """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    scale = context.get("SITE/scale", event_time=tag.event_time)
    if scale and scale.decode():
        context.put("SITE/weights", scale.decode())
"""
MAXIMUM = """
@on_prefix("SITE/weights")
def maximum(weight, context):
    known = context.get("SITE/maximum")
    if not known or weight.decode() > known.decode():
        context.put("SITE/maximum", weight.decode())
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    return Site(cluster, f"s{request.node.function.__code__.co_firstlineno}")


def put(site, key, value, second=None):
    site.client.put(f"{site.name}/{key}", value, event_time=None if second is None else PAST + second * SECOND)


def test_a_repeat_neither_deletes_nor_displaces_what_a_client_has_written_since(site):
    site.install("weigh", WEIGH + '    context.remove("SITE/request")\n')
    put(site, "request", 1)
    put(site, "tags/gate", 1, 5)
    site.await_events("weigh", 1)
    assert site.value("request") is None
    put(site, "request", 2)
    put(site, "weights", 777)
    put(site, "scale", 10, 3)
    site.await_events("weigh", 2)
    assert (site.value("request"), site.value("weights"), site.value("weights", 5)) == (2, 777, 10)


def test_a_correction_retracts_no_result_that_came_from_state(site):
    site.install("edge", """
@on_prefix("SITE/weights")
def edge(weight, context):
    if context.state.get("heavy") is None:
        context.put("SITE/alarm", 1)
        context.state.put("heavy", "1")
""")
    site.install("maximum", MAXIMUM)
    for second, value in (5, 10), (15, 100), (25, 50):
        put(site, "weights", value, second)
    site.load("weights", {5: 11, 15: 99}, replace=True)
    for stage in "edge", "maximum":
        site.await_events(stage, 5)
    assert (site.value("alarm"), site.value("maximum")) == (1, 100)


@pytest.mark.deep
def test_a_result_that_is_retracted_and_comes_back_counts_once(site):
    site.install("weigh", WEIGH)
    site.install("count", """
@on_prefix("SITE/weights")
def count(weight, context):
    seen = context.get("SITE/count")
    context.put("SITE/count", seen.decode() + 1 if seen else 1)
""")
    site.install("copy", '@on_prefix("SITE/weights")\ndef copy(weight, context):\n    context.put("SITE/copies", weight.decode())\n')
    site.load("scale", {0: 200, 10: 300})
    for second in 5, 15:
        put(site, "tags/gate", 1, second)
    site.await_events("count", 2)
    for second, value in enumerate((0, 200, 0, 201), 1):
        put(site, "scale", value, second)
        site.expect("copies", {5: value, 15: 300} if value else {15: 300})
        site.await_events("count", 2 + second)
        assert site.value("count") == 2
    assert site.status("count")["counters"]["outdated_runs"] > 0


@pytest.mark.deep
def test_a_result_that_becomes_current_again_keeps_its_alarm_under_a_new_setting(site):
    site.install("weigh", WEIGH)
    site.install("alarm", """
@on_prefix("SITE/weights")
def alarm(weight, context):
    if weight.decode() > context.get("SITE/limit").decode():
        context.put("SITE/alarms", weight.decode())
""")
    put(site, "limit", 100)
    put(site, "scale", 200, 0)
    for second in 5, 15:
        put(site, "tags/gate", 1, second)
    site.expect("alarms", {5: 200, 15: 200})
    put(site, "limit", 1000)
    put(site, "scale", 0, 12)
    site.await_events("alarm", 4)
    assert site.read("alarms") == [(5, 200)]


@pytest.mark.deep
@pytest.mark.parametrize("pens, result", [(40, "weight"), (1, "scale_at_tag")])
def test_a_join_follows_clients_although_the_names_of_its_results_overlap(cluster, pens, result):
    site = Site(cluster, f"pens{pens}")
    site.install("weigh", """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    pen = "SITE/pens/" + tag.key.rpartition("/")[2]
    context.put(f"{pen}/{OPTIONS['result']}", context.get(pen + "/scale", event_time=tag.event_time).decode())
""", result=result)
    for pen in range(pens):
        put(site, f"pens/{pen}/scale", 1, 0)
        put(site, f"tags/{pen}", 1, 5)
    site.await_events("weigh", pens)
    for second in 2, 3:
        put(site, "pens/0/scale", second, second)
        site.expect(f"pens/0/{result}", {5: second})


@pytest.mark.deep
@pytest.mark.parametrize("pens", [1, 40])
def test_it_follows_an_earlier_stage_there_and_not_a_later_one(cluster, pens):
    site = Site(cluster, f"mixed{pens}")
    source = """
from sluice_lambda import on_glob
@on_glob("SITE/pens/*/" + OPTIONS["reads"])
def run(event, context):
    pen = event.key.rpartition("/")[0]
    joined = [context.get(f"{pen}/{name}", event_time=event.event_time) for name in OPTIONS.get("joins", [])]
    context.put(f"{pen}/{OPTIONS['writes']}", [joined[0].decode()[0] if joined else event.decode(), random.random()])
"""
    site.install("calibrate", source, reads="raw", writes="scale")
    site.install("weigh", source, reads="tag", joins=["scale", "shown"], writes="weight")
    site.install("show", source, reads="weight", writes="shown")
    site.client.put_many([(f"{site.name}/pens/{pen}/raw", 1, PAST) for pen in range(pens)])
    site.await_events("calibrate", pens)
    site.client.put_many([(f"{site.name}/pens/{pen}/tag", 1, PAST + 5 * SECOND) for pen in range(pens)])
    site.await_events("show", pens)
    put(site, "pens/0/raw", 2, 2)
    cluster.wait_for(lambda: site.value("pens/0/shown")[0][0] == 2, 30, "the join does not follow")
    time.sleep(1)  # Endless repeats would have written several more by then.
    assert len(site.versions("pens/0/weight")) == 2


@pytest.mark.deep
def test_it_does_not_follow_its_own_results_there(site):
    site.install("weigh", """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    context.put("SITE/pens/keys", [len(context.list("SITE/pens/", event_time=tag.event_time)), random.random()])
""")
    put(site, "tags/gate", 1, 5)
    site.await_events("weigh", 1)
    put(site, "pens/scale", 1, 0)
    site.await_events("weigh", 2)
    time.sleep(1.5)  # Endless repeats would have written several more by then.
    assert len(site.versions("pens/keys")) <= 3


def test_puts_and_deletes_keep_their_order_if_the_events_have_no_time(site):
    site.install("alarm", """
@on_prefix("SITE/weights")
def alarm(weight, context):
    context.put("SITE/alarm", 1) if weight.decode() > 100 else context.remove("SITE/alarm")
""")
    cli = site.cluster.cli
    cli("lambda", "disable", f"{site.name}-alarm")
    for value in 200, 0, 200:
        put(site, "weights", value)
    cli("lambda", "enable", f"{site.name}-alarm")
    site.await_events("alarm", 3)
    assert [each.version for each in site.client.history(f"{site.name}/alarm", clock="event")] == [1, 2, 3]


@pytest.mark.deep
def test_new_watches_do_not_get_old_events_for_a_late_reading(site):
    site.install("weigh", WEIGH)
    put(site, "scale", 200, 0)
    put(site, "tags/gate", 1, 5)
    put(site, "other/gate", 1, 6)
    site.expect("weights", {5: 200})
    site.install("weigh", WEIGH.replace("SITE/tags/", "SITE/other/"))
    put(site, "other/gate", 1, 7)
    site.expect("weights", {5: 200, 7: 200})
    put(site, "scale", 300, 1)
    site.expect("weights", {5: 200, 7: 300})


def weighed(site, scale, tags):
    site.install("weigh", WEIGH)
    site.load("scale", scale)
    for second in tags:
        put(site, "tags/gate", 1, second)
    site.await_events("weigh", len(tags))


def test_a_range_in_commit_order_has_neither_revised_nor_retracted_results(site):
    site.install("report", """
@on_prefix("SITE/tick")
def report(tick, context):
    context.put("SITE/report", [each.decode() for each in context.range("SITE/weights")])
""")
    weighed(site, {0: 100, 10: 200, 20: 300}, (5, 15, 25))
    site.load("scale", {3: 0, 22: 301})
    site.expect("weights", {15: 200, 25: 301})
    put(site, "tick", 1)
    site.await_events("report", 1)
    assert site.value("report") == [200, 301]


@pytest.mark.deep
def test_a_comparison_with_the_previous_version_keeps_its_alarm_and_passes_a_retraction(site):
    site.install("rise", """
@on_prefix("SITE/weights")
def rise(weight, context):
    before = context.get(weight.key, version=weight.version - 1) if weight.version > 1 else None
    if before and weight.decode() - before.decode() > 50:
        context.put("SITE/alarms", weight.decode())
""")
    weighed(site, {0: 100, 10: 200}, (5, 15))
    site.expect("alarms", {15: 200})
    site.load("weights", {15: 201}, replace=True)
    site.await_events("rise", 3)
    put(site, "scale", 0, 3)
    site.await_events("rise", 4)
    put(site, "tags/gate", 1, 25)
    status = site.await_events("rise", 5)
    assert (site.read("alarms"), status["parked"], status["failures"]) == ([(15, 200)], 0, 0)


@pytest.mark.deep
def test_a_repeat_does_not_undo_the_correction_of_a_result(site):
    weighed(site, {0: 999}, (5,))
    site.load("weights", {5: 640}, replace=True)
    put(site, "scale", 998, 2)
    site.await_counter("weigh", "outdated_runs")
    assert site.read("weights") == [(5, 640)]


@pytest.mark.deep
def test_a_repeat_does_not_bring_back_an_expired_result(site):
    site.cluster.cli("pool", "put", f"{site.name}/out", "--shards", "1", "--ttl", "1s", "--history-age", "1s")
    site.install("weigh", WEIGH.replace("SITE/weights", "SITE/out/weights"))
    put(site, "scale", 100, 0)
    put(site, "tags/gate", 1, 5)
    site.await_events("weigh", 1)
    site.cluster.wait_for(lambda: site.cluster.http().get(f"{site.name}/out/weights", "?version=1").status != 200, 60, "the result stays")
    put(site, "scale", 101, 2)
    site.await_counter("weigh", "outdated_runs")
    assert site.value("out/weights") is None


@pytest.mark.deep
def test_a_revised_result_sets_no_timer(site):
    site.install("watchdog", """
from sluice_lambda import on_timer

@on_prefix("SITE/weights")
def heard(weight, context):
    context.set_timer("silent", 0.1)
    context.put("SITE/copies", weight.decode())

@on_timer("silent")
def silent(tick, context):
    context.put("SITE/silent", 1)
""")
    weighed(site, {0: 100}, (5,))
    site.cluster.wait_for(lambda: site.value("silent"), 30, "the timer does not fire")
    put(site, "scale", 101, 2)
    site.expect("copies", {5: 101})
    time.sleep(1)  # The timer would have fired by then.
    assert len(site.versions("silent")) == 1
