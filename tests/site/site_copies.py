"""The faults after which a cluster must bring its copies back by itself. They need several nodes."""

import shutil
import signal

from site_faults import flip, heal, stopped, value_files_have
from site_plan import FRAME_BYTES
from site_store import PATIENCE_S
from waiting import wait_for


def emptied(site):
    """A node starts with a new disk, and perhaps dies again while its peers refill it."""
    node = site.random.choice(list(site.nodes))
    with stopped(site, [node], signal.SIGKILL):
        shutil.rmtree(site.disk(node) / "data")
    if site.random.random() < 0.5:
        wait_for(lambda: site.settled(node) or any((site.disk(node) / "data/store").glob("*.values")), PATIENCE_S, "the refill does not begin")
        site.nodes[node].kill()
        site.nodes[node].start()


def rot(site):
    """A frame that no lambda, mirror or client reads rots on a running node."""
    node, frame = site.random.choice(list(site.nodes)), site.random.randbytes(FRAME_BYTES)
    site.write(site.store, "archive/frame", frame)
    wait_for(lambda: value_files_have(site.disk(node), frame), PATIENCE_S, "the frame is not stored", interval=0.5)
    flip(site.disk(node), frame)
    wait_for(lambda: value_files_have(site.disk(node), frame), PATIENCE_S, f"the scrub of node {node} has not repaired the frame", interval=1)


def lost_node(site):
    """The site gets a spare node, and then loses another one for good."""
    lost = site.random.choice(list(site.nodes))
    spare = site.add_node(through=min(set(site.nodes) - {lost}))
    wait_for(lambda: site.membership(spare) == "up", PATIENCE_S, "the spare has not joined", interval=0.2)
    heal(site)
    site.lose_node(lost)


def replicas(site):
    """A pool gives up copies and gets them back, while its writer continues."""
    pool = site.random.choice([pool for pool in site.pools.values() if pool.sizes and pool.kind != "trigger"])
    pool = site.pools.get("farm/clips", pool)
    for count in site.random.choice((1, 2)), 3:
        site.cli("pool", "set", pool.prefix, "--replicas", count)
        wait_for(lambda count=count: {len(shard["replicas"]) for shard in site.status()["shards"] if shard["pool"] == pool.prefix} == {count},
                 PATIENCE_S, f"{pool.prefix} does not have {count} replicas", interval=0.2)
        heal(site)


def growth(site):
    """The site doubles its nodes while its writers continue, and large shards move to the new disks. Then those nodes leave."""
    def shards():
        return [shard for shard in site.status()["shards"] if shard["pool"] == "footage"]

    site.store.call("PUT", "pools/footage", {"shards": 4})
    frames = {f"objects/footage/{number}": site.random.randbytes(1_000_000) for number in range(120)}
    for path, frame in frames.items():
        site.store.call("PUT", path, frame)
    wait_for(lambda: all("bytes" in shard for shard in shards()), PATIENCE_S, "the map lacks the sizes", interval=1)
    added = {site.add_node(through=min(site.nodes)) for _ in range(3)}

    def has_spread():
        large = [shard for shard in site.status()["shards"] if "bytes" in shard and not shard["moving"]]
        return added <= {replica["node"] for shard in large for replica in shard["replicas"]}

    wait_for(has_spread, PATIENCE_S, "a new disk has no large shard", interval=1, show=shards)
    for node in added:
        site.cli("cluster", "remove", node)
        wait_for(lambda node=node: site.membership(node) == "gone", PATIENCE_S, f"node {node} does not leave", interval=0.5)
        site.lose_node(node)
    assert all(site.store.call("GET", path).body == frame for path, frame in frames.items())
    site.cli("pool", "rm", "footage", "--force")


COPY_FAULTS = {fault.__name__: fault for fault in (emptied, rot, lost_node, replicas, growth)}
