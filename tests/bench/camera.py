#!/usr/bin/env python3
"""Checks that one raw 1080p camera runs through three isolated Python stages with no frame skipped and flat memory.

    SLUICE_BUILD=build tests/bench/camera.py [--seconds N] [--fps N] [--frame-bytes N] [--count N] [--nodes N]

Memory is the proportional set size of the nodes and their lambda processes. It is flat if its median in the last third
of the run is at most 10% and 16 MiB above that in the middle third.

Exit status 1: a put was refused, a frame was skipped or lost, the camera fell behind its rate, or memory grew.
"""

import argparse
import collections
import contextlib
import pathlib
import statistics
import sys
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import Busy, Cluster
from lambda_upload import install_lambda
from procfs import children_of
from stream_kit import HAND_ON, MIB, figures, lambda_status, make_pool

STAGES = ("first", "second", "third")
RATE_MIN = 0.98

LAST = """
from sluice_lambda import on_prefix

@on_prefix("cam/2/")
def last(event, context):
    context.put("cam/seen", bytes(event.value[:8]), "application/octet-stream")
"""


def memory_bytes(cluster: Cluster) -> int:
    total = 0
    for node in cluster.nodes.values():
        for pid in [node.child.pid, *children_of(node.child.pid)]:
            with contextlib.suppress(OSError, IndexError):  # a lambda's process may exit, or hide its mappings
                total += int(pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text().split("Pss:")[1].split()[0]) * 1024
    return total


def film(cluster: Cluster, frames: int, fps: float, size: int) -> tuple[collections.Counter[int], float, float]:
    """Returns how often each HTTP status came, the longest put in seconds, and the rate that was reached."""
    client, frame = cluster.http(), bytearray(size)
    statuses: collections.Counter[int] = collections.Counter()
    began, longest = time.monotonic(), 0.0
    for number in range(frames):
        time.sleep(max(0.0, began + number / fps - time.monotonic()))
        frame[:8] = number.to_bytes(8, "big")
        sent = time.monotonic()
        statuses[client.put("cam/0/frame", frame).status] += 1
        longest = max(longest, time.monotonic() - sent)
    return statuses, longest, frames / (time.monotonic() - began)


def frames_seen(cluster: Cluster) -> int:
    return int(cluster.http().get("cam/seen").headers["Sluice-Version"] or 0)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--fps", type=float, default=30)
    parser.add_argument("--frame-bytes", type=int, default=1920 * 1080 * 3)
    parser.add_argument("--count", type=int, default=30, help="versions that the pool keeps")
    parser.add_argument("--nodes", type=int, default=1)
    arguments = parser.parse_args()
    frames = int(arguments.seconds * arguments.fps)
    with Cluster(nodes=arguments.nodes) as cluster:
        make_pool(cluster, "cam", kind="volatile", shards=1, retention={"count": arguments.count})
        for number, name in enumerate(STAGES[:2]):
            install_lambda(cluster, name, HAND_ON.format(source=f"cam/{number}/", target=f"cam/{number + 1}/frame"), isolation="process")
        install_lambda(cluster, STAGES[2], LAST, isolation="process")
        memory: list[int] = []
        volatile: list[int] = []

        def sample(_: None) -> None:
            while not sampler.stopping.wait(arguments.seconds / 30):
                memory.append(memory_bytes(cluster))
                volatile.append(max(figures(cluster, "volatile_bytes")))

        sampler = Busy(sample, [None])
        with sampler:
            statuses, longest, rate = film(cluster, frames, arguments.fps, arguments.frame_bytes)
        with contextlib.suppress(AssertionError):
            cluster.wait_for(lambda: frames_seen(cluster) >= frames, 10, "frames are missing")
        seen, skipped = frames_seen(cluster), [int(lambda_status(cluster, name)["skipped"]) for name in STAGES]
    third = len(memory) // 3
    middle, last = statistics.median(memory[third:2 * third]), statistics.median(memory[2 * third:])
    refused = {status: count for status, count in statuses.items() if status not in (200, 201)}
    print(f"{frames} frames of {arguments.frame_bytes} bytes at {rate:.1f} fps; longest put {longest * 1000:.0f} ms; refused: {refused or 'none'}")
    print(f"{seen} reached the end; skipped by each stage: {skipped}")
    print(f"memory: {middle / MIB:.0f} MiB in the middle third, {last / MIB:.0f} MiB in the last, at most {max(memory) / MIB:.0f} MiB; "
          f"volatile pools at most {max(volatile) / MIB:.0f} MiB")
    return int(bool(refused or any(skipped) or seen != frames or rate < RATE_MIN * arguments.fps or last > 1.1 * middle + 16 * MIB))


if __name__ == "__main__":
    sys.exit(main())
