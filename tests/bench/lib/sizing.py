"""A node's peak memory, and the formula of docs/operations/memory.md."""

import pathlib

from harness import Cluster

MIB = 1 << 20


def formula(cache: int, volatile: int, replicas: int, clients: int) -> float:
    return 64 * MIB + 2 * cache + volatile + replicas * MIB / 4 + clients * 2 * MIB


def peak_bytes(cluster: Cluster) -> int:
    status = pathlib.Path(f"/proc/{cluster.nodes[1].child.pid}/status").read_text()
    return int(status.split("VmHWM:")[1].split()[0]) * 1024
