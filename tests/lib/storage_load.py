"""A load that takes every path of the storage engine, and a record of what the store has acknowledged."""

import base64
import collections
import concurrent.futures
import contextlib
import hashlib
import http.client
import itertools
import json
import random
import threading

from lambda_upload import install_lambda
from waiting import wait_for

# Small segments and caches, and a short history, make nodes flush, read from disk and collect within seconds.
NODE_OPTIONS = ("--segment-bytes", 1 << 20, "--cache-bytes", 32 << 20, "--history-ms-min", 500)
KEPT_VERSIONS = 6  # in the pool brief/; the pool kept/ has no retention
PATIENCE_S = 60
FIRST_EVENT_NS = 1_700_000_000 * 10**9
# Camera 0 has a copy that outlives its source.
HANDED_ON = {"brief/camera/0": "brief/stage/0", "brief/camera/1": "brief/stage/1", "brief/camera/2": "brief/stage/2", "brief/stage/0": "kept/archive"}
LAMBDA = """
from sluice_lambda import on_prefix

@on_prefix({prefix!r})
def hand_on(event, context):
    if target := {targets!r}.get(event.key):
        context.put(target, event.value)
"""


def digest(value):
    return hashlib.sha256(value).digest()


class StorageLoad:
    """Each key has one writer, which retries until its write is acknowledged. `slowdown` stretches the writers' pauses."""

    def __init__(self, cluster, seed, slowdown=1):
        self.cluster, self.slowdown = cluster, slowdown
        self.versions = collections.defaultdict(dict)  # key: {version: (digest, event time or None)}
        self.checked = collections.Counter()  # key: the last version that verify() has read
        self.purged, self.purges_checked = [], 0
        self.failures = collections.Counter()  # of requests, all of which were retried
        self.steps = collections.Counter()
        self.expired = 0  # versions that verify() has found removed by retention
        self.last_reading = None
        self.numbers = itertools.count()
        self.aborted = False
        pauses = {self.readings: 0.002, self.values: 0.002, self.frames: 0.03, self.large_values: 0.3, self.patches: 0.02, self.purges: 0.04}
        self.writers = {writer.__name__: (writer(cluster.http(), random.Random(f"{seed} {writer.__name__}")), pause) for writer, pause in pauses.items()}
        for name, policy in (("kept", {}), ("brief", {"retention": {"count": KEPT_VERSIONS}})):
            self.call(cluster.http(), "PUT", f"pools/{name}", json.dumps({"shards": 2, **policy}), Content_Type="application/json")
        for name in ("camera", "stage"):
            install_lambda(cluster, name, LAMBDA.format(prefix=f"brief/{name}/", targets=HANDED_ON))

    def call(self, client, method, path, body=None, accept=(200, 201), **headers):
        def attempt():
            assert not self.aborted
            try:
                response = client.call(method, f"/v1/{path}", body, Sluice_Timeout="10s", **headers)
            except (OSError, http.client.IncompleteRead) as error:
                self.failures[f"{method} {path}: {type(error).__name__}"] += 1
                return None
            if response.status in (429, 503, 504):
                self.failures[f"{method} {path}: {response.code}"] += 1
                return None
            assert response.status in accept, f"{method} {path}: {response.status} {response.body[:300]}"
            return response
        return wait_for(attempt, PATIENCE_S, f"{method} {path} does not succeed", ignore=(), show=lambda: self.failures.most_common(3))

    def latest(self, key):
        return next(reversed(self.versions[key]), 0)

    def write(self, client, key, value, patch=None, event_ns=None, keyed=True):
        """Returns a function that sends the same request again, and the version that it must return."""
        headers = {"Idempotency_Key": f"load-{next(self.numbers)}"} if keyed else {}
        headers |= {"Content_Type": "application/vnd.sluice.append"} if patch else {}
        headers |= {"Sluice_Object_Time": str(event_ns)} if event_ns else {}
        # Where retention waits, the leader restates the current value after a backdated put, which takes a number.
        headers |= {"If_Match": "*"} if event_ns and key.startswith("brief/") and self.latest(key) else {}

        def send(client):
            return int(self.call(client, "PATCH" if patch else "PUT", f"objects/{key}", patch or value, **headers).json["version"])

        version, before = send(client), self.latest(key)
        assert version > before, f"{key}: version {version} was acknowledged twice"
        assert not (keyed and before) or version == before + 1, f"{key}: one write led from version {before} to {version}"
        self.versions[key][version] = digest(value), event_ns
        copy = key
        while copy := HANDED_ON.get(copy):
            self.versions[copy][self.latest(copy) + 1] = digest(value), None
        return send, version

    # --- Writers: each yields after a step ---

    def readings(self, client, draw):
        for number in itertools.count():
            # A tenth are out of order, and no two have the same event time.
            event_ns = FIRST_EVENT_NS + (number - 50 * (draw.random() < 0.1)) * 10**9 + number
            self.last_reading = self.write(client, f"{draw.choice(('kept', 'kept', 'brief'))}/sensor/{draw.randrange(4)}", b"%.2f" % draw.uniform(10, 30), event_ns=event_ns)
            yield

    def values(self, client, draw):
        while True:
            key = f"{draw.choice(('kept', 'kept', 'brief'))}/value/{int(draw.expovariate(0.4))}"  # rare keys outlive their neighbors on disk
            self.write(client, key, draw.choice((draw.randbytes(1024), draw.randbytes(16) * 64)), keyed=key.startswith("brief/"))
            yield

    def frames(self, client, draw):
        while True:
            self.write(client, f"brief/camera/{draw.choices(range(3), (1, 3, 3))[0]}", draw.randbytes(draw.randrange(2000, draw.choice((30_000, 300_000, 300_000)))))
            yield

    def large_values(self, client, draw):
        for number in itertools.count():
            size = draw.randrange(2 << 20, 5 << 20)
            self.write(client, "brief/large" if number % 16 else "kept/large", draw.randbytes(size) if number % 5 < 4 else draw.randbytes(64) * (size // 64))
            yield

    def patches(self, client, draw):
        while True:
            key, size = draw.choice((("kept/journal", 2000), ("brief/journal", 2000), ("brief/journal", 150_000)))
            self.write(client, key, value := draw.randbytes(size))
            for _ in range(draw.randrange(1, 30)):
                value += (patch := draw.randbytes(40))
                self.write(client, key, value, patch)
                yield

    def purges(self, client, draw):
        waiting = []
        for number in itertools.count():
            waiting.append(f"kept/visitor/{number}")
            for size in draw.sample((5, 1024, 100_000), 2):
                self.write(client, waiting[-1], draw.randbytes(size))
            if len(waiting) > 20 or number % 2 == 0:  # so some have reached the store's files by then
                key = waiting.pop(draw.randrange(len(waiting)))
                self.call(client, "POST", f"purge/{key}")
                self.purged.append((key, list(self.versions.pop(key))))
            yield

    @contextlib.contextmanager
    def running(self):
        """Yields a function that waits for a step of every writer. At the end, the cluster must be up."""
        stopping = threading.Event()

        def run(name, writer, pause):
            for _ in writer:
                self.steps[name] += 1
                if stopping.wait(pause * self.slowdown):
                    return

        def progress():
            before = self.steps.copy()
            wait_for(lambda: all(run.result() if run.done() else self.steps[name] > before[name] for name, run in runs.items()), PATIENCE_S, "a writer is stuck")

        with concurrent.futures.ThreadPoolExecutor(len(self.writers)) as threads:
            runs = {name: threads.submit(run, name, *writer) for name, writer in self.writers.items()}
            try:
                yield progress
                stopping.set()
                for each in concurrent.futures.as_completed(runs.values()):
                    each.result()
            except BaseException:
                self.aborted = True
                raise

    # --- Checks, while the writers rest ---

    def verify(self, everything=True):
        """Reads every acknowledged version, or only those since the last call and each key's latest."""
        client = self.cluster.http()
        for key in filter(self.latest, HANDED_ON.values()):
            wait_for(lambda key=key: int(client.call("HEAD", f"/v1/objects/{key}").headers.get("Sluice-Version", 0)) == self.latest(key), PATIENCE_S,
                     f"the lambda does not bring {key} to version {self.latest(key)}")
        for key in filter(self.latest, self.versions):
            wanted = {version: each for version, each in self.versions[key].items() if everything or version >= self.checked[key]}
            (self.verify_history if key.startswith(("kept/sensor/", "kept/value/", "kept/journal")) else self.verify_gets)(client, key, wanted)
            self.checked[key] = self.latest(key)
        for key, versions in self.purged[0 if everything else self.purges_checked:]:
            for query in ("", *(f"?version={version}" for version in versions)):
                self.call(client, "GET", f"objects/{key}{query}", accept=(404, 410))
            assert all(each["deleted"] for each in self.call(client, "GET", f"history/{key}").json["versions"]), f"{key}: a purged version is back"
        self.purges_checked = len(self.purged)
        resend, version = self.last_reading
        assert resend(client) == version, "an idempotency key was forgotten"

    def verify_each_node(self):
        """Leaders serve most reads, so each node takes over all shards in turn."""
        def leads(node):
            self.cluster.http().call("POST", "/v1/cluster/transfer", json.dumps({"to": node}), Content_Type="application/json")
            return all(shard["leader"] == node for shard in self.cluster.status()["shards"])

        for node in self.cluster.nodes:
            wait_for(lambda node=node: leads(node), PATIENCE_S, f"node {node} does not take over", interval=0.1)
            self.verify()

    def verify_history(self, client, key, wanted):
        lines = self.call(client, "GET", f"history/{key}?data=true&from={min(wanted)}", Accept="application/x-ndjson").body.splitlines()
        found = {int(each["version"]): each for each in map(json.loads, lines)}
        assert len(found) == len(lines), f"{key}: the history repeats a version"
        for version, (expected, event_ns) in wanted.items():
            assert version in found, f"{key}: version {version} is lost"
            assert digest(base64.b64decode(found[version]["data"])) == expected, f"{key}: version {version} has other bytes"
            assert not event_ns or int(found[version]["object_time_ns"]) == event_ns, f"{key}: version {version} has another event time"
        for version, (_, event_ns) in list(wanted.items())[::10]:
            if event_ns:
                response = self.call(client, "GET", f"objects/{key}?clock=object&at={event_ns}")
                assert int(response.headers["Sluice-Version"]) == version, f"{key}: version {version} is not found by its event time"

    def verify_gets(self, client, key, wanted):
        for version, (expected, _) in wanted.items():
            may_be_gone = key.startswith("brief/") and version <= self.latest(key) - KEPT_VERSIONS
            response = self.call(client, "GET", f"objects/{key}?version={version}", accept=(200, 410) if may_be_gone else (200,))
            if response.status == 410:
                del self.versions[key][version]
                self.expired += 1
            else:
                assert digest(response.body) == expected, f"{key}: version {version} has other bytes"
