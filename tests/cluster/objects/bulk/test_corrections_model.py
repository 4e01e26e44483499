"""Imports, corrections, withdrawals and live writes under retention equal a pandas model at each commit timestamp."""

import itertools
import json
import os
import random
import signal

import numpy
import pandas
import pytest
import sluice
from harness import Cluster, Empty
from sluice_cli import AS_COPY

SEED = int(os.environ.get("SLUICE_SEED", "1"))
START, MINUTE = 1_700_000_000 * 10**9, 60 * 10**9
KEY, KEPT = "farm/meter", 35
COPIES = {"sluice/restated", "sluice/reinstated"}

pytestmark = pytest.mark.filterwarnings("ignore:.*replace=True")


class Model:
    """The readings in commit order. Each value occurs at one event time only."""

    def __init__(self):
        self.rows = pandas.DataFrame({"time": [], "value": []}, dtype="int64")
        self.current = None

    def put_many(self, file, replace):
        """Returns the counts: stored, replaced and conflicts."""
        others = self.rows[self.rows.time.isin(file.time) & ~self.rows.value.isin(file.value)]
        replaced = self.rows.time.isin(others.time) & replace
        new = file[~file.value.isin(self.rows.value[~replaced])]
        self.rows = pandas.concat([self.rows[~replaced], new], ignore_index=True)
        for row in new.itertuples():
            if self.current is None or row.time >= self.current.time:
                self.current = row
        return len(new), replaced.sum(), 0 if replace else file.time.isin(others.time).sum()

    def withdraw(self, start, end):
        withdrawn = self.rows.time.between(start, end)
        self.rows = self.rows[~withdrawn]
        if self.current and start <= self.current.time <= end:
            self.current = next(by_time(self.rows)[::-1].itertuples(), None)
        return withdrawn.sum()


def by_time(rows):
    return rows.sort_values("time", kind="stable")


def total(cluster, key, start, end, query=""):
    """The sum over a range of event times, or None if retention has removed a part of it."""
    found = cluster.http().call("GET", f"/v1/aggregates/{key}?step=1d&clock=object&from={start}&to={end}{query}")
    return None if found.status == 410 else sum(step["sum"] for series in found.json["series"] for step in series["steps"])


def value_of(site, key, query=""):
    found = site.http().get(key, query)
    return None if found.status == 404 else int(found.body)


def limit(cluster, verb, pool, count, *options):
    cluster.cli("pool", verb, "--yes", pool, "--policy", json.dumps({"retention": {"count": count}}), *options)


