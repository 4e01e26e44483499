"""Adds nodes to a running cluster, and waits for the moves that follow."""

import time

from harness import BUILD, Cluster, Process, free_ports
from waiting import wait_for


def add_node(cluster: Cluster, *options: object) -> int:
    """The cluster must use TCP."""
    node = max(cluster.nodes) + 1
    cluster.addresses[node] = f"tcp:127.0.0.1:{free_ports(1)[0]}"
    command = [BUILD / "sluiced", "--id", node, "--data", cluster.directory / f"node{node}", "--listen", cluster.addresses[node],
               "--join", cluster.addresses[1], *cluster.default_options, *options]
    cluster.nodes[node] = Process(f"node{node}", command, cluster.directory / f"node{node}.log").start()
    wait_for(lambda: any((each["id"], each["membership"]) == (node, "up") for each in cluster.status()["nodes"]), 60, f"node {node} does not join", interval=0.2)
    return node


def holders(shard: dict) -> set[int]:
    return {replica["node"] for replica in shard["replicas"]}


def wait_for_rest(cluster: Cluster, seconds: float) -> None:
    """Until no replica has moved for so long."""
    placement: list[set[int]] = []
    since = time.monotonic()

    def rests() -> bool:
        nonlocal placement, since
        shards = cluster.status()["shards"]
        if list(map(holders, shards)) != placement or any(shard["moving"] or shard["state"] != "ok" for shard in shards):
            placement, since = list(map(holders, shards)), time.monotonic()
        return time.monotonic() > since + seconds

    wait_for(rests, 600, "the replicas keep moving", interval=0.5)
