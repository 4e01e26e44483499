"""When a reading arrives late or is corrected, its results follow without a command."""

import time

import pytest
from delivery_kit import pool
from harness import Cluster
from results_kit import PAST, SECOND, Site

import sluice

WEIGH = """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    if scale := context.get("SITE/scale", event_time=tag.event_time):
        context.put("SITE/weights", scale.decode())
"""
ALARM = """
@on_prefix("SITE/weights")
def alarm(weight, context):
    if weight.decode() > OPTIONS.get("limit", 100):
        context.put("SITE/alarms", weight.decode() * OPTIONS.get("factor", 1))
"""
SHOW = """
@on_prefix("SITE/alarms")
def show(alarm, context):
    context.put("SITE/shown", alarm.decode() + 1)
"""
TOTAL = """
@on_window("SITE/weights", size=10)
def total(window, context):
    context.put("SITE/totals", sum(each.decode() for each in window.versions()), event_time=window.start_ns)
"""
COUNT = """
@on_prefix("SITE/weights")
def count(weight, context):
    seen = context.get("SITE/count")
    context.put("SITE/count", seen.decode() + 1 if seen else 1)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--lambda-caps", "network=yes")) as running:
        yield running


@pytest.fixture
def site(cluster, request):
    return Site(cluster, f"s{request.node.function.__code__.co_firstlineno}")


def weighed(site, scale, tags):
    site.install("weigh", WEIGH)
    site.load("scale", scale)
    site.load("tags/gate", dict.fromkeys(tags, 1))
    site.await_events("weigh", len(tags))


def test_a_join_follows_a_late_reading_a_correction_and_a_withdrawal(site):
    weighed(site, {0: 10, 20: 30}, (5, 15, 25))
    before = site.client.list(site.name).at_ns
    site.load("scale", {12: 20})
    site.expect("weights", {5: 10, 15: 20, 25: 30})
    assert (site.value("weights"), site.value("weights", 17), site.status("weigh")["events"]) == (30, 20, 4)
    site.load("scale", {20: 31}, replace=True)
    site.expect("weights", {5: 10, 15: 20, 25: 31})
    site.client.withdraw(f"{site.name}/scale", PAST, PAST)
    site.expect("weights", {15: 20, 25: 31})
    assert (site.value("weights"), site.value("weights", 7)) == (31, None)
    assert [each.decode() for each in site.client.history(f"{site.name}/weights", end=before, values=True)] == [10, 10, 30]
    revised = next(each for each in site.versions("weights") if each.value == b"20")
    assert int(site.client.cause(revised.key, version=revised.version)["event"]["object_time_ns"]) == PAST + 15 * SECOND


def test_an_equal_result_makes_no_version(site):
    weighed(site, {0: 10, 20: 30}, (5, 25))
    site.load("scale", {3: 10})
    site.await_events("weigh", 3)
    assert len(site.versions("weights")) == 2


def test_a_run_whose_reads_are_the_same_keeps_its_result(site):
    site.install("weigh", """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    context.get("SITE/scales/" + tag.key[-1], event_time=tag.event_time)
    context.put("SITE/weights/" + tag.key[-1], random.getrandbits(60))
