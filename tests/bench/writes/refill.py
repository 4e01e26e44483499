"""Rows about refilling one of three nodes after its disk was emptied."""

import functools
import json
import os
import pathlib
import shutil
import subprocess
import time
from collections.abc import Iterator

import servers
from servers import MIB, PREFIX, Sluice, wait_for
from table import Line, Options, Row, alternate

NODE = 3
PART_S = 0.25
LOAD_S_MAX = 8


def data(ours: Sluice, node: int) -> pathlib.Path:
    return pathlib.Path(ours.cluster.directory, f"node{node}")


def evict(ours: Sluice) -> None:
    """A large node has next to none of its data in the kernel's cache."""
    for path in ours.cluster.directory.glob("node*/*/*"):
        try:
            with path.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        except (FileNotFoundError, IsADirectoryError):
            continue


def is_refilled(ours: Sluice) -> bool:
    status = ours.cluster.status()
    node = status["nodes"][NODE - 1]
    return bool(node["reachable"] and not node["rebuilding"] and all(shard["state"] == "ok" for shard in status["shards"]))


def empty(ours: Sluice) -> None:
    ours.cluster.nodes[NODE].kill()
    shutil.rmtree(data(ours, NODE))
    wait_for(lambda: all(shard["leader"] not in (0, NODE) for shard in ours.cluster.status()["shards"]), 30, "a shard has no leader")
    evict(ours)


def start(ours: Sluice) -> None:
    ours.pids[NODE - 1] = ours.cluster.nodes[NODE].start().child.pid


def refill_seconds(ours: Sluice) -> float:
    """From the start of the process until it votes in all shards."""
    empty(ours)
    began = time.monotonic()
    start(ours)
    wait_for(lambda: is_refilled(ours), 600, "the node is not refilled", interval=0.05)
    seconds = time.monotonic() - began
    ours.settle()
    return seconds


def copy_seconds(ours: Sluice) -> float:
    target = ours.cluster.directory / "copy"
    evict(ours)
    began = time.monotonic()
    subprocess.run(["cp", "-a", "--reflink=never", data(ours, 1), target], check=True)
    subprocess.run(["sync", target, *target.rglob("*")], check=True)
    seconds = time.monotonic() - began
    shutil.rmtree(target)
    return seconds


def rate_during_refill(ours: Sluice, load: dict[str, object], notes: list[str]) -> float:
    empty(ours)
    start(ours)
    wait_for(lambda: ours.cluster.status()["nodes"][NODE - 1]["reachable"], 30, "the node does not start", interval=0.02)
    rates, speed = [], 0
    with subprocess.Popen(ours.command(**load, seconds=LOAD_S_MAX, every=PART_S), stdout=subprocess.PIPE, text=True) as writers:
        try:
            for _, line in zip(range(int(LOAD_S_MAX / PART_S)), writers.stdout or (), strict=False):
                rates.append(json.loads(line)["rate"])
                speed = ours.cluster.status()["nodes"][NODE - 1].get("refill", {}).get("bytes_per_second", speed)
                if is_refilled(ours):
                    break
        finally:
            writers.kill()
    notes.append(f"The refill ran at {speed / MIB:.0f} MiB/s, and {'ended' if is_refilled(ours) else 'was still running'} after {len(rates) * PART_S:.1f} s")
    return float(sum(rates) / len(rates))


def refill(options: Options, what: str, size: int, count: int, depth: int, at_most: float | None) -> Iterator[Line]:
    count = int(count * options.seconds)
    with servers.sluice(options) as ours:
        ours.pool(PREFIX, kind="persistent")
        load: dict[str, object] = {"bytes": size, "depth": depth}
        ours.fill(**load, count=count)
        times = alternate(options.rounds, {"refill": lambda: refill_seconds(ours), "copy": lambda: copy_seconds(ours)})
        yield Line(f"Refill of {count:,} {what}, idle, against `cp` and `sync`", times["refill"], times["copy"], " s", at_most=at_most)
        notes: list[str] = []
        before = ours.load(**load, seconds=LOAD_S_MAX / 2)["rate"]
        during = rate_during_refill(ours, load, notes)
        yield Line(f"Puts of such {what.split()[0]} at full speed, during a refill against before", [during], [before], at_least=0.7, note=notes[0])


ROWS: dict[str, Row] = {
    "refill-frames": functools.partial(refill, what="frames of 100 KB", size=100_000, count=10_000, depth=16, at_most=3),
    "refill-small": functools.partial(refill, what="versions of 100 bytes", size=100, count=500_000, depth=256, at_most=None),
}
