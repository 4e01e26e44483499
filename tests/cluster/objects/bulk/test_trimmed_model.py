"""After retention has trimmed a mix of imports and corrections, a read by event time is exact or returns 410."""

import itertools
import json
import os
import random
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice
from harness import Cluster

SEED = int(os.environ.get("SLUICE_SEED", "1"))
START, MINUTE = 1_700_000_000 * 10**9, 60 * 10**9
WRITES = ["live", "live", "rising", "falling", "shuffled", "repeated", "replace", "withdraw"]

pytestmark = pytest.mark.filterwarnings("ignore:.*replace=True")


def time_of(minute: int) -> int:
    return START + minute * MINUTE


class Key:
    """`rows` has the minute and the unique value of each reading that is not superseded, in commit order."""

    def __init__(self, client: sluice.Client, name: str) -> None:
        self.client, self.name, self.random = client, name, random.Random(f"{SEED} {name}")
        self.values, self.now = itertools.count(1), self.random.choice([6, 15, 30])
        self.rows, self.files, self.log, self.removed = [], [], [], set()

    def file(self, kind: str, first: int) -> list[tuple[int, int]]:
        step = self.random.choice([1, 1, 2, 3])
        minutes = [first + n * step for n in range(self.random.randint(1, 8)) if n == 0 or self.random.random() < 0.9]
        if kind in ("shuffled", "replace"):
            self.random.shuffle(minutes)
        elif kind == "falling":
            minutes.reverse()
        self.files.append([(each, next(self.values)) for each in minutes for _ in range(1 + (self.random.random() < 0.1))])
        return self.files[-1]

    def put_many(self, file: list[tuple[int, int]], replace: bool) -> None:
        self.client.put_many([(self.name, value, time_of(minute)) for minute, value in file], replace=replace)
        minutes = sorted(minute for minute, _ in file)
        if replace:
            self.rows = [row for row in self.rows if row[0] not in minutes]
        # An import is the complete history of its span, with its lead and its seam, as to readings removed before it.
        interval = minutes[-1] - minutes[0]  # at most, because stored rows are skipped
        self.rows = [row for row in self.rows if row not in self.removed or not minutes[0] - interval <= row[0] <= minutes[-1] + 4 * interval]
        self.rows += [row for row in file if row not in self.rows]
        self.removed -= set(file)

    def write(self, count: int) -> None:
        for kind in self.random.choices(WRITES, k=count):
            first = self.random.randrange(self.now + 1)
            if kind == "live":
                self.now += self.random.randrange(3)
                what = (first if self.random.random() < 0.15 else self.now, next(self.values))
                self.client.put(self.name, what[1], event_time=time_of(what[0]))
                self.rows.append(what)
            elif kind == "withdraw" and self.rows:
                what = (first, first + self.random.choice([0, 2, 5, 30]))
                self.client.withdraw(self.name, *map(time_of, what))
                self.rows = [row for row in self.rows if not what[0] <= row[0] <= what[1]]
            else:
                what = self.random.choice(self.files) if kind == "repeated" and self.files else self.file(kind, first)
                self.put_many(what, kind == "replace")
            self.log.append((kind, what))

    def ranges(self) -> list[tuple[int, int]]:
        """Most just reach a removed reading from retained ones, where a proof that claims too much shows."""
        gone = {minute for minute, _ in self.removed}
        kept = sorted({row[0] for row in self.rows if row not in self.removed})
        edges = {(minute, min(each for each in gone if each >= minute)) for minute in kept if minute <= max(gone, default=-1)}
        edges |= {(each, each) for each in gone if any(abs(each - minute) <= 2 for minute in kept)}
        others = [(minute - self.random.choice([0, 0, 1]), minute + self.random.choice([0, 1, 4])) for minute in kept]
        return self.random.sample(sorted(edges), min(len(edges), 6)) + self.random.sample(others, min(len(others), 2))

    def check(self, http, statuses: Counter) -> list[str]:
        """Returns the wrong answers."""
        kept = {int(each.value) for each in self.client.history(self.name, clock="event") if not each.deleted}
        self.removed = {row for row in self.rows if row[1] not in kept}
        self.log.append(("removed", sorted(self.removed)))
        wrong = []
        for first, last in self.ranges():
            found = http.call("GET", f"/v1/aggregates/{self.name}?step=1d&clock=object&from={time_of(first)}&to={time_of(last)}")
            statuses["sum", found.status] += bool(self.removed)
            if found.status != 410:
                total = sum(step["sum"] for series in found.json["series"] for step in series["steps"])
                if total != sum(value for at, value in self.rows if first <= at <= last):
                    wrong.append(f"sum from {first} to {last} is {total}")
            found = http.get(self.name, f"?clock=object&at={time_of(last)}")
            statuses["get", found.status] += bool(self.removed)
            newest = max((row for row in reversed(self.rows) if row[0] <= last), key=lambda row: row[0], default=None)
            if found.status != 410 and (None if found.status == 404 else int(found.body)) != (newest and newest[1]):
                wrong.append(f"get at {last} is {found.body[:20]}")
        return [f"{self.name}: {each} after {self.log}" for each in wrong[:1]]


