"""Which events of a lambda wait for each other: those of a key, of a shard, or none."""

import base64
import json
import signal
import threading
import time

import pytest
from farm import LOOP_S, everywhere, module, put, status
from harness import Busy, Cluster
from lambda_upload import upload_lambda

# One object a shard: its versions tell in which order events were handled. Some fail at first.
JOURNAL = b"""
from sluice_lambda import on_prefix

@on_prefix("farm/")
def journal(event, context):
    if event.attempt == 1 and event.revision % 7 == 0:
        raise ValueError("not yet")
    context.put(f"journal/{event.shard}", f"{event.key} {event.version}")
"""

# When each run began and ended.
SPAN = b"""
import time
from sluice_lambda import on_prefix

@on_prefix("farm/")
def span(event, context):
    began = time.monotonic()
    time.sleep(0.3)
    context.put(f"spans/{event.version}", f"{began} {time.monotonic()}")
"""


def install(cluster, name, file, order, **more):
    answer = upload_lambda(cluster, name, file, order=order, **more)
    assert answer.status == 201, f"{answer.status} {answer.body}"
    everywhere(cluster, name)
    assert status(cluster, name)["order"] == order


def journals(cluster):
    """What each shard's journal says, from its first version on."""
    client, found = cluster.http(), {}
    for entry in client.call("GET", "/v1/objects?prefix=journal/&limit=100").json["objects"]:
        history = client.call("GET", f"/v1/history/{entry['key']}?order=asc&data=true", Accept="application/x-ndjson")
        found[entry["key"]] = [base64.b64decode(json.loads(line)["data"]).decode() for line in history.body.splitlines()]
    return found


class Writers(Busy):
    """Put to a few keys until told to stop, and note at which revision."""

    def __init__(self, cluster, count=3):
        super().__init__(self.run, range(count))
        self.cluster, self.errors, self.lock = cluster, [], threading.Lock()
        self.revisions = {}  # of "KEY VERSION"

    def run(self, number):
        client = self.cluster.http()
        try:
            for turn in range(1000000):
                if self.stopping.is_set():
                    return
                key = f"farm/cow{number}-{turn % 5}"
                version = put(client, key, b"moo", f"{number}-{turn}")
                with self.lock:
                    self.revisions[f"{key} {version}"] = None
                time.sleep(0.005)
        except Exception as error:  # shown by the test
            self.errors.append(error)

    def __exit__(self, *_):
        super().__exit__()
        assert not self.errors, self.errors
        for event in self.revisions:
            key, version = event.split()
            self.revisions[event] = int(self.cluster.http().call("GET", f"/v1/objects/{key}?version={version}").headers["Sluice-Revision"])


def in_order(lines, revisions):
    return all(revisions[before] < revisions[after] for before, after in zip(lines, lines[1:]))


def everything_once(cluster, writers):
    """Each event is in one journal, once. Returns the journals."""
    cluster.wait_for(lambda: sum(map(len, journals(cluster).values())) >= len(writers.revisions), LOOP_S, "not every event is handled")
    found = journals(cluster)
    assert sorted(line for lines in found.values() for line in lines) == sorted(writers.revisions)
    return found


@pytest.mark.long
def test_by_shard_events_are_handled_in_the_order_of_revisions_while_leaders_die_and_runs_fail():
    with Cluster(nodes=3) as cluster:
        install(cluster, "journal", JOURNAL, "shard")
        with Writers(cluster) as writers:
            for node in cluster.nodes.values():
                time.sleep(1)
                node.kill(signal.SIGKILL)
                time.sleep(1)
                node.start()
                everywhere(cluster, "journal")
        found = everything_once(cluster, writers)
        assert all(in_order(lines, writers.revisions) for lines in found.values())
        assert status(cluster, "journal")["parked"] == 0
        print(f"      {len(writers.revisions)} events in order on {len(found)} shards", flush=True)


@pytest.mark.deep
def test_upgrades_change_the_order_and_miss_and_repeat_nothing():
    with Cluster(nodes=3) as cluster:
        install(cluster, "journal", JOURNAL, "free", placement="spread")
        with Writers(cluster) as writers:
            for order in ("shard", "key", "free", "shard"):
                time.sleep(1)
                install(cluster, "journal", JOURNAL, order, placement="spread")
            time.sleep(1)
        found = everything_once(cluster, writers)
        assert not all(in_order(lines, writers.revisions) for lines in found.values()), "some failed while the order was free"


def overlaps(cluster, order):
    """How many runs for one key began while the one before was under way."""
    name = f"span-{order}"
    install(cluster, name, SPAN, order, isolation="process")
    client = cluster.http()
    last = int(client.put("farm/cow", b"moo").json["version"])
    for _ in range(5):
        last = int(client.put("farm/cow", b"moo").json["version"])
    cluster.wait_for(lambda: all(client.get(f"spans/{version}").status == 200 for version in range(last - 5, last + 1)), LOOP_S, "not every event is handled")
    spans = sorted([float(word) for word in client.get(f"spans/{version}").body.split()] for version in range(last - 5, last + 1))
    assert client.call("DELETE", f"/v1/lambdas/{name}").status == 200
    return sum(after[0] < before[1] for before, after in zip(spans, spans[1:]))


def test_without_an_order_events_of_a_key_run_at_the_same_time():
    with Cluster(nodes=1, sluiced_options=["--lambda-workers", "3"]) as cluster:
        assert overlaps(cluster, "free") > 0
        assert overlaps(cluster, "key") == 0


def test_the_order_goes_with_the_version():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        refused = upload_lambda(cluster, "hello", module("hello"), order="alphabet")
        assert refused.status == 422 and '"key", "shard" and "free"' in refused.json["detail"], refused.body
        assert upload_lambda(cluster, "hello", module("hello"), order=1).status == 400

        install(cluster, "hello", module("hello"), "shard")
        assert client.call("PUT", "/v1/lambdas/hello/config", json.dumps({}).encode(), Content_Type="application/json").status == 200
        assert status(cluster)["order"] == "shard"
        other = upload_lambda(cluster, "hello", module("hello"), canary=0.5, order="free")
        assert other.status == 409 and '"shard"' in other.json["detail"], other.body
        assert upload_lambda(cluster, "hello", module("hello"), canary=0.5).status == 201
        assert client.call("POST", "/v1/lambdas/hello/promote").status == 200
        assert status(cluster)["order"] == "shard"

        assert upload_lambda(cluster, "hello", module("hello"), order=None).status == 201
        assert status(cluster)["order"] == "key"
        assert client.call("POST", "/v1/lambdas/hello/rollback").status == 200
        assert status(cluster)["order"] == "shard"
