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
from harness import Cluster

SEED = int(os.environ.get("SLUICE_SEED", "1"))
START, MINUTE = 1_700_000_000 * 10**9, 60 * 10**9
KEY, KEPT = "farm/meter", 35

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
            assert self.client.withdraw(KEY, *bounds) == self.model.withdraw(*bounds)
        else:
            self.files.append(self.file(sorted([*range(first, last + 1), self.random.randint(first, last)])))
            file, replace = self.random.choice([self.files[-1], self.random.choice(self.files)]), kind == "replace"
            result = self.client.put_many([(KEY, row.value, row.time) for row in file.itertuples()], replace=replace)
            assert (result.stored, result.replaced, result.conflicts) == self.model.put_many(file, replace)
            assert result.stored + result.skipped == len(file)
        self.cuts.append((self.latest().time_ns, self.model.rows, self.model.current))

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
        self.cluster.cli("pool", "set", "farm", "--policy", json.dumps({"retention": {"count": KEPT}}))
        self.cluster.wait_for(lambda: self.cutoff() >= self.cuts[-1][0], 90, "nothing is removed")
        self.cluster.cli("pool", "set", "farm", "--policy", json.dumps({"retention": {"count": 100_000}}))
        first = next(self.client.history(KEY, limit=1)).version
        assert latest - 2 * KEPT < first <= latest - KEPT + 1
        copies = (self.client.request("GET", f"/v1/history/{KEY}", query={"from": number, "to": number})["versions"][0]
                  for number in range(first, latest + 1))
        stored = [(int(each["time_ns"]), int(self.client.get(KEY, version=each["version"]).value)) for each in copies if each["object_time_ns"] != "1"]
        self.cuts = [(cut, rows[rows.value.isin([value for time, value in stored if time <= cut])], current)
                     for cut, rows, current in self.cuts if cut >= stored[0][0]]
        self.model.rows, self.trimmed = self.cuts[-1][1], True

    def steps(self, query):
        """A page ends after a second, even within its first step."""
        while True:
            page = self.client.request("GET", f"/v1/aggregates/{KEY}", query=query)
            yield from (step for each in page["series"] for step in each["steps"])
            if "cursor" not in page:
                return
            query = {**query, "cursor": page["cursor"]}

    def check(self, cut, rows, current):
        http, ordered = self.cluster.http(), by_time(rows)
        found = http.get(KEY, f"?at={cut}")
        assert (int(found.body) if found.status == 200 else None) == (current and current.value)
        for clock in "object", "platform":
            steps = list(self.steps({"step": "1h", "clock": clock, "at": cut}))
            assert (sum(step["count"] for step in steps), sum(step["sum"] for step in steps)) == (len(rows), rows.value.sum())
        for decode in None, lambda version: int(version.value):
            tensor = self.client.tensor(KEY, clock="event", at=cut, decode=decode)
            assert [int(each) for each in tensor] == ordered.value.tolist()
            assert tensor.times.view("int64").tolist() == ordered.time.tolist()
        assert sorted(numpy.asarray(self.client.tensor(KEY, at=cut)).tolist()) == sorted(rows.value)

    def check_all(self):
        for each in [*self.random.sample(self.cuts, min(5, len(self.cuts))), self.cuts[-1]]:
            self.check(*each)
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
                node = cluster.nodes[cluster.leader_of(KEY)]
                node.kill(signal.SIGTERM)
                node.start()
                run.step("live")
            run.check_all()
            run.trim()
            run.check_all()
        assert run.trimmed


@pytest.mark.deep
def test_corrections_cost_a_full_key_no_live_reading():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        cluster.cli("pool", "put", "farm", "--shards", 1, "--policy", json.dumps({"retention": {"count": 20}}))
        run = Run(cluster, client, SEED)
        for number in range(21):
            run.step("live")
            if number % 5 == 4:
                file = run.file([run.minute - run.random.randint(1, 3), run.minute])
                client.put_many([(KEY, row.value, row.time) for row in file.itertuples()], replace=True)
                run.model.put_many(file, True)
                time = int(file.time[number % 2])
                assert client.withdraw(KEY, time, time) == run.model.withdraw(time, time)
        cluster.wait_for(lambda: cluster.http().get(KEY, "?version=1").status == 410, 90, "nothing is removed")
        assert cluster.http().get(KEY, "?version=2").status == 200
        run.check(run.latest().time_ns, run.model.rows[1:], run.model.current)
