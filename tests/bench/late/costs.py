#!/usr/bin/python3
"""What it costs that every reading counts and results follow. Each row has its target."""

import argparse
import json
import os
import pathlib
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from cpu_time import cpu_seconds
from delivery_kit import pool
from harness import BUILD
from lambda_upload import install_lambda, lambda_status
from syncs import Counted
from waiting import wait_for

import sluice

ROOT = pathlib.Path(__file__).resolve().parents[3]
RELEASE = "d1baca53"
SECOND = 10**9
SYNC_MS = 20
SCORE = """
from sluice_lambda import on_prefix
@on_prefix("farm/in/")
def score(event, context):
    context.put(event.key.replace("/in/", "/out/"), event.value, event_time=event.object_time_ns)
"""
COUNT = """
from sluice_lambda import on_prefix
@on_prefix("farm/in/")
def count(event, context):
    so_far = context.get("count")
    context.put("count", so_far.decode() + 1 if so_far else 1)
"""
TOTAL = """
from sluice_lambda import on_window
@on_window("farm/out/", size=60)
def total(window, context):
    context.put("totals/" + window.key, len(list(window.versions())))
"""
Row = tuple[str, float, str, bool]  # the work, its figure, the target, and whether that is met


def install(cluster: Counted, name: str, source: str) -> None:
    install_lambda(cluster, name, source, load_timeout_ms=60000)


def await_events(cluster: Counted, name: str, events: int) -> None:
    wait_for(lambda: (now := lambda_status(cluster, name))["events"] >= events and now["queued"] == 0, 600, f"{name} does not finish")


def used_cpu(cluster: Counted) -> float:
    return float(cpu_seconds([node.child.pid for node in cluster.nodes.values()], descendants=True))


def past(key: str, count: int) -> list[tuple[str, int, int]]:
    """One reading a second, up to a minute ago."""
    start = time.time_ns() - (count + 60) * SECOND
    return [(key, number, start + number * SECOND) for number in range(count)]


def put_and_wait(client: sluice.Client, key: str, value: int) -> float:
    """The seconds until the result can be read."""
    began = time.monotonic()
    client.put(f"farm/in/{key}", value, event_time=time.time_ns())
    while True:
        try:
            if client.get(f"farm/out/{key}").decode(int) == value:
                return time.monotonic() - began
        except sluice.NotFound:
            pass


def rescoring(events: int) -> list[Row]:
    with Counted() as cluster, sluice.Client(cluster.url) as client:
        install(cluster, "score", SCORE)
        client.put_many(past("farm/in/a", events))
        await_events(cluster, "score", events)
        cluster.disk.set(SYNC_MS)
        before = cluster.syncs()
        cluster.cli("lambda", "set", "score", "--from", "0", "--replace", timeout=600)
        rate = events / (cluster.syncs() - before)
    return [("Rescoring one key, events for each sync", rate, "50", rate >= 50)]


def backlog_rate(source: str, rows: list[tuple[str, int, int]], is_done: Callable[[Counted], bool], **options: int) -> float:
    """The rows for each sync, once the lambda is enabled."""
    with Counted() as cluster, sluice.Client(cluster.url) as client:
        pool(cluster, "farm", lateness="1s", shards=1)
        install_lambda(cluster, "stage", source, load_timeout_ms=60000, **options)
        cluster.cli("lambda", "disable", "stage")
        client.put_many(rows, backfill=True)
        cluster.disk.set(SYNC_MS)
        before = cluster.syncs()
        cluster.cli("lambda", "enable", "stage")
        wait_for(lambda: is_done(cluster), 600, "the results are wrong")
        return float(len(rows) / (cluster.syncs() - before))


