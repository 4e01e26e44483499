#!/usr/bin/env python3
"""Measures how much a team that ignores its quota slows another team, on one node with one gateway.

    SLUICE_BUILD=build tests/bench/quotas.py [--seconds N] [--rounds N]

One team puts 1 KiB values over 4 connections. Its neighbour does the same over 64 connections, as fast as it gets
responses, and ignores Retry-After. Each has a persistent pool. Ratios are medians over the rounds, each against the
same round's run without a neighbour.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "cluster"))

from harness import BUILD, Cluster

# The name of a case, the prefix that the team writes to, and its neighbour's.
CASES = [
    ("alone", "team", None),
    ("alone, under a quota of its own", "metered", None),
    ("neighbour without a quota", "team", "free"),
    ("neighbour at --rate 100", "team", "paced"),
    ("neighbour at its byte limit", "team", "full"),
]
QUOTAS = {"metered": {"bytes": "1T", "objects": 10**9, "rate": 10**9}, "paced": {"rate": 100}, "full": {"bytes": "64K"}}


def start(cluster: Cluster, prefix: str, connections: int, seconds: float) -> subprocess.Popen[str]:
    command = [BUILD / "tests" / "bench" / "http_load", "127.0.0.1", cluster.http_port, connections, seconds, "PUT", f"/v1/objects/{prefix}/%k", 1024]
    return subprocess.Popen([str(part) for part in command], stdout=subprocess.PIPE, text=True)


def result(load: subprocess.Popen[str]) -> dict[str, float]:
    return dict(json.loads(load.communicate()[0]))


def measure(cluster: Cluster, prefix: str, neighbour: str | None, seconds: float) -> dict[str, float]:
    noise = start(cluster, neighbour, 64, seconds + 0.2) if neighbour else None
    figures = result(start(cluster, prefix, 4, seconds))
    other = result(noise) if noise else {"rate": 0, "failed": 0, "count": 1}
    if figures["failed"]:
        sys.exit(f"{figures['failed']} puts to {prefix} failed")
    return {**figures, "sent": other["rate"], "refused": other["failed"] / other["count"]}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=5)
    arguments = parser.parse_args()
    with Cluster(nodes=1) as cluster:
        documents: dict[str, object] = {f"pools/{name}": {"shards": 2} for name in ("team", "free", *QUOTAS)}
        for path, document in (documents | {f"quotas/{name}": limits for name, limits in QUOTAS.items()}).items():
            answer = cluster.http().call("PUT", f"/v1/{path}", json.dumps(document), Content_Type="application/json")
            assert answer.status == 200, answer.body
        rounds = [[measure(cluster, prefix, neighbour, arguments.seconds) for _, prefix, neighbour in CASES] for _ in range(arguments.rounds)]
    print(f"{'':32} {'puts/s':>8} {'ratio':>6} {'p99 ms':>7} {'ratio':>6}   neighbour's requests/s")
    for at, (name, _, neighbour) in enumerate(CASES):
        median = {field: statistics.median(each[at][field] for each in rounds) for field in ("rate", "p99_us", "sent", "refused")}
        ratio = {field: statistics.median(each[at][field] / each[0][field] for each in rounds) for field in ("rate", "p99_us")}
        noise = f"   {median['sent']:.0f}, {median['refused']:.0%} refused" if neighbour else ""
        print(f"{name:32} {median['rate']:8.0f} {ratio['rate']:6.2f} {median['p99_us'] / 1000:7.2f} {ratio['p99_us']:6.2f}{noise}")


if __name__ == "__main__":
    main()
