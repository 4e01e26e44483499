"""Delta codecs of users: patches in a format of their own, while nodes die, codecs misbehave, and are gone."""

import contextlib
import http.client
import json
import signal
import threading
import time

import pytest
from farm import LOOP_S, everywhere
from harness import Busy, Cluster
from lambda_upload import upload_lambda

DELTA = "application/vnd.sluice.delta"

# A patch is a number to be added, or what the codec is to do wrong.
TALLY = b"""
import os, time
from sluice_lambda import deltas

def apply(value, patch):
    patch = bytes(patch)
    if patch == b"hang":
        time.sleep(1000)
    if patch == b"slow":
        time.sleep(0.2)
        patch = b"1"
    if patch == b"die":
        os.abort()
    return str(int(bytes(value)) + int(patch))

def diff(value, later):
    change = int(bytes(later)) - int(bytes(value))
    return str(change if change != 13 else 12)

deltas(apply, diff)
"""


def patch(client, key, body, **headers):
    return client.call("PATCH", f"/v1/objects/{key}", body, Content_Type=DELTA, **headers)


def install(cluster, **policy):
    client = cluster.http()
    answer = upload_lambda(cluster, "tally", TALLY)
    assert answer.status == 201, f"{answer.status} {answer.body}"
    everywhere(cluster, "tally")
    answer = client.call("PUT", "/v1/pools/count", json.dumps({"deltas": {"lambda": "tally"}, **policy}), Content_Type="application/json")
    assert answer.status in (200, 201) and answer.json["deltas"] == {"lambda": "tally"}, answer.body
    return client


class Adders(Busy):
    """Add one to two counters, again and again, each time until it is acknowledged."""

    def __init__(self, cluster, count=6):
        super().__init__(self.run, range(count))
        self.cluster, self.errors, self.lock = cluster, [], threading.Lock()
        self.added = [0, 0]

    def run(self, number):
        client = self.cluster.http()
        for turn in range(1000000):
            if self.stopping.is_set():
                return
            for _ in range(100):
                status = None
                with contextlib.suppress(OSError, http.client.HTTPException):
                    answer = patch(client, f"count/{number % 2}", b"+1", Idempotency_Key=f"{number}-{turn}", Sluice_Timeout="5s")
                    status = answer.status
                if status == 200:
                    break
                if status is not None and status < 500 and status != 429:
                    self.errors.append((status, answer.body))
                    return
                time.sleep(0.02)
            else:
                self.errors.append("never acknowledged")
                return
            with self.lock:
                self.added[number % 2] += 1


