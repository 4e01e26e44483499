"""A delay between a flag and its eventfd neither loses a wake-up nor leaves a thread spinning.

The workload crosses every such pair: the WAL's submission queue and completions, the storage engine's queue and news,
the reactor's task queue and the inner client's queue (a lambda), the doorbell of shm links, name lookups (tcp), and the
gateway's job queue (gRPC).
"""

import pathlib
import socket
import time

import pytest
from harness import Cluster

PLACES = ["before-write", *(pytest.param(p, marks=pytest.mark.deep) for p in ("after-write", "before-read", "after-read"))]


def runnable_ns(process):
    """Per thread, the time spent running or waiting for a processor: a spinning thread shows on a busy machine too."""
    times = {}
    for task in pathlib.Path(f"/proc/{process.child.pid}/task").iterdir():
        try:
            running, waiting, _ = (task / "schedstat").read_text().split()
            times[process.name, task.name, (task / "comm").read_text().strip()] = int(running) + int(waiting)
        except OSError:
            continue  # the thread has ended
    return times


def spinning(processes, seconds=0.25):
    before = {thread: ns for process in processes for thread, ns in runnable_ns(process).items()}
    time.sleep(seconds)
    after = {thread: ns for process in processes for thread, ns in runnable_ns(process).items()}
    return [thread for thread, ns in after.items() if ns - before.get(thread, ns) > 0.7 * seconds * 1e9]


def assert_idle(cluster):
    processes = [*cluster.nodes.values(), cluster.gateway]
    for _ in range(12):
        threads = spinning(processes)
        if not threads:
            return
    raise AssertionError(f"threads spin while there is no work: {threads}")


def grpc_health_check(port):
    """One gRPC call as raw HTTP/2. True once the response's DATA frame has arrived."""

    def frame(kind, flags, stream, payload=b""):
        return len(payload).to_bytes(3, "big") + bytes([kind, flags]) + stream.to_bytes(4, "big") + payload

    fields = {":method": "POST", ":scheme": "http", ":path": "/grpc.health.v1.Health/Check", ":authority": "localhost",
              "content-type": "application/grpc", "te": "trailers"}
    block = b"".join(bytes([0, len(name)]) + name.encode() + bytes([len(value)]) + value.encode() for name, value in fields.items())
    with socket.create_connection(("127.0.0.1", port), timeout=20) as link, link.makefile("rb") as stream:
        link.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0) + frame(1, 4, 1, block) + frame(0, 1, 1, bytes(5)))
        while head := stream.read(9):
            stream.read(int.from_bytes(head[:3], "big"))
            if head[3] == 0:
                return True
    return False


@pytest.mark.parametrize("fabric", ["shm", pytest.param("tcp", marks=pytest.mark.deep)])
@pytest.mark.parametrize("place", PLACES)
def test_delayed_wake_ups_are_neither_lost_nor_left_pending(preload, upload_hello, place, fabric):
    cluster = Cluster(nodes=3 if place == "before-write" else 1, fabric=fabric)
    for process in [*cluster.nodes.values(), cluster.gateway]:
        process.env = {"LD_PRELOAD": preload("late_wake"), "LATE_WAKE": place}
    cluster.gateway.command = [part.replace("tcp:127.0.0.1", "tcp:localhost") for part in cluster.gateway.command]
    with cluster:
        client = cluster.http()
        upload_hello(cluster, "inprocess")
        for number in range(3):
            assert client.put(f"hello/{number}", b"cow").status == 201
            cluster.wait_for(lambda key=f"greetings/{number}": client.get(key).body == b"Hello, cow!\n", 20, "no greeting")
            assert grpc_health_check(cluster.grpc_port)
            assert_idle(cluster)
