"""Readings come in any order and are corrected. Once the store is quiet, each result equals that of the final readings."""

import os
import random
import time

import pytest
from delivery_kit import pool
from harness import Cluster
from results_kit import Site

STAGES = {
    "calibrate": """
@on_prefix("SITE/raw/")
def calibrate(reading, context):
    if reading.decode() % 5 != 0:
        context.put("SITE/scale", reading.decode() * 2)
""",
    "weigh": """
@on_prefix("SITE/tags/")
def weigh(tag, context):
    if scale := context.get("SITE/scale", event_time=tag.event_time):
        context.put("SITE/weights", scale.decode() + tag.decode())
""",
    "alarm": """
@on_prefix("SITE/weights")
def alarm(weight, context):
    context.put("SITE/alarms/" + ("high" if weight.decode() > 100 else "low"), weight.decode())
""",
    "total": """
@on_window("SITE/alarms/high", size=20, step=10)
def total(window, context):
    context.put("SITE/totals", sum(each.decode() for each in window.versions()), event_time=window.start_ns)
""",
}
SECONDS = range(20, 70)


def expected(readings):
    scale = {second: 2 * value for second, value in readings["raw/scale"].items() if value % 5 != 0}
    tags = [each for key in ("tags/a", "tags/b") for each in readings[key].items()]
    weights = [(second, scale[max(known)] + value) for second, value in tags if (known := [each for each in scale if each <= second])]
    high = [each for each in weights if each[1] > 100]
    starts = {second // 10 * 10 - back for second, _ in high for back in (0, 10)}
    totals = [(start, sum(value for second, value in high if start <= second < start + 20)) for start in starts]
    return {"scale": list(scale.items()), "weights": weights, "alarms/high": high, "alarms/low": [each for each in weights if each not in high],
            "totals": totals}


def change(site, readings, draw):
    key = draw.choice(list(readings))
    rows = {second: draw.randrange(1, 100) for second in draw.sample(SECONDS, draw.randint(1, 3))}
    site.load(key, rows, replace=any(second in readings[key] for second in rows))
    readings[key] |= rows


def follow(cluster, seed, disturb):
    draw, site = random.Random(seed), Site(cluster, f"m{seed}")
    readings = {"raw/scale": {}, "tags/a": {}, "tags/b": {}}
    pool(cluster, site.name, lateness="1s", shards=2)
    for stage, source in STAGES.items():
        site.install(stage, source, *(("--batch", "4") if draw.random() < 0.3 else ()))
    past = []
    for _ in range(3):
        for _ in range(15):
            change(site, readings, draw)
            time.sleep(draw.choice((0, 0, 0.05, 0.3)))
        disturb(draw)
        for key, results in expected(readings).items():
            site.expect(key, results)
        at = site.client.list(site.name).at_ns
        past.append((at, [(each.key, each.version) for each in site.client.list(site.name, at=at)]))
    for key, results in expected(readings).items():
        for second in SECONDS:
            latest = max((each for each, _ in results if each <= second), default=None)
            assert site.value(key, second) in ([value for each, value in results if each == latest] or [None]), (key, second)
        assert site.value(key) in ([value for _, value in results] or [None]), key
    for at, objects in past:
        assert [(each.key, each.version) for each in site.client.list(site.name, at=at)] == objects
    assert [site.status(stage)["parked"] for stage in STAGES] == [0] * len(STAGES)


@pytest.mark.deep
@pytest.mark.parametrize("seed", map(int, os.environ.get("SLUICE_SEEDS", "1").split()))
def test_results_equal_those_of_the_final_readings(seed):
    with Cluster(nodes=1) as cluster:
        follow(cluster, seed, lambda draw: None)


@pytest.mark.long
@pytest.mark.parametrize("seed", map(int, os.environ.get("SLUICE_SEEDS", "2 3").split()))
def test_they_do_so_under_kills(seed):
    with Cluster() as cluster:
        def kill(draw):
            node = draw.choice(list(cluster.nodes.values()))
            node.kill()
            node.start()
            cluster.wait_ready()
        follow(cluster, seed, kill)
