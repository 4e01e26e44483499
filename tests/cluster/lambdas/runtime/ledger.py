"""A load of uniquely named events, and nodes that are killed under it."""

import collections
import http.client
import itertools
import json
import signal
import time
import urllib.parse
import uuid

from harness import Busy
from lambda_kit import PATIENCE_S
from lambda_upload import lambda_status as status

# On a busy machine, the default timeout can cause an election, which loses unfinished trigger events.
STEADY_LEADERS = ("--peer-timeout-ms", 5000, "--peer-timeout-max-ms", 5000)


def install(cluster, file, *options):
    done = cluster.cli("lambda", "put", file, "--timeout", 50, *options, status=None)
    assert done.returncode == 0, done.stderr


def make_pool(cluster, prefix, **policy):
    made = cluster.http().call("PUT", f"/v1/pools/{prefix}", json.dumps(policy).encode(), Content_Type="application/json")
    assert made.status in (200, 201), made.body


def keys(cluster, prefix):
    client, found, cursor = cluster.http(), [], ""
    while True:
        page = client.call("GET", f"/v1/objects?prefix={prefix}&limit=1000{cursor}")
        assert page.status == 200, page.body
        found += [each["key"] for each in page.json["objects"]]
        if not page.json.get("cursor"):
            return found
        cursor = "&cursor=" + urllib.parse.quote(page.json["cursor"])


def settled(cluster, name):
    """Waits until no event has been queued for the lambda for a second, and returns its status."""
    quiet = collections.deque(maxlen=5)

    def idle():
        time.sleep(0.2)
        now = status(cluster, name)
        quiet.append((now["queued"], now["state"], now["events"]))
        return len(quiet) == quiet.maxlen and set(quiet) == {(0, "active", now["events"])}

    cluster.wait_for(idle, 4 * PATIENCE_S, f"{name} does not catch up")
    return status(cluster, name)


class Events(Busy):
    """Puts `PREFIX/barnB/cowC` with a unique value, and repeats each put under one idempotency key until it succeeds."""

    def __init__(self, cluster, prefix, writers=3, pause=0.01):
        super().__init__(self.write, range(writers))
        self.cluster, self.prefix, self.pause, self.done = cluster, prefix, pause, []

    def write(self, writer):
        client = self.cluster.http()
        for number in itertools.count():
            if self.stopping.wait(self.pause):
                return
            key, name = f"{self.prefix}/barn{number % 2}/cow{writer}{number % 5}", uuid.uuid4().hex
            while True:
                try:
                    if client.put(key, name.encode(), Idempotency_Key=name).status in (200, 201):
                        break
                except (OSError, http.client.HTTPException):
                    client = self.cluster.http()
                time.sleep(0.05)
            self.done.append((key, name))


def kill_in_turn(cluster, kills):
    for _, node in zip(range(kills), itertools.cycle(cluster.nodes.values()), strict=False):
        time.sleep(1)
        node.kill(signal.SIGKILL)
        time.sleep(0.7)
        node.start()
        cluster.wait_for(lambda: all(each["reachable"] for each in cluster.status()["nodes"]), PATIENCE_S, "a node stays away")
    time.sleep(0.5)