class Run:
    def __init__(self, cluster, client, seed):
        self.cluster, self.client, self.random = cluster, client, random.Random(seed)
        self.model, self.values, self.minute = Model(), itertools.count(1), 40
        self.files, self.cuts, self.trimmed = [], [], False

    def file(self, minutes):
        return pandas.DataFrame([(START + each * MINUTE, next(self.values)) for each in minutes], columns=["time", "value"])

    def step(self, kind):
        first = self.random.randrange(self.minute + 1)
        last = min(first + self.random.randrange(15), self.minute)
        if kind == "live":
            self.minute += 1
            file = self.file([self.minute])
            self.client.put(KEY, int(file.value[0]), event_time=int(file.time[0]))
            self.model.put_many(file, False)
        elif kind == "withdraw":
            bounds = START + first * MINUTE, START + self.random.choice([last, last, self.minute]) * MINUTE
            self.withdraw(*bounds)
        else:
            self.files.append(self.file(sorted([*range(first, last + 1), self.random.randint(first, last)])))
            file, replace = self.random.choice([self.files[-1], self.random.choice(self.files)]), kind == "replace"
            result = self.client.put_many([(KEY, row.value, row.time) for row in file.itertuples()], replace=replace)
            assert (result.stored, result.replaced, result.conflicts) == self.model.put_many(file, replace)
            assert result.stored + result.skipped == len(file)
        self.cuts.append((self.latest().time_ns, self.model.rows, self.model.current))

    def withdraw(self, start, end):
        """Returns the withdrawal's own commit timestamp, which precedes that of the new current value."""
        assert self.client.withdraw(KEY, start, end) == self.model.withdraw(start, end)
        cut = next(each.time_ns for each in self.client.history(KEY, descending=True, limit=2) if "sluice/withdraws" in each.labels)
        self.cuts.append((cut, self.model.rows, self.model.current))
        self.check_current(cut, self.model.current)
        return cut

    def latest(self):
        return next(self.client.history(KEY, descending=True, limit=1))

    def cutoff(self):
        (shard,) = (each for each in self.client.request("GET", "/v1/cluster")["shards"] if each["pool"] == "farm")
        rules = shard["replicas"][0].get("cutoffs", {}).get("", [])
        return max((int(each["time_ns"]) for each in rules if int(each["count"]) == KEPT), default=0)

    def trim(self):
        """Lets retention catch up. The model learns only which values are still stored, not which of them count."""
        self.step("live")
        latest = self.latest().version
        if latest <= 2 * KEPT:
            return
        limit(self.cluster, "set", "farm", KEPT)
        self.cluster.wait_for(lambda: self.cutoff() >= self.cuts[-1][0], 90, "nothing is removed")
        limit(self.cluster, "set", "farm", 100_000)
        first = next(self.client.history(KEY, limit=1)).version
        weighted = [each for each in self.client.history(KEY) if each.object_time_ns != 1 and not COPIES & set(each.labels)]
        assert len(weighted) <= 2 * KEPT and first <= latest - KEPT + 1
        copies = (self.client.request("GET", f"/v1/history/{KEY}", query={"from": number, "to": number})["versions"][0]
                  for number in range(first, latest + 1))
        stored = [(int(each["time_ns"]), int(self.client.get(KEY, version=each["version"]).value)) for each in copies if each["object_time_ns"] != "1"]
        self.cuts = [(cut, rows[rows.value.isin([value for time, value in stored if time <= cut])], current)
                     for cut, rows, current in self.cuts if cut >= stored[0][0]]
        for first in range(self.minute):
            bounds = START + first * MINUTE, START + (first + self.random.randrange(6)) * MINUTE
            assert total(self.cluster, KEY, *bounds) in (None, self.model.rows.value[self.model.rows.time.between(*bounds)].sum())
        self.model.rows, self.trimmed = self.cuts[-1][1], True

    def steps(self, query):
        """A page ends after a second, even within its first step."""
        while True:
            page = self.client.request("GET", f"/v1/aggregates/{KEY}", query=query)
            yield from (step for each in page["series"] for step in each["steps"])
            if "cursor" not in page:
                return
            query = {**query, "cursor": page["cursor"]}

    def check_current(self, cut, current):
        assert value_of(self.cluster, KEY, f"?at={cut}") == (current and current.value)
        if not self.trimmed:
            assert [each.object_time_ns for each in self.client.list(KEY, at=cut)] == ([current.time] if current else [])

    def check(self, cut, rows, current):
        ordered = by_time(rows)
        self.check_current(cut, current)
        for clock in "object", "platform":
            steps = list(self.steps({"step": "1h", "clock": clock, "at": cut}))
            assert (sum(step["count"] for step in steps), sum(step["sum"] for step in steps)) == (len(rows), rows.value.sum())
        for decode in None, lambda version: int(version.value):
            tensor = self.client.tensor(KEY, clock="event", at=cut, decode=decode)
            assert [int(each) for each in tensor] == ordered.value.tolist()
            assert tensor.times.view("int64").tolist() == ordered.time.tolist()
        assert sorted(numpy.asarray(self.client.tensor(KEY, clock="commit", at=cut)).tolist()) == sorted(rows.value)

    def check_all(self):
        for each in [*self.random.sample(self.cuts, min(5, len(self.cuts))), self.cuts[-1]]:
            self.check(*each)
        for count in () if self.trimmed else (3, 30):
            states = {cut: current.value for cut, _, current in self.cuts[-count:] if current}
            assert numpy.asarray(self.client.tensor(KEY, clock="commit").at(list(states))).tolist() == list(states.values())
        last = [each for each in self.client.history(prefix="farm/") if "sluice/backdated" not in each.labels][-1]
        assert (None if last.deleted else int(last.value)) == (self.model.current and self.model.current.value)
        rows = by_time(self.model.rows)
        for source in KEY, "farm/":
            lines = self.cluster.cli("export", source, "--json").stdout.splitlines()
            assert sorted(json.loads(line)["value"] for line in lines) == sorted(rows.value)
        assert [int(each.value) for each in self.client.history(KEY, clock="event", descending=True)] == rows.value.tolist()[::-1]
        for row in pandas.merge_asof(self.file(range(self.minute + 2))[["time"]], rows).fillna(0).itertuples():
            found = self.cluster.http().get(KEY, f"?clock=object&at={row.time}")
            if found.status != 410 or not self.trimmed:
                assert (int(found.body) if found.status == 200 else 0) == row.value


