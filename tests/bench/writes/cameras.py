#!/usr/bin/python3
"""Checks that latency, memory and disk stay flat under an open-loop camera workload.

Three nodes over tcp take 16 cameras (30 frames of 100 KB a second each) and 2,000 readings a second, with retention by
age. A lambda handles every put. Latency counts from when a put was due until the lambda starts. Memory and disk are the
highest sums over the nodes. 100% of CPU is one core. Prints a Markdown line for each interval as it ends.

Exit status 1: a put was refused, failed or never sent, the lambda missed an event, a frame cannot be read back, or a
figure grew.
"""

import argparse
import array
import contextlib
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import IO

import servers
from servers import MIB, ROOT, Figures, Sluice
from stream_kit import figures, lambda_status
from table import Options, figure

STREAMS = {"frames": {"keys": 16, "bytes": 100_000, "rate": 16 * 30, "depth": 1024},
           "readings": {"keys": 200, "bytes": 64, "rate": 2000, "depth": 4000}}
PERCENTILES = {"p50": 0.5, "p99": 0.99, "p99.9": 0.999}
LATE_MS = 100
# A figure is flat if its median in the last third is at most this factor, plus this amount, of that in the first third.
GROWTH = {**{f"{stream} {name} ms": bound for stream in STREAMS for name, bound in (("p50", (1.25, 0.2)), ("p99", (1.5, 2)), ("p99.9", (2, 10)))},
          "memory MiB": (1.1, 32), "disk MiB": (1.25, 64)}
COLUMNS = ["second", *GROWTH, "volatile pools MiB", "nodes' CPU %", "other CPU %", "refused", "late"]
DISK_FREE_MIN = 0.07


def install_probe(ours: Sluice, build: pathlib.Path, samples: str) -> None:
    module = ours.cluster.directory / "probe.so"
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", f"-I{ROOT}", "-o", module, pathlib.Path(__file__).with_name("probe.c"), "-ljansson"], check=True)
    ours.cluster.cli("lambda", "put", module, "--name", "probe", "--isolation", "inprocess", "--config", json.dumps({"samples": samples}), "--timeout", "60", build=build)
    servers.wait_for(lambda: lambda_status(ours.cluster, "probe")["state"] == "active", 30, "the lambda is not active")


def machine_cpu_seconds() -> float:
    """Includes the time that a hypervisor took away."""
    user, nice, system, _idle, _waiting, *rest = map(int, pathlib.Path("/proc/stat").read_text().split()[1:9])
    return (user + nice + system + sum(rest)) / os.sysconf("SC_CLK_TCK")


def memory_bytes(ours: Sluice) -> int:
    return sum(int(pathlib.Path(f"/proc/{pid}/statm").read_text().split()[1]) for pid in ours.pids) * os.sysconf("SC_PAGE_SIZE")


def volatile_bytes(ours: Sluice) -> float:
    try:
        return sum(figures(ours.cluster, "volatile_bytes"))
    except (OSError, KeyError):  # an overloaded node may not report
        return float("nan")


