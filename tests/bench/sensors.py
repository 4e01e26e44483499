#!/usr/bin/python3
"""Imports a sensor's history, restarts the servers, and reads it back, beside SQLite and VictoriaMetrics."""

import argparse
import collections
import contextlib
import itertools
import json
import pathlib
import shutil
import signal
import sqlite3
import statistics
import subprocess
import tempfile
import time
from datetime import timedelta
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import numpy
import pandas
import sluice
from harness import ROOT, Busy, Cluster, Http, Process, free_ports
from waiting import wait_for

HOUR = 3600
PERIOD = 10  # seconds between readings
PUTS = 1000
PATIENCE = 3600
# What each row times, and the least rate that Sluice should reach relative to SQLite.
ROWS = {"load": ("Import, durable", 0.2), "read": ("One sensor into pandas", 1), "hourly": ("Hourly means", 1)}
GROWTH_MAX = 1.2  # of the time per reading


def peak_mib(process):
    return int(pathlib.Path(f"/proc/{process.child.pid}/status").read_text().split("VmHWM:")[1].split()[0]) // 1024


class Sluice:
    def __init__(self, folder, stack):
        self.cluster, self.peaks = stack.enter_context(Cluster(nodes=1, directory=folder)), {}
        self.client = stack.enter_context(sluice.Client(self.cluster.url, timeout=60))

    def cli(self, *arguments):
        result = self.cluster.cli(*arguments, before=("/usr/bin/time", "-f", "%M"), timeout=PATIENCE)
        self.peaks[f"sluice {arguments[0]}"] = int(result.stderr.split()[-1]) // 1024

    def note_peaks(self, phase):
        self.peaks |= {f"node {phase}": peak_mib(self.cluster.nodes[1]), f"gateway {phase}": peak_mib(self.cluster.gateway)}

    def load(self, path):
        self.cli("import", path, "--key", "barn/{sensor}", "--time-column", "time")

    def restart(self):
        self.note_peaks("importing")
        for process in self.cluster.gateway, self.cluster.nodes[1]:
            process.kill(signal.SIGTERM)
        self.cluster.start()

    def read(self):
        return self.client.tensor("barn/north", clock="event").pandas()["celsius"]

    def hourly(self):
        return self.client.tensor("barn/north", clock="event")["celsius"].resample(timedelta(hours=1)).mean().pandas()


class SQLite:
    def __init__(self, folder, _stack):
        self.file = folder / "readings.db"

    def load(self, path):
        subprocess.run(["sqlite3", "-bail", self.file, "CREATE TABLE readings (sensor TEXT, time INTEGER, celsius REAL, PRIMARY KEY (sensor, time)) WITHOUT ROWID",
                        f'.import --csv --skip 1 "{path}" readings'], check=True)

    def restart(self):
        """Each query opens the file again."""

    def query(self, text):
        with contextlib.closing(sqlite3.connect(self.file)) as connection:
            return pandas.read_sql(text, connection)["celsius"]

    def read(self):
        return self.query("SELECT time, celsius FROM readings WHERE sensor = 'north' ORDER BY time")

    def hourly(self):
        return self.query(f"SELECT time / {HOUR} AS hour, avg(celsius) AS celsius FROM readings WHERE sensor = 'north' GROUP BY hour")


