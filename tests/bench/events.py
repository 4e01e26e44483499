#!/usr/bin/python3
"""The time from opening the console until it lists the events of one day of four cameras, on a node that has just
restarted. SQLite groups the same JSON by camera, label and half minute, in this process and without a browser."""

import argparse
import base64
import datetime
import functools
import itertools
import json
import pathlib
import random
import signal
import sqlite3
import statistics
import time
import zoneinfo
from concurrent.futures import ThreadPoolExecutor
from site import addsitedir

TESTS = pathlib.Path(__file__).resolve().parents[1]
for folder in "lib", "bench/lib", "cluster/operations/console":
    addsitedir(str(TESTS / folder))

from browser import ZONE, Browser
from cpu_time import cpu_seconds
from harness import Cluster
from video import encode, record

CAMERAS, DAY_S, SECOND = ("north", "east", "south", "west"), 86_400, 10**9
START = int(datetime.datetime(2025, 5, 1, tzinfo=zoneinfo.ZoneInfo(ZONE)).timestamp()) * SECOND
# The labels at a second of the day, and a camera's events. The last result before 18:00 also has a fox, which the
# console finds last.
SHAPES = {
    "quiet": (lambda second: [], 1),
    "visits": (lambda second: ["person"] * (second % 600 < 60), 145),
    "crowded": (lambda second: ["person", "person", "car"], 3),
}
TARGET_S = 2
DISTINCT = 10_007  # results, which repeat too far apart for compression to notice
STOPWATCH = """
window.times = {};
new MutationObserver(() => {
  if (document.querySelector('.event')) times.first ??= performance.now() / 1000;
  if (/event/.test(document.querySelector('#found')?.textContent)) times.all ??= performance.now() / 1000;
}).observe(document, {subtree: true, childList: true, characterData: true});
"""
QUERY = """select camera, box.value ->> 'label' as label, min(time), max(time), max(box.value ->> 'score') from results, json_each(result) as box
           where ?1 = '' or label = ?1 group by camera, label, time / 30000000000"""


def result_of(labels, chance):
    """As the tutorial's detector writes it, with all digits."""
    return json.dumps([{"label": label, "score": chance.uniform(0.9, 1), "box": sorted(chance.uniform(0, 360) for _ in range(4))} for label in labels],
                      separators=(",", ":"))


@functools.cache
def results_of(*labels):
    """An endless supply of a result and its base64."""
    chance = random.Random(1)
    results = (result_of(labels, chance) for _ in range(DISTINCT))
    return itertools.cycle((each, base64.b64encode(each.encode()).decode()) for each in results)


def fill(cluster, database, labels_at, count):
    http = cluster.http()
    database.execute("create table results (camera, time, result, primary key (camera, time)) without rowid")
    with ThreadPoolExecutor(1) as sender:
        for first in range(0, count, 2500):
            moments = [(START + row * DAY_S * SECOND // count, results_of(*labels_at(row * DAY_S // count), *["fox"] * (row == count * 3 // 4 - 1)))
                       for row in range(first, min(first + 2500, count))]
            rows = [(camera, at, *next(results)) for at, results in moments for camera in CAMERAS]
            lines = "".join(f'{{"key":"found/{camera}","object_time":"{at}","labels":{{"frame":"cams/{camera}"}},'
                            f'"content_type":"application/json","data":"{data}"}}\n' for camera, at, _, data in rows)
            sent = sender.submit(http.call, "POST", "/v1/bulk", lines, Content_Type="application/x-ndjson", Sluice_Timeout="60s")
            database.executemany("insert into results values (?, ?, ?)", (row[:3] for row in rows))
            assert sent.result().status == 200, sent.result().body
    database.commit()
    video = encode(cluster.directory / "video.mp4", frames=25, size=(640, 360), group=25)
    for camera in CAMERAS:
        record(cluster, video, f"cams/{camera}", "--start", START)


def measure_sqlite(database, label):
    started = time.process_time()
    assert database.execute(QUERY, [label]).fetchall()
    return time.process_time() - started


def measure(page, cluster, label, events):
    node = cluster.nodes[1]
    node.kill(signal.SIGTERM)
    node.start()
    cluster.wait_ready(120)
    before = cpu_seconds([node.child.pid])
    page.open(cluster.http_port, f"cameras?day=2025-05-01&label={label}")
    times = page.run("while (!times.all) await new Promise((resolve) => setTimeout(resolve, 100)); return times")
    used = cpu_seconds([node.child.pid]) - before
    assert page.texts("#found") == [f"{events * len(CAMERAS)} events"], page.texts("#events")
    page.leave()
    return times["first"], times["all"], used


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--results", type=int, default=1_000_000, help="at least 20,000")
    parser.add_argument("--shapes", nargs="+", choices=SHAPES, default=list(SHAPES))
    options = parser.parse_args()
    page = Browser()
    try:
        page.cdp("Page.addScriptToEvaluateOnNewDocument", source=STOPWATCH)
        for shape in options.shapes:
            labels_at, events = SHAPES[shape]
            with Cluster(nodes=1) as cluster:
                database = sqlite3.connect(cluster.directory / "results.sqlite")
                fill(cluster, database, labels_at, options.results // len(CAMERAS))
                for label in ["", "fox"][:events]:
                    rounds = [measure(page, cluster, label, 1 if label else events) for _ in range(options.rounds)]
                    first, whole, used = map(statistics.median, zip(*rounds, strict=True))
                    peer = measure_sqlite(database, label)
                    print(f"{shape}, {'a rare label' if label else 'all labels'}: first events {first:.2f} s (target {TARGET_S} s{', MISSED' * (first > TARGET_S)}), "
                          f"all {whole:.2f} s; processor time of the node {used:.2f} s, of SQLite {peer:.2f} s, ratio {used / peer:.2f}", flush=True)
                database.close()
    finally:
        page.close()


if __name__ == "__main__":
    main()
