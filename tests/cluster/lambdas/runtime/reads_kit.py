"""What the tests of lambdas' reads share: uploads, writes that survive a failover, and a thread that kills nodes."""

import contextlib
import itertools
import json
import threading
import time
import uuid

import pytest
from lambda_kit import PATIENCE_S
from lambda_upload import lambda_status as status
from waiting import wait_for

ISOLATIONS = [pytest.param("inprocess", marks=pytest.mark.deep), "process"]
numbers = itertools.count()


def fresh_name():
    return f"r{next(numbers)}"


def act(cluster, name, action):
    answer = cluster.http().call("POST", f"/v1/lambdas/{name}/{action}")
    assert answer.status == 200, answer.body


def put(client, key, body, object_time=None):
    """Writes once, however often the request must be repeated. Returns the new version's metadata."""
    headers = {"Idempotency_Key": uuid.uuid4().hex, **({"Sluice_Object_Time": str(object_time)} if object_time else {})}

    def attempt():
        answer = client.put(key, body, **headers)
        assert answer.status < 300 or answer.status in (429, 503, 504), answer.body
        return answer.status < 300 and answer

    return wait_for(attempt, PATIENCE_S, f"{key} cannot be written").json


def result(cluster, name, key):
    """Waits for an object that a lambda writes, and parses it. Fails with the lambda's error if it parks an event."""
    client = cluster.http()

    def written():
        if client.get(key).status == 200:
            return True
        assert not status(cluster, name).get("parked_events"), status(cluster, name)["parked_events"]
        return False

    cluster.wait_for(written, PATIENCE_S, f"{key} is not written")
    return json.loads(client.get(key).body)


@contextlib.contextmanager
def kills(cluster, pause_s=0.3, growth=1):
    """Kills the nodes with SIGKILL and restarts them, one at a time, until the block ends. Yields the list of kills."""
    done, killed = threading.Event(), []

    def run():
        for number, node in itertools.cycle(cluster.nodes.items()):
            node.kill()
            killed.append(number)
            time.sleep(0.2)
            node.start()
            cluster.wait_for(lambda: whole(cluster), PATIENCE_S, "the cluster does not recover")
            if done.wait(pause_s * growth ** (len(killed) - 1)):
                return

    thread = threading.Thread(target=run)
    thread.start()
    try:
        yield killed
    finally:
        done.set()
        thread.join()


def whole(cluster):
    return all(node["reachable"] for node in cluster.status()["nodes"])
