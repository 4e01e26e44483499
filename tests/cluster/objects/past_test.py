"""Every way to ask for the past, held to a list of what was acknowledged: patches, deletes, sensors' times, retention and holds all at once, with
caches too small for anything, while nodes are killed; then after all were, and in the cluster that its backups are brought back into.

SLUICE_PAST_SECONDS says for how long it writes. SLUICE_SEED draws the same calls again; when they come is up to the machine."""

import base64
import collections
import contextlib
import http.client
import json
import os
import random
import tempfile
import time

import pytest
from harness import Busy, Cluster, Empty

SECONDS = float(os.environ.get("SLUICE_PAST_SECONDS", 6))
SEED = int(os.environ.get("SLUICE_SEED", "1"))
OPTIONS = ("--cache-bytes", 1 << 20, "--history-ms-min", 500)
POOLS = {
    "all": {"shards": 2, "lateness": 1, "deltas": {"chain": 5}},
    "few": {"shards": 2, "retention": {"count": 3}},
    "young": {"shards": 2, "lateness": 1, "retention": {"age": "2s"}},
    "light": {"shards": 1, "retention": {"bytes": 1 << 20}, "deltas": {"chain": 9}},
}
NDJSON = "application/x-ndjson"

Version = collections.namedtuple("Version", "key number time object_time value backdated")  # value None: a tombstone


class Gone(Exception):
    """The answer was 410."""


def told(records):
    return [(each["key"], each["version"], None if each.get("deleted") else base64.b64decode(each["data"])) for each in records]


def same(records, versions):
    came, wanted = told(records), [(each.key, each.number, each.value) for each in versions]
    assert came == wanted, f"{[each[:2] for each in came]} came, {[each[:2] for each in wanted]} were written, or their values differ"


