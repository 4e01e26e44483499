"""Replicas move by bytes, and leaders by load."""

import collections
import contextlib
import os
import shutil
import time

import pytest
from doctor_kit import follow, until
from growth import add_node, holders, wait_for_rest
from harness import Busy, Cluster
from healing_kit import PATIENCE_S, SMALL
from loop_disk import loop_disk
from mixed import LEVEL, Released, upgrade
from waiting import wait_for


def shard_of(cluster, pool):
    return next(shard for shard in cluster.status()["shards"] if shard["pool"] == pool)


def neighbors(cluster, *options):
    """Two pools of one shard that prefer node 1, while the counts are even."""
    pools = [f"cam{number}" for number in range(2 * len(cluster.nodes) + 1)]
    for pool in pools:
        cluster.cli("pool", "put", pool, "--shards", 1, *options)
    return [pool for pool in pools if shard_of(cluster, pool)["replicas"][0]["node"] == 1][:2]


def record(cluster, pools, megabytes):
    frames = {f"{pool}/{number}": os.urandom(10**6) for pool in pools for number in range(megabytes)}
    for key, frame in frames.items():
        assert cluster.http().put(key, frame, Sluice_Timeout="20s").status == 201
    return frames


def wait_until_apart(cluster, pools):
    wait_for(lambda: not holders(shard_of(cluster, pools[0])) & holders(shard_of(cluster, pools[1])), PATIENCE_S, "the large shards share a node", interval=0.3)


@contextlib.contextmanager
def on_disks(folder, *sizes, options=()):
    with contextlib.ExitStack() as stack:
        for node, size in enumerate(sizes, 1):
            stack.enter_context(loop_disk(folder / f"node{node}", size))
        yield stack.enter_context(Cluster(nodes=len(sizes), fabric="tcp", directory=folder, sluiced_options=(*SMALL, *options)))


def test_large_shards_move_apart_although_the_counts_are_even():
    with Cluster(nodes=2, sluiced_options=SMALL) as cluster:
        assert cluster.cli("cluster", "balance").stdout == "balancing is on\n"
        assert "on or off" in cluster.cli("cluster", "balance", "maybe", status=2).stderr
        pools = neighbors(cluster, "--replicas", 1)
        frames = record(cluster, pools, 70)
        wait_until_apart(cluster, pools)
        assert all(cluster.http().get(key).body == frame for key, frame in frames.items())


@pytest.mark.deep
def test_the_doctor_names_uneven_disks_and_its_advice_evens_them_out(tmp_path):
    with on_disks(tmp_path, "200M", "200M") as cluster:
        pools = neighbors(cluster, "--replicas", 1)
        assert cluster.cli("cluster", "balance", "off", "--json").stdout == '{"balancing":false}\n'
        record(cluster, pools, 45)
        report = until(cluster, lambda report: report.says("balance", "warning", "uneven: that of node 1"))
        follow(report.says("balance", "warning"), "sluice cluster balance", url=cluster.url)
        wait_until_apart(cluster, pools)
        until(cluster, lambda report: report.says("balance", "ok"))


@pytest.mark.long
def test_the_doctor_names_a_shard_that_outgrows_the_disks(tmp_path):
    with on_disks(tmp_path, "300M", "300M") as cluster:
        cluster.cli("pool", "put", "cam", "--shards", 1)
        record(cluster, ["cam"], 165)
        wait_for(lambda: int(shard_of(cluster, "cam").get("bytes", 0)) > 140e6, 2 * PATIENCE_S, "the map lacks the size", interval=1)
        until(cluster, lambda report: report.says("balance", "note", "of the pool cam is outgrowing"))


@pytest.mark.long
def test_new_nodes_relieve_disks_that_are_already_full(tmp_path):
    with on_disks(tmp_path, "200M", "200M", "200M") as cluster:
        cluster.cli("pool", "put", "cams")

        def refused():
            return sum(cluster.http().put(f"cams/cam{number}", os.urandom(500_000), Sluice_Timeout="20s").status >= 300 for number in range(16))

        wait_for(lambda: refused() == 16, PATIENCE_S, "the disks do not fill")
        wait_for(lambda: any("bytes" in shard for shard in cluster.status()["shards"]), PATIENCE_S, "the map lacks the sizes", interval=1)
        for _ in range(3):
            add_node(cluster, "--segment-bytes", "1M")
        wait_for_rest(cluster, 15)
        assert sum(refused() for _ in range(10)) == 0


@pytest.mark.long
@pytest.mark.parametrize("when", ["during", "after"])
def test_a_move_is_taken_back_if_its_target_fills_up(tmp_path, when):
    with on_disks(tmp_path, "300M", "300M", options=("--catch-up-rate", "2M")) as cluster:
        pools = neighbors(cluster, "--replicas", 1)
        cluster.cli("cluster", "balance", "off")
        frames = record(cluster, pools, 60)

        def read(_):
            while not reader.stopping.wait(0.1):
                cluster.http().call("HEAD", f"/v1/objects/{pools[0]}/0")

        with (reader := Busy(read, [0])):  # the rate applies only while clients are active
            cluster.cli("cluster", "balance", "on")
            pool = wait_for(lambda: next((pool for pool in pools if shard_of(cluster, pool)["moving"]), None), PATIENCE_S, "nothing moves")
            if when == "after":
                reader.stopping.set()
                wait_for_rest(cluster, 5)
            left = 30 if when == "during" else 34  # MiB; a node refuses writes below 32
            with open(tmp_path / "node2/ballast", "wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(tmp_path / "node2").free - (left << 20))
            wait_for(lambda: holders(shard_of(cluster, pool)) == {1}, 2 * PATIENCE_S, "the move is stuck", interval=0.5, show=lambda: shard_of(cluster, pool))
        assert all(cluster.http().get(key).body == frame for key, frame in frames.items())


@pytest.mark.long
def test_busy_shards_get_different_leaders():
    with Cluster(sluiced_options=("--root-shards", 3)) as cluster:
        pools, statuses = neighbors(cluster, "--kind", "volatile", "--max-bytes", "5MB"), collections.Counter()

        def write(pool):
            http = cluster.http()
            while not cameras.stopping.is_set():
                statuses[http.put(f"{pool}/frame", bytes(200_000), Sluice_Timeout="20s").status] += 1
                time.sleep(0.05)

        def leaders():
            return {shard["leader"] for pool in pools if (shard := shard_of(cluster, pool))["leader"] == shard["replicas"][0]["node"]}

        with (cameras := Busy(write, pools)):
            wait_for(lambda: len(leaders()) == 2, 300, "one node leads both shards", interval=1)
        assert set(statuses) == {200, 201}


@pytest.mark.long
def test_a_released_cluster_opts_in_after_its_upgrade(released_5):
    with Released(released_5, nodes=3, sluiced_options=("--root-shards", 3)) as cluster:
        pools = neighbors(cluster, "--replicas", 1)
        frames = record(cluster, pools, 70)
        upgrade(cluster)
        cluster.wait_level(LEVEL)
        assert cluster.cli("cluster", "balance").stdout == "balancing is off\n"
        cluster.cli("cluster", "balance", "on")
        wait_until_apart(cluster, pools)
        assert all(cluster.http().get(key).body == frame for key, frame in frames.items())
