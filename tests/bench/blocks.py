#!/usr/bin/python3
"""Opens a day of one sensor's blocks of samples in the console, from a blank tab to the painted plot."""

import argparse
import pathlib
import statistics
from site import addsitedir

TESTS = pathlib.Path(__file__).resolve().parents[1]
addsitedir(str(TESTS / "lib"))
addsitedir(str(TESTS / "cluster/operations/console"))

from browser import Browser
from cpu_time import cpu_seconds
from harness import Empty
from plant import put_day_of_blocks

TARGET_S = 1
DAYS = {"short/pump": (1, 1000), "long/pump": (10, 10_000)}  # seconds between blocks, and samples of each
STOPWATCH = """window.opened = new Promise((resolve) => new MutationObserver((_, observer) => {
  if (!document.body?.textContent.includes('minimum and maximum of')) return;
  observer.disconnect();
  const bytes = () => performance.getEntriesByType('resource').filter(({name}) => name.includes('/v1/')).reduce((sum, each) => sum + each.encodedBodySize, 0);
  requestAnimationFrame(() => setTimeout(() => resolve([performance.now() / 1000, bytes() / 1e6])));
}).observe(document, {subtree: true, childList: true}));"""


def measure(page, cluster, place):
    """Seconds, megabytes, and the processor time of node and gateway."""
    pids = [cluster.nodes[1].child.pid, cluster.gateway.child.pid]
    before = cpu_seconds(pids)
    page.open(cluster.http_port, f"{place}&clock=object")
    return *page.run("return opened"), cpu_seconds(pids) - before


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    page = Browser()
    try:
        page.cdp("Page.addScriptToEvaluateOnNewDocument", source=STOPWATCH)
        for key, (every, count) in DAYS.items():
            with Empty(nodes=1) as cluster:
                put_day_of_blocks(cluster.http(), key, every, count)
                for name, place in ("Objects", f"objects?key={key}"), ("Plot", f"plot?line={key}"):
                    seconds, megabytes, store = map(statistics.median, zip(*(measure(page, cluster, place) for _ in range(options.rounds)), strict=True))
                    print(f"{count} samples each {every} s, {name}: {seconds:.2f} s (target {TARGET_S} s{', MISSED' * (seconds > TARGET_S)}), "
                          f"{megabytes:.1f} MB; processor time of node and gateway {store:.2f} s", flush=True)
                page.leave()
    finally:
        page.close()


if __name__ == "__main__":
    main()
