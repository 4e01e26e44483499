#!/usr/bin/python3
"""Imports the rows of many sensors that report in turn, restarts the servers, and compares the CPU time of queries with
that of SQLite and, if Python can import it, DuckDB. Prints a Markdown table, in which a bold ratio misses its target."""

import argparse
import contextlib
import dataclasses
import importlib.util
import io
import pathlib
import resource
import shutil
import signal
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
addsitedir(str(pathlib.Path(__file__).resolve().parent / "lib"))

import numpy
import pandas
from cpu_time import cpu_seconds
from harness import ROOT, Cluster
from waiting import wait_for

START = 1709251200  # 2024-03-01T00:00Z
PERIOD = 60  # seconds between a sensor's rows
HOUR = 3600
PATIENCE = 3600
IDLE_SECONDS, IDLE_SHARE = 2, 0.03


@dataclasses.dataclass
class Query:
    title: str
    arguments: Sequence[object]  # of the CLI
    parse: Callable[[io.StringIO], pandas.Series]  # the numbers in its output
    sql: str  # those numbers are its last column
    expected: pandas.Series  # in any order
    targets: Mapping[int, float]  # against SQLite, by the numbers in a row


def queries(rows: pandas.DataFrame, turn: int) -> list[Query]:
    """Each turn selects the same rows with another bound, because a node would reuse the index walk of an equal query."""
    member, since = rows.columns[-1], rows["time"].max() + PERIOD - 600 - turn % PERIOD
    return [
        Query("Hourly means", ["aggregate", "--prefix", "field/", "--member", member, "--step", "1h", "--clock", "event", "--json"],
              lambda text: pandas.read_json(text, lines=True, precise_float=True)["mean"],
              f"SELECT sensor, time - time % {HOUR} AS hour, avg({member}) FROM readings GROUP BY sensor, hour",
              rows.groupby(["sensor", rows["time"] // HOUR])[member].mean(), {3: 1, 6: 1, 20: 2}),
        Query("The last ten minutes, exported", ["export", "field/", "--from", time.strftime("%FT%TZ", time.gmtime(since))],
              lambda text: pandas.read_csv(text)[member], f"SELECT * FROM readings WHERE time >= {since}",
              rows[member][rows["time"] >= since], {3: 3, 6: 3, 20: 3}),
    ]


def write_rows(path: pathlib.Path, count: int, sensors: int, width: int) -> pandas.DataFrame:
    """The numbers are random, and their texts differ in length."""
    tenths = numpy.random.default_rng(1).integers(-200, 1200, (count, width))
    rows = pandas.DataFrame(tenths / 10, columns=[f"probe{n:02}" for n in range(width)])
    rows.insert(0, "time", START + numpy.arange(count) // sensors * PERIOD)
    rows.insert(0, "sensor", [f"s{n % sensors}" for n in range(count)])
    texts = numpy.array([str(n / 10) for n in range(-200, 1200)], dtype=object)[tenths + 200]
    with path.open("w") as file:
        print(*rows.columns, sep=",", file=file)
        file.writelines(f"{sensor},{at},{','.join(cells)}\n" for sensor, at, cells in zip(rows["sensor"], rows["time"], texts, strict=True))
    return rows


def ended_children_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def last_column(text: str) -> pandas.Series:
    return pandas.read_csv(io.StringIO(text), header=None).iloc[:, -1]


class Sluice:
    """Its time is that of the node, the gateway and the CLI."""

    def __init__(self, file: pathlib.Path, stack: contextlib.ExitStack) -> None:
        self.cluster = stack.enter_context(Cluster(nodes=1, directory=file.parent))
        self.servers = self.cluster.gateway, self.cluster.nodes[1]
        self.cluster.cli("import", file, "--key", "field/{sensor}", "--time-column", "time", timeout=PATIENCE)
        wait_for(self.is_idle, PATIENCE, "the node stays busy after the import")
        for process in self.servers:
            process.kill(signal.SIGTERM)
        self.cluster.start()
        wait_for(self.is_idle, PATIENCE, "the node stays busy after its start")

    def seconds(self) -> float:
        return float(cpu_seconds(process.child.pid for process in self.servers)) + ended_children_seconds()

    def is_idle(self) -> bool:
        before = self.seconds()
        time.sleep(IDLE_SECONDS)
        return self.seconds() - before < IDLE_SHARE * IDLE_SECONDS

    def run(self, query: Query) -> tuple[float, pandas.Series]:
        before = self.seconds()
        output = self.cluster.cli(*query.arguments, timeout=PATIENCE).stdout
        return self.seconds() - before, query.parse(io.StringIO(output))


class SQLite:
    def __init__(self, file: pathlib.Path, members: Sequence[str]) -> None:
        self.command = ["sqlite3", "-bail", "-csv", str(file.with_suffix(".db"))]
        columns = ", ".join(f"{name} REAL" for name in members)
        subprocess.run([*self.command, f"CREATE TABLE readings (sensor TEXT, time INTEGER, {columns}, PRIMARY KEY (sensor, time)) WITHOUT ROWID",
                        "PRAGMA cache_size = -500000", f'.import --skip 1 "{file}" readings'], check=True)

    def run(self, query: Query) -> tuple[float, pandas.Series]:
        before = ended_children_seconds()
        output = subprocess.run([*self.command, query.sql], stdout=subprocess.PIPE, text=True, check=True).stdout
        return ended_children_seconds() - before, last_column(output)


class DuckDB:
    """It runs in this process, and opens its file for each query."""

    def __init__(self, file: pathlib.Path) -> None:
        self.file = file
        self.execute(f"CREATE TABLE readings AS FROM read_csv('{file}')")

    def execute(self, sql: str) -> None:
        offline = {"autoinstall_known_extensions": False, "autoload_known_extensions": False}
        with importlib.import_module("duckdb").connect(str(self.file.with_suffix(".duckdb")), config=offline) as connection:
            connection.execute(f"SET enable_progress_bar = false; {sql}")

    def run(self, query: Query) -> tuple[float, pandas.Series]:
        output, before = self.file.with_name("result.csv"), time.process_time()
        self.execute(f"COPY ({query.sql}) TO '{output}' (HEADER false)")
        return time.process_time() - before, last_column(output.read_text())


System = Sluice | SQLite | DuckDB


def checked_seconds(system: System, query: Query) -> float:
    seconds, result = system.run(query)
    numpy.testing.assert_allclose(numpy.sort(result), numpy.sort(query.expected), atol=1e-9, err_msg=f"{type(system).__name__}: {query.title}")
    return seconds


def ratio(ours: Sequence[float], theirs: Sequence[float], target: float | None = None) -> str:
    ratios = [own / other for own, other in zip(ours, theirs, strict=True)]
    mark = "**" if target is not None and statistics.median(ratios) > target else ""
    return f"{mark}{statistics.median(ratios):.2f}{mark} ({min(ratios):.2f}–{max(ratios):.2f})"


def measure(options: argparse.Namespace, width: int) -> None:
    with contextlib.ExitStack() as stack:
        file = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=options.disk)), "rows.csv")
        rows = write_rows(file, options.readings, options.sensors, width)
        systems: list[System] = [Sluice(file, stack), SQLite(file, rows.columns[2:])]
        if importlib.util.find_spec("duckdb"):
            systems.append(DuckDB(file))
        for turns in zip(*(queries(rows, turn) for turn in range(options.rounds)), strict=True):
            query = turns[0]
            ours, sqlite, *duckdb = zip(*([checked_seconds(system, each) for system in systems] for each in turns), strict=True)
            target = query.targets.get(width)
            print(f"| {query.title} | {width} | {statistics.median(ours):.2f} s | {ratio(ours, sqlite, target)} | "
                  f"{ratio(ours, duckdb[0]) if duckdb else 'not installed'} | {target or ''} |", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    parser.add_argument("--readings", type=int, default=1_000_000, help="rows of all sensors together")
    parser.add_argument("--sensors", type=int, default=1000, help="each reports once a minute")
    parser.add_argument("--widths", type=int, nargs="+", default=[3, 6, 20], help="numbers in a row")
    parser.add_argument("--rounds", type=int, default=3, help="of each query")
    parser.add_argument("--disk", default=str(ROOT / "build"), help="directory for the data")
    options = parser.parse_args()
    if min(options.readings, options.sensors, options.rounds, *options.widths) < 1:
        parser.error("--readings, --sensors, --widths and --rounds must be at least 1")
    if not shutil.which("sqlite3"):
        parser.error("install sqlite3")
    print("| Work | Numbers a row | CPU time | Against SQLite | Against DuckDB | Target |\n|---|---|---|---|---|---|")
    for width in options.widths:
        measure(options, width)


if __name__ == "__main__":
    main()
