"""Canaries in real clusters: each key is handled by the version that has it, exactly once and in order, while shares change and leaders die."""

import json
import signal
import time

import pytest
from farm import LOOP_S, Farm, put, status
from harness import Cluster
from lambda_upload import upload_lambda

GREET = b"""
from sluice_lambda import config, on_prefix

settings = config()

@on_prefix("hello/")
def greet(event, context):
    if settings.get("fails"):
        raise ValueError("not today")
    context.put("greetings/" + event.key[6:], settings["word"].encode() + b" " + event.value)
"""


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def place(key):
    """Where a key stands between 0 and 1, as protocol/map/map.h says; the canary has those below its share."""
    mixed = crc32c(key.encode())
    mixed = (mixed ^ mixed >> 16) * 0x85EBCA6B & 0xFFFFFFFF
    mixed = (mixed ^ mixed >> 13) * 0xC2B2AE35 & 0xFFFFFFFF
    mixed ^= mixed >> 16
    return (mixed * 1000000 >> 32) / 1000000


def lambda_call(cluster, method, what, body=None):
    return cluster.http().call(method, f"/v1/lambdas/greet/{what}", None if body is None else json.dumps(body).encode(), Content_Type="application/json")


def try_canary(cluster, word, share, **config):
    answer = upload_lambda(cluster, "greet", GREET, config={"word": word, **config}, canary=share)
    assert answer.status == 201, f"{answer.status} {answer.body}"
    cluster.wait_for(lambda: status(cluster, "greet")["canary"]["state"] == "active", LOOP_S, "the canary is not active")
    return int(answer.json["version"])


class Stretches(Farm):
    """Remembers from where to where each key was written while a share was settled."""

    def __init__(self, cluster):
        super().__init__(cluster, keys=16)
        self.stretches = []

    def settled(self, share, disturb=lambda: None, seconds=1.5):
        time.sleep(1)  # what was on its way when the share changed may be either's
        before = dict(self.latest)
        disturb()
        time.sleep(seconds)
        after = dict(self.latest)
        self.stretches.append((share, before, after))
        self.wait_handled(after)  # the share at the time of a run decides, so no event may wait for the next one

    def wait_handled(self, versions):
        client = self.cluster.http()
        for key, latest in versions.items():
            self.cluster.wait_for(lambda key=key, latest=latest: int(client.get(f"greetings/{key}").headers["Sluice-Version"] or 0) >= latest, LOOP_S,
                                  f"greetings/{key} does not reach version {latest}")

    def verify(self):
        """Every event has one effect, in the order of its key, by the version that had the key."""
        client, wrong, total = self.cluster.http(), [], 0
        words = {}
        self.wait_handled(self.latest)
        time.sleep(0.5)  # a repetition that should not be would come now
        for key, latest in self.latest.items():
            last = int(client.get(f"greetings/{key}").headers["Sluice-Version"])
            said = [client.get(f"greetings/{key}", f"?version={version}").body.decode().split(" ") for version in range(1, last + 1)]
            numbers = [client.get(f"hello/{key}", f"?version={version}").body.decode() for version in range(1, latest + 1)]
            if [number for _, number in said] != numbers:
                wrong.append(f"{key}: {len(said)} effects for {len(numbers)} events")
            words[key] = [word for word, _ in said]
            if words[key] != sorted(words[key]):
                wrong.append(f"{key} went back to the former version: {''.join(word[-1] for word in words[key])}")
            total += len(numbers)
        for share, before, after in self.stretches:
            for key, first in before.items():
                owner = "v2" if place(f"hello/{key}") < share else "v1"
                strange = [word for word in words[key][first:after[key]] if word != owner]
                if strange:
                    wrong.append(f"at {share}, {len(strange)} events of {key}, which is {owner}'s, were handled by {strange[0]}")
        assert not wrong, f"{len(wrong)} things are wrong: {wrong[:5]}"
        return total


def kill_leader(cluster, key="hello/w0k1"):
    leader = cluster.leader_of(key)
    cluster.nodes[leader].kill(signal.SIGKILL)
    time.sleep(1)
    cluster.nodes[leader].start()
    time.sleep(1)


def share_rises(placement):
    with Cluster(nodes=3) as cluster:
        assert upload_lambda(cluster, "greet", GREET, config={"word": "v1"}, placement=placement).status == 201
        cluster.wait_for(lambda: status(cluster, "greet")["state"] == "active", LOOP_S, "it is not active")
        with Stretches(cluster) as farm:
            farm.settled(0, seconds=0.5)
            try_canary(cluster, "v2", 0.1)
            farm.settled(0.1, lambda: kill_leader(cluster))
            assert lambda_call(cluster, "POST", "canary", {"share": 0.5}).status == 200
            kill_leader(cluster, "hello/w1k2")  # at once: who leads next may not have heard of the change for long
            farm.settled(0.5, lambda: kill_leader(cluster, "hello/w0k3"))
            seen = status(cluster, "greet")
            assert seen["canary"]["share"] == 0.5 and seen["canary"]["events"] > 0 and seen["beside_canary"]["events"] > 0, seen
            assert seen["canary"]["run_ns_mean"] > 0 and seen["canary"]["failures"] == 0, seen
            assert lambda_call(cluster, "POST", "promote").status == 200
            kill_leader(cluster, "hello/w1k4")
            farm.settled(1, seconds=0.5)
        print(f"      {farm.verify()} events, each handled once by the version that had its key", flush=True)
        seen = status(cluster, "greet")
        assert "canary" not in seen and seen["version"] == 2 and seen["config"] == {"word": "v2"}, seen


@pytest.mark.long
def test_the_share_rises_to_all_keys_while_leaders_are_killed():
    share_rises("leader")