class Witness:
    """The only writer of a pool, so it knows each version there."""

    def __init__(self, pool, cluster):
        self.pool, self.client, self.random = pool, cluster.http(), random.Random(f"{SEED} {pool}")
        self.versions = {f"{pool}/{number}": [] for number in range(12)}
        self.times, self.asked, self.restored = [], None, False
        self.counts = collections.Counter()

    def call(self, method, path, body=None, **headers):
        self.asked = f"{method} {path} {body if method == 'POST' else ''} {headers}"
        ends, answer = time.monotonic() + 40, None
        while time.monotonic() < ends:
            with contextlib.suppress(OSError, http.client.HTTPException):
                answer = self.client.call(method, path, body, **headers)
                if answer.status == 410:
                    raise Gone(answer.body)
                if answer.status not in (429, 503, 504):
                    return answer
            time.sleep(0.02)
        raise AssertionError(f"no answer: {answer and answer.body}")

    def change(self, old):
        """A method, its content type and body, and the value that comes of them."""
        draw = self.random.random()
        data = self.random.randbytes(self.random.choices((0, 9, 700, 20000, 1100000), (10, 100, 100, 40, 1))[0])
        if old is None or draw < 0.2:
            return "PUT", "text/plain", data, data
        return ("DELETE", "text/plain", None, None) if draw < 0.28 else ("PATCH", "application/vnd.sluice.append", data, old + data)

    def write(self):
        key = f"{self.pool}/{min(int(self.random.expovariate(0.6)), 11)}"  # some are left alone for long
        known = self.versions[key]
        old = next((each.value for each in reversed(known) if not each.backdated), None)
        method, kind, body, value = self.change(old)
        seen = {"Sluice_Object_Time": time.time_ns() - self.random.randrange(1300000000)} if self.random.random() < 0.3 else {}
        if seen and old is not None and self.pool != "all":  # or retention would have the leader restate `old`, as a version of its own
            seen["If_Match"] = "*"
        answer = self.call(method, f"/v1/objects/{key}", body, Content_Type=kind, Idempotency_Key=len(self.times), **seen)
        assert answer.status in (200, 201), answer.body
        made = answer.json
        last = known[-1].number if known else 0
        assert made["version"] == last + 1 or (old is None and made["version"] > last), f"{made} follows {last}"
        known.append(Version(key, made["version"], int(made["time_ns"]), int(made["object_time_ns"]), value, "sluice/backdated" in made.get("labels", {})))
        self.times.append(known[-1].time)

    def shown(self, key, at, clock):
        """The version that a key shows at a time; None: none, or a tombstone."""
        if clock == "object":
            found = max((each for each in self.versions[key] if each.object_time <= at), key=lambda each: (each.object_time, each.number), default=None)
        else:
            found = next((each for each in reversed(self.versions[key]) if each.time <= at and not each.backdated), None)
        return None if found is None or found.value is None else found

    def may_be_forgotten(self, key, at):
        """Retention by age or bytes removes a deleted key, even if the delete was backdated and hides nothing by event time.
        A backup has no trace of such a key, at any time."""
        known = self.versions[key]
        return self.pool in ("young", "light") and bool(known) and known[-1].value is None and (self.restored or known[-1].time <= at)

    def cut(self, at, clock, came=()):
        keys = [key for key in sorted(self.versions) if key in came or not self.may_be_forgotten(key, at)]
        return list(filter(None, (self.shown(key, at, clock) for key in keys)))

    def get(self, key, at, clock):
        consistency = self.random.choice(("stable", "linearizable")) if clock == "platform" else "linearizable"
        answer, wanted = self.call("GET", f"/v1/objects/{key}?at={at}&clock={clock}&consistency={consistency}"), self.shown(key, at, clock)
        came = None if answer.status == 404 else (answer.status, answer.headers["Sluice-Version"], answer.body)
        if came is None and self.may_be_forgotten(key, at):
            return
        assert came == (wanted and (200, str(wanted.number), wanted.value)), f"{came and came[:2]} came for {wanted and wanted[:4]}"

    def part(self, key, at, clock):
        wanted = self.shown(key, at, clock)
        if wanted and wanted.value:
            first, last = sorted(self.random.choices(range(len(wanted.value)), k=2))
            answer = self.call("GET", f"/v1/objects/{key}?version={wanted.number}", Range=f"bytes={first}-{last}")
            if answer.status == 404 and self.restored and self.may_be_forgotten(key, at):
                return
            assert (answer.status, answer.body) == (206, wanted.value[first:last + 1]), f"{answer.status} {answer.body[:200]}"

    def snapshot(self, _, at, clock):
        which = self.random.choice(({"prefixes": [f"{self.pool}/"]}, {"keys": sorted(self.versions)}))
        answer = self.call("POST", "/v1/snapshot", json.dumps({"at": str(at), "clock": clock, **which}), Content_Type="application/json")
        same(answer.json["objects"], self.cut(at, clock, [each["key"] for each in answer.json["objects"]]))

    def listing(self, _, at, clock):
        came, query = [], f"at={at}"
        while query:
            page = self.call("GET", f"/v1/objects?prefix={self.pool}/&limit=4&clock={clock}&{query}").json
            came += [(each["key"], each["version"], each["size"]) for each in page["objects"]]
            query = page.get("cursor") and f"cursor={page['cursor']}"
        wanted = [(each.key, each.number, len(each.value)) for each in self.cut(at, clock, [key for key, _, _ in came])]
        assert came == wanted, f"{came} came for {wanted}"

    def film(self, _, at, __):
        begin = at - self.random.randrange(100000000)
        answer = self.call("GET", f"/v1/history?prefix={self.pool}/&from={begin}&to={at}&data=true", Accept=NDJSON)
        wanted = [each for known in self.versions.values() for each in known if begin <= each.time <= at]
        same(map(json.loads, answer.body.splitlines()), sorted(wanted, key=lambda each: each.time))

    def history(self, key, at, _):
        """It tells what is kept, and is silent about the rest."""
        begin = at - self.random.randrange(200000000)
        answer = self.call("GET", f"/v1/history/{key}?from={begin}&to={at}&data=true", Accept=NDJSON)
        records = [] if answer.status == 404 else [json.loads(line) for line in answer.body.splitlines()]
        kept = {each["version"] for each in records}
        same(records, [each for each in self.versions[key] if begin <= each.time <= at and (self.pool == "all" or each.number in kept)])

    def ask(self, holds):
        """One question. Nothing may have gone of what is held, or of the pool that keeps all."""
        questions, held = [self.get, self.get, self.part, self.snapshot, self.listing], bool(holds) and self.random.random() < 0.25
        if held:
            at, clock = self.random.choice(holds), "platform"
        else:
            at = self.random.choice(self.times[-self.random.choice((20, 400, len(self.times))):]) - self.random.randrange(2)
            clock = self.random.choice(("platform", "platform", "object"))
            questions += [self.film, self.history]
        try:
            self.random.choice(questions)(self.random.choice(list(self.versions)), at, clock)
            self.counts["answered"] += 1
        except Gone as gone:
            assert not held and self.pool != "all", f"it is kept, and the answer is {gone}"
            self.counts["gone"] += 1

    @contextlib.contextmanager
    def telling(self, when):
        try:
            yield
        except (AssertionError, Gone, KeyError) as error:
            newest = [(*each[:5], each.value is None) for known in self.versions.values() for each in known[-3:]]
            raise AssertionError(f"seed {SEED}, {when}: {self.asked}: {error!r}; the newest versions, and whether they delete: {newest}") from error


