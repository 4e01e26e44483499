#!/usr/bin/python3
"""Writes the same line protocol to Sluice and to Debian's InfluxDB, and compares their processor time and rate."""

import argparse
import contextlib
import gzip
import pathlib
import random
import statistics
import tempfile
import time
from collections.abc import Callable
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from cpu_time import cpu_seconds
from harness import ROOT, Answer, Cluster
from influxd import influxd

T0 = 1_700_000_000
# The title, the series, the points in a request, the share of --points, and whether the body is compressed.
ROWS = (("5,000 points a request, 1,000 series", 1000, 5000, 1, False),
        ("The same with gzip", 1000, 5000, 1, True),
        ("5,000 points a request, 1 series", 1, 5000, 1, False),
        ("1 point a request", 100, 1, 0.005, False))
IDLE_CORES = 0.05


def bodies(series: int, batch: int, points: int, packed: bool) -> list[bytes]:
    rng = random.Random(1)
    lines = [f"air,barn=b{i % series % 10},sensor=s{i % series} celsius={rng.gauss(15, 5):.2f},humidity={rng.randrange(100)}i,door=true {T0 + i // series * 10}\n"
             for i in range(points)]
    plain = ("".join(lines[at:at + batch]).encode() for at in range(0, points, batch))
    return [gzip.compress(body) if packed else body for body in plain]


def settled_cpu_seconds(pids: list[int]) -> float:
    """Waits until the servers are idle, so that work which they do after responding counts."""
    before = cpu_seconds(pids)
    for _ in range(120):
        time.sleep(0.5)
        earlier, before = before, cpu_seconds(pids)
        if before - earlier < IDLE_CORES * 0.5:
            break
    return before


def measure(call: Callable[..., Answer], pids: list[int], database: str, requests: list[bytes], packed: bool) -> tuple[float, float]:
    """Processor time and wall time, in seconds."""
    used, began = settled_cpu_seconds(pids), time.perf_counter()
    for body in requests:
        answer = call("POST", f"/write?db={database}&precision=s", body, Content_Encoding="gzip" if packed else "identity")
        assert answer.status == 204, answer.body
    took = time.perf_counter() - began
    return settled_cpu_seconds(pids) - used, took


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--points", type=int, default=500_000, help="in each round (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--disk", default=str(ROOT / "build"), help="directory for the data")
    options = parser.parse_args()
    if options.points < 1000 or options.rounds < 1:
        parser.error("--points must be at least 1000, and --rounds at least 1")
    for title, series, batch, share, packed in ROWS:
        points, results = int(options.points * share), []
        requests = bodies(series, batch, points, packed)
        for _ in range(options.rounds):
            with contextlib.ExitStack() as stack:
                folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=options.disk)))
                cluster, peer = stack.enter_context(Cluster(nodes=1, directory=folder)), stack.enter_context(influxd(folder))
                peer.query("CREATE DATABASE farm")
                own = measure(cluster.http().call, [cluster.gateway.child.pid, cluster.nodes[1].child.pid], "farm", requests, packed)
                results.append((*own, *measure(peer.call, [peer.process.child.pid], "farm", requests, packed)))
                table = cluster.http().call("GET", "/v1/aggregates?prefix=farm/&member=celsius&step=36500d", Accept="text/csv").body.decode()
                assert sum(int(row.split(",")[2]) for row in table.splitlines()[1:]) == points
                assert peer.query("SELECT count(celsius) FROM air", "farm")[0]["values"][0][1] == points
        own_cpu, own_wall, peer_cpu, peer_wall = map(statistics.median, zip(*results, strict=True))
        print(f"line-protocol  {title:38} processor time per point {own_cpu / points * 1e6:.1f} us, InfluxDB {peer_cpu / points * 1e6:.1f} us: {own_cpu / peer_cpu:.2f} of it; "
              f"{points / own_wall:,.0f} points/s, InfluxDB {points / peer_wall:,.0f}", flush=True)


if __name__ == "__main__":
    main()