def backlogs(events: int) -> list[Row]:
    """Each window has ten readings."""
    readings, summed = past("farm/in/a", events), past("farm/out/a", events)
    window_count = len({at // (10 * SECOND) for _, _, at in summed})
    rates = {
        "A counter by get and put": backlog_rate(COUNT, readings, lambda cluster: cluster.http().get("count").body == b"%d" % events),
        "Batches of 64": backlog_rate(SCORE, readings, lambda cluster: cluster.written("farm/out/") >= events, batch=64),
        "Windows": backlog_rate(TOTAL.replace("size=60", "size=10"), summed, lambda cluster: cluster.written("totals/") >= window_count),
    }
    return [(f"{work}, events for each sync", rate, "50", rate >= 50) for work, rate in rates.items()]


def windows(events: int) -> list[Row]:
    count, seconds = 5000, 10
    with Counted() as cluster, sluice.Client(cluster.url) as client:
        pool(cluster, "farm", lateness="1h", sources=["bridge"])
        install(cluster, "total", TOTAL.replace("size=60", "size=1"))
        client.put_many((f"farm/out/{number}", 1) for number in range(count))
        await_events(cluster, "total", count)
        time.sleep(3)
        before = used_cpu(cluster)
        time.sleep(seconds)
        share = 100 * (used_cpu(cluster) - before) / seconds
    return [("5,000 windows that wait, percent of a core", share, "5", share <= 5)]


def buffer(events: int) -> list[Row]:
    def p99(client: sluice.Client, goes_on: Callable[[int], bool]) -> float:
        waits: list[float] = []
        while goes_on(len(waits)):
            waits.append(put_and_wait(client, "live", time.time_ns()))
            time.sleep(0.01)
        return statistics.quantiles(waits, n=100)[98]

    def deliver(cluster: Counted) -> None:
        with sluice.Client(cluster.url) as sensor:
            sensor.put_many(past("farm/in/offline", 86400))
            wait_for(lambda: all(lambda_status(cluster, name)["queued"] <= 2 for name in ("score", "total")), 600, "the buffer is not processed")

    with Counted() as cluster, sluice.Client(cluster.url) as client:
        pool(cluster, "farm", lateness="5s")
        install(cluster, "score", SCORE)
        install(cluster, "total", TOTAL)
        put_and_wait(client, "offline", -1)
        cluster.disk.set(SYNC_MS)
        alone = p99(client, lambda done: done < 300)
        sender = threading.Thread(target=deliver, args=(cluster,))
        sender.start()
        ratio = p99(client, lambda done: sender.is_alive() or done < 100) / alone
        sender.join()
    return [("p99 of live events while a day's buffer arrives, against that without", ratio, "2", ratio <= 2)]


def ordered_costs(events: int) -> dict[str, float]:
    with Counted() as cluster, sluice.Client(cluster.url) as client:
        install_lambda(cluster, "score", SCORE, load_timeout_ms=60000, isolation="process")
        latency = statistics.median(put_and_wait(client, "a", number) for number in range(500))
        before = used_cpu(cluster)
        for _ in range(events // 100):
            client.put_many((f"farm/in/{number % 10}", number, time.time_ns()) for number in range(1000))
        await_events(cluster, "score", 500 + events // 100 * 1000)
        cpu = used_cpu(cluster) - before
        cluster.nodes[1].kill(15)
        stored = sum(path.stat().st_blocks for path in (cluster.directory / "node1").rglob("*") if "wal" not in path.parts and "lambdas" not in path.parts)
    return {"latency": latency, "CPU": cpu, "bytes on disk": stored}


def order(events: int) -> list[Row]:
    """The builds take turns, each in a process of its own."""
    subprocess.run([ROOT / "scripts/released", "--optimized", RELEASE], check=True, stdout=sys.stderr, env={**os.environ, "BUILD": str(BUILD)})

    def measure(build: pathlib.Path) -> dict[str, float]:
        command = [sys.executable, __file__, "--events", str(events), "--ordered-costs"]
        return dict(json.loads(subprocess.check_output(command, env={**os.environ, "SLUICE_BUILD": str(build)})))

    rounds = [(measure(BUILD), measure(BUILD / f"released-optimized-{RELEASE}/build")) for _ in range(3)]
    ratios = {name: statistics.median(ours[name] / theirs[name] for ours, theirs in rounds) for name in rounds[0][0]}
    return [(f"Readings in order through one stage: {name}, against 0.7.0", ratio, "1.1", ratio <= 1.1) for name, ratio in ratios.items()]


ROWS = {each.__name__: each for each in (rescoring, backlogs, windows, buffer, order)}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", nargs="+", choices=ROWS, default=list(ROWS))
    parser.add_argument("--events", type=int, default=20_000)
    parser.add_argument("--ordered-costs", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.ordered_costs:
        print(json.dumps(ordered_costs(options.events)))
        return
    print("| Work | Figure | Target |\n|---|---|---|")
    for name in options.rows:
        for work, figure, target, is_met in ROWS[name](options.events):
            print(f"| {work} | {figure:.3g}{'' if is_met else ' (miss)'} | {target} |", flush=True)


if __name__ == "__main__":
    main()
