"""Lambdas on a backlog over 100 keys, beside a Python loop on SQLite that commits every 100 events."""

import json
import sqlite3
import subprocess
from collections.abc import Callable, Iterator

import sluice
from harness import ROOT
from lambda_upload import install_lambda, lambda_status
from waiting import wait_for
from wide_kit import PATIENCE, Row, Site, record

KEYS = 100
HANDLER = "from sluice_lambda import on_prefix\n@on_prefix('in/')\ndef handle(event, context):\n    {}\n"
PUT = "context.put('out/' + event.key, {'lb': event.decode()['kg'] * 2.2})"
STAGES = {"detect": """
@on_prefix("frames/")
def detect(frame, context):
    context.put("found/gate", ["left", "right"])
    context.put("crops/left", "cow")
    context.put("crops/right", "calf")
""", "classify": """
@on_prefix("crops/")
def classify(crop, context):
    context.put(crop.key.replace("crops/", "classes/"), bytes(crop.value).upper())
""", "answer": """
@on_results("found/", "classes/", timeout=3600)
def answer(results, context):
    context.put("answers" if results.complete else "incomplete", len(results))
"""}
SHORT_LAG = 250

Plain = Callable[[sqlite3.Connection, str, bytes], object]


def put_result(database: sqlite3.Connection, key: str, value: bytes) -> None:
    database.execute("INSERT INTO results VALUES (?, ?)", (f"out/{key}", json.dumps({"lb": json.loads(value)["kg"] * 2.2})))


def count_and_put(database: sqlite3.Connection, key: str, value: bytes) -> None:
    total, = database.execute("SELECT value FROM objects WHERE key = ?", (key,)).fetchone() or (0,)
    database.execute("INSERT OR REPLACE INTO objects VALUES (?, ?)", (key, total + 1))
    put_result(database, key, value)


def get_setting(database: sqlite3.Connection, _key: str, _value: bytes) -> object:
    return json.loads(database.execute("SELECT value FROM objects WHERE key = 'setting'").fetchone()[0])


def runs(site: Site, large: bool) -> Iterator[Row]:
    count, padding, size = (500, 64 << 10, "64 KiB") if large else (10_000, 0, "50 B")
    events = [(f"in/{number % KEYS}", record(number, padding)) for number in range(count)]
    site.client.put("setting", record(0, padding), "application/json")
    with site.sqlite:
        site.sqlite.executescript("CREATE TABLE IF NOT EXISTS objects (key PRIMARY KEY, value); CREATE TABLE IF NOT EXISTS results (key, value);"
                                  "CREATE INDEX IF NOT EXISTS by_key ON results (key); DROP TABLE IF EXISTS events; CREATE TABLE events (key, value)")
        site.sqlite.execute("INSERT OR REPLACE INTO objects VALUES ('setting', ?)", (record(0, padding),))
        site.sqlite.executemany("INSERT INTO events VALUES (?, ?)", events)
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-I", ROOT, "-o", site.folder / "counter.so", ROOT / "tests/bench/counter/counter.c"], check=True)

    def send(prefix: str) -> None:
        site.client.put_many(sluice.Put(prefix + key, value, "application/json") for key, value in events)

    def rows(feature: str, language: str, code: str | bytes, plain: Plain, targets: tuple[int, int] | None = None) -> Iterator[Row]:
        """A lambda is uploaded only when its row is measured, and removed afterwards."""
        def loop() -> None:
            for number, (key, value) in enumerate(site.sqlite.execute("SELECT * FROM events").fetchall(), 1):
                plain(site.sqlite, key, value)
                if number % KEYS == 0:
                    site.sqlite.commit()

        for index, (isolation, place) in enumerate([("inprocess", "in the node"), ("process", "in a sandbox")]):
            backlog = Backlog(site, code, isolation, count, lambda: send(""))
            yield Row(feature, f"{language} {place}", size, count, backlog.run, "SQLite", loop, writes=True, overhead=lambda: send("unwatched/"),
                      target=targets[index] if targets and not large else None)
            backlog.remove()

    yield from rows("lambda", "Python", HANDLER.format("event.decode()"), lambda _database, _key, value: json.loads(value))
    yield from rows("lambda-put", "Python", HANDLER.format(PUT), put_result)
    yield from rows("lambda-put", "C", (site.folder / "counter.so").read_bytes(),
                    lambda database, key, _value: database.execute("INSERT INTO results VALUES (?, ?)", (f"out/{key}", bytes(8))))
    yield from rows("lambda-state", "Python", HANDLER.format("context.state.put(event.key, int(context.state.get(event.key, 0)) + 1); " + PUT), count_and_put)
    yield from rows("lambda-get", "Python", HANDLER.format("context.get('setting').decode()"), get_setting, (2, 3))


def lag(site: Site, large: bool) -> Iterator[Row]:
    """Frames that arrive at once, beside as many in short bursts."""
    count = 3000 if large else 500
    for name, code in STAGES.items():
        install_lambda(site.cluster, name, "from sluice_lambda import on_prefix, on_results\n" + code)

    def answers() -> int:
        return sum(each.version for each in site.client.list("answers"))

    def bursts(frames: int) -> None:
        for _ in range(count // frames):
            wanted = answers() + frames
            site.client.put_many(("frames/gate", number) for number in range(frames))
            wait_for(lambda wanted=wanted: answers() == wanted, PATIENCE, "answers are missing", interval=0.1)

    yield Row("on_results", "Python in a sandbox", f"a lag of {count:,} against {SHORT_LAG}", count, lambda: bursts(count), "Sluice", lambda: bursts(SHORT_LAG),
              writes=True, target=1.2)


class Backlog:
    def __init__(self, site: Site, code: str | bytes, isolation: str, count: int, send: Callable[[], None]) -> None:
        self._site, self._code, self._isolation, self._count, self._send = site, code, isolation, count, send
        self._name, self._sent = site.fresh_name(), 0

    def _is_done(self) -> bool:
        status = lambda_status(self._site.cluster, self._name)
        assert not status["last_error"], status["last_error"]
        return bool(status["runs"] >= self._sent and not status["queued"])

    def run(self) -> None:
        if not self._sent:
            install_lambda(self._site.cluster, self._name, self._code, isolation=self._isolation)
        self._send()
        self._sent += self._count
        wait_for(self._is_done, PATIENCE, "the lambda does not finish", interval=0.3)

    def remove(self) -> None:
        if self._sent:
            self._site.cli("lambda", "rm", self._name, "--yes")
