"""A cluster without requests does little."""

import pathlib
import time

from harness import Cluster
from waiting import wait_for

# A node receives about 29 kB of heartbeats a second under load, and 6 kB when it is idle.
IDLE_BYTES_PER_S = 10_000


def read_bytes(cluster):
    return sum(int(pathlib.Path(f"/proc/{node.child.pid}/io").read_text().split()[1]) for node in cluster.nodes.values())


def read_rate(cluster):
    began, before = time.monotonic(), read_bytes(cluster)
    time.sleep(2)
    return (read_bytes(cluster) - before) / (time.monotonic() - began) / len(cluster.nodes)


def test_heartbeats_slow_down_although_a_gateway_checks_its_readiness():
    with Cluster(fabric="tcp") as cluster:
        wait_for(lambda: 0 < read_rate(cluster) < IDLE_BYTES_PER_S, 60, "the nodes do not become idle")
        assert cluster.http().put("cow", b"moo").status == 201
