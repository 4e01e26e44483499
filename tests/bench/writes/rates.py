"""Rows that compare puts per second with Redis and NATS JetStream, in closed loops."""

import contextlib
import dataclasses
import functools
import statistics
from collections.abc import Callable, Iterator

import servers
from servers import KIB, MIB, PREFIX, Figures
from table import Line, Options, alternate

PEERS = ("redis", "single", "wait", "nats")
WARM_S = 0.2
# With the default budget of 1 GiB, a volatile pool starts to drop history at 512 MiB.
FILLING_BYTES, STEADY_BYTES = 384 * MIB, 1024 * MIB


@dataclasses.dataclass(frozen=True)
class Workload:
    name: str
    size: int
    keys: int
    depth: int
    connections: int  # to Redis: the number at which it was fastest
    target: float

    def shape(self) -> dict[str, object]:
        return {"bytes": self.size, "keys": self.keys, "depth": self.depth, "connections": self.connections}


SMALL = Workload("Volatile puts, 1 KiB", KIB, 1000, 256, 16, 1.2)
FRAMES = Workload("Volatile puts, 1 MiB", MIB, 64, 8, 4, 1.5)
PERSISTENT = Workload("Persistent puts, 1 KiB", KIB, 1000, 256, 16, 2)


def peers(stack: contextlib.ExitStack, options: Options, persistent: bool) -> dict[str, servers.Server]:
    found: dict[str, servers.Server] = {}
    if {"redis", "single", "wait"} & set(options.peers):
        redis = stack.enter_context(servers.redis(options, persistent))
        if "redis" in options.peers:
            found["Redis"] = redis
        if "single" in options.peers:
            found["Redis over one connection"] = dataclasses.replace(redis, fixed={"connections": 1})
        if "wait" in options.peers:
            found["Redis with `WAIT 1`"] = redis.with_wait()
    if "nats" in options.peers:
        found["NATS JetStream"] = stack.enter_context(servers.nats(options, persistent))
    return found


def remarks(name: str, turns: list[Figures]) -> list[str]:
    found = [f"{name}: {count:,.0f} puts {what}" for what in ("refused", "failed") if (count := sum(turn[what] for turn in turns))]
    if "lag_bytes" in turns[0]:
        found.append(f"{name}: replicas at most {max(turn['lag_bytes'] for turn in turns) / MIB:.1f} MiB behind at the end of a turn")
    if (busy := statistics.median(turn["busy_after_s"] for turn in turns)) >= 0.1:
        found.append(f"{name}: {busy:.1f} s of CPU time after a turn")
    return found


def line(what: str, turns: dict[str, list[Figures]], ours: str, theirs: str | None, target: float | None) -> Line:
    rates = {name: [turn["rate"] for turn in each] for name, each in turns.items()}
    if theirs is None:
        return Line(f"{what}, per second", rates[ours], note="; ".join(remarks("Sluice", turns[ours])))
    return Line(f"{what}, against {theirs}", rates[ours], rates[theirs], at_least=target if theirs == "Redis" else None,
                note="; ".join(remarks("Sluice", turns[ours]) + remarks(theirs, turns[theirs])))


def filling(options: Options, workload: Workload) -> Figures:
    """The first puts of a new cluster, all of which go into memory that it has not used before."""
    with servers.sluice(options) as ours:
        ours.pool(PREFIX, kind="volatile")
        ours.load(bytes=KIB, count=1000)
        return ours.load(**workload.shape(), count=FILLING_BYTES // workload.size)


def compare(options: Options, workload: Workload, persistent: bool) -> Iterator[Line]:
    with contextlib.ExitStack() as stack:
        others = peers(stack, options, persistent)
        ours = stack.enter_context(servers.sluice(options))
        ours.pool(PREFIX, kind="persistent" if persistent else "volatile")

        def turn(server: servers.Server) -> Callable[[], Figures]:
            return functools.partial(server.load, **workload.shape(), warm=WARM_S, seconds=options.seconds * (2 if persistent else 1))

        turns = {"steady": turn(ours), **{name: turn(server) for name, server in others.items()}}
        if not persistent:
            ours.load(**workload.shape(), count=STEADY_BYTES // workload.size)
            turns = {"filling": functools.partial(filling, options, workload), **turns}
        results = alternate(options.rounds, turns)
    first, *rest = list(others) or [None]
    if not persistent:
        yield line(f"{workload.name}, pool filling", results, "filling", first, workload.target)
    for name in (first, *rest):
        yield line(workload.name + ("" if persistent else ", steady"), results, "steady", name, workload.target)


ROWS = {
    "volatile": functools.partial(compare, workload=SMALL, persistent=False),
    "frames": functools.partial(compare, workload=FRAMES, persistent=False),
    "persistent": functools.partial(compare, workload=PERSISTENT, persistent=True),
}