@pytest.mark.long
def test_the_share_rises_in_the_same_way_where_events_are_spread_over_the_replicas():
    share_rises("spread")


def test_what_a_bad_canary_had_is_handled_when_it_is_dropped():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        assert upload_lambda(cluster, "greet", GREET, config={"word": "v1"}).status == 201
        try_canary(cluster, "v2", 0.5, fails=True)
        key = next(f"k{i}" for i in range(100) if place(f"hello/k{i}") < 0.5)
        other = next(f"k{i}" for i in range(100) if place(f"hello/k{i}") >= 0.5)
        put(client, f"hello/{other}", b"1", "other")
        cluster.wait_for(lambda: client.get(f"greetings/{other}").body == b"v1 1", LOOP_S, "the version in service does not go on")
        put(client, f"hello/{key}", b"1", "key")
        cluster.wait_for(lambda: status(cluster, "greet")["canary"]["failures"] > 0, LOOP_S, "it does not fail")
        assert "not today" in status(cluster, "greet")["canary"]["last_error"]
        assert lambda_call(cluster, "DELETE", "canary").status == 200
        cluster.wait_for(lambda: client.get(f"greetings/{key}").body == b"v1 1", LOOP_S, "what it failed at is not handled")
        assert status(cluster, "greet")["parked"] == 0


def test_while_it_is_on_trial_nothing_else_comes_and_it_outlives_a_restart():
    with Cluster(nodes=1) as cluster:
        first = upload_lambda(cluster, "greet", GREET, config={"word": "v1"}, canary=0.5)
        assert first.status == 409 and "greet has no current version" in first.json["detail"], first.body
        assert upload_lambda(cluster, "greet", GREET, config={"word": "v1"}).status == 201
        version = try_canary(cluster, "v2", 0.05)
        for refused in (upload_lambda(cluster, "greet", GREET, config={"word": "v3"}), lambda_call(cluster, "POST", "rollback"), lambda_call(cluster, "PUT", "config", {"word": "v3"})):
            assert refused.status == 409 and f"version {version} of greet is running as its canary" in refused.json["detail"], refused.body
        graph = {"vertices": [{"name": "in", "prefix": "hello/", "lambda": "greet", "config": {"word": "v0"}}]}
        placed = cluster.http().call("PUT", "/v1/graphs/farm", json.dumps(graph).encode(), Content_Type="application/json")
        assert placed.status == 200, placed.body  # its stages are made of the version in service, and have no canary
        stage = upload_lambda(cluster, "farm.in", GREET, config={"word": "v3"}, canary=0.5)
        assert stage.status == 409 and "stage of a graph" in stage.json["detail"], stage.body
        assert cluster.http().call("DELETE", "/v1/graphs/farm").status == 200
        for action, state in (("disable", "disabled"), ("enable", "active")):
            assert lambda_call(cluster, "POST", action).status == 200
            cluster.wait_for(lambda state=state: status(cluster, "greet")["state"] == state, LOOP_S, f"it is not {state}")
        cluster.nodes[1].kill(signal.SIGKILL)
        cluster.nodes[1].start()
        cluster.wait_ready()
        cluster.wait_for(lambda: status(cluster, "greet")["canary"]["state"] == "active", LOOP_S, "it is not there after a restart")
        done = cluster.cli("lambda", "canary", "greet", timeout=30).stdout.splitlines()
        assert len(done) == 3 and "0.95" in done[1] and "0.05" in done[2], done
        assert lambda_call(cluster, "POST", "promote").status == 200
        assert lambda_call(cluster, "POST", "promote").status == 404
        back = lambda_call(cluster, "POST", "rollback")
        assert back.status == 200 and status(cluster, "greet")["config"] == {"word": "v1"}, back.body


@pytest.mark.deep
def test_retention_does_not_take_the_file_of_the_version_in_service():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as cluster:
        client = cluster.http()
        policy = client.call("PUT", "/v1/pools/%2F", json.dumps({"retention": {"count": 1}}).encode(), Content_Type="application/json")
        assert policy.status == 200, policy.body
        assert upload_lambda(cluster, "greet", GREET, config={"word": "v1"}).status == 201
        try_canary(cluster, "v2", 0.5)
        number = iter(range(10**6))

        def gone():
            put(client, "other", b"x" * 1000, f"other-{next(number)}")
            return client.get("_sluice/lambdas/greet", "?version=1").status == 410

        cluster.wait_for(gone, LOOP_S, "the former file is not dropped, so that this shows nothing")
        cluster.nodes[1].kill(signal.SIGKILL)
        cluster.nodes[1].start()
        cluster.wait_ready()
        cluster.wait_for(lambda: status(cluster, "greet")["state"] == "active", LOOP_S, f"it is not loaded: {status(cluster, 'greet')}")
        key = next(f"k{i}" for i in range(100) if place(f"hello/k{i}") >= 0.5)
        put(client, f"hello/{key}", b"1", "key")
        cluster.wait_for(lambda: client.get(f"greetings/{key}").body == b"v1 1", LOOP_S, "the version in service does not go on")
        graph = {"vertices": [{"name": "in", "prefix": "hello/", "lambda": "greet", "config": {"word": "v0"}}]}
        placed = client.call("PUT", "/v1/graphs/farm", json.dumps(graph).encode(), Content_Type="application/json")
        assert placed.status == 200, placed.body
        assert client.call("DELETE", "/v1/graphs/farm").status == 200
        assert lambda_call(cluster, "DELETE", "canary").status == 200
        changed = lambda_call(cluster, "PUT", "config", {"word": "v3"})
        assert changed.status == 200 and status(cluster, "greet")["config"] == {"word": "v3"}, changed.body
