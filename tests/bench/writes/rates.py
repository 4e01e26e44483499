"""Rows that compare puts per second with the last release, Redis and NATS JetStream, in closed loops."""

import contextlib
import dataclasses
import functools
import statistics
import time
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

    def shape(self) -> dict[str, object]:
        return {"bytes": self.size, "keys": self.keys, "depth": self.depth, "connections": self.connections}


SMALL = Workload("Volatile puts, 1 KiB", KIB, 1000, 256, 16)
FRAMES = Workload("Volatile puts, 1 MiB", MIB, 64, 8, 4)
PERSISTENT = Workload("Persistent puts, 1 KiB", KIB, 1000, 256, 16)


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


def line(what: str, turns: dict[str, list[Figures]], ours: str, theirs: str | None, target: float | None = None) -> Line:
    rates = {name: [turn["rate"] for turn in each] for name, each in turns.items()}
    if theirs is None:
        return Line(f"{what}, per second", rates[ours], note="; ".join(remarks("Sluice", turns[ours])))
    return Line(f"{what}, against {theirs}", rates[ours], rates[theirs], at_least=target,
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
        yield line(f"{workload.name}, pool filling", results, "filling", first)
    for name in (first, *rest):
        yield line(workload.name + ("" if persistent else ", steady"), results, "steady", name)


def replicated_turns(options: Options, systems: dict[str, servers.Server], seconds: float) -> dict[str, list[Figures]]:
    for each in systems.values():
        each.load(**SMALL.shape(), seconds=seconds)
    return alternate(options.rounds, {name: functools.partial(each.replicated_load, **SMALL.shape(), seconds=seconds) for name, each in systems.items()})


def persistent_puts(options: Options) -> Iterator[Line]:
    with servers.released(options) as released, servers.sluice(options) as ours, servers.redis(options, True) as redis:
        for each in (ours, released):
            each.pool(PREFIX, kind="persistent")
        turns = replicated_turns(options, {"the release": released, "ours": ours, "Redis": redis}, 3 * options.seconds)
    yield line(PERSISTENT.name, turns, "ours", "the release", 0.9)
    yield line(PERSISTENT.name, turns, "ours", "Redis", 1.2)


def puts_with_retention(options: Options) -> Iterator[Line]:
    def turn(server: servers.Sluice) -> Figures:
        figures = server.replicated_load(**SMALL.shape(), warm=1.5, seconds=2 * options.seconds)
        time.sleep(1)  # the last versions expire outside the other system's turn
        server.settle()
        return figures

    with servers.released(options, *servers.SHORT_HISTORY) as released, servers.sluice(options, *servers.SHORT_HISTORY) as ours:
        for each in (ours, released):
            each.pool(PREFIX, kind="persistent", retention={"count": 10})
        turns = alternate(options.rounds, {"ours": lambda: turn(ours), "the release": lambda: turn(released)})
    yield line(f"{PERSISTENT.name}, with retention", turns, "ours", "the release", 0.9)


def volatile_puts(options: Options) -> Iterator[Line]:
    with servers.sluice(options) as ours, servers.redis(options, False) as redis, servers.redis(options, False) as streams:
        streams.protocol, streams.fixed = "redis-streams", {"prefix": "stream/"}  # the setup has left a string under PREFIX
        ours.pool(PREFIX, kind="volatile")
        for each in (ours, streams):  # until both drop history
            each.load(**SMALL.shape(), count=STEADY_BYTES // SMALL.size)
        turns = replicated_turns(options, {"ours": ours, "Redis": redis, "Redis Streams": streams}, 1.5 * options.seconds)
    yield line(SMALL.name, turns, "ours", "Redis", 1)
    yield line(SMALL.name, turns, "ours", "Redis Streams")


ROWS = {"persistent": persistent_puts, "retention": puts_with_retention, "volatile": volatile_puts}
# These stop the clock at the acknowledgement, whatever each system means by it.
ACKNOWLEDGED_ROWS = {
    "acked-volatile": functools.partial(compare, workload=SMALL, persistent=False),
    "acked-frames": functools.partial(compare, workload=FRAMES, persistent=False),
    "acked-persistent": functools.partial(compare, workload=PERSISTENT, persistent=True),
}