class Witnesses(Busy):
    def __init__(self, cluster):
        self.all, self.holds, self.errors = [Witness(pool, cluster) for pool in POOLS], [], []
        super().__init__(self.run, self.all)

    def run(self, witness):
        try:
            with witness.telling("while nodes are killed"):
                while not self.stopping.is_set():
                    witness.write()
                    witness.ask(self.holds)
        except Exception as error:  # noqa: BLE001 - the test's own thread raises it
            self.errors.append(error)

    def question(self, cluster, holds, when):
        for witness in self.all:
            witness.client = cluster.http()
            with witness.telling(when):
                for _ in range(int(25 * SECONDS)):
                    witness.ask(holds)
                now = witness.call("POST", "/v1/snapshot", json.dumps({"prefixes": [f"{witness.pool}/"]}), Content_Type="application/json")
                same(now.json["objects"], witness.cut(witness.times[-1], "platform"))


@pytest.mark.deep
def test_the_past_is_what_was_acknowledged_or_gone_and_never_anything_else():
    draw = random.Random(SEED)
    with tempfile.TemporaryDirectory() as folder:
        with Cluster(fabric=draw.choice(("shm", "tcp")), sluiced_options=OPTIONS) as cluster:
            for pool, policy in POOLS.items():
                cluster.cli("pool", "put", pool, "--policy", json.dumps(policy))
            with Witnesses(cluster) as witnesses:
                ends = time.monotonic() + SECONDS
                while time.monotonic() < ends and not witnesses.errors:
                    time.sleep(draw.uniform(0.5, 1.5))
                    if len(witnesses.holds) < 8:
                        hold = cluster.http().call("PUT", f"/v1/holds/h{time.time_ns()}")
                        witnesses.holds += [int(hold.json["at_ns"])] if hold.status == 200 else []
                    node = draw.choice(list(cluster.nodes.values()))
                    assert node.running(), f"{node.name} has ended by itself"
                    node.kill()
                    time.sleep(draw.uniform(0, 1))
                    node.start()
            if witnesses.errors:
                raise witnesses.errors[0]
            for node in cluster.nodes.values():
                node.kill()
            for node in cluster.nodes.values():
                node.start()
            witnesses.question(cluster, witnesses.holds, "after all were killed")
            cluster.cli("backup", "--history", folder)
        with Empty(nodes=1, sluiced_options=OPTIONS) as target:
            for pool, policy in POOLS.items():
                target.cli("pool", "put", pool, "--policy", json.dumps({**policy, "shards": draw.choice((1, 3, 16))}))
            target.cli("restore", folder)
            for witness in witnesses.all:
                witness.restored = True
            witnesses.question(target, [], "after the restore")
    counts = sum((witness.counts for witness in witnesses.all), collections.Counter())
    print(f"seed {SEED}: {sum(len(witness.times) for witness in witnesses.all)} versions, {len(witnesses.holds)} holds, {dict(counts)}")
    assert counts["answered"] and counts["gone"]
