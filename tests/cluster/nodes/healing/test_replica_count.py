"""`sluice pool set --replicas`."""

import random
import signal

import grpc
import pytest
from grpc_stubs import pb, rpc
from harness import Cluster
from healing_kit import SMALL, node_status, rot, set_replicas, voters, wait_for_replicas
from large_kit import CHUNK, append, begin, commit, content, same
from sluice_cli import FAILURE

import sluice


def test_every_interface_changes_the_count_and_unsafe_changes_are_refused():
    with Cluster(sluiced_options=SMALL) as cluster, grpc.insecure_channel(f"127.0.0.1:{cluster.grpc_port}") as channel:
        assert node_status(cluster, 1)["replace_after_ms"] == 15 * 60_000
        cluster.cli("pool", "put", "farm", "--replicas", 1, "--shards", 3)
        changes = ((3, lambda: cluster.cli("pool", "set", "farm", "--replicas", 3)),
                   (1, lambda: sluice.Client(cluster.url).set_pool("farm", replicas=1)),
                   (2, lambda: rpc.PoolsStub(channel).Patch(pb.PatchPoolRequest(prefix="farm", policy_json='{"replicas": 2}'))))
        keys = []
        for count, change in changes:
            change()
            keys += [f"farm/{count}/{number}" for number in range(10)]
            assert all(cluster.http().put(key, key).status == 201 for key in keys[-10:])
            wait_for_replicas(cluster, count, "farm")
            assert all(cluster.http().get(key).body == key.encode() for key in keys)

        assert "needs another healthy storage node" in cluster.cli("pool", "set", "farm", "--replicas", 4, status=FAILURE).stderr
        assert "sluice pool set" in cluster.cli("pool", "put", "farm", "--replicas", 3, status=FAILURE).stderr
        assert set_replicas(cluster, "farm", 0).status == 400
        cluster.nodes[3].kill()
        cluster.wait_for(lambda: any(shard["state"] == "no_quorum" for shard in cluster.status()["shards"]))
        refusal = set_replicas(cluster, "farm", 1)
        assert refusal.status == 409 and "no quorum" in refusal.json["detail"]
        assert cluster.http().call("GET", "/v1/pools/farm").json["replicas"] == 2


@pytest.mark.deep
def test_the_last_replica_is_repaired_before_the_others_are_dropped():
    frames = [random.Random(number).randbytes(100_000) for number in range(9)]
    with Cluster(sluiced_options=SMALL) as cluster:
        cluster.cli("pool", "put", "farm", "--shards", 1)
        for number, frame in enumerate([*frames, b"the latest entry"]):
            assert cluster.http().put(f"farm/{number}", frame).status == 201
        cluster.wait_for(lambda: all(replica["lag"] == 0 for replica in wait_for_replicas(cluster, 3, "farm")[0]["replicas"]))
        for node, process in cluster.nodes.items():
            process.kill(signal.SIGTERM)
            assert rot(cluster, node, [frame for number, frame in enumerate(frames) if number % 3 != node % 3]) == 6
        for process in cluster.nodes.values():
            process.start()
        wait_for_replicas(cluster, 3)
        assert set_replicas(cluster, "farm", 1).status == 200
        wait_for_replicas(cluster, 1, "farm")
        assert all(cluster.http().get(f"farm/{number}").body == frame for number, frame in enumerate(frames))


def test_the_cache_does_not_hide_that_the_last_replica_is_corrupt_on_disk():
    frame = random.Random(0).randbytes(100_000)
    with Cluster(sluiced_options=SMALL) as cluster:
        cluster.cli("pool", "put", "farm", "--shards", 1)
        assert cluster.http().put("farm/frame", frame).status == 201
        cluster.cli("cluster", "scrub")
        for node in cluster.nodes:
            cluster.wait_for(lambda node=node: rot(cluster, node, [frame]))
        assert set_replicas(cluster, "farm", 1).status == 200
        (last,) = voters(wait_for_replicas(cluster, 1, "farm")[0])
        cluster.nodes[last].kill(signal.SIGTERM)
        cluster.nodes[last].start()
        assert cluster.http().get("farm/frame", Sluice_Timeout="25s").body == frame


@pytest.mark.deep
def test_chunks_get_the_new_count_and_an_upload_continues():
    value = content(1)
    with Cluster(sluiced_options=("--root-shards", 1)) as cluster:
        client = cluster.http(120)
        cluster.cli("pool", "put", "films", "--replicas", 1, "--shards", 1)
        upload = begin(client, "films/a")
        assert append(client, "films/a", upload, 0, value[:2 * CHUNK]).status == 200
        (holder,) = voters(max(wait_for_replicas(cluster, 1, "_sluice/large-"), key=lambda shard: int(shard["stable"])))
        assert set_replicas(cluster, "films", 3).status == 200
        assert commit(client, "films/a", upload, 2 * CHUNK, value[2 * CHUNK:], Sluice_Timeout="60s").status == 201
        wait_for_replicas(cluster, 3)
        cluster.nodes[holder].kill()
        assert same(client.get("films/a").body, value)
        assert set_replicas(cluster, "films", 1).status == 200
        wait_for_replicas(cluster, 1, "_sluice/large-", among=set(cluster.nodes) - {holder})
        assert same(client.get("films/a").body, value)