@pytest.mark.parametrize(("kind", "rounds"), [pytest.param("persistent", 2, marks=pytest.mark.deep),
                                              pytest.param("persistent", 8, marks=pytest.mark.long),
                                              pytest.param("volatile", 8, marks=pytest.mark.long)])
def test_reads_equal_the_model(kind, rounds):
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        cluster.cli("pool", "put", "farm", "--shards", 1, "--kind", kind)
        run = Run(cluster, client, f"{SEED} {kind} {rounds}")
        run.step("live")
        for number in range(rounds):
            for each in run.random.sample(["live", "import", "replace", "replace", "withdraw"] * 4, 20):
                run.step(each)
            if kind == "persistent" and number % 3 == 1:  # reads then come from the storage engine
                node = cluster.nodes[1]
                node.kill(signal.SIGTERM)
                node.start()
                run.step("live")
            run.check_all()
            run.trim()
            run.check_all()
        assert run.trimmed


@pytest.fixture
def run():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        yield Run(cluster, client, SEED)


def mirror(cluster, pool):
    cluster.cli("mirror", "add", pool, "--prefix", "farm/", "--to", cluster.url, "--into", f"{pool}/", "--heartbeat", "100ms")


def await_retention(run, *pools):
    """Returns when these pools, which are `farm` or its mirrors, have applied limits of up to 20 to all earlier writes."""
    run.client.put_many(("farm/probe", number) for number in range(21))
    for pool in pools:
        run.cluster.wait_for(lambda pool=pool: run.cluster.http().get(f"{pool}/probe", "?version=1").status == 410, 90, "nothing is removed")


@pytest.mark.deep
def test_corrections_cost_a_full_key_and_its_mirrors_no_live_reading(run):
    cluster, client, limits = run.cluster, run.client, {"farm": 20, "same": 20, "less": 4}
    for pool, count in limits.items():
        limit(cluster, "put", pool, count, "--shards", 1)
    for pool in "same", "less":
        mirror(cluster, pool)
    for _ in range(21):
        run.step("live")
    refused = []
    for number in range(24):
        file = run.file([run.minute - run.random.choice([0, 0, 1])])
        try:
            client.put_many([(KEY, row.value, row.time) for row in file.itertuples()], replace=True)
            run.model.put_many(file, True)
        except sluice.Unprocessable as error:
            refused.append((number, "option evict" in str(error)))
        if run.random.random() < 0.4:
            client.withdraw(KEY, START, START)
    assert len(refused) >= 4 and all(number >= 10 and helps for number, helps in refused)
    for minute in run.minute, run.minute - run.random.randint(5, 15):
        assert client.withdraw(KEY, *[START + minute * MINUTE] * 2) == run.model.withdraw(*[START + minute * MINUTE] * 2)
    await_retention(run, *limits)
    run.check(run.latest().time_ns, run.model.rows[1:], run.model.current)
    for pool, count in limits.items():
        kept = by_time(run.model.rows[run.model.rows.time > START + (run.minute - count) * MINUTE])
        assert [int(each.value) for each in client.history(f"{pool}/meter", clock="event")] == kept.value.tolist()