""")
    for gate in "ab":
        site.load(f"scales/{gate}", {0: 1, 9: 1})
        site.load(f"tags/{gate}", {5: 1})
    site.await_events("weigh", 2)
    site.load("scales/b", {4: 2})
    site.await_events("weigh", 4)
    assert [len(site.versions(f"weights/{gate}")) for gate in "ab"] == [1, 2]


def test_a_result_that_is_no_longer_written_is_retracted_through_all_stages(site):
    site.install("show", SHOW)
    site.install("alarm", ALARM)
    weighed(site, {0: 200, 10: 300, 30: 0}, (5, 25))
    site.expect("shown", {5: 201, 25: 301})
    site.load("scale", {20: 50})
    site.expect("shown", {5: 201})
    assert (site.read("alarms"), site.value("alarms"), site.value("alarms", 27), site.value("shown")) == ([(5, 200)], 200, 200, 201)
    site.load("scale", {3: 50})
    site.expect("shown", {})
    assert (site.read("alarms"), site.value("alarms"), site.value("shown", 27)) == ([], None, None)
    site.load("scale", {22: 400})
    site.expect("shown", {25: 401})
    assert (site.value("alarms"), site.value("shown"), [site.status(stage)["parked"] for stage in ("alarm", "show")]) == (400, 401, [0, 0])


def test_other_results_with_the_same_key_and_time_stay(site):
    site.install("alarm", ALARM.replace('"SITE/weights"', '"SITE/weights/"'))
    for gate, weight in ("a", 101), ("b", 102), ("c", 103):
        site.load(f"weights/{gate}", {5: weight})
    site.load("alarms", {5: 7})
    site.expect("alarms", [(5, 7), (5, 101), (5, 102), (5, 103)])
    site.load("weights/a", {5: 111}, replace=True)
    site.load("weights/b", {5: 0}, replace=True)
    site.expect("alarms", [(5, 7), (5, 103), (5, 111)])
    site.load("weights/a", {5: 0}, replace=True)
    site.load("weights/c", {5: 0}, replace=True)
    site.expect("alarms", {5: 7})
    assert (site.value("alarms"), site.value("alarms", 5)) == (7, 7)


def test_a_window_follows_and_an_emptied_one_loses_its_result(site):
    pool(site.cluster, site.name, lateness="100ms")
    site.install("total", TOTAL.replace("size=10", "size=0.2").replace("SITE/weights", "SITE/alarms"))
    site.install("alarm", ALARM)
    key, start = f"{site.name}/weights", (time.time_ns() // SECOND + 1) * SECOND

    def totals(*wanted):
        def found():
            return [each.decode() for each in site.client.history(prefix=f"{site.name}/totals", values=True) if "sluice/superseded" not in each.labels]
        site.cluster.wait_for(lambda: site.value("totals") == (wanted or (None,))[-1] and found()[:1] in ([], list(wanted)), 30, f"not {wanted}")

    site.client.put(key, 200, event_time=start + 1)
    totals(200)
    site.client.put_many([(key, 300, start)], backfill=True)
    totals(500)
    site.client.put_many([(key, 1, start), (key, 1, start + 1)], backfill=True, replace=True)
    site.cluster.wait_for(lambda: site.value("totals") is None, 30, "the window keeps its result")
    assert site.read("totals") == []


def test_a_backfill_replaces_the_results_that_it_writes_again(site):
    site.install("show", SHOW)
    site.install("alarm", ALARM)
    for weight in 110, 120, 130:
        site.client.put(f"{site.name}/weights", weight)
    site.await_events("show", 3)
    site.install("alarm", ALARM, "--from", "0", factor=2)
    site.await_events("show", 6)
    assert [[value for _, value in site.read(key)] for key in ("alarms", "shown")] == [[220, 240, 260], [221, 241, 261]]
    assert (site.value("alarms"), site.value("shown")) == (260, 261)


def test_a_backfill_in_batches_does_so_too_and_a_join_keeps_its_late_readings(site):
    weighed(site, {0: 10, 20: 30}, (5, 15, 25))
    site.load("scale", {12: 20})
    site.expect("weights", {5: 10, 15: 20, 25: 30})
    site.install("weigh", WEIGH.replace("decode()", "decode() + 1"), "--from", "0", "--batch", "8")
    site.expect("weights", {5: 11, 15: 21, 25: 31})


def test_state_sees_each_event_once_and_the_network_no_revision(site):
    site.install("count", COUNT)
    site.install("alarm", ALARM, "--network", limit=0)
    weighed(site, {0: 10, 20: 30}, (5, 15))
    site.await_events("count", 2)
    site.load("scale", {12: 20})
    site.await_counter("count", "outdated_runs")
    site.await_counter("alarm", "withheld_revisions")
    assert (site.value("count"), site.read("alarms")) == (2, [(5, 10), (15, 10)])


def test_a_lambda_that_reads_its_own_results_does_not_repeat_for_them(site):
    site.install("weigh", """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    before, scale = (context.get(key, event_time=tag.event_time) for key in ("SITE/weights", "SITE/scale"))
    context.put("SITE/weights", (before.decode() if before else 0) + scale.decode())
""")
    site.load("scale", {0: 10, 20: 30})
    site.load("tags/gate", {5: 1})
    site.expect("weights", {5: 10})
    site.load("scale", {3: 20})
    site.expect("weights", {5: 20})
    site.load("scale", {4: 25})
    site.expect("weights", {5: 25})
    assert site.await_events("weigh", 3)["events"] == 3


def test_the_nearest_reading_and_a_range_follow_too(site):
    site.install("weigh", """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    context.put("SITE/weights", context.nearest("SITE/scale", tag.event_time, timedelta(seconds=9)).decode())
    earlier = context.range("SITE/scale", tag.object_time_ns - 20 * 10**9, tag.object_time_ns, clock="event")
    context.put("SITE/sums", sum(each.decode() for each in earlier))
