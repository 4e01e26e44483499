#!/usr/bin/env python3
"""Measures the longest round of a node's reactor during the operations that have the most to do.

    SLUICE_BUILD=build tests/bench/stalls.py [--writes N] [CASE ...]

"CPU" is the most processor time that one round took. "Waiting" is the duration of the longest round in which the
reactor waited for another thread or the disk; a busy machine inflates it.
"""

import argparse
import base64
import contextlib
import json
import pathlib
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from site import addsitedir
from typing import Any

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import BUILD, Cluster

SLOW_ROUND = re.compile(rb"slow round: wall_us=(\d+) cpu_us=(\d+) waits=(\d+)")
DEBUG = ("--log-level", "debug")
KINDS = ("volatile", "persistent")
BATCH = 1024


@contextlib.contextmanager
def measured(cluster: Cluster, what: str, node: int = 1, after_s: float = 0.3, stopped: bool = False) -> Iterator[None]:
    """`stopped`: the first slow round may have lasted for as long as the process was stopped."""
    log = cluster.nodes[node].log
    start = log.stat().st_size
    yield
    time.sleep(after_s)
    rounds = [[int(figure) for figure in found] for found in SLOW_ROUND.findall(log.read_bytes()[start:])]
    cpu = max((cpu for _, cpu, _ in rounds), default=0)
    waiting = max((wall for wall, _, waits in rounds[stopped:] if waits > 0), default=0)
    print(f"{what:<64} {cpu / 1000:>8.1f} {waiting / 1000:>11.1f}", flush=True)


def call(cluster: Cluster, method: str, path: str, body: Any = None) -> Any:
    answer = cluster.http(70).call(method, path, body and json.dumps(body), Content_Type="application/json", Sluice_Timeout="60s")
    if answer.status >= 300:
        raise SystemExit(f"{method} {path}: {answer.status} {answer.body[:300]!r}")
    return answer.json


def make_pool(cluster: Cluster, kind: str, shards: int = 1) -> None:
    call(cluster, "PUT", "/v1/pools/p", {"kind": kind, "shards": shards})


def fill(cluster: Cluster, prefix: str, writes: int, keys: int, nodes: tuple[int, ...] = (1,)) -> None:
    """At least `writes` puts of 16 bytes; each second of them goes to `keys` keys, which are new unless it is one."""
    lap = 0
    while writes > 0:
        lap += keys > 1
        command = [str(BUILD / "tests/bench/core_load"), "put", "256", "1", f"16/{keys}", f"{prefix}{lap}/"]
        done = subprocess.run(command + [cluster.addresses[node] for node in nodes], check=False, capture_output=True)
        figures = json.loads(done.stdout)
        writes -= figures["count"] - figures["failed"]


def batch(cluster: Cluster, name: str, key_bytes: int, value_bytes: int) -> None:
    data = base64.b64encode(bytes(value_bytes)).decode()
    keys = ["p/" + f"{name}{i * 7919 % BATCH:04}".rjust(key_bytes - 2, "k") for i in range(BATCH)]
    call(cluster, "POST", "/v1/batch", {"operations": [{"op": "put", "key": key, "data": data} for key in keys]})


def batches(_: int) -> None:
    for kind in KINDS:
        with Cluster(nodes=1, sluiced_options=DEBUG) as cluster:
            make_pool(cluster, kind)
            for name, key_bytes, value_bytes in ("a", 32, 100), ("b", 1024, 100), ("c", 1024, 46_000):
                with measured(cluster, f"batch, {kind}: keys of {key_bytes} B, values of {value_bytes} B"):
                    batch(cluster, name, key_bytes, value_bytes)
            if kind == "persistent":
                cluster.nodes[1].kill(signal.SIGTERM)
                cluster.nodes[1].start()
                cluster.wait_ready()
                for name, key_bytes in ("a", 32), ("b", 1024):
                    with measured(cluster, f"batch, {kind}: keys of {key_bytes} B that are not cached"):
                        batch(cluster, name, key_bytes, 100)


def removal(writes: int) -> None:
    for kind, shards in ("volatile", 1), ("persistent", 1), ("persistent", 256):
        with Cluster(nodes=1, sluiced_options=DEBUG) as cluster:
            make_pool(cluster, kind, shards)
            fill(cluster, "p/", writes if kind == "volatile" else writes // 4, 10**7)
            with measured(cluster, f"pool removal, {kind}, shards: {shards}", after_s=3):
                call(cluster, "DELETE", "/v1/pools/p?force=true")


def snapshot(writes: int) -> None:
    for kind in KINDS:
        with Cluster(sluiced_options=DEBUG) as cluster:
            make_pool(cluster, kind)
            fill(cluster, "p/a", writes // (2 if kind == "volatile" else 8), 10**7, (1, 2, 3))
            leader = cluster.leader_of("p/x")
            behind = leader % 3 + 1
            node = cluster.nodes[behind]
            start = node.log.stat().st_size
            node.kill(signal.SIGSTOP)
            fill(cluster, "p/b", 100_000, 10**7, tuple(other for other in cluster.nodes if other != behind))
            with measured(cluster, f"snapshot, {kind}: sender", leader, 0), measured(cluster, f"snapshot, {kind}: receiver", behind, 2, True):
                node.kill(signal.SIGCONT)
                cluster.wait_for(lambda log=node.log, start=start: b"is installed" in log.read_bytes()[start:], 120, "no snapshot")


def event_time(writes: int) -> None:
    """The pages of a listing share one commit timestamp, so the second page must skip what was written since."""
    for kind in KINDS:
        with Cluster(nodes=1, sluiced_options=(*DEBUG, "--cache-bytes", 64 << 20)) as cluster:
            make_pool(cluster, kind)
            for key in "p/!", "p/0/000000":
                cluster.http().put(key, b"x", Sluice_Object_Time=str(time.time_ns()))
            path = f"/v1/objects?prefix=p/&limit=1&clock=object&at={time.time_ns() + 600 * 10**9}"
            cursor = call(cluster, "GET", path)["cursor"]
            fill(cluster, "p/", writes // 2, 1)
            began = time.monotonic()
            with measured(cluster, f"event-time listing, {kind}"):
                page = call(cluster, "GET", f"{path}&cursor={cursor}")
                took = time.monotonic() - began
            print(f"  found version {page['objects'][0]['version']} in {took:.2f} s")


CASES = {"batch": batches, "removal": removal, "snapshot": snapshot, "event-time": event_time}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--writes", type=int, default=2_000_000, help="objects in the largest pool")
    parser.add_argument("cases", nargs="*", metavar="CASE", help=", ".join(CASES))
    options = parser.parse_args()
    if unknown := set(options.cases) - set(CASES):
        parser.error(f"no such case: {', '.join(sorted(unknown))}")
    print(f"{'longest round':<64} {'CPU, ms':>8} {'waiting, ms':>11}")
    for name in options.cases or CASES:
        CASES[name](options.writes)


if __name__ == "__main__":
    main()
