#!/usr/bin/python3
"""The time from opening the console until it lists the events of one day of four cameras, on a node that has just
restarted. SQLite groups the same JSON by camera, label and half minute, in this process and without a browser."""

import argparse
import datetime
import json
import pathlib
import random
import signal
import sqlite3
import statistics
import time
import zoneinfo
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
# The labels at a second of the day, and a camera's events. Its first result also has a fox, which the console finds last.
SHAPES = {
    "quiet": (lambda second: [], 1),
    "visits": (lambda second: ["person"] * (second % 600 < 60), 145),
    "crowded": (lambda second: ["person", "person", "car"], 3),
}
TARGET_S = 2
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


def fill(cluster, database, labels_at, count):
    chance, http = random.Random(1), cluster.http()
    database.execute("create table results (camera, time, result, primary key (camera, time)) without rowid")
    for first in range(0, count, 2500):
        rows = [(camera, START + row * DAY_S * SECOND // count, result_of(labels_at(row * DAY_S // count) + ["fox"] * (row == 0), chance))
                for row in range(first, min(first + 2500, count)) for camera in CAMERAS]
        database.executemany("insert into results values (?, ?, ?)", rows)
        lines = (f'{{"key":"found/{camera}","object_time":"{at}","labels":{{"frame":"cams/{camera}"}},"value":{result}}}\n' for camera, at, result in rows)
        answer = http.call("POST", "/v1/bulk", "".join(lines), Content_Type="application/x-ndjson", Sluice_Timeout="60s")
        assert answer.status == 200, answer.body
    database.commit()
    video = encode(cluster.directory / "video.mp4", frames=25, size=(640, 360), group=25)
    for camera in CAMERAS:
        record(cluster, video, f"cams/{camera}", "--start", START)


def measure(page, cluster, database, label, events):
    node = cluster.nodes[1]
    node.kill(signal.SIGTERM)
    node.start()
    cluster.wait_ready(120)
    started = time.process_time()
    assert database.execute(QUERY, [label]).fetchall()
    peer, before = time.process_time() - started, cpu_seconds([node.child.pid])
    page.open(cluster.http_port, f"cameras?day=2025-05-01&label={label}")
    times = page.run("while (!times.all) await new Promise((resolve) => setTimeout(resolve, 100)); return times")
    used = cpu_seconds([node.child.pid]) - before
    assert page.texts("#found") == [f"{events * len(CAMERAS)} events"], page.texts("#events")
    page.leave()
    return times["first"], times["all"], used, peer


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
                    rounds = [measure(page, cluster, database, label, 1 if label else events) for _ in range(options.rounds)]
                    first, whole, used, peer = map(statistics.median, zip(*rounds, strict=True))
                    print(f"{shape}, {'a rare label' if label else 'all labels'}: first events {first:.2f} s (target {TARGET_S} s{', MISSED' * (first > TARGET_S)}), "
                          f"all {whole:.2f} s; processor time of the node {used:.2f} s, of SQLite {peer:.2f} s, ratio {used / peer:.2f}", flush=True)
                database.close()
    finally:
        page.close()


if __name__ == "__main__":
    main()
