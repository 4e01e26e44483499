"""Replacement and the scrub together."""

import os
import random

import pytest
from harness import Cluster
from healing_kit import PATIENCE_S, copies_on_disk, rot, voters, wait_for_replicas, wait_until_replaced
from storage_load import NODE_OPTIONS, StorageLoad
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))


@pytest.mark.long
@pytest.mark.long
def test_five_nodes_lose_two_while_a_third_rots_and_every_version_ends_on_three_healthy_replicas():
    draw = random.Random(SEED)
    frames = [draw.randbytes(100_000) for _ in range(40)]
    *victims, rotting = draw.sample(range(1, 6), 3)
    options = (*NODE_OPTIONS, "--root-shards", 1, "--replace-after", "3s", "--scrub-interval-ms", 4000)
    with Cluster(nodes=5, sluiced_options=options) as cluster:
        cluster.cli("pool", "put", "cold", "--shards", 5)
        load, client = StorageLoad(cluster, SEED, slowdown=20), cluster.http()
        for number, frame in enumerate(frames):
            load.write(client, f"cold/{number}", frame)

        with load.running() as progress:
            for turn, victim in enumerate(victims):
                progress()
                assert rot(cluster, rotting, frames[turn::2]) > 0
                cluster.nodes.pop(victim).kill()
                wait_until_replaced(cluster, victim)
            progress()

        wait_for_replicas(cluster, 3)
        assert voters(cluster.status()["map_group"]) == set(cluster.nodes)
        # A read would repair a frame too, so the disks come first.
        for node in cluster.nodes:
            wait_for(lambda node=node: {value for value, _, _ in copies_on_disk(cluster, node, frames)} == set(frames), PATIENCE_S,
                     f"node {node} lacks a good copy of a frame", interval=1)
        load.verify_each_node()
        cluster.cli("cluster", "scrub")
