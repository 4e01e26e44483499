"""What the rows of the wide benchmark share: the servers, the data, and how a row is measured."""

import contextlib
import dataclasses
import functools
import importlib
import itertools
import json
import pathlib
import resource
import socket
import sqlite3
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

import numpy
import pandas
import sluice
from cpu_time import cpu_seconds
from harness import Cluster, free_ports
from waiting import wait_for

START, PERIOD, SENSORS = 1_700_000_000, 10, 5  # the first reading in Unix seconds, and the seconds between two
MEMBERS = [*"abcdef"]
PATIENCE = 600
SETTLE_SECONDS = 1.2  # a node writes its index up to a second after a put

Work = Callable[[], object]


@dataclasses.dataclass
class Row:
    feature: str
    interface: str
    size: str
    count: int  # of units in one call of `ours` or `plain`
    ours: Work
    baseline: str  # "Sluice": the cluster's time counts for it too
    plain: Work
    repeats: int = 1  # short work is repeated, so that the servers' idle time does not count
    writes: bool = False
    overhead: Work | None = None  # a part of `ours` that is subtracted
    target: float | None = None


def expect(found: object, wanted: object) -> None:
    assert found == wanted, f"expected {wanted!r:.80}, but got {found!r:.80}"


class Redis:
    """It syncs each write, and is called through a bare socket."""

    def __init__(self, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.port = free_ports(1)[0]
        options = f"--bind 127.0.0.1 --port {self.port} --appendonly yes --appendfsync always --auto-aof-rewrite-percentage 0"
        self.process = stack.enter_context(subprocess.Popen(["redis-server", *options.split(), "--save", "", "--dir", folder], stdout=subprocess.DEVNULL))
        stack.callback(self.process.terminate)
        wait_for(lambda: subprocess.run(self.command("ping"), capture_output=True, check=False).stdout == b"PONG\n", PATIENCE, "Redis does not start")
        self.link = stack.enter_context(socket.create_connection(("127.0.0.1", self.port)))
        self.replies = stack.enter_context(self.link.makefile("rb"))

    def command(self, *words: str) -> list[str]:
        return ["redis-cli", "-p", str(self.port), *words]

    def call(self, *words: bytes) -> bytes:
        self.link.sendall(b"".join([b"*%d\r\n" % len(words), *(b"$%d\r\n%b\r\n" % (len(word), word) for word in words)]))
        line = self.replies.readline()
        assert not line.startswith(b"-"), line
        return self.replies.read(int(line[1:]) + 2)[:-2] if line.startswith(b"$") else line


class Site:
    """A cluster with default options and the baselines. Each baseline starts when a row first needs it."""

    def __init__(self, nodes: int, folder: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.folder, self._stack = folder, stack
        self.cluster = stack.enter_context(Cluster(nodes=nodes, directory=folder))
        self.client, self.http = stack.enter_context(sluice.Client(self.cluster.url, timeout=PATIENCE)), self.cluster.http(PATIENCE)
        self.pids = [each.child.pid for each in (self.cluster.gateway, *self.cluster.nodes.values())]
        self._baseline_pids: list[int] = []
        self._names = itertools.count()
        self.sqlite = stack.enter_context(contextlib.closing(sqlite3.connect(folder / "baseline.db")))
        self.sqlite.executescript("PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL")
        self.readings = functools.cache(self._import_readings)

    @functools.cached_property
    def redis(self) -> Redis:
        redis = Redis(self.folder, self._stack)
        self._baseline_pids.append(redis.process.pid)
        return redis

    @functools.cached_property
    def duckdb(self) -> Any:
        return self._stack.enter_context(importlib.import_module("duckdb").connect(str(self.folder / "baseline.duckdb"),
                                                                                   config={"threads": 1, "autoinstall_known_extensions": False}))

    @functools.cached_property
    def grpc(self) -> Any:
        return importlib.import_module("grpc_stubs").Client(f"127.0.0.1:{self.cluster.grpc_port}")

    def fresh_name(self) -> str:
        return f"t{next(self._names)}"

    def rest(self, method: str, path: str, body: bytes | None = None, **headers: str) -> bytes:
        answer = self.http.call(method, path, body, **headers)
        assert answer.status < 300, answer.body
        return bytes(answer.body)

    def cli(self, *arguments: object, **options: Any) -> bytes:
        return bytes(self.cluster.cli(*arguments, text=False, timeout=PATIENCE, **options).stdout)

    def select(self, sql: str, interface: str) -> Work:
        """A query of SQLite. Beside the CLI, it runs in a program of its own too."""
        if interface == "CLI":
            return lambda: subprocess.run(["sqlite3", "-bail", "-csv", self.folder / "baseline.db", sql], stdout=subprocess.PIPE, check=True)
        return lambda: self.sqlite.execute(sql).fetchall()

    def insert(self, name: str, table: pandas.DataFrame) -> None:
        with self.sqlite:
            self.sqlite.execute(f"CREATE TABLE {name} (sensor, time, {', '.join(MEMBERS)}, PRIMARY KEY (sensor, time)) WITHOUT ROWID")
            self.sqlite.executemany(f"INSERT INTO {name} VALUES ({', '.join('?' * table.shape[1])})", zip(*(table[each].tolist() for each in table), strict=True))

    def _import_readings(self, each_sensor: int) -> str:
        """The name of their prefix, and of their table in SQLite."""
        name, table = self.fresh_name(), readings(each_sensor)
        self.insert(name, table)
        self.client.put_many(timed(table), f"{name}/{{sensor}}")
        time.sleep(SETTLE_SECONDS)
        return name

    def _seconds(self, work: Work, row: Row, *, is_ours: bool) -> float:
        def used() -> float:
            ended = resource.getrusage(resource.RUSAGE_CHILDREN)
            return float(cpu_seconds(self.pids if is_ours else self._baseline_pids, descendants=True)) + ended.ru_utime + ended.ru_stime

        self.http.connection = None  # the gateway may have closed it meanwhile
        before, own = used(), time.process_time()
        for _ in range(row.repeats):
            work()
        own = time.process_time() - own
        time.sleep(SETTLE_SECONDS * (row.writes and is_ours))
        return used() - before + own * (row.overhead is None or not is_ours)

    def measure(self, row: Row, rounds: int) -> Iterator[tuple[float, float]]:
        """The processor seconds for one unit, of Sluice and of the baseline. They take turns, after one call that loads their code."""
        row.ours()
        row.plain()
        time.sleep(SETTLE_SECONDS * row.writes)
        for _ in range(rounds):
            ours = self._seconds(row.ours, row, is_ours=True) - (self._seconds(row.overhead, row, is_ours=True) if row.overhead else 0)
            yield ours / row.count / row.repeats, self._seconds(row.plain, row, is_ours=row.baseline == "Sluice") / row.count / row.repeats


def readings(each_sensor: int) -> pandas.DataFrame:
    """The sensors report in turn. The times are Unix seconds."""
    rows = numpy.arange(each_sensor * SENSORS)
    table = pandas.DataFrame(numpy.random.default_rng(1).normal(20, 5, (len(rows), len(MEMBERS))).round(2), columns=MEMBERS)
    table.insert(0, "time", START + rows // SENSORS * PERIOD)
    table.insert(0, "sensor", [f"s{row % SENSORS}" for row in rows])
    return table


def timed(table: pandas.DataFrame) -> pandas.DataFrame:
    return table.drop(columns="time").set_index(pandas.to_datetime(table["time"], unit="s", utc=True))


def record(number: int, padding: int = 0) -> bytes:
    return json.dumps({"barn": number % 7, "kg": 500 + number % 200, "note": f"cow {number}".ljust(padding)}).encode()
