"""What the tests that count stored and read bytes share."""

import contextlib
import json
import os
import random
import signal
import time

from procfs import thread_files
from waiting import wait_for

SEED = os.environ.get("SLUICE_SEED", "1")
# Pages, bundled values, small entries, bundles, blocks, extents at levels 6 and 5, values beyond a section, and checksummed pieces.
EDGES = (256, 512, 4500, 10 << 10, 16200, 16 << 10, 32 << 10, 48 << 10, 256 << 10)
SIZES = [edge + side * random.Random(f"{SEED} {edge}").randint(1, 64) for edge in EDGES for side in (-1, 1)]


def noise(key, size):
    return random.Random(f"{SEED} {key}").randbytes(size)


def call(cluster, method, path, body):
    answer = cluster.http().call(method, f"/v1/{path}", json.dumps(body), Content_Type="application/json")
    assert answer.status == 200, answer.body


def restart(cluster):
    for node in cluster.nodes.values():
        node.kill(signal.SIGTERM)
        node.start()
    cluster.wait_ready(60)


def io_bytes(cluster, counter):
    """Of the nodes' threads. A process's own figure includes its children, which load libraries."""
    total = 0
    for node in cluster.nodes.values():
        for counters in thread_files(node.child.pid, "io").values():
            total += int(counters.split(f"{counter}:")[1].split()[0])
    return total


def await_calm(cluster):
    def is_calm():
        before = io_bytes(cluster, "rchar")
        time.sleep(0.5)
        return io_bytes(cluster, "rchar") - before < 20_000

    wait_for(is_calm, 120, "the node keeps reading")


@contextlib.contextmanager
def cold_cost_below(cluster, allowed):
    await_calm(cluster)
    restart(cluster)
    await_calm(cluster)
    before = io_bytes(cluster, "rchar")
    yield
    cost = io_bytes(cluster, "rchar") - before
    print(f"read {cost} of {allowed} bytes")
    assert cost < allowed
