#!/usr/bin/env python3
"""Checks that three nodes keep their leaders while isolated lambdas keep every CPU busy and a client writes.

    SLUICE_BUILD=build tests/bench/leaders.py [--seconds N] [--fabric shm|tcp] [-- SLUICED_OPTION ...]

Exit status 1: a shard held an election, a write failed, or the lambdas left the CPUs idle.
"""

import argparse
import os
import pathlib
import sys
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import Cluster, Writers
from lambda_upload import install_lambda
from stream_kit import PATIENCE_S, ballots, figures, lambda_status, leaders_stay, make_pool

KEYS = 24
BUSY_MIN = 0.9

# Each run computes for 100 ms.
BURN = """
import time
from sluice_lambda import on_prefix

@on_prefix("jobs/")
def burn(event, context):
    until = time.monotonic() + 0.1
    while time.monotonic() < until:
        pass
"""


def cpu_ticks() -> tuple[int, int]:
    """Idle and total time of the CPUs that this process may use."""
    wanted = {f"cpu{number}" for number in os.sched_getaffinity(0)}
    rows = [[int(field) for field in line.split()[1:9]] for line in pathlib.Path("/proc/stat").read_text().splitlines() if line.split()[0] in wanted]
    return sum(row[3] + row[4] for row in rows), sum(map(sum, rows))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=300)
    parser.add_argument("--fabric", choices=["shm", "tcp"], default="shm")
    parser.add_argument("options", nargs="*", help="passed to every node")
    arguments = parser.parse_args()
    workers = min(64, len(os.sched_getaffinity(0)))
    with Cluster(fabric=arguments.fabric, sluiced_options=("--lambda-workers", workers, *arguments.options)) as cluster:
        make_pool(cluster, "jobs", kind="volatile", shards=6, retention={"count": 2})
        install_lambda(cluster, "burn", BURN, isolation="process")
        # A new cluster transfers leadership to spread it over the nodes.
        cluster.wait_for(lambda: leaders_stay(cluster, 3), PATIENCE_S, "leaders change without load")
        client, first, submitted, longest_timeout = cluster.http(), ballots(cluster), 0, 0
        idle, total = cpu_ticks()
        ends = time.monotonic() + arguments.seconds
        with Writers(cluster, count=1, keyed_every=1000) as writers:
            while time.monotonic() < ends:
                # A backlog of a second for every worker of every node.
                while submitted - int(lambda_status(cluster, "burn")["runs"]) < 30 * workers:
                    for _ in range(KEYS):
                        submitted += client.put(f"jobs/{submitted % (KEYS * workers)}", b"").status in (200, 201)
                longest_timeout = max(longest_timeout, *figures(cluster, "peer_timeout_ms"))
                time.sleep(0.2)
        idle_now, total_now = cpu_ticks()
        busy = 1 - (idle_now - idle) / (total_now - total)
        changed = [shard for shard, ballot in ballots(cluster).items() if ballot != first[shard]]
        print(f"{arguments.seconds:.0f} s over {arguments.fabric}: CPUs {busy:.0%} busy, {lambda_status(cluster, 'burn')['runs']} runs of 100 ms")
        print(f"{writers.total} writes, longest pause {writers.longest * 1000:.0f} ms, errors: {writers.errors or 'none'}")
        print(f"longest peer timeout {longest_timeout} ms; shards that held an election: {len(changed)} of {len(first)}")
        return int(bool(changed or writers.errors or busy < BUSY_MIN))


if __name__ == "__main__":
    sys.exit(main())