def trim(cluster: Cluster, client: sluice.Client, count: int) -> None:
    """Applies a count limit to all versions so far, and lifts it again."""
    client.put_many(("farm/probe", count, time_of(-100 * count + n)) for n in range(count + 1))
    last = client.put("farm/probe", 0, event_time=time_of(-99 * count + 1)).version
    cluster.cli("pool", "set", "--yes", "farm", "--policy", json.dumps({"retention": {"count": count}}))
    cluster.wait_for(lambda: cluster.http().get("farm/probe", f"?version={last - count}").status == 410, 90, "nothing is removed")
    cluster.cli("pool", "set", "farm", "--policy", json.dumps({"retention": {"count": 100_000}}))


def write(keys: list[Key], count: int) -> None:
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(Key.write, keys, itertools.repeat(count)))


def move_to_mirror(cluster: Cluster, client: sluice.Client, keys: list[Key]) -> None:
    """A mirror's target proves whole spans at once, as other keys do only after 256 links."""
    cluster.cli("mirror", "add", "all", "--prefix", "site/", "--to", cluster.url, "--into", "farm/copy/", "--heartbeat", "100ms")
    write(keys, 7)
    now = client.put("site/end", 0).time_ns
    cluster.wait_for(lambda: cluster.http().get("farm/copy/end", f"?clock=source&at={now}").status == 200, 90, "the mirror lags")
    for key in keys:
        key.name = key.name.replace("site/", "farm/copy/")


@pytest.mark.parametrize(("key_count", "mirrored"), [pytest.param(60, False, marks=pytest.mark.deep),
                                                     pytest.param(300, False, marks=pytest.mark.long),
                                                     pytest.param(300, True, marks=pytest.mark.long)])
def test_reads_are_exact_or_gone(key_count: int, mirrored: bool) -> None:
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        cluster.cli("pool", "put", "farm", "--shards", 1)
        keys = [Key(client, f"{'site' if mirrored else 'farm'}/{n}") for n in range(key_count)]
        http, statuses = cluster.http(), Counter()
        if mirrored:
            move_to_mirror(cluster, client, keys)
        for writes, count in [(0, 5), (0, 3), (0, 2)] if mirrored else [(7, 10), (0, 7), (0, 5), (2, 4)]:
            write(keys, writes)
            trim(cluster, client, count)
            wrong = [each for key in keys for each in key.check(http, statuses)]
            assert not wrong, f"{len(wrong)} keys, such as {min(wrong, key=len)}"
        assert all(statuses[read, 200] > statuses[read, 410] / 10 > 0 for read in ("sum", "get")), statuses
