"""Readings of five sensors with six numbers each: reading them beside SQLite and DuckDB, and writing them beside SQLite."""

import contextlib
import datetime
import http.client
import importlib
import itertools
import json
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import pandas
from wide_kit import MEMBERS, PATIENCE, PERIOD, SENSORS, START, Row, Site, Work, expect, readings, timed

SMALL, LARGE = 100, 20_000  # rows of one sensor
BATCH_POINTS = 5000


def counted(items: Iterable[object], limit: int | None = None) -> int:
    return sum(1 for _ in itertools.islice(items, limit))


def versions(site: Site, large: bool) -> Iterator[Row]:
    count = LARGE if large else SMALL
    name = site.readings(count)
    key = f"{name}/s0"
    before = next(site.client.history(key, limit=1, values=False)).time_ns - 1

    def grpc_stream(method: str, **fields: object) -> int:
        stream = getattr(site.grpc.store, method)(getattr(importlib.import_module("grpc_stubs").pb, method + "Request")(key=key, data=True, batches=True, **fields))
        try:
            return counted((each for message in stream for each in message.batch or [message] if method == "History" or each.HasField("object")), count)
        finally:
            stream.cancel()

    def rest_watch() -> int:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", site.cluster.http_port, timeout=PATIENCE)) as connection:
            connection.request("GET", f"/v1/watch?key={key}&from={before}&data=true")
            return counted((line for line in connection.getresponse() if line == b"event: put\n"), count)

    def python_watch() -> int:
        with site.client.watch(key=key, start=before) as changes:
            return counted(changes, count)

    def row(feature: str, interface: str, read: Callable[[], int]) -> Row:
        return Row(feature, interface, f"{count:,} versions", count, lambda: expect(read(), count), "SQLite",
                   site.select(f"SELECT * FROM {name} WHERE sensor = 's0'", interface), 1 if large else 20)

    yield row("history", "REST", lambda: site.rest("GET", f"/v1/history/{key}?data=true", Accept="application/x-ndjson").count(b"\n"))
    yield row("history", "gRPC", lambda: grpc_stream("History"))
    yield row("history", "Python", lambda: counted(site.client.history(key)))
    yield row("history", "CLI", lambda: site.cli("export", key).count(b"\n") - 1)
    yield row("watch", "REST", rest_watch)
    yield row("watch", "gRPC", lambda: grpc_stream("Watch", **{"from": str(before)}))
    yield row("watch", "Python", python_watch)
    yield row("watch", "CLI", lambda: site.cli("watch", key, "--from", before, "--count", count, "--json").count(key.encode()))


def tables(site: Site, large: bool) -> Iterator[Row]:
    count = LARGE if large else SMALL
    name, pyarrow = site.readings(count), importlib.import_module("pyarrow")
    site.duckdb.register("given", timed(readings(count)).tz_localize(None).reset_index())
    site.duckdb.execute(f"CREATE TABLE {name} AS FROM given; CHECKPOINT")
    one = f"SELECT * EXCLUDE (sensor) FROM {name} WHERE sensor = 's0'"
    hours = (START + (count - 1) * PERIOD) // 3600 - START // 3600 + 1
    step = datetime.timedelta(seconds=2 * PERIOD)

    def tensor(sensor: int = 0) -> Any:
        return site.client.tensor(f"{name}/s{sensor}", clock="event")[START * 10**9:]

    def row(feature: str, interface: str, rows: int, read: Callable[[], int], length: int, plain: str | Work, target: float | None = None) -> Row:
        return Row(feature, interface, f"{rows:,} rows", rows, lambda: expect(read(), length), "DuckDB" if isinstance(plain, str) else "pandas",
                   (lambda: site.duckdb.execute(plain).df()) if isinstance(plain, str) else plain, 3 if large else 20, target=target if large else None)

    def means(interface: str, read: Callable[[], int]) -> Row:
        return row("aggregate", interface, count * SENSORS, read, hours * SENSORS, f"SELECT sensor, date_trunc('hour', time), avg(a) FROM {name} GROUP BY ALL")

    def grpc_means() -> int:
        stubs = importlib.import_module("grpc_stubs")
        request = stubs.pb.AggregateRequest(prefix=f"{name}/", member="a", step="1h", clock=stubs.pb.OBJECT)
        return sum(len(series.steps) for series in site.grpc.store.AggregatePrefix(request).series)

    yield means("REST", lambda: sum(len(series["steps"]) for series in json.loads(site.rest("GET", f"/v1/aggregates?prefix={name}/&member=a&step=1h&clock=event"))["series"]))
    yield means("gRPC", grpc_means)
    yield means("Python", lambda: sum(len(tensor(sensor)["a"].resample("1h").mean().pandas()) for sensor in range(SENSORS)))
    yield means("CLI", lambda: site.cli("aggregate", "--prefix", f"{name}/", "--member", "a", "--step", "1h", "--clock", "event", "--json").count(b"\n"))
    yield row("tensor", "pandas", count, lambda: len(tensor().pandas()), count, one)
    yield row("tensor", "Arrow", count, lambda: len(pyarrow.table(tensor()).to_pandas()), count, one)
    yield row("grid", "pandas", count, lambda: len(tensor()["a"][::step].pandas()), count // 2,
              lambda: site.duckdb.execute(one).df().set_index("time")["a"].asfreq(step, "ffill"), 10)
    yield row("prefix", "Arrow", count * SENSORS, lambda: len(pyarrow.table(site.client.history(prefix=f"{name}/")).to_pandas()), count * SENSORS, f"FROM {name}", 15)


def loading(site: Site, large: bool) -> Iterator[Row]:
    each_sensor = (LARGE if large else SMALL) // SENSORS
    table, file, source = readings(each_sensor), site.folder / "rows.csv", site.readings(each_sensor)
    frame, count = timed(table), len(table)
    table.to_csv(file, index=False)
    lines = [f"air,sensor={sensor} " + ",".join(map("{}={}".format, MEMBERS, numbers)) + f" {time}\n" for sensor, time, *numbers in table.itertuples(index=False)]
    bodies = ["".join(lines[start:start + BATCH_POINTS]).encode() for start in range(0, count, BATCH_POINTS)]

    def write_lines(name: str) -> None:
        for body in bodies:
            site.rest("POST", f"/write?db={name}&precision=s", body)

    def row(feature: str, interface: str, write: Callable[[str], object], read: Callable[[], pandas.DataFrame] = lambda: table) -> Row:
        def ours() -> None:
            write(name := site.fresh_name())
            expect(sum(each.version for each in site.client.list(f"{name}/")), count)

        return Row(feature, interface, f"{count:,} rows", count, ours, "SQLite", lambda: site.insert(site.fresh_name(), read()), 1 if large else 10, writes=True)

    yield row("import", "line protocol", write_lines)
    yield row("import", "Python", lambda name: site.client.put_many(frame, f"{name}/{{sensor}}"))
    yield row("import", "CLI", lambda name: site.cli("import", file, "--key", f"{name}/{{sensor}}", "--time-column", "time"), lambda: pandas.read_csv(file))
    yield row("replay", "CLI", lambda name: site.cli("replay", f"{source}/", "--prefix-to", f"{name}/", "--speed", "max", "--order", "key"),
              lambda: pandas.read_sql(f"SELECT * FROM {source}", site.sqlite))
