#!/usr/bin/env python3
"""Measures how old a slow model's results are, with the orders "key" and "latest", on three nodes.

    SLUICE_BUILD=build tests/bench/latest.py [SECONDS]

A camera puts 30 frames a second, and each run takes 100 ms. A result's age is the time from the start of its frame's
put until a watcher has the result. Commit timestamps would not do: they jump ahead when a shard changes leaders. The
target for "latest" is less than two run times.
"""

import pathlib
import statistics
import subprocess
import sys
import threading
import time
from collections.abc import Iterable
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import Cluster
from sluice_cli import start_cli

RUN_S = 0.1
FRAMES_PER_S = 30
MODEL = f"""
import time
from sluice_lambda import on_key

@on_key("cam/a")
def run(event, context):
    time.sleep({RUN_S})
    context.put(f"seen/{{int(bytes(event.value[:20]))}}", b"")
"""


def note_ages(lines: Iterable[bytes], ages: list[float]) -> None:
    for line in lines:
        ages.append((time.monotonic_ns() - int(line.partition(b"seen/")[2].split()[0])) / 1e9 / RUN_S)


def measure(order: str, size: int, seconds: float) -> None:
    with Cluster() as cluster:
        client = cluster.http()
        client.call("PUT", "/v1/pools/cam", '{"kind": "volatile", "shards": 1}', Content_Type="application/json")
        model = cluster.directory / "model.py"
        model.write_text(MODEL)
        cluster.cli("lambda", "put", model, "--order", order)
        cluster.wait_for(lambda: client.call("GET", "/v1/lambdas/model").json["state"] == "active", 60, "the model is not loaded")
        ages: list[float] = []
        with start_cli("watch", "seen/", "--from", "-1m", url=cluster.url, stdout=subprocess.PIPE) as watcher:
            reader = threading.Thread(target=note_ages, args=(watcher.stdout, ages))
            reader.start()
            started, frames, frame = time.monotonic(), 0, bytearray(size)
            while time.monotonic() < started + seconds:
                time.sleep(max(0.0, started + frames / FRAMES_PER_S - time.monotonic()))
                frame[:20] = b"%20d" % time.monotonic_ns()
                frames += client.put("cam/a", frame).status < 300
            watcher.terminate()
            reader.join()
        print(f"{order:<8} {size:>9} {frames:>7} {len(ages):>8} {statistics.median(ages):>11.2f} {max(ages):>8.2f}", flush=True)


def main() -> None:
    print("order        bytes  frames  results  median age  maximum (in run times)")
    for order, size in ("key", 100_000), ("latest", 100_000), ("latest", 1280 * 720 * 3):
        measure(order, size, float(sys.argv[1]) if len(sys.argv) > 1 else 10)


if __name__ == "__main__":
    main()