""")
    site.load("scale", {1: 1, 12: 2, 20: 4, 40: 8})
    site.load("tags/gate", {24: 1})
    site.expect("sums", {24: 6})
    site.load("scale", {25: 16})
    site.expect("weights", {24: 16})
    site.load("scale", {6: 32})
    site.expect("sums", {24: 38})


@pytest.mark.deep
def test_a_repeat_keeps_a_pinned_model_also_after_a_later_backfill(site):
    source = 'factor = resource("SITE/model")(lambda load: int(bytes(load.value)))\n' + WEIGH.replace("decode()", "decode() * factor.get(context)")
    site.client.put(f"{site.name}/model", b"1")
    site.install("weigh", source)
    site.load("scale", {0: 10, 20: 30})
    site.load("tags/gate", {5: 1})
    site.await_events("weigh", 1)
    site.client.put(f"{site.name}/model", b"2")
    site.cluster.cli("lambda", "set", f"{site.name}-weigh", "--from", "0", "--to", "now", "--pin", f"{site.name}/model")
    site.expect("weights", {5: 20})
    site.client.put(f"{site.name}/model", b"3")
    site.cluster.cli("lambda", "set", f"{site.name}-weigh", "--from", "now")
    site.load("scale", {3: 15})
    site.expect("weights", {5: 30})


SWITCH = """
@on_prefix("SITE/raw")
def switch(reading, context):
    if reading.decode() > 100:
        context.put("SITE/alarm", reading.decode())
    elif reading.decode() < 50:
        context.remove("SITE/alarm")
"""


def test_a_delete_has_its_events_time_and_is_taken_back_with_it(site):
    site.install("switch", SWITCH)
    site.load("raw", {1: 101, 2: 0, 3: 103})
    site.await_events("switch", 3)
    assert [site.value("alarm", second) for second in (1, 2, 3)] == [101, None, 103]
    assert site.client.get(f"{site.name}/alarm", event_time=time.time_ns()).decode() == 103
    site.load("raw", {2: 70}, replace=True)
    site.cluster.wait_for(lambda: site.value("alarm", 2) == 101, 30, "the delete stays")


def test_a_delete_hides_a_value_with_a_later_time(site):
    site.install("switch", SWITCH)
    site.client.put(f"{site.name}/alarm", 1)
    site.load("raw", {2: 0})
    site.await_events("switch", 1)
    with pytest.raises(sluice.NotFound):
        site.client.get(f"{site.name}/alarm", event_time=time.time_ns())


def test_a_join_follows_for_events_whose_clock_is_ahead(site):
    ahead = (time.time_ns() - PAST) // SECOND + 600
    weighed(site, {0: 10}, (ahead,))
    site.load("scale", {ahead - 1: 20})
    site.expect("weights", {ahead: 20})


def test_one_of_several_results_is_retracted_and_comes_back(site):
    site.install("split", """
@on_prefix("SITE/raw")
def split(reading, context):
    for part in range(reading.decode()):
        context.put(f"SITE/parts/{part}", reading.decode())
""")
    for parts in 3, 2, 1, 3:
        site.load("raw", {1: parts}, replace=True)
        for part in range(3):
            site.expect(f"parts/{part}", {1: parts} if part < parts else {})


def test_a_delete_hides_the_result_of_a_sensor_whose_clock_is_ahead(site):
    site.install("switch", SWITCH.replace("    if reading", "    time.sleep(0.3)\n    if reading", 1), "--order", "shard")
    now = time.time_ns()
    site.client.put(f"{site.name}/raw", 101, event_time=now)
    site.client.put(f"{site.name}/raw", 0, event_time=now - SECOND, if_match="*")
    site.await_events("switch", 2)
    assert site.value("alarm") is site.value("alarm", (now - PAST) // SECOND + 1) is None


def test_a_correction_of_two_readings_at_one_time_retracts_the_results_of_both(site):
    site.install("sort", """
