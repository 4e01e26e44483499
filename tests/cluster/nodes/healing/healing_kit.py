"""Where the replicas are, and what each of them holds."""

import json

from waiting import wait_for

PATIENCE_S = 120
SMALL = ("--root-shards", 2, "--segment-bytes", 1 << 20)


def voters(shard):
    return {replica["node"] for replica in shard["replicas"] if replica.get("member")}


def node_status(cluster, node):
    return next(each for each in cluster.status()["nodes"] if each["id"] == node)


def wait_for_replicas(cluster, count, pool="", among=None):
    """Waits until the pools that start with `pool` have so many healthy voters, all `among` these nodes. Returns their shards."""
    def shards():
        return [shard for shard in cluster.status()["shards"] if shard["pool"].startswith(pool)]

    def is_placed(shard):
        return shard["state"] == "ok" and not shard["moving"] and len(voters(shard)) == count and voters(shard) <= set(among or cluster.nodes)

    return wait_for(lambda: all(map(is_placed, found := shards())) and found, PATIENCE_S, f"not every shard has {count} replicas", interval=0.1, show=shards)


def wait_until_replaced(cluster, node):
    wait_for(lambda: node_status(cluster, node)["membership"] == "gone", PATIENCE_S, f"node {node} is not replaced", interval=0.1, show=cluster.status)


def set_replicas(cluster, pool, count):
    return cluster.http().call("PATCH", f"/v1/pools/{pool}", json.dumps({"replicas": count}), Content_Type="application/json", Sluice_Timeout="20s")


def copies_on_disk(cluster, node, values):
    """Those of these random values that the node has, each with the file and offset of a sample."""
    for path in (cluster.directory / f"node{node}/store").glob("*.values"):
        content = path.read_bytes()
        yield from ((value, path, at) for value in values if (at := content.find(value[-500:-468])) >= 0)


def rot(cluster, node, values):
    """Flips a bit in the node's copy of each value that it has, and returns their number."""
    copies = list(copies_on_disk(cluster, node, values))
    for _, path, at in copies:
        with path.open("r+b") as file:
            file.seek(at)
            flipped = file.read(1)[0] ^ 1
            file.seek(at)
            file.write(bytes([flipped]))
    return len(copies)
