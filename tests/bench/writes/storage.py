"""Rows about the store of one node: its size, reads that miss its caches, recovery and memory."""

import contextlib
import json
import pathlib
import random
import signal
import sqlite3
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator

import servers
from servers import KIB, MIB, PREFIX, Figures, Sluice
from sizing import formula, peak_bytes  # servers has put it on the path
from table import Line, Options, Row, alternate

SENSORS, READINGS = 1000, 300_000
SENSOR_PREFIX = f"{PREFIX}sensor/"
COLD_VERSIONS, COLD_READINGS, SCANS = 100_000, 150_000, 20
DEFAULT_CACHE_BYTES = 256 * MIB


def stored_bytes(ours: Sluice) -> int:
    """After a clean stop, which flushes the store. The WAL has a fixed size, and does not count."""
    ours.stop_nodes()
    return sum(512 * path.stat().st_blocks for path in (ours.cluster.directory / "node1/store").rglob("*") if not path.name.startswith(("LOG", "OPTIONS")))


def sqlite_bytes(options: Options) -> int:
    values = random.Random(1)
    with tempfile.NamedTemporaryFile(dir=options.disk) as file, contextlib.closing(sqlite3.connect(file.name)) as database:
        database.execute("PRAGMA cache_size = -65536")
        database.execute("CREATE TABLE readings (key TEXT, time INTEGER, value TEXT, PRIMARY KEY (key, time)) WITHOUT ROWID")
        database.executemany("INSERT INTO readings VALUES (?, ?, ?)",
                             ((f"{SENSOR_PREFIX}{number % SENSORS:08}", time.time_ns(), f"{values.uniform(10, 30):.2f}") for number in range(READINGS)))
        database.commit()
        return pathlib.Path(file.name).stat().st_size


def kept(options: Options) -> Iterator[Line]:
    with servers.sluice(options, nodes=1) as ours:
        ours.pool(PREFIX, kind="persistent")
        ours.fill(prefix=SENSOR_PREFIX, readings=True, keys=SENSORS, count=READINGS)
        size = stored_bytes(ours) / READINGS
    yield Line("Bytes kept per 5-byte reading with an event time", [size], at_most=24)
    yield Line("The same against SQLite", [size], [sqlite_bytes(options) / READINGS], " B")


def write_history(server: Sluice, count: int) -> tuple[int, int]:
    """Returns a span of time in which all 1,000 keys exist."""
    server.fill(bytes=KIB, count=1000)
    listed = server.cluster.http().call("GET", f"/v1/objects?prefix={PREFIX}&limit=1000").json["objects"]
    began = max(int(each["time_ns"]) for each in listed)  # after an election, timestamps can be ahead of the clock
    seconds = server.load(bytes=KIB, count=count)["seconds"]
    return began, began + int(seconds * 1e9)


def gets_of_the_past(options: Options, server: Sluice, span: tuple[int, int], depth: int, seconds: float) -> Figures:
    prefix = f"{PREFIX}00"  # write_load's keys have two more digits than core_load's
    command = [options.build / "tests/bench/core_load", f"at:{span[0]}:{span[1]}", depth, seconds, KIB, prefix, *server.addresses]
    return dict(json.loads(subprocess.run([str(part) for part in command], stdout=subprocess.PIPE, check=True).stdout))


def scan_us(server: Sluice, sensor: int) -> float:
    """Per version of one sensor's history with its values, over HTTP."""
    began = time.perf_counter()
    response = server.cluster.http().call("GET", f"/v1/history/{SENSOR_PREFIX}{sensor:08}?data=true", Accept="application/x-ndjson")
    taken, versions = time.perf_counter() - began, response.body.count(b'"data"')
    if versions != COLD_READINGS // SENSORS:
        raise RuntimeError(f"a scan returned {versions} versions and status {response.status}")
    return 1e6 * taken / versions


def cold(options: Options) -> Iterator[Line]:
    """Each turn restarts the node, which empties its caches but not the kernel's."""
    def prepare(server: Sluice) -> tuple[int, int]:
        server.pool(PREFIX, kind="persistent")
        server.fill(prefix=SENSOR_PREFIX, readings=True, keys=SENSORS, count=COLD_READINGS)
        return write_history(server, COLD_VERSIONS)

    def turn(server: Sluice, span: tuple[int, int]) -> Figures:
        server.stop_nodes()
        server.start_nodes()
        server.cluster.wait_ready()
        server.settle()
        return {"scan": statistics.median(scan_us(server, sensor) for sensor in range(0, SENSORS, SENSORS // SCANS)),
                "get": gets_of_the_past(options, server, span, 1, 0.2)["p50_us"]}

    with servers.released(options, nodes=1) as released, servers.sluice(options, nodes=1) as ours:
        spans = prepare(ours), prepare(released)
        turns = alternate(options.rounds, {"ours": lambda: turn(ours, spans[0]), "released": lambda: turn(released, spans[1])})
    for name, what, most in (("get", "Cold get of 1 KiB, p50", 1.1), ("scan", "Cold scan of one sensor, per version", None)):
        yield Line(f"{what}, against the release", [each[name] for each in turns["ours"]], [each[name] for each in turns["released"]], " µs", at_most=most)


def recovery(options: Options) -> Iterator[Line]:
    def turn(ours: Sluice, seconds: float, **load: object) -> float:
        with servers.running(ours.command(**load, seconds=seconds + 60)):
            time.sleep(seconds)
            ours.stop_nodes(signal.SIGKILL)
        began = time.monotonic()
        ours.start_nodes()
        return time.monotonic() - began

    with servers.sluice(options, nodes=1) as ours:
        ours.pool(PREFIX, kind="persistent")
        # The kills come at different distances from a flush.
        taken = [turn(ours, options.seconds * (1.5 + 0.4 * number), **load) for number in range(options.rounds) for load in ({"bytes": KIB}, {"readings": True})]
    yield Line("Longest recovery after `kill -9` under load, s", [max(taken)], at_most=3, note=f"1 KiB puts and readings in turn: {', '.join(f'{each:.2f}' for each in taken)}")


def memory(options: Options) -> Iterator[Line]:
    with servers.sluice(options, nodes=1) as ours:
        ours.pool(PREFIX, kind="persistent")
        span = write_history(ours, 3 * DEFAULT_CACHE_BYTES // 2 // KIB)
        ours.fill(prefix=f"{PREFIX}frame/", bytes=100_000, stamp=True, depth=16, count=2000)
        gets_of_the_past(options, ours, span, 64, 3 * options.seconds)
        shards = ours.cluster.status()["shards"]
        yield Line("Peak memory, against its formula", [peak_bytes(ours.cluster) / MIB], [formula(DEFAULT_CACHE_BYTES, 0, len(shards), clients=2) / MIB], " MiB", at_most=1.2)


ROWS: dict[str, Row] = {"kept": kept, "cold": cold, "recovery": recovery, "memory": memory}