@pytest.mark.deep
def test_each_patch_counts_once_while_leaders_die_and_the_history_outlives_the_codec():
    with Cluster() as cluster:
        client = install(cluster)
        for key in ("count/0", "count/1"):
            assert client.put(key, b"0").status == 201
        with Adders(cluster) as adders:
            for _ in range(4):
                time.sleep(0.7)
                dead = cluster.nodes[cluster.leader_of("count/0")]
                dead.kill(signal.SIGKILL)
                time.sleep(0.7)
                dead.start()
            time.sleep(1)
        assert not adders.errors, adders.errors[:3]
        assert min(adders.added) > 50, adders.added
        for number, added in enumerate(adders.added):
            answer = client.get(f"count/{number}")
            assert int(answer.body) == added, f"{added} were acknowledged, {answer.body} are counted"
            assert int(answer.headers["Sluice-Version"]) == added + 1
        # Nothing that was kept needs the code.
        assert client.call("DELETE", "/v1/lambdas/tally").status in (200, 204)
        for node in cluster.nodes.values():
            node.kill(signal.SIGKILL)
        for node in cluster.nodes.values():
            node.start()
        cluster.wait_ready()
        for version in (1, 2, adders.added[0] // 2, adders.added[0] + 1):
            assert client.get("count/0", f"?version={version}").body == str(version - 1).encode()
        answer = patch(client, "count/0", b"+1")
        assert answer.status == 409 and b"no such lambda" in answer.body, answer.body


@pytest.mark.deep
def test_a_codec_that_hangs_or_dies_holds_up_its_own_patches_alone():
    with Cluster(sluiced_options=("--lambda-deadline-ms", "5000")) as cluster:
        client = install(cluster, shards=1)
        for key in ("count/good", "count/bad"):
            assert client.put(key, b"5").status == 201
        answers = []
        hanging = threading.Thread(target=lambda: answers.append(patch(cluster.http(), "count/bad", b"hang", Sluice_Timeout="20s")))
        hanging.start()
        time.sleep(0.2)
        assert patch(client, "count/good", b"+1").status == 200
        assert client.put("count/bad", b"7").status == 200
        hanging.join(0.2)
        assert not answers, "others of the shard waited for it"
        hanging.join()
        assert answers[0].status == 422 and b"killed at its deadline in apply" in answers[0].body, answers[0].body
        answer = patch(client, "count/bad", b"die")
        assert answer.status == 422 and b"killed by signal 6" in answer.body, answer.body
        answer = patch(client, "count/bad", b"many")
        assert answer.status == 422 and b"invalid literal" in answer.body, answer.body
        assert patch(client, "count/bad", b"+1").json["version"] == 3
        assert client.get("count/bad").body == b"8"


@pytest.mark.alone
def test_those_first_in_a_row_do_not_wait_for_the_last():
    with Cluster(1) as cluster:
        client = install(cluster, shards=1)
        assert client.put("count/slow", b"0").status == 201
        took, began = [], time.monotonic()

        def run():
            assert patch(cluster.http(), "count/slow", b"slow", Sluice_Timeout="10s").status == 200
            took.append(time.monotonic() - began)

        threads = [threading.Thread(target=run) for _ in range(20)]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        assert client.get("count/slow").body == b"20"
        assert sorted(took)[10] < 0.75 * max(took), sorted(took)


@pytest.mark.deep
@pytest.mark.alone
def test_a_codec_that_hangs_for_many_keys_holds_up_no_other_one():
    with Cluster(1, sluiced_options=("--lambda-deadline-ms", "2000")) as cluster:
        client = install(cluster, shards=1)
        assert upload_lambda(cluster, "other", TALLY).status == 201
        everywhere(cluster, "other")
        answer = client.call("PUT", "/v1/pools/fine", json.dumps({"shards": 1, "deltas": {"lambda": "other"}}), Content_Type="application/json")
        assert answer.status in (200, 201), answer.body
        for number in range(12):
            assert client.put(f"count/{number}", b"5").status == 201
        assert client.put("fine/one", b"5").status == 201
        assert patch(client, "fine/one", b"+1").status == 200
        hanging = [threading.Thread(target=lambda number=number: patch(cluster.http(), f"count/{number}", b"hang", Sluice_Timeout="20s")) for number in range(12)]
        for thread in hanging:
            thread.start()
        time.sleep(0.5)
        began = time.monotonic()
        assert patch(client, "fine/one", b"+1").status == 200
        took = time.monotonic() - began
        for thread in hanging:
            thread.join()
        assert took < 1, f"it waited for {took:.1f} s"


def test_who_has_a_version_is_told_what_has_changed_since():
    with Cluster() as cluster:
        client = install(cluster)
        large = bytes(range(256)) * 4000
        assert client.put("count/long", b"1" + b"0" * 2000).status == 201
        assert patch(client, "count/long", b"+7").status == 200
        answer = client.get("count/long", "?since=1")
        assert (answer.headers["Content-Type"], answer.headers["Sluice-Since"], answer.body) == (DELTA, "1", b"7")
        # What the codec's own apply does not take back to the value is no answer.
        assert patch(client, "count/long", b"+13").status == 200
        answer = client.get("count/long", "?since=2")
        assert answer.headers["Content-Type"] != DELTA, answer.body
        assert client.get("count/long", "?since=1").body == b"20"
        # The store's own where the pool has none.
        for value in (large, large + b"more", large):
            assert client.put("film", value).status in (200, 201)
        answer = client.get("film", "?since=1&version=2")
        assert (answer.headers["Content-Type"], answer.body) == ("application/vnd.sluice.append", b"more")
        answer = client.get("film", "?since=2")
        assert answer.headers["Content-Type"] == "application/zstd" and len(answer.body) < 300, len(answer.body)
        assert client.get("film", "?since=3").status == 304
        answer = client.get("film", "?since=99")
        assert "Sluice-Since" not in answer.headers and answer.body == large, "a version that was never there: all of it"


def test_a_version_of_a_memory_that_was_lost_is_no_version_to_go_on_from():
    with Cluster(1) as cluster:
        client = cluster.http()
        assert client.call("PUT", "/v1/pools/lost", json.dumps({"kind": "volatile", "shards": 1}), Content_Type="application/json").status in (200, 201)
        assert client.put("lost/a", b"of the first life").status == 201
        cluster.nodes[1].kill(signal.SIGKILL)
        cluster.nodes[1].start()
        cluster.wait_ready()
        cluster.wait_for(lambda: cluster.http().put("lost/a", b"of the second life " * 100).status == 201, LOOP_S, "the pool takes no writes")
        client = cluster.http()
        answer = client.get("lost/a", "?since=1")
        assert answer.headers["ETag"] == '"2.1"', answer.headers["ETag"]
        assert answer.status == 200 and answer.body == b"of the second life " * 100, f"{answer.status} {answer.body}"
        assert client.get("lost/a", "?since=2.1").status == 304
        assert client.put("lost/a", b"of the second life " * 101).status == 200
        answer = client.get("lost/a", "?since=1")
        assert "Sluice-Since" not in answer.headers and answer.body == b"of the second life " * 101
        answer = client.get("lost/a", "?since=2.1")
        assert answer.headers["Sluice-Since"] == "2.1" and answer.body == b"of the second life "
        assert client.get("lost/a", "?since=1.1").status == 400
