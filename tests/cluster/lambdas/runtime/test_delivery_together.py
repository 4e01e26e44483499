"""Runs on several nodes, deferred keys, a background backfill, a join and calls, through kills and uploads."""

import base64
import json
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice
from delivery_kit import kill_leader, pool, put, status, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda

SEED = int(os.environ.get("SLUICE_SEED", "1"))
BUSY, QUIET = "cams/busy", [f"cams/{number}" for number in range(5)]
BACKLOG = 600  # more than one key may queue

# The busy key fails, and so stands still, until an upload opens it. Old and new events are counted separately.
SOURCE = """
import time
from sluice_lambda import config, on_prefix

OPTIONS = config()

@on_prefix("cams/")
def track(event, context):
    if event.key == "cams/busy" and not OPTIONS["open"]:
        raise RuntimeError("closed")
    time.sleep(0.005)
    stream = f"{bytes(event.value).decode()}/{event.key}"
    count = int(context.state.get(stream, 0)) + 1
    context.state.put(stream, str(count))
    final = context.get("sensors/door", event_time=event.object_time_ns).final
    context.put("out/" + stream, {"version": event.version, "count": count, "final": final})
"""


class Site:
    def __init__(self, cluster):
        self.cluster, self.client, self.random = cluster, sluice.Client(cluster.url), random.Random(SEED)

    def install(self, is_open, **options):
        install_lambda(self.cluster, "track", SOURCE, config={"open": is_open, "edition": self.random.random()}, isolation="process",
                       wait_for="sensors/", retry_ms=3600000, load_timeout_ms=60000, deadline_ms=30000, **options)

    def film(self, value, busy, quiet):
        keys = [BUSY] * busy + QUIET * quiet
        self.random.shuffle(keys)
        body = "".join(json.dumps({"key": key, "data": base64.b64encode(value).decode()}) + "\n" for key in keys)
        assert self.cluster.http().call("POST", "/v1/bulk", body, Content_Type="application/x-ndjson").status == 200

    def history(self, key):
        return sorted(self.client.history(prefix=key, values=True), key=lambda each: each.version)

    def call(self, key):
        return json.loads(sluice.Client(self.cluster.url).call(key, b"new", result="out/", timeout=60).value)["version"]

    def check(self, key):
        for stream in "old", "new":
            versions = [each.version for each in self.history(key) if each.value == stream.encode()]
            expected = [{"version": version, "count": count, "final": True} for count, version in enumerate(versions, 1)]
            out, http = f"out/{stream}/{key}", self.cluster.http()
            self.cluster.wait_for(lambda out=out, http=http, last=versions[-1]: json.loads(http.get(out).body).get("version") == last,
                                  10 * PATIENCE_S, f"{out} is incomplete", show=lambda: status(self.cluster, "track"))
            assert [json.loads(each.value) for each in self.history(out)] == expected


@pytest.mark.long
def test_each_event_takes_effect_once_and_in_order():
    with Cluster(sluiced_options=("--lambda-workers", 2)) as cluster, ThreadPoolExecutor() as threads:
        site = Site(cluster)
        pool(cluster, "cams")
        pool(cluster, "sensors", lateness="300ms")
        cluster.wait_for_preferred_leaders()
        put(cluster, "sensors/door")
        site.film(b"old", BACKLOG, 20)
        site.install(False, **{"from": "0", "to": "now"})
        site.film(b"new", BACKLOG, 20)
        for key in QUIET:
            site.check(key)
        assert list(threads.map(site.call, QUIET)) == [41] * len(QUIET)
        now = status(cluster, "track")
        assert sum(node["runs"] > 0 for node in now["nodes"]) > 1 and not now["backfill"]["finished"]
        with pytest.raises(sluice.CallFailed) as deferred:
            site.client.call(BUSY, b"new", result="out/", timeout=2)
        assert deferred.value.reason == "timeout"

        site.film(b"new", 10, 10)
        kill_leader(cluster, BUSY)
        site.install(True)
        for fault in site.random.sample(["leader", "follower", "upload"], 3):
            site.film(b"new", 10, 10)
            time.sleep(site.random.uniform(0.3, 1.5))
            if fault == "leader":
                kill_leader(cluster, BUSY)
            elif fault == "upload":
                site.install(True)
            else:
                node = cluster.nodes[site.random.choice([each for each in (1, 2, 3) if each != cluster.leader_of(BUSY)])]
                node.kill()
                node.start()

        for key in *QUIET, BUSY:
            site.check(key)
        assert site.call(BUSY) == site.history(BUSY)[-1].version
        now = wait_status(cluster, "track", lambda now: now["queued"] == 0 and now["backfill"]["finished"])
        assert (now["parked"], now["skipped"], now["stalled"], now["backfill"]["gap"]) == (0, 0, 0, None)
