"""All work progresses on slow disks, with default options and timeouts."""

import concurrent.futures
import os
import time

import pytest
from harness import BUILD, Cluster, Empty, Process, free_ports
from lambda_upload import install_lambda
from mixed import Mixed
from slow_disk import slow_disk
from waiting import wait_for

LAMBDA = """
from sluice_lambda import on_prefix, on_window

@on_prefix("farm/in/")
def count(event, context):
    assert event.key in [each.key for each in context.list("farm/in/")]
    number = int(context.state.get("count", b"0")) + 1
    context.state.put("count", str(number))
    context.put("farm/count", str(number))

@on_window("farm/count", size=1)
def close(window, context):
    context.put("farm/window", "closed")
"""


def put(cluster, key, value=b"1"):
    wait_for(lambda: cluster.http().put(key, value, Idempotency_Key=key).status in (200, 201), 90, f"{key} is not written", interval=0.2)


def put_all(cluster, prefix, count=16, size=1):
    with concurrent.futures.ThreadPoolExecutor(count) as pool:
        list(pool.map(lambda number: put(cluster, f"{prefix}{number}", os.urandom(size)), range(count)))


def expect(cluster, key, value=b"1"):
    wait_for(lambda: cluster.http().get(key).body == value, 120, f"{key} is not {value}", interval=0.5)


def leaders(cluster):
    return {shard["leader"] for shard in cluster.status()["shards"]}


def test_listings_and_map_changes_succeed():
    cluster = Cluster(nodes=1)
    disk = slow_disk(cluster)
    with cluster:
        disk.set(300)
        cluster.cli("pool", "put", "barn", "--shards", 1)
        put(cluster, "barn/cow")
        assert cluster.cli("ls").stdout.split() == ["_ready", "barn/cow"]
        disk.set(0)


@pytest.mark.deep
@pytest.mark.parametrize("slow", [(1, 2, 3), (2,)], ids=["all", "one"])
@pytest.mark.long_variants("one")
def test_the_survivors_elect_leaders(slow):
    cluster = Cluster(nodes=3)
    disk = slow_disk(cluster, *slow)
    with cluster:
        disk.set(1000)
        cluster.nodes[1].kill()
        put_all(cluster, "barn/")
        disk.set(0)


@pytest.mark.long
def test_a_released_node_votes_beside_a_slow_disk(released_7):
    cluster = Mixed(nodes_from=released_7)
    disk = slow_disk(cluster, 2)
    with cluster:
        cluster.run(2, BUILD / "sluiced")
        put_all(cluster, "before/")
        wait_for(cluster.whole, 30, "node 2 has not returned")
        disk.set(1000)
        cluster.nodes[1].kill()
        put_all(cluster, "after/")
        disk.set(0)
        assert len(cluster.cli("ls").stdout.split()) == 33


@pytest.mark.deep
def test_leadership_leaves_a_hung_disk_and_returns():
    cluster = Cluster(nodes=3)
    disk = slow_disk(cluster, 1)
    with cluster:
        cluster.wait_for_preferred_leaders()
        assert 1 in leaders(cluster)
        with disk.paused():
            put_all(cluster, "barn/")
            wait_for(lambda: leaders(cluster) <= {2, 3}, 30, "node 1 still leads", interval=0.2)
            assert len(cluster.cli("ls", "barn/").stdout.split()) == 16
        wait_for(lambda: 1 in leaders(cluster), 90, "node 1 leads nothing", interval=0.2)


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_lambdas_backups_and_administration_progress(nodes, tmp_path):
    cluster = Cluster(nodes=nodes)
    disk = slow_disk(cluster)
    with cluster:
        put(cluster, "film", bytes(70_000_000))
        cluster.wait_for_preferred_leaders()
        disk.set(1000)
        cluster.cli("pool", "put", "farm", "--shards", 2, "--lateness", "30s")
        install_lambda(cluster, "count", LAMBDA)
        put_all(cluster, "farm/in/a", 2)
        with disk.paused():
            time.sleep(10)
        put_all(cluster, "farm/in/b", 2)
        expect(cluster, "farm/count", b"4")
        cluster.cli("patch", "film", "--append", input="end")
        assert cluster.http(60).call("PUT", "/v1/holds/audit", "{}", Content_Type="application/json").status in (200, 201)
        cluster.cli("backup", tmp_path / "backup")
        expect(cluster, "farm/window", b"closed")
        assert cluster.http().get("farm/count").body == b"4"
        cluster.cli("lambda", "rm", "--yes", "count")
        cluster.cli("rm", "--prefix", "farm/in/")
        assert cluster.cli("ls", "farm/in/").stdout == ""
        disk.set(0)


@pytest.mark.long
@pytest.mark.parametrize("direction", ["push", "pull"])
def test_a_mirror_keeps_its_pages_large(direction):
    source, target = Cluster(nodes=1), Empty(nodes=1)
    disks = slow_disk(source), slow_disk(target)
    with source, target:
        for disk in disks:
            disk.set(1000)
        owner, other = (source, ("--to", target.url)) if direction == "push" else (target, ("--from", source.url))
        owner.cli("mirror", "add", "up", "--prefix", "farm/", "--into", "farm/", *other)
        put_all(source, "farm/", 100, 30_000)
        wait_for(lambda: len(target.cli("ls", "farm/").stdout.split()) == 100, 120, "the mirror is behind", interval=1)
        owner.cli("mirror", "rm", "up")
        for disk in disks:
            disk.set(0)


@pytest.mark.long
def test_a_mirror_does_not_commit_for_each_chunk_of_a_large_object():
    source, target, clip = Cluster(nodes=1), Empty(nodes=1), os.urandom(65 << 20)  # 17 chunks
    disk = slow_disk(source)
    with source, target:
        put(source, "farm/clip", clip)
        disk.set(1000)
        source.cli("mirror", "add", "up", "--prefix", "farm/", "--into", "farm/", "--to", target.url)
        expect(target, "farm/clip", clip)
        disk.set(0)
        records = source.http().call("GET", "/v1/objects?prefix=_sluice/").json["objects"]
        (nonces,) = (int(each["version"]) for each in records if each["key"].endswith(".sender"))
        assert nonces <= 10


@pytest.mark.long
def test_a_new_node_joins_and_is_filled():
    cluster = Cluster(nodes=1, fabric="tcp", sluiced_options=("--root-shards", 2))
    disk = slow_disk(cluster)
    with cluster:
        put_all(cluster, "barn/", 30, 1_000_000)
        disk.set(1000)
        command = [BUILD / "sluiced", "--id", 2, "--data", cluster.directory / "node2", "--listen", f"tcp:127.0.0.1:{free_ports(1)[0]}", "--join", cluster.addresses[1]]
        cluster.nodes[2] = Process("node2", command, cluster.directory / "node2.log", disk.env).start()
        wait_for(lambda: all([each["member"] for each in shard["replicas"]] == [True, True] for shard in cluster.status()["shards"]), 180, "node 2 does not vote", interval=1, show=cluster.status)
        put_all(cluster, "field/")
        assert "is installed" in cluster.nodes[2].log.read_text()
        disk.set(0)