class VictoriaMetrics:
    """Its import is not durable when it returns, and its cache of results is bypassed."""

    def __init__(self, folder, stack):
        self.port, self.span = free_ports(1)[0], None
        self.process = Process("victoria", ["victoria-metrics", "-httpListenAddr", f"127.0.0.1:{self.port}", "-retentionPeriod", "100y",
                                            "-storageDataPath", folder / "victoria", "-search.maxPointsPerTimeseries", 10**7], folder / "victoria.log")
        stack.callback(self.process.kill)
        self.restart()

    def call(self, path, body=None):
        response = Http(self.port, PATIENCE).call("GET" if body is None else "POST", path, body)
        assert response.status < 300, response.body
        return response.body

    def load(self, path):
        self.call("/api/v1/import/csv?format=1:label:sensor,2:time:unix_s,3:metric:celsius", path.read_bytes().partition(b"\n")[2])
        self.call("/internal/force_flush")

    def restart(self):
        self.process.kill(signal.SIGTERM)
        self.process.start()
        wait_for(lambda: self.call("/health"), 60, "victoria-metrics does not start")

    def read(self):
        lines = map(json.loads, self.call("/api/v1/export?match[]=celsius&start=1").splitlines())
        series = pandas.concat(pandas.Series(numpy.array(each["values"]), numpy.array(each["timestamps"])) for each in lines)
        self.span = series.index[0] // 1000, series.index[-1] // 1000
        return series

    def hourly(self):
        start, end = (each // HOUR * HOUR + HOUR - 1 for each in self.span)
        found = json.loads(self.call(f"/api/v1/query_range?query=avg_over_time(celsius[1h])&start={start}&end={end}&step=1h&nocache=1"))
        return pandas.Series([float(value) for _, value in found["data"]["result"][0]["values"]])


SYSTEMS = Sluice, SQLite, VictoriaMetrics


def write_readings(path, count):
    """Returns the results to expect."""
    times = (int(time.time()) - count * PERIOD) // HOUR * HOUR - 24 * HOUR + numpy.arange(count) * PERIOD
    values = (15 + 8 * numpy.sin(times * 2 * numpy.pi / (24 * HOUR)) + numpy.random.default_rng(1).normal(0, 0.5, count)).round(2)
    pandas.DataFrame({"sensor": "north", "time": times, "celsius": values}).to_csv(path, index=False)
    return {"read": values, "hourly": pandas.Series(values).groupby(times // HOUR).mean()}


def timed(function, *arguments):
    began = time.perf_counter()
    result = function(*arguments)
    return time.perf_counter() - began, result


def put_latency(store, scanners):
    def scan(_):
        while not busy.stopping.is_set():
            scans.append(timed(store.hourly)[0])

    http, busy, seconds, scans = store.cluster.http(), Busy(scan, range(scanners)), [], []
    with busy:
        while len(seconds) < PUTS or (not scans and any(each.is_alive() for each in busy.threads)):
            took, response = timed(http.put, "barn/probe", b"1")
            assert response.status < 300, response.body
            seconds.append(took)
    median, tail = numpy.percentile(seconds, [50, 99]) * 1000
    return f"median {median:.2f} ms, 99th percentile {tail:.2f} ms" + (f", and the means take {scans[0]:.3f} s" if scanners else "")


class Trial:
    """The three systems with one size of data."""

    def __init__(self, count, disk, stack):
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=disk)))
        self.count, self.file = count, folder / "readings.csv"
        self.expected = write_readings(self.file, count)
        self.systems = {kind: kind(folder, stack) for kind in SYSTEMS}
        self.seconds = collections.defaultdict(list)

    def run(self, row, kind):
        system = self.systems[kind]
        if row == "load":
            took, _ = timed(system.load, self.file)
            system.restart()
        else:
            took, result = timed(getattr(system, row))
            numpy.testing.assert_allclose(result, self.expected[row], rtol=1e-9, err_msg=f"{kind.__name__}: {row}")
        self.seconds[row, kind].append(took)

    def median(self, row, kind):
        return statistics.median(self.seconds[row, kind])

    def report(self):
        store = self.systems[Sluice]
        print(f"sensors  {self.count:,} readings")
        for row, (title, target) in ROWS.items():
            own, sqlite, victoria = (self.median(row, kind) for kind in SYSTEMS)
            print(f"  {title:24} {own:.3f} s (first {self.seconds[row, Sluice][0]:.3f}), SQLite {sqlite:.3f} s, VictoriaMetrics {victoria:.3f} s; {victoria / own:.2f} of "
                  f"its rate and {sqlite / own:.2f} of SQLite's; target: {target} or more" + "   MISSED" * (sqlite / own < target))
        store.cli("aggregate", "barn/north", "--member", "celsius", "--step", "1h", "--clock", "event")
        store.note_peaks("reading")
        print("  Peak memory, MiB:", ", ".join(f"{name} {size}" for name, size in store.peaks.items()))
        print(f"  Puts alone: {put_latency(store, 0)}; beside hourly means: {put_latency(store, 1)}", flush=True)


def report_growth(small, large):
    factor = large.count // small.count
    print(f"sensors  {factor} times the data")
    for row, (title, _) in ROWS.items():
        own, sqlite = (large.median(row, kind) / small.median(row, kind) for kind in (Sluice, SQLite))
        print(f"  {title:24} {own:.1f} times the time, SQLite {sqlite:.1f}; target: {GROWTH_MAX * factor:g} or less" + "   MISSED" * (own > GROWTH_MAX * factor))


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--readings", type=int, default=1_000_000, help="default: %(default)s")
    parser.add_argument("--factor", type=int, default=10, help="repeat with this many times the data; 1: do not (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=3, help="of each read")
    parser.add_argument("--disk", default=str(ROOT / "build"), help="directory for the data")
    options = parser.parse_args()
    if min(options.readings, options.factor, options.rounds) < 1:
        parser.error("--readings, --factor and --rounds must be at least 1")
    if missing := [name for name in ("sqlite3", "victoria-metrics", "time") if not shutil.which(name)]:
        parser.error(f"install {' and '.join(missing)}")
    with contextlib.ExitStack() as stack:
        trials = [Trial(options.readings * factor, options.disk, stack) for factor in sorted({1, options.factor})]
        # The sizes take turns, so that a change in the machine's speed does not count as growth.
        for row, kind, trial in itertools.product(["load", *["read", "hourly"] * options.rounds], SYSTEMS, trials):
            trial.run(row, kind)
        for trial in trials:
            trial.report()
        if options.factor > 1:
            report_growth(*trials)


if __name__ == "__main__":
    main()
