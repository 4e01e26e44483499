"""Dead nodes are replaced without a command."""

import contextlib
import random
import shutil
import signal
import time

import pytest
from doctor_kit import follow, healthy, until
from harness import BUILD, Cluster, Writers
from healing_kit import PATIENCE_S, SMALL, node_status, voters, wait_for_replicas, wait_until_replaced
from loop_disk import loop_disk
from mixed import LEVEL, Released, upgrade
from waiting import wait_for

SOON = (*SMALL, "--replace-after", "2s")


def test_a_dead_node_is_replaced_and_gets_its_share_when_it_returns():
    with Cluster(nodes=4, sluiced_options=SOON) as cluster:
        cluster.cli("pool", "put", "live", "--kind", "volatile", "--shards", 2)
        keys = [f"{pool}/{number}" for pool in ("live", "kept") for number in range(8)]
        assert all(cluster.http().put(key, key).status == 201 for key in keys)
        cluster.nodes[1].kill()
        wait_until_replaced(cluster, 1)
        wait_for_replicas(cluster, 3, among={2, 3, 4})
        assert until(cluster, lambda report: report.problems() == {"replace"}).says("replace", "warning", "other nodes have taken")
        assert "node 1 counts as dead" in cluster.cli("cluster").stdout

        cluster.nodes[1].start()
        healthy(cluster)
        assert any(1 in voters(shard) for shard in wait_for_replicas(cluster, 3))
        assert all(cluster.http().get(key).body == key.encode() for key in keys)


@pytest.mark.long
@pytest.mark.parametrize("how", ["thawed", "emptied", "given_up"])
def test_a_replaced_node_rejoins_unless_it_was_given_up(how):
    with Cluster(nodes=4, fabric="tcp", sluiced_options=SOON) as cluster:
        with Writers(cluster, count=1) as writers:
            cluster.nodes[1].kill(signal.SIGSTOP if how == "thawed" else signal.SIGKILL)
            wait_until_replaced(cluster, 1)
        if how == "emptied":
            shutil.rmtree(cluster.directory / "node1")
        if how == "given_up":
            report = until(cluster, lambda report: report.says("replace", "warning", "give it up"))
            follow(report.says("replace", "warning"), "sluice cluster remove", url=cluster.url)
        if how == "thawed":
            cluster.nodes[1].kill(signal.SIGCONT)
        else:
            cluster.nodes[1].start()
        if how == "given_up":
            wait_for(lambda: "node 1 has left" in cluster.nodes[1].log.read_text())
        healthy(cluster)
        assert node_status(cluster, 1)["membership"] == ("gone" if how == "given_up" else "up")
        writers.verify(cluster.http())


@pytest.mark.deep
def test_the_doctor_says_what_cannot_be_replaced():
    cluster = Cluster(nodes=4, sluiced_options=SOON)
    for node, labels in {1: "zone=a,disk=ssd", 2: "zone=b,disk=ssd", 3: "zone=c,disk=ssd", 4: "zone=c"}.items():
        cluster.nodes[node].command += ["--label", labels]
    with cluster:
        wait_for(lambda: all(node["labels"] for node in cluster.status()["nodes"]))
        for pool, options in {"fast": ("--selector", "disk=ssd"), "all": ("--replicas", 4), "one": ("--replicas", 1, "--selector", "zone=a")}.items():
            cluster.cli("pool", "put", pool, "--shards", 1, *options)
        wait_for(lambda: all(shard["state"] == "ok" and not shard["moving"] for shard in cluster.status()["shards"]))
        cluster.nodes[1].kill()
        reasons = ("outside the zones", 'matches the selector "disk=ssd"', "another healthy storage node", "a quorum, to replace node 1")
        until(cluster, lambda report: all(report.says("replace", "warning", reason) for reason in reasons))
        assert all(1 in {replica["node"] for replica in shard["replicas"] if replica["wanted"]} for shard in cluster.status()["shards"])
        cluster.nodes[1].start()
        wait_for(lambda: "absence" not in node_status(cluster, 1))


@pytest.mark.long
def test_replicas_avoid_a_node_without_room_until_it_has_some(tmp_path):
    cluster = Cluster(nodes=4, directory=tmp_path, sluiced_options=SOON)
    cluster.nodes[4].command += ["--data", str(tmp_path / "disk/node4")]
    with contextlib.ExitStack() as stack:
        stack.enter_context(loop_disk(tmp_path / "disk", "400M"))
        stack.enter_context(cluster)
        wait_for(lambda: node_status(cluster, 4)["low_space"])
        cluster.cli("pool", "put", "frames", "--shards", 1)
        assert [voters(shard) for shard in wait_for_replicas(cluster, 3, "frames")] == [{1, 2, 3}]
        for number in range(60):
            assert cluster.http().put(f"frames/{number}", random.Random(number).randbytes(1 << 20)).status == 201
        (tmp_path / "disk/filler").write_bytes(bytes(int(node_status(cluster, 4)["storage"]["room_bytes"]) - (70 << 20)))
        wait_for(lambda: int(node_status(cluster, 4)["storage"]["room_bytes"]) < 80 << 20)
        time.sleep(10)  # a node reuses its measurement of a shard's size for some seconds, and the puts can take less
        assert "enough free disk space" in cluster.cli("pool", "set", "frames", "--replicas", 4, status=None).stderr
        cluster.nodes[1].kill()
        until(cluster, lambda report: report.says("replace", "warning", "enough free disk space, to replace node 1"))
        (tmp_path / "disk/filler").unlink()
        wait_until_replaced(cluster, 1)


def test_an_upgraded_cluster_replaces_nodes_only_when_told_to(released_4):
    with Released(released_4, nodes=4) as cluster:
        cluster.wait_level(4)
        upgrade(cluster)
        cluster.wait_level(LEVEL)
        wait_for(lambda: all(node["replace_after_ms"] is None for node in cluster.status()["nodes"]))
        cluster.nodes[2].command += ["--replace-after", "3s"]
        cluster.replace(2, BUILD / "sluiced", LEVEL)
        cluster.nodes[1].kill()
        wait_until_replaced(cluster, 1)
        cluster.wait_ready(PATIENCE_S)
