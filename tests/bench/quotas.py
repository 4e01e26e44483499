#!/usr/bin/env python3
"""Measures how much a team that ignores its quota slows another team, on one node with one gateway.

    SLUICE_BUILD=build tests/bench/quotas.py [--lambdas] [--seconds N] [--rounds N]

One team puts 1 KiB values over 4 connections. Its neighbor does the same over 64 connections, as fast as it gets
responses, and ignores Retry-After. Each has a persistent pool. Ratios are medians over the rounds, each against the
same round's run without a neighbor.

With --lambdas, there are three nodes, and the neighbor has a lambda that writes 8 MiB per event into its full quota,
with or without state. The team puts 300 objects, and waits until its own stateful lambda has copied them. Both keep their
state in one shard, and each case has a new cluster.
CPU time is that of all nodes, in the seconds before the team starts.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import sys
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from cpu_time import cpu_seconds
from harness import BUILD, Cluster
from quota_kit import put, set_quota

# isort: split
from stall_kit import install_copier, stall
from stream_kit import lambda_status, make_pool

# The name of a case, the prefix that the team writes to, and its neighbor's.
CASES = [
    ("alone", "team", None),
    ("alone, under a quota of its own", "metered", None),
    ("neighbor without a quota", "team", "free"),
    ("neighbor at --rate 100", "team", "paced"),
    ("neighbor at its byte limit", "team", "full"),
]
QUOTAS = {"metered": {"bytes": "1T", "objects": 10**9, "rate": 10**9}, "paced": {"rate": 100}, "full": {"bytes": "64K"}}


def start(cluster: Cluster, prefix: str, connections: int, seconds: float) -> subprocess.Popen[str]:
    command = [BUILD / "tests" / "bench" / "http_load", "127.0.0.1", cluster.http_port, connections, seconds, "PUT", f"/v1/objects/{prefix}/%k", 1024]
    return subprocess.Popen([str(part) for part in command], stdout=subprocess.PIPE, text=True)


def result(load: subprocess.Popen[str]) -> dict[str, float]:
    return dict(json.loads(load.communicate()[0]))


def measure(cluster: Cluster, prefix: str, neighbor: str | None, seconds: float) -> dict[str, float]:
    noise = start(cluster, neighbor, 64, seconds + 0.2) if neighbor else None
    figures = result(start(cluster, prefix, 4, seconds))
    other = result(noise) if noise else {"rate": 0, "failed": 0, "count": 1}
    if figures["failed"]:
        sys.exit(f"{figures['failed']} puts to {prefix} failed")
    return {**figures, "sent": other["rate"], "refused": other["failed"] / other["count"]}


def beside_lambda(stateful: bool | None, seconds: float) -> tuple[float, float]:
    """Returns the cores that the nodes use while the team is idle, and the seconds that its work takes."""
    with Cluster(nodes=3) as cluster:
        http = cluster.http()
        for pool, shards in (("team", 1), ("seeds", 3), ("full", 1)):
            make_pool(cluster, pool, shards=shards)
        set_quota(http, "full", bytes=0)
        if stateful is not None:
            stall(cluster, 40, 8 << 20, "event.key" if stateful else None)
        name = install_copier(cluster)
        time.sleep(seconds)
        pids = [node.child.pid for node in cluster.nodes.values()]
        before = cpu_seconds(pids)
        time.sleep(seconds)
        cores = (cpu_seconds(pids) - before) / seconds
        began = time.monotonic()
        for number in range(300):
            put(http, f"team/in/{number}")
        cluster.wait_for(lambda: lambda_status(cluster, name)["effects"] > 300, 300, "the team's lambda does not finish")
        return cores, time.monotonic() - began


def compare_lambdas(seconds: float, count: int) -> None:
    cases = {"alone": None, "lambda at its quota": False, "stateful lambda at its quota": True}
    rounds = [[beside_lambda(stateful, seconds) for stateful in cases.values()] for _ in range(count)]
    print(f"{'':32} {'cores':>6} {'seconds':>8} {'ratio':>6}")
    for at, name in enumerate(cases):
        cores, took = (statistics.median(each[at][field] for each in rounds) for field in (0, 1))
        print(f"{name:32} {cores:6.2f} {took:8.2f} {statistics.median(each[at][1] / each[0][1] for each in rounds):6.2f}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--lambdas", action="store_true", help="the neighbor is a lambda at its quota")
    arguments = parser.parse_args()
    if arguments.lambdas:
        compare_lambdas(arguments.seconds, arguments.rounds)
        return
    with Cluster(nodes=1) as cluster:
        documents: dict[str, object] = {f"pools/{name}": {"shards": 2} for name in ("team", "free", *QUOTAS)}
        for path, document in (documents | {f"quotas/{name}": limits for name, limits in QUOTAS.items()}).items():
            answer = cluster.http().call("PUT", f"/v1/{path}", json.dumps(document), Content_Type="application/json")
            assert answer.status == 200, answer.body
        rounds = [[measure(cluster, prefix, neighbor, arguments.seconds) for _, prefix, neighbor in CASES] for _ in range(arguments.rounds)]
    print(f"{'':32} {'puts/s':>8} {'ratio':>6} {'p99 ms':>7} {'ratio':>6}   neighbor's requests/s")
    for at, (name, _, neighbor) in enumerate(CASES):
        median = {field: statistics.median(each[at][field] for each in rounds) for field in ("rate", "p99_us", "sent", "refused")}
        ratio = {field: statistics.median(each[at][field] / each[0][field] for each in rounds) for field in ("rate", "p99_us")}
        noise = f"   {median['sent']:.0f}, {median['refused']:.0%} refused" if neighbor else ""
        print(f"{name:32} {median['rate']:8.0f} {ratio['rate']:6.2f} {median['p99_us'] / 1000:7.2f} {ratio['p99_us']:6.2f}{noise}")


if __name__ == "__main__":
    main()