def disk_bytes(ours: Sluice) -> int:
    total = 0
    for folder, _, names in os.walk(ours.cluster.directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.lstat(os.path.join(folder, name)).st_blocks * 512
    return total


def latencies(samples: IO[bytes]) -> Figures:
    """Of the events since the last call."""
    taken = array.array("I", samples.read((os.fstat(samples.fileno()).st_size - samples.tell()) // 4 * 4))
    found: Figures = {"late": 0}
    for stream, mark in (("frames", 1), ("readings", 0)):
        ms = sorted(sample // 2 / 1000 for sample in taken if sample % 2 == mark) or [float("inf")]
        found |= {f"{stream} {name} ms": ms[int(len(ms) * share)] for name, share in PERCENTILES.items()}
        found["late"] += sum(each > LATE_MS for each in ms)
    return found


def watch(ours: Sluice, loads: list[IO[str]], samples: IO[bytes], count: int, seconds: float) -> Iterator[Figures]:
    began = time.monotonic()
    for number in range(1, count + 1):
        memory = disk = 0
        before = servers.cpu_seconds(ours.pids), machine_cpu_seconds()
        while (left := began + number * seconds - time.monotonic()) > 0:
            time.sleep(min(left, 2))
            memory, disk = max(memory, memory_bytes(ours)), max(disk, disk_bytes(ours))
            usage = shutil.disk_usage(ours.cluster.directory)
            if usage.free < DISK_FREE_MIN * usage.total:
                raise SystemExit(f"FAILED: the disk is nearly full, and the nodes use {disk / MIB:,.0f} MiB of it")
        parts = [json.loads(load.readline()) for load in loads]
        nodes, machine = servers.cpu_seconds(ours.pids) - before[0], machine_cpu_seconds() - before[1]
        yield {"second": number * seconds, **latencies(samples), "memory MiB": memory / MIB, "disk MiB": disk / MIB, "volatile pools MiB": volatile_bytes(ours) / MIB,
               "nodes' CPU %": 100 * nodes / seconds, "other CPU %": 100 * (machine - nodes) / seconds,
               "refused": sum(part["refused"] + part["failed"] for part in parts)}


def growth(lines: list[Figures]) -> list[str]:
    if len(lines) < 3:
        return ["too few intervals are left after the warm-up to judge flatness: raise --seconds"]
    third, faults = len(lines) // 3, []
    for name, (factor, amount) in GROWTH.items():
        first, last = (statistics.median(line[name] for line in part) for part in (lines[:third], lines[-third:]))
        print(f"- {name}: {figure(first)} in the first third after the warm-up, {figure(last)} in the last")
        if not last <= factor * first + amount < float("inf"):
            faults.append(f"{name} grew from {figure(first)} to {figure(last)}")
    return faults


def losses(ours: Sluice, totals: dict[str, Figures], samples: IO[bytes], seconds: float) -> list[str]:
    faults = []
    for stream, total in totals.items():
        due = STREAMS[stream]["rate"] * seconds
        print(f"- {stream}: {total['count']:,.0f} of {due:,.0f} puts acknowledged, the slowest after {total['max_us'] / 1000:,.0f} ms")
        # The end of the run may cut off the last few.
        if total["refused"] or total["failed"] or total["count"] < due - STREAMS[stream]["rate"] / 10:
            faults.append(f"{stream}: {total['refused']:,.0f} puts were refused, {total['failed']:,.0f} failed, {due - total['count']:,.0f} are missing in all")
    puts = sum(total["count"] for total in totals.values())
    with contextlib.suppress(AssertionError):
        servers.wait_for(lambda: os.fstat(samples.fileno()).st_size // 4 >= puts, 10, "events are missing")
    runs, skipped = os.fstat(samples.fileno()).st_size // 4, int(lambda_status(ours.cluster, "probe")["skipped"])
    if runs < puts or skipped:
        faults.append(f"the lambda ran {runs:,} times for {puts:,.0f} puts, and skipped {skipped:,} events")
    return faults


def unreadable_frames(ours: Sluice, acknowledged: float, seconds: float) -> list[str]:
    """Counts the cameras' versions, and reads those of the last seconds, oldest first because retention goes on."""
    client = ours.cluster.http()
    latest = {each["key"]: int(each["version"]) for each in client.call("GET", "/v1/objects?prefix=frames/").json["objects"]}
    faults = [f"the store has counted {sum(latest.values()):,} frames, and acknowledged {acknowledged:,.0f}"] * (sum(latest.values()) != acknowledged)
    wanted = [(key, version - back) for back in range(int(30 * seconds), -1, -1) for key, version in latest.items() if version > back]
    responses = (client.get(key, f"?version={version}") for key, version in wanted)
    stamps = {response.body[:8] for response in responses if response.status == 200 and len(response.body) == STREAMS["frames"]["bytes"]}
    print(f"- frames: {len(stamps):,} of the last {len(wanted):,} were read back")
    return faults + [f"{len(wanted) - len(stamps):,} retained frames are missing or repeated"] * (len(stamps) != len(wanted))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=1800, help="default: 1800")
    parser.add_argument("--every", type=float, default=60, help="seconds per line (default: 60)")
    parser.add_argument("--keep", type=int, default=30, help="seconds of history that the pools keep (default: 30)")
    parser.add_argument("--cameras", type=int, default=16, help="default: 16")
    parser.add_argument("--frames", choices=("persistent", "volatile"), default="persistent", help="their pool (default: persistent); readings are always persistent")
    parser.add_argument("--build", type=pathlib.Path, default=os.environ.get("SLUICE_BUILD", ROOT / "build"))
    parser.add_argument("--disk", type=pathlib.Path, default=ROOT / "build", help="a directory on the disk to use")
    parser.add_argument("--json", type=pathlib.Path, help="write the lines to this file too")
    given = parser.parse_args()
    if not 0 < given.every <= given.seconds or given.keep < 1 or given.cameras < 1:
        parser.error("--every must be above 0 and at most --seconds, and --keep and --cameras at least 1")
    STREAMS["frames"] |= {"keys": given.cameras, "rate": given.cameras * 30}
    count = int(given.seconds / given.every)
    seconds = count * given.every
    warm_up = max(2 * given.keep, seconds / 6)  # history and caches fill
    options = Options(given.build.resolve(), given.disk.resolve(), 1, seconds)
    lines = []
    with servers.sluice(options, "--history-ms-min", min(given.keep, 60) * 1000) as ours, \
            tempfile.NamedTemporaryFile(dir="/dev/shm", buffering=0) as samples, contextlib.ExitStack() as stack:
        for pool, kind in (("frames", given.frames), ("readings", "persistent"), ("results", "volatile")):
            ours.pool(pool, kind=kind, retention={"age": f"{given.keep}s"})
        install_probe(ours, options.build, samples.name)
        ours.cluster.wait_for_preferred_leaders()
        loads = {}
        for stream, shape in STREAMS.items():
            child = stack.enter_context(subprocess.Popen(ours.command(prefix=f"{stream}/", **shape, stamp=True, seconds=seconds, every=given.every), stdout=subprocess.PIPE, text=True))
            stack.callback(child.kill)
            loads[stream] = child.stdout
        print(f"| {' | '.join(COLUMNS)} |\n{'|---' * len(COLUMNS)}|", flush=True)
        for line in watch(ours, list(loads.values()), samples, count, given.every):
            lines.append(line)
            print("|", " | ".join(figure(line[name]) if name.endswith(" ms") else f"{line[name]:,.0f}" for name in COLUMNS), "|", flush=True)
            if given.json:
                given.json.write_text(json.dumps(lines, indent=1))
        print(f"\n- late: the lambda started more than {LATE_MS} ms after the put was due")
        faults = growth([line for line in lines if line["second"] - given.every >= warm_up])
        totals = {stream: json.loads(load.readlines()[-1]) for stream, load in loads.items()}
        faults += unreadable_frames(ours, totals["frames"]["count"], given.keep / 2 if given.frames == "persistent" else 0)
        faults += losses(ours, totals, samples, seconds)
        print(*(f"FAILED: {fault}" for fault in faults), *["Flat, and nothing was lost."] * (not faults), sep="\n", flush=True)
    return int(bool(faults))


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, servers.stop)
    sys.exit(main())