@pytest.mark.deep
def test_a_range_of_a_trimmed_import_is_readable_exactly_if_it_is_whole(run):
    cluster, client, files = run.cluster, run.client, {}
    cluster.cli("pool", "put", "farm", "--shards", 1)
    for name in "rising", "falling", "shuffled", "corrected", "parts":
        key, minutes = f"farm/{name}", list(itertools.accumulate(run.random.choices([1, 1, 2], k=run.random.randint(42, 55))))
        newest = run.file([minutes[-1] + 1])
        file = run.file({"falling": minutes[::-1], "shuffled": run.random.sample(minutes, len(minutes))}.get(name, minutes))
        parts = {"corrected": [run.file(minutes), file], "parts": [file[:20], file[30:], file[20:30]]}.get(name, [file])
        for part in newest, *parts:
            client.put_many([(key, row.value, row.time) for row in part.itertuples()], replace=name == "corrected")
        files[key] = by_time(pandas.concat([file, newest]))
    limit(cluster, "set", "farm", 20)
    await_retention(run, "farm")
    for key, rows in files.items():
        kept = [int(each.value) for each in client.history(key, clock="event")]
        assert 30 < len(kept) < len(rows)
        for first in range(len(rows) - 1):
            part = rows[first:first + run.random.choice([1, 2, 5, 60])]
            start, end = part.time.min(), part.time.max()
            assert total(cluster, key, start, end) == (part.value.sum() if part.value.isin(kept).all() else None), (key, first, len(part))
            found = cluster.http().get(key, f"?clock=object&at={start + 1}")
            assert found.body == b"%d" % part.value.iloc[0] if part.value.iloc[0] in kept else found.status == 410


@pytest.mark.parametrize(("remain", "options"), [pytest.param(True, ["--history"], marks=pytest.mark.deep),
                                                 pytest.param(False, ["--history"], marks=pytest.mark.long),
                                                 pytest.param(True, ["--no-history"], marks=pytest.mark.long),
                                                 pytest.param(False, ["--no-history"], marks=pytest.mark.long)])
def test_a_backup_or_a_mirror_at_a_withdrawal_has_no_withdrawn_value(run, remain, options, tmp_path):
    mirror(run.cluster, "copy")
    for kind in "live", "import", "replace", "live":
        run.step(kind)
    cut = run.withdraw(START + (run.random.randint(41, 42) * MINUTE if remain else 0), START + run.minute * MINUTE)
    value = run.model.current and run.model.current.value
    run.cluster.cli("backup", "--at", cut, *options, tmp_path / "chain")
    assert value_of(run.cluster, "copy/meter", f"?clock=source&at={cut}") == value
    with Empty(nodes=1) as restored, sluice.Client(restored.url, timeout=60) as client:
        restored.cli("restore", tmp_path / "chain")
        assert value_of(restored, KEY) == value
        assert len(list(client.list("farm/"))) == (value is not None)
        if value is None:
            assert restored.http().put(KEY, b"0", If_None_Match="*").status in (200, 201)
        else:
            client.put_many([(KEY, 0, run.model.current.time + 1)])
        assert value_of(restored, KEY) == 0
    run.step("live")
    run.cluster.cli("backup", "--since", tmp_path / "chain", tmp_path / "chain")
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "chain")
        expected = by_time(run.model.rows).value.tolist()[-2 if "--no-history" in options else 0:]
        assert sorted(json.loads(line)["value"] for line in restored.cli("export", KEY, "--json").stdout.splitlines()) == sorted(expected)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_a_hold_at_a_withdrawal_keeps_the_remaining_reading(run, kind, tmp_path):
    run.cluster.cli("pool", "put", "farm", "--shards", 1, "--kind", kind)
    for _ in range(3):
        run.step("live")
    cut = run.withdraw(*[START + run.minute * MINUTE] * 2)
    run.cluster.cli("hold", "put", "then", "--at", cut)
    for _ in range(3):
        run.step("live")
    limit(run.cluster, "set", "farm", 1)
    await_retention(run, "farm")
    assert value_of(run.cluster, KEY, f"?at={cut}") == 2
    for name, options in ("state", ["--no-history"]), ("history", [AS_COPY]), ("image", []):
        run.cluster.cli("backup", *options, tmp_path / name)
        with Empty(nodes=1) as restored:
            restored.cli("restore", tmp_path / name)
            assert [value_of(restored, KEY, query) for query in (f"?at={cut}", "")] == [2, 6]


