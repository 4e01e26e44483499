"""Shared by the tests of skipping, batches, backfills and long chains."""

import http.client
import itertools
import json
import threading
import time
import urllib.parse

from lambda_kit import PATIENCE_S
from lambda_upload import lambda_status as status


def upload(cluster, folder, file, source, *options):
    path = folder / file
    path.write_text(source)
    return cluster.cli("lambda", "put", path, *options)


def wait_status(cluster, name, condition):
    seen = {}
    try:
        cluster.wait_for(lambda: seen.update(status(cluster, name)) or condition(seen), PATIENCE_S, "no such status")
    except AssertionError as error:
        raise AssertionError(f"{error}: {seen}") from None
    return seen


def wait_idle(cluster, name, events):
    return wait_status(cluster, name, lambda now: now["events"] >= events and now["queued"] == 0)


def pool(cluster, prefix, **policy):
    answer = cluster.http().call("PUT", f"/v1/pools/{prefix}", json.dumps({"shards": 1, **policy}), Content_Type="application/json")
    assert answer.status in (200, 201), answer.body


def put(cluster, key, body=b"x"):
    answer = cluster.http().put(key, body)
    assert answer.status in (200, 201), answer.body
    return answer.json


def objects(cluster, prefix):
    found, cursor, client = [], "", cluster.http()
    while True:
        page = client.call("GET", f"/v1/objects?prefix={prefix}&limit=10000{cursor}").json
        found += page["objects"]
        if not page.get("cursor"):
            return found
        cursor = "&cursor=" + urllib.parse.quote(page["cursor"])


def names(cluster, prefix):
    """The keys below the prefix, without it, each split into its segments."""
    return [each["key"].removeprefix(prefix).split("/") for each in objects(cluster, prefix)]


def kill_leader(cluster, key):
    """Kills the leader of the key's shard with SIGKILL, and starts it again once another node leads."""
    leaders = []
    cluster.wait_for(lambda: leaders.append(cluster.leader_of(key)) or leaders[-1], PATIENCE_S, "no leader")
    victim = leaders[-1]
    cluster.nodes[victim].kill()
    cluster.wait_for(lambda: cluster.leader_of(key) not in (None, 0, victim), PATIENCE_S, "no new leader")
    cluster.nodes[victim].start()
    cluster.wait_for(lambda: all(node["reachable"] for node in cluster.status()["nodes"]), PATIENCE_S, "the node does not return")


class Feeder:
    """Puts to the keys in turn until the block ends."""

    def __init__(self, cluster, keys, pause_s):
        self.cluster, self.keys, self.pause_s = cluster, keys, pause_s
        self.stop, self.thread = threading.Event(), threading.Thread(target=self.run)

    def run(self):
        client = self.cluster.http()
        for key in itertools.cycle(self.keys):
            if self.stop.wait(self.pause_s):
                return
            try:
                client.put(key, b"x")
            except (OSError, http.client.HTTPException):
                time.sleep(0.05)

    def __enter__(self):
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.stop.set()
        self.thread.join()