@on_prefix("SITE/raw")
def sort(reading, context):
    context.put("SITE/" + ("high" if reading.decode() > 10 else "low"), reading.decode())
""")
    for value in 99, 1:
        site.client.put(f"{site.name}/raw", value, event_time=PAST + SECOND)
    site.await_events("sort", 2)
    site.load("raw", {1: 2}, replace=True)
    site.expect("low", {1: 2})
    site.expect("high", {})


def test_a_handlers_own_counter_does_not_mark_its_results_as_outdated(site):
    site.install("counts", '@on_prefix("SITE/in")\ndef run(event, context):\n    context.count("outdated_runs")\n    context.put("SITE/out", 1)\n')
    site.load("in", {1: 1})
    site.cluster.wait_for(lambda: site.status("counts").get("outputs"), 30, "the map does not get the outputs")
    assert site.status("counts")["counters"]["outdated_runs"] == 1 and "results_outdated" not in site.status("counts")


def test_a_later_stage_reads_the_side_result_of_its_own_delayed_origin(site):
    site.install("stages", """
@on_prefix("SITE/frames")
def detect(frame, context):
    context.put("SITE/boxes", frame.decode())
    context.put("SITE/ready", 0)

@on_prefix("SITE/ready")
def count(ready, context):
    context.put("SITE/counts", context.get("SITE/boxes").decode())
""", "--cut", "origin")
    site.load("frames", {9: 90})
    site.expect("counts", {9: 90})
    site.load("frames", {1: 10})
    site.expect("counts", {1: 10, 9: 90})


@pytest.mark.parametrize("waits", [False, True])
@pytest.mark.long_variants("True")
@pytest.mark.deep
def test_a_window_follows_another_key_that_it_reads(site, waits):
    site.name += "w" * waits
    pool(site.cluster, site.name, lateness="100ms")
    site.install("cost", """
@on_window("SITE/power/", size=0.5)
def cost(window, context):
    price = context.get("SITE/price", event_time=window.start_ns)
    context.put("SITE/cost", price.decode() * sum(each.decode() for each in window.versions()), event_time=window.start_ns)
""", *(["--wait-for", f"{site.name}/price"] if waits else []))
    site.load("price", {0: 2, 15: 3})
    site.load("power/pump", {5: 10, 10: 20, 20: 30})
    site.expect("cost", {5: 20, 10: 40, 20: 90})
    site.load("price", {8: 5})
    site.expect("cost", {5: 20, 10: 100, 20: 90})
    site.client.withdraw(f"{site.name}/price", PAST + 15 * SECOND, PAST + 15 * SECOND)
    site.expect("cost", {5: 20, 10: 100, 20: 150})
    assert "results_outdated" not in site.status("cost")


def test_a_result_with_a_time_of_its_own_follows(site):
    site.install("peak", """
@on_prefix("SITE/blocks")
def peak(block, context):
    samples = block.decode()
    context.put("SITE/peaks", max(samples), event_time=block.event_time + timedelta(seconds=samples.index(max(samples)) - 1))
""")
    site.load("blocks", {10: [1, 2, 9, 3], 20: [7, 1, 1, 1]})
    site.expect("peaks", {11: 9, 19: 7})
    site.load("blocks", {10: [1, 2, 2, 3]}, replace=True)
    site.expect("peaks", {12: 3, 19: 7})
    site.client.withdraw(f"{site.name}/blocks", PAST + 20 * SECOND, PAST + 20 * SECOND)
    site.expect("peaks", {12: 3})
    site.cluster.wait_for(lambda: site.value("peaks") == 3, 30)


LEAVE = """
@on_prefix("SITE/present/")
def leave(animal, context):
    if animal.deleted and (scale := context.get("SITE/scale", event_time=animal.event_time)):
        context.put("SITE/weights", scale.decode())
"""


@pytest.mark.deep
def test_a_join_whose_event_is_a_delete_follows(site):
    site.install("leave", LEAVE, "--deletes")
    site.load("scale", {0: 10})
    site.client.put(f"{site.name}/present/bella", 1)
    site.client.delete(f"{site.name}/present/bella")
    site.cluster.wait_for(lambda: site.value("weights") == 10, 30, "the delete has no result")
    site.load("scale", {5: 20})
    site.cluster.wait_for(lambda: [value for _, value in site.read("weights")] == [20], 30, "the result stays", show=lambda: site.read("weights"))
    assert site.value("weights") == 20
