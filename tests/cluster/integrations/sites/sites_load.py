"""What the sites write and read during the faults, and the checks of it."""

import base64
import collections
import hashlib
import json
import random
import threading
import time
import typing
import urllib.parse

import film
from sites_kit import CENTRE_URL, TRANSIENT, Client, until

SENSORS = 16
SOURCE_TIME = "sluice/source-time"
LARGE_BYTES = 70 << 20


class Version(typing.NamedTuple):
    """What a mirror preserves. A delete has only its time."""

    time_ns: int
    digest: str | None = None
    content_type: str | None = None
    labels: dict | None = None
    event_ns: int | None = None
    traceparent: str | None = None


def digest(value):
    return hashlib.sha256(value).hexdigest()


def version_of(entry, mirrored):
    labels = dict(entry.get("labels", {}))
    assert (SOURCE_TIME in labels) == mirrored, entry
    time_ns = int(labels.pop(SOURCE_TIME, entry["time_ns"]))
    if entry.get("deleted"):
        return Version(time_ns)
    value = entry.get("digest") or digest(base64.b64decode(entry.get("data", "")))
    return Version(time_ns, value, entry["content_type"], labels, int(entry["object_time_ns"]), entry.get("traceparent"))


def history(site, prefix, data=True):
    path = f"/v1/history?prefix={prefix}" + ("&data=true&truncate=true" if data else "")
    entries = [json.loads(line) for line in site.call("GET", path, Accept="application/x-ndjson").body.splitlines()]
    for entry in entries:
        if data and entry["size"] == LARGE_BYTES:
            entry["digest"] = digest(site.call("GET", f"/v1/objects/{entry['key']}?version={entry['version']}").body)
    return entries


def assert_same(found, expected, what):
    for key in sorted(found.keys() | expected.keys()):
        assert found.get(key) == expected.get(key), f"{what}: {key} is {found.get(key)}, expected {expected.get(key)}"


class Loop(threading.Thread):
    """Calls step() until finish()."""

    def __init__(self, site, seed, pause_s):
        super().__init__(daemon=True)
        self.site, self.client, self.draw, self.pause_s = site, Client(site), random.Random(seed), pause_s
        self.steps, self.stopping = 0, threading.Event()

    def run(self):
        while not self.stopping.wait(self.pause_s):
            self.step()
            self.steps += 1

    def wait_steps(self, count):
        goal = self.steps + count
        until(lambda: self.steps >= goal, f"{type(self).__name__} at {self.site.name} makes no progress")

    def finish(self):
        self.stopping.set()
        self.join()


class Writer(Loop):
    """Repeats each write under one idempotency key until it succeeds, so `record` is the exact history of each key."""

    def __init__(self, site, prefix, seed):
        super().__init__(site, f"{seed} {site.name}", 0.15)
        self.prefix, self.record, self.last_ns, self.large_wanted = prefix, {}, 1, False

    def write(self, method, key, value=None, **headers):
        answer = self.client.call(method, "/v1/objects/" + urllib.parse.quote(self.prefix + key), value,
                                  Idempotency_Key=self.draw.randbytes(16).hex(), Sluice_After=str(self.last_ns), **headers)
        self.last_ns = int(answer.json["time_ns"])
        return self.last_ns

    def put(self, key, value, content_type):
        labels = {"site": self.site.name, "step": str(self.steps)} if self.draw.random() < 0.8 else {}
        event_ns = time.time_ns() - self.draw.randrange(10**10)
        trace = f"00-{self.draw.randbytes(16).hex()}-{self.draw.randbytes(8).hex()}-01"
        becomes_current = {"If_Match": "*"} if key in self.record and self.record[key][-1].digest else {}
        time_ns = self.write("PUT", key, value, Content_Type=content_type, Sluice_Object_Time=str(event_ns), **becomes_current,
                             Sluice_Labels=",".join(map("=".join, labels.items())), traceparent=trace)
        self.record.setdefault(key, []).append(Version(time_ns, digest(value), content_type, labels, event_ns, trace))

    def step(self):
        """Puts, deletes and re-creates a few keys. Equal values in a row must stay separate versions."""
        for _ in range(3):
            key = f"live/Zoë {self.draw.randrange(4)}"
            if key in self.record and self.record[key][-1].digest and self.draw.random() < 0.5:
                self.record[key].append(Version(self.write("DELETE", key)))
            else:
                self.put(key, self.draw.choice([b"", b"grazing"]), "text/plain")
        if self.large_wanted:
            self.large_wanted = False
            self.put("large", self.draw.randbytes(LARGE_BYTES), "application/zip")

    def live_at(self, time_ns):
        newest = {key: next((each for each in reversed(versions) if each.time_ns <= time_ns), None)
                  for key, versions in self.record.items() if key.startswith("live/")}
        return {key: version for key, version in newest.items() if version and version.digest}


class Farm(Writer):
    """As in film.py, all sensors put one step before any puts the next."""

    def step(self):
        for sensor in self.draw.sample(range(SENSORS), SENSORS):
            reading = {"step": self.steps, "at": film.position(sensor, self.steps)}
            self.put(f"live/{film.KEYS[sensor]}", json.dumps(reading).encode(), "application/json")
        self.put(self.draw.choice(["camera", f"frames/{self.steps}"]), self.draw.randbytes(100_000), "image/jpeg")
        super().step()


class Trainer(Writer):
    def step(self):
        if self.steps % 10 == 0:
            self.put(f"weights/{self.draw.randrange(2)}", self.draw.randbytes(400_000), "application/onnx")
        super().step()


