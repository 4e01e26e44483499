"""The rows that show what a scrub costs writers and an idle cluster."""

import functools
import statistics
import time
from collections.abc import Iterator

import servers
from background import percent_of_a_core
from servers import KIB, MIB, PREFIX, Figures, Sluice, wait_for
from table import Line, Options, Row, alternate

LEAD_S = 0.1  # a pass reaches the stored data within this time


def running(ours: Sluice, method: str = "GET") -> list[dict[str, int]]:
    return [node["running"] for node in ours.cluster.http().call(method, "/v1/cluster/scrub").json["nodes"] if "running" in node]


def beside(options: Options, what: str, size: int, count: int) -> Iterator[Line]:
    with servers.sluice(options) as ours:
        ours.pool("old", kind="persistent", shards=1)
        ours.pool(PREFIX, kind="persistent", shards=1)
        ours.fill(prefix="old/", bytes=size, count=count, depth=min(256, MIB // size))
        ours.cluster.wait_for_preferred_leaders()

        def puts() -> Figures:
            return ours.parts(bytes=KIB, depth=1, seconds=options.seconds)[-1]

        def puts_beside_a_pass() -> Figures:
            running(ours, "POST")
            time.sleep(LEAD_S)
            figures, passes = puts(), running(ours)
            if len(passes) < len(ours.pids):
                raise RuntimeError("a pass ended before the puts did; lower --seconds")
            wait_for(lambda: not running(ours), 60, "the pass does not end")
            return {**figures, "bytes": passes[0]["bytes"], "versions": passes[0]["versions"]}

        turns = alternate(options.rounds, {"alone": puts, "beside": puts_beside_a_pass})
    verified, versions = (statistics.median(turn[name] for turn in turns["beside"]) / (options.seconds + LEAD_S) for name in ("bytes", "versions"))
    yield Line(f"p99 of 1 KiB persistent puts while all nodes scrub {what}, against alone", [turn["p99_us"] for turn in turns["beside"]],
               [turn["p99_us"] for turn in turns["alone"]], " µs", at_most=1.2, note=f"A node verified {verified / MIB:,.1f} MiB/s and compared {versions:,.0f} versions/s")


def idle(options: Options) -> Iterator[Line]:
    """The interval is the shortest that leaves the pass its slowest pace throughout the measurement."""
    seconds = 5 * options.seconds
    with servers.sluice(options, "--scrub-interval-ms", round(4000 * (seconds + 1))) as ours:
        ours.fill(bytes=100_000, count=500, depth=8)
        wait_for(lambda: len(running(ours)) == len(ours.pids), 10 * seconds, "no pass starts")
        used = percent_of_a_core([*ours.pids, ours.cluster.gateway.child.pid], lambda: time.sleep(seconds))
    yield Line("Three idle nodes and their gateway during a scheduled scrub, % of a core", [used], at_most=1)


ROWS: dict[str, Row] = {"scrub": functools.partial(beside, what="frames", size=100_000, count=1500),
                        "scrub-small": functools.partial(beside, what="small versions", size=20, count=500_000), "scrub-idle": idle}
