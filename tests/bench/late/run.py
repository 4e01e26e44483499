#!/usr/bin/python3
"""The time from a late reading until a join, its next stage and a window are right.

The targets: under a second, and at most twice the processor time among the most events as among the fewest."""

import argparse
import pathlib
import statistics
import sys
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from cpu_time import cpu_seconds
from delivery_kit import pool
from lambda_upload import install_lambda, lambda_status
from syncs import Counted
from waiting import wait_for

import sluice

SECOND = 10**9
TAGS_A_SECOND = 10
WINDOW_S = 10
HEAD = "from sluice_lambda import on_key, on_window\n"
STAGES = {
    "weigh": """
@on_key("farm/tag")
def weigh(tag, context):
    context.put("farm/weight", context.get("farm/scale", event_time=tag.event_time).decode())
""",
    "grams": """
@on_key("farm/weight")
def grams(weight, context):
    context.put("farm/grams", 1000 * weight.decode())
""",
    "total": f"""
@on_window("farm/grams", size={WINDOW_S})
def total(window, context):
    context.put("farm/total", sum(each.decode() for each in window.versions()), event_time=window.start_ns)
""",
}


def total_at(client: sluice.Client, start_ns: int) -> object:
    try:
        found = client.get("farm/total", event_time=start_ns)
    except sluice.NotFound:
        return None
    return found.decode() if found.object_time_ns == start_ns else None


def make_history(cluster: Counted, client: sluice.Client, events: int) -> list[int]:
    """Returns the starts of the windows."""
    end = time.time_ns() // (WINDOW_S * SECOND) * WINDOW_S * SECOND - WINDOW_S * SECOND
    start = end - events // (TAGS_A_SECOND * WINDOW_S) * WINDOW_S * SECOND
    pool(cluster, "farm", lateness="1s")
    client.put_many((("farm/scale", 1, at) for at in range(start, end, SECOND)), backfill=True)
    for name, source in STAGES.items():
        install_lambda(cluster, name, HEAD + source, load_timeout_ms=60000)
    client.put_many((("farm/tag", 0, at) for at in range(start, end, SECOND // TAGS_A_SECOND)), backfill=True)
    starts = list(range(start, end, WINDOW_S * SECOND))
    wait_for(lambda: total_at(client, starts[-1]) == 1000 * TAGS_A_SECOND * WINDOW_S
             and all(lambda_status(cluster, name)["queued"] == 0 for name in STAGES), 60 + events / 100, "the history is not processed")
    return starts


def measure(nodes: int, sync_ms: int, events: int, rounds: int) -> tuple[float, float]:
    """The medians, in milliseconds. Each late reading changes the last tag of one window."""
    with Counted(nodes) as cluster, sluice.Client(cluster.url) as client:
        starts = make_history(cluster, client, events)
        cluster.disk.set(sync_ms)
        first = max(0, len(starts) - 3600 // WINDOW_S)
        pids = [node.child.pid for node in cluster.nodes.values()]
        waits, costs = [], []
        for start in starts[first:first + rounds]:
            time.sleep(1)
            began, used = time.monotonic(), cpu_seconds(pids, descendants=True)
            client.put_many([("farm/scale", 2, start + WINDOW_S * SECOND - SECOND // TAGS_A_SECOND)], backfill=True)
            while total_at(client, start) != 1000 * (TAGS_A_SECOND * WINDOW_S + 1):
                if time.monotonic() > began + 60:
                    sys.exit("the results do not follow")
                time.sleep(0.01)
            waits.append(time.monotonic() - began)
            costs.append(cpu_seconds(pids, descendants=True) - used)
        return 1000 * statistics.median(waits), 1000 * statistics.median(costs)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--sync-ms", type=int, nargs="+", default=[0, 20], help="added to each sync")
    parser.add_argument("--events", type=int, nargs="+", default=[10_000, 1_000_000])
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    print("| Events | Added to each sync | Until right | Processor time |\n|---|---|---|---|")
    for sync_ms in options.sync_ms:
        least = None
        for events in sorted(options.events):
            wait, cost = measure(options.nodes, sync_ms, events, options.rounds)
            least = least or cost
            print(f"| {events:,} | {sync_ms} ms | {wait:.0f} ms{' (miss)' * (wait >= 1000)} | {cost:.0f} ms{' (miss)' * (cost > 2 * least)} |", flush=True)


if __name__ == "__main__":
    main()