class Mirror:
    """Copies what a writer writes to `into` at the target. The edge runs it."""

    def __init__(self, name, edge, writer, target, into):
        self.name, self.edge, self.writer, self.target, self.into = name, edge, writer, target, into
        self.source, self.prefix = writer.site, writer.prefix

    def add(self, credentials):
        direction = "to" if self.edge is self.source else "from"
        self.edge.call("PUT", f"/v1/mirrors/{self.name}",
                       {"prefix": self.prefix, "into": self.into, direction: CENTRE_URL, **credentials}, Sluice_Timeout="25s")

    def status(self):
        return self.edge.call("GET", f"/v1/mirrors/{self.name}").json

    def has_passed(self, time_ns):
        return int(self.status().get("closed_ns") or 0) >= time_ns

    def wait_past(self, time_ns):
        until(lambda: self.has_passed(time_ns), f"{self.name} does not reach {time_ns}")

    def check_histories(self):
        """Both ends hold what the writer recorded, under the same version numbers. Returns the count of versions."""
        expected = {(key, number): version for key, versions in self.writer.record.items()
                    for number, version in enumerate(versions, 1)}
        for site, prefix in ((self.source, self.prefix), (self.target, self.into)):
            found = {(entry["key"].removeprefix(prefix), entry["version"]): version_of(entry, site is self.target)
                     for entry in history(site, prefix)}
            assert_same(found, expected, f"the history of {prefix} at {site.name}")
        assert self.status()["gap_count"] == 0, self.status()
        return len(expected)

    def check_cut(self, snapshot):
        """The target's snapshot by source time equals the writer's record and the source's own snapshot."""
        at = snapshot["at_ns"]
        what = f"the cut of {self.into} at {self.target.name} at {at}"
        entries = [entry for entry in snapshot["objects"] if entry["key"].startswith(self.into)]
        found = {entry["key"].removeprefix(self.into): version_of(entry, True) for entry in entries}
        assert_same(found, self.writer.live_at(int(at)), what)
        own = self.source.call("POST", "/v1/snapshot", {"prefixes": [self.prefix + "live/"], "at": at}).json["objects"]
        assert_same(found, {entry["key"].removeprefix(self.prefix): version_of(entry, False) for entry in own}, what)
        steps = {json.loads(base64.b64decode(entry["data"]))["step"] for entry in entries if film.PREFIX in entry["key"]}
        assert not steps or max(steps) - min(steps) <= 1, f"{what} shows the steps {steps} together"


def cut_request(mirrors, at_ns=None):
    question = {"prefixes": [mirror.into + "live/" for mirror in mirrors], "clock": "source"}
    return "POST", "/v1/snapshot", question | ({"at": str(at_ns)} if at_ns else {})


class Viewer(Loop):
    """Takes cuts by source time at the mirrors' target: the latest, one of the past, and one that has to wait."""

    def __init__(self, mirrors, since_ns, seed):
        super().__init__(mirrors[0].target, seed, 0.2)
        self.mirrors, self.since_ns, self.cuts = mirrors, since_ns, []

    def take(self, mirrors, at_ns=None):
        answer = self.client.attempt(*cut_request(mirrors, at_ns), Sluice_Timeout="1s")
        if not answer or answer.status in TRANSIENT:
            return None
        assert answer.status == 200, (self.site.name, at_ns, answer.body)
        self.cuts.append((mirrors, answer.json))
        assert at_ns in (None, int(answer.json["at_ns"])), (at_ns, answer.json["at_ns"])
        return int(answer.json["at_ns"])

    def step(self):
        latest_ns = until(lambda: self.take(self.mirrors), f"{self.site.name} serves no cut")
        assert latest_ns >= self.since_ns, f"the latest cut at {self.site.name} went back to {latest_ns}"
        self.take(self.mirrors, self.draw.randint(self.since_ns, latest_ns))
        one = self.draw.choice(self.mirrors)
        self.take(self.draw.choice([[one], self.mirrors]), max(one.writer.last_ns, self.since_ns))

    def take_boundaries(self, count):
        """A version belongs to the cut at its own time, and not to the one a nanosecond earlier."""
        times = [version.time_ns for mirror in self.mirrors for versions in mirror.writer.record.values()
                 for version in versions if version.time_ns > self.since_ns]
        for time_ns in self.draw.choices(times, k=count):
            for at_ns in (time_ns, time_ns - 1):
                self.cuts.append((self.mirrors, self.client.call(*cut_request(self.mirrors, at_ns)).json))

    def check(self):
        for mirrors, snapshot in self.cuts:
            for mirror in mirrors:
                mirror.check_cut(snapshot)


# Each run writes a key of its own, so that an event that is applied twice shows.
WITNESS = b"""
import uuid
from sluice_lambda import on_prefix

@on_prefix("sites/")
def witness(event, context):
    context.put(f"seen/{event.key}/{event.version}/{uuid.uuid4().hex}", b"")
"""


def check_witness(centre, mirrors):
    expected = {f"seen/{mirror.into}{key}/{number + 1}": 1 for mirror in mirrors
                for key, versions in mirror.writer.record.items() for number in range(len(versions))}

    def seen():
        return collections.Counter(entry["key"].rpartition("/")[0] for entry in history(centre, "seen/", data=False))

    until(lambda: seen().keys() >= expected.keys(), "the lambda does not see every event")
    until(lambda: centre.call("GET", "/v1/lambdas/witness").json["queued"] == 0, "the lambda does not finish")
    assert_same(seen(), expected, "the count of the lambda's runs")
    return len(expected)
