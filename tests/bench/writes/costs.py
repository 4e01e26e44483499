"""Rows that compare Sluice with itself: new keys over time, instructions per put, and latency against the release."""

import os
import pathlib
import re
import shutil
import statistics
import subprocess
from collections.abc import Iterator

import servers
from servers import GIB, KIB, PREFIX, ROOT, Figures
from table import Line, Options, alternate

DISK_BYTES_PER_VERSION = 256  # beside its value
START_KEYS_MAX = 200_000
INSTRUCTIONS_MAX = {"leader, alone": 6000, "leader, batch of 64": 3000, "follower, alone": 3000, "follower, batch of 64": 1500}


def rate(parts: list[Figures]) -> float:
    return sum(part["count"] for part in parts) / sum(part["seconds"] for part in parts)


def new_keys(options: Options, scatter: bool = False) -> Iterator[Line]:
    """One run, whatever --rounds says: its last tenth against its start."""
    usage = shutil.disk_usage(options.disk)
    needed = 3 * options.keys * (options.key_value_bytes + DISK_BYTES_PER_VERSION)
    if usage.free - usage.total // 20 < needed:
        raise RuntimeError(f"{options.keys:,} keys need {needed / GIB:.0f} GiB beyond the 5% of the disk that nodes keep free; "
                           f"{usage.free / GIB:.0f} GiB are free: lower --keys or --key-value-bytes")
    with servers.sluice(options) as ours:
        ours.pool(PREFIX, kind="persistent")
        ours.load(prefix=f"{PREFIX}-", seconds=0.3)
        *parts, whole = ours.parts(bytes=options.key_value_bytes, depth=256, keys=options.keys, count=options.keys, every_count=max(1, options.keys // 100), **({"scatter": True} if scatter else {}))
    if whole["failed"] or len(parts) < 90:
        raise RuntimeError(f"{whole['failed']:,.0f} puts failed and {whole['refused']:,.0f} were refused")
    start = parts[:max(1, min(10, 100 * START_KEYS_MAX // options.keys))]
    tenths = [rate(parts[len(parts) * i // 10:len(parts) * (i + 1) // 10]) for i in range(10)]
    yield Line(f"Puts of new {'random' if scatter else 'ascending'} keys, {options.key_value_bytes:,} B, at {options.keys:,} keys, against the start", [tenths[-1]], [rate(start)], at_least=None if scatter else 0.8,
               note=f"Thousands of puts/s in each tenth: {', '.join(f'{each / 1000:.0f}' for each in tenths)}; {whole['refused']:,.0f} puts refused; the slowest took {whole['max_us'] / 1000:,.0f} ms")


def instructions(options: Options) -> Iterator[Line]:
    said = subprocess.run([ROOT / "tests/bench/budget", options.build], stdout=subprocess.PIPE, text=True, check=False).stdout
    for name, most in INSTRUCTIONS_MAX.items():
        counted = re.search(rf"shm {name} +\S+ +(\d+)", said)
        if counted is None:
            raise RuntimeError(f"tests/bench/budget counted nothing for {name}: {said[-300:]}")
        yield Line(f"Instructions per put, {name}", [int(counted.group(1))], at_most=most)


def released_build(options: Options) -> pathlib.Path:
    """Not the build of the compatibility tests, which is unoptimized."""
    subprocess.run([ROOT / "scripts/released", "--optimized"], env={**os.environ, "BUILD": str(options.build)}, stdout=2, check=True)
    build = pathlib.Path(os.environ.get("SLUICE_RELEASED_OPTIMIZED") or options.build / "released-optimized/build").resolve()
    if not (build / "tests/bench/write_load").exists() or "-O2" not in (build / "flags").read_text().split():
        raise RuntimeError(f"{build} is not a build of scripts/released --optimized")
    return build


def latency(options: Options) -> Iterator[Line]:
    with servers.sluice(options, fabric="shm", build=released_build(options)) as released, servers.sluice(options, fabric="shm") as ours:
        for each in (ours, released):
            each.pool(PREFIX, kind="volatile")
        for each in (ours, released):
            each.cluster.wait_for_preferred_leaders()
        turns = alternate(options.rounds, {name: lambda each=each: each.load(bytes=KIB, depth=1, warm=0.2, seconds=options.seconds) for name, each in (("ours", ours), ("released", released))})
    yield Line("Volatile put p50 over shm, against the first release", *([turn["p50_us"] for turn in each] for each in turns.values()), unit=" µs", at_most=0.5,
               note="p99: {:,.0f} µs against {:,.0f} µs".format(*(statistics.median(turn["p99_us"] for turn in each) for each in turns.values())))


ROWS = {"instructions": instructions, "latency": latency}
