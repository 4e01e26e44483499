"""Rows about the processor time that nodes use when little or nothing happens."""

import functools
import time
from collections.abc import Callable, Iterator

import servers
from servers import PREFIX, cpu_seconds
from table import Line, Options, Row


def percent_of_a_core(pids: list[int], work: Callable[[], object]) -> float:
    before, began = cpu_seconds(pids), time.monotonic()
    work()
    return 100 * (cpu_seconds(pids) - before) / (time.monotonic() - began)


def trickle(options: Options, keys: int) -> Iterator[Line]:
    with servers.sluice(options, *servers.SHORT_HISTORY, nodes=1) as ours:
        ours.pool(PREFIX, kind="persistent", retention={"age": "1s"})
        ours.fill(bytes=20, keys=keys, count=keys)
        ours.load(bytes=20, rate=2, seconds=3)  # retention passes the first puts
        used = percent_of_a_core(ours.pids, lambda: ours.parts(bytes=20, rate=2, seconds=5 * options.seconds))
    yield Line(f"Two puts a second among {keys:,} keys with retention, one node, % of a core", [used], at_most=2)


def idle(options: Options) -> Iterator[Line]:
    with servers.sluice(options) as ours:
        ours.cluster.wait_for_preferred_leaders()
        time.sleep(3)
        used = percent_of_a_core([*ours.pids, ours.cluster.gateway.child.pid], lambda: time.sleep(5 * options.seconds))
    yield Line("Three idle nodes and their gateway, % of a core", [used], at_most=1)


ROWS: dict[str, Row] = {"trickle": functools.partial(trickle, keys=100_000), "trickle-1M": functools.partial(trickle, keys=1_000_000), "idle": idle}