@pytest.mark.parametrize("kind", [pytest.param("persistent", marks=pytest.mark.deep), pytest.param("volatile", marks=pytest.mark.long)])
def test_the_remaining_reading_needs_no_reinstatement(run, kind, tmp_path):
    run.cluster.cli("pool", "put", "farm", "--shards", 1, "--kind", kind)
    for _ in range(3):
        run.step("live")
    cut = run.withdraw(*[START + run.minute * MINUTE] * 2)
    run.cluster.cli("backup", "--at", cut, "--history", tmp_path / "cut")
    with Empty(nodes=1, sluiced_options=("--history-ms-min", "1000")) as site, sluice.Client(site.url, timeout=60) as client:
        site.cli("restore", tmp_path / "cut")
        site.cli("hold", "put", "then")
        held = client.request("GET", "/v1/holds/then")["at_ns"]
        limit(site, "set", "farm", 1)
        await_retention(Run(site, client, SEED), "farm")
        assert (site.http().get(KEY, "?version=2").status, value_of(site, KEY)) == (410, 2)
        assert [int(each.value) for each in client.history(KEY, clock="event")] == [2]
        site.cli("mirror", "add", "copy", "--prefix", "farm/", "--to", site.url, "--into", "copy/", "--no-history")
        site.wait_for(lambda: value_of(site, "copy/meter") == 2, 30, "the mirror skips the key")
        for value in 4, 5:
            client.put(KEY, value)
            number = client.put("farm/probe", 0).version - 1
            site.wait_for(lambda number=number: site.http().get("farm/probe", f"?version={number}").status == 410, 90, "nothing is removed")
            assert value_of(site, KEY, f"?at={held}") == 2
        site.cli("backup", *["--no-history"] * (kind != "persistent"), tmp_path / "held")
    with Empty(nodes=1) as site:
        site.cli("restore", tmp_path / "held")
        assert [value_of(site, KEY, query) for query in (f"?at={held}", "")] == [2, 5]


@pytest.mark.deep
def test_a_backdated_record_may_have_986_bytes_of_labels(run):
    run.step("live")
    labels = {name: "x" * size for name, size in zip("abcd", (243, 243, 244, 244), strict=True)}
    assert run.client.put_many(sluice.Put(KEY, n, event_time=START - n * MINUTE, labels=labels) for n in (2, 3, 4)).stored == 3
    assert (value_of(run.cluster, KEY), total(run.cluster, KEY, START - 4 * MINUTE, START)) == (1, 9)


@pytest.mark.deep
def test_a_live_reading_within_a_falling_import_hides_no_removed_row(run):
    run.cluster.cli("pool", "put", "farm", "--shards", 1)
    rows = [(KEY, 1, START - n * MINUTE) for n in range(1, 301)]
    live = [(KEY, 1, START + n * MINUTE) for n in range(301)]
    for part in live[:1], [*rows[:10], live[1], *rows[10:]], live[2:]:
        run.client.put_many(part)
    limit(run.cluster, "set", "farm", 300)
    run.cluster.wait_for(lambda: run.cluster.http().get(KEY, "?version=11").status == 410, 90, "nothing is removed")
    assert [total(run.cluster, KEY, START - 300 * MINUTE, START - n * MINUTE) for n in (11, 10, 1)] == [290, None, None]
