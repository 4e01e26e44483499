"""A value that is corrupt on every replica costs that value alone."""

import base64
import json
import random
import signal

import pytest
from corruption import corrupt_value
from harness import BUILD, Cluster, Empty
from mixed import LEVEL, Mixed
from waiting import wait_for


def noise(seed, size):
    return random.Random(seed).randbytes(size)


# One value for each way of storing it.
LOST = {"cam/blob": noise(1, 5000) + bytes(20_000), "cam/chunks": noise(2, 5000) + bytes(2 << 20), "cam/file": noise(3, 100_000),
        "cam/patched": noise(4, 9000), "cam/batch": noise(5, 5000)}
KEPT = {f"{key}-next": noise(key, 5000) + bytes(20_000) for key in LOST}


def set_pool(cluster, name, **policy):
    response = cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps({"shards": 1, **policy}), Content_Type="application/json")
    assert response.status == 200, response.body


def write(cluster):
    client = cluster.http()
    for key, value in LOST.items():
        if key == "cam/batch":
            operations = [{"op": "delete", "key": "cam/old"}, {"op": "put", "key": key, "data": base64.b64encode(value).decode()}]
            assert client.put("cam/old", b"x").status == 201
            assert client.call("POST", "/v1/batch", json.dumps({"operations": operations}), Content_Type="application/json").status == 200
        else:
            assert client.put(key, value, Content_Type="image/jpeg").status == 201
        assert client.put(f"{key}-next", KEPT[f"{key}-next"]).status == 201
    cluster.cli("patch", "cam/patched", "--append", input="more")


def write_beside_junk(cluster):
    """Removing the pool `junk` then makes the nodes rewrite their blob files."""
    set_pool(cluster, "cam")
    set_pool(cluster, "junk")
    write(cluster)
    for number in range(80):
        assert cluster.http().put(f"junk/{number}", noise(100 + number, 30_000) + bytes(30_000)).status == 201


def flip(cluster, node):
    """Flips a bit of each value in the files of a stopped node. A second call undoes that."""
    found = 0
    for path in (cluster.directory / f"node{node}" / "store").iterdir():
        if path.suffix in (".blob", ".values"):
            data = bytearray(path.read_bytes())
            # The chunks have passed through a value file, which may still have their dead copy.
            for at in (data.find(value[1000:1032]) for key, value in LOST.items() if (key, path.suffix) != ("cam/chunks", ".values")):
                if at >= 0:
                    data[at + 32] ^= 1
                    found += 1
            path.write_bytes(data)
    assert found == len(LOST)


def restart_flipped(cluster, *nodes):
    for node in nodes:
        cluster.nodes[node].kill(signal.SIGTERM)
        flip(cluster, node)
    for node in nodes:
        cluster.nodes[node].start()
    cluster.wait_ready(60)


def changes(cluster):
    response = cluster.http().call("GET", "/v1/history?prefix=cam/", Sluice_Timeout="25s")
    assert response.status == 200, response.body
    return response.json["versions"]


def assert_only_values_lost(cluster, before):
    client = cluster.http()
    for key in LOST:
        response = client.get(key, Sluice_Timeout="25s")
        assert response.status == 500 and f"of {key} is corrupt" in response.body.decode(), response.body
    assert {key: client.get(key).body for key in KEPT} == KEPT
    assert changes(cluster) == before


def test_reads_name_the_key_and_compaction_and_expiry_continue():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        write_beside_junk(cluster)
        before = changes(cluster)
        restart_flipped(cluster, 1)
        assert_only_values_lost(cluster, before)

        cluster.cli("pool", "rm", "junk", "--force")
        wait_for(lambda: "compaction freed" in cluster.nodes[1].log.read_text(), 60, "the blob file is not collected")
        assert cluster.status()["nodes"][0]["figures"]["background_errors"] == 0
        assert_only_values_lost(cluster, before)

        set_pool(cluster, "cam", retention={"ttl": "1s"})
        wait_for(lambda: client.call("GET", "/v1/objects?prefix=cam/").json["objects"] == [], 60, "expiry is stuck")


def is_current(cluster, node):
    return all(replica.get("lag") == 0 for shard in cluster.status()["shards"] for replica in shard["replicas"] if replica["node"] == node)


@pytest.mark.deep
def test_a_follower_catches_up_and_is_repaired_when_a_good_copy_returns():
    with Cluster() as cluster:
        set_pool(cluster, "cam")
        assert cluster.http().put("cam/probe", b"x").status == 201
        shard = changes(cluster)[0]["shard"]
        # The preferred leader lags, so that it serves the reads once it has caught up.
        [(leader, *others)] = [[replica["node"] for replica in each["replicas"]] for each in cluster.status()["shards"] if each["id"] == shard]
        cluster.nodes[leader].kill(signal.SIGTERM)
        write(cluster)
        before = changes(cluster)
        wait_for(lambda: all(is_current(cluster, node) for node in others), 60, "a replica lags")
        restart_flipped(cluster, *others)
        cluster.nodes[leader].start()
        wait_for(lambda: cluster.leader_of("cam/probe") == leader, 90, "the follower does not catch up")
        assert_only_values_lost(cluster, before)

        restart_flipped(cluster, others[0])
        values = LOST | {"cam/patched": LOST["cam/patched"] + b"more"}
        wait_for(lambda: all(cluster.http().get(key).body == value for key, value in values.items()), 60, "the values are not repaired")


def test_a_passing_read_error_costs_no_value(preload, tmp_path):
    with Cluster(nodes=1) as cluster:
        node, unreadable = cluster.nodes[1], tmp_path / "unreadable"
        write_beside_junk(cluster)
        node.kill(signal.SIGTERM)
        node.env = {"LD_PRELOAD": preload("failing_files"), "UNREADABLE_FILE": str(unreadable)}
        node.start()
        cluster.wait_ready(60)
        unreadable.touch()
        cluster.cli("pool", "rm", "junk", "--force")
        wait_for(lambda: "a value is unreadable" in node.log.read_text(), 60, "the blob file is not read", show=node.log.read_text)
        unreadable.unlink()
        wait_for(lambda: {key: cluster.http().get(key).body for key in KEPT} == KEPT, 60, "values are lost")


def test_a_lost_value_in_restored_history_costs_that_history_nothing_else(tmp_path, backup_kind):
    values = [noise(number, 5000) for number in range(3)]
    with Cluster(nodes=1) as source:
        set_pool(source, "cam")
        for value in values:
            assert source.http().put("cam/gate", value).status in (200, 201)
        source.cli("backup", *backup_kind, tmp_path)
    with Empty(nodes=1) as cluster:
        client = cluster.http()
        cluster.cli("restore", tmp_path)
        assert client.put("cam/gate", b"new").status == 200
        before = changes(cluster)
        corrupt_value(cluster, values[1])
        assert b"version 2 of cam/gate is corrupt" in client.get("cam/gate", "?version=2").body
        assert [client.get("cam/gate", f"?version={number}").body for number in (1, 3)] == values[::2]
        assert len(before) == 4 and changes(cluster) == before
        assert client.get("cam/gate").body == b"new"


def test_the_previous_release_repairs_discarded_values_after_a_rollback(released_7):
    with Mixed(nodes_from=released_7, gateway_from=released_7) as cluster:
        cluster.wait_level(7)
        write_beside_junk(cluster)
        before = changes(cluster)
        cluster.wait_for_preferred_leaders()
        node = cluster.leader_of("cam/probe")
        cluster.nodes[node].kill(signal.SIGTERM)
        flip(cluster, node)
        cluster.replace(node, BUILD / "sluiced", LEVEL)
        cluster.cli("pool", "rm", "junk", "--force")
        wait_for(lambda: "compaction freed" in cluster.log(node).partition("its next read will ask")[2], 60, "no value is discarded")
        cluster.replace(node, released_7 / "sluiced", 7)
        wait_for(lambda: cluster.leader_of("cam/probe") == node, 60, "the node does not lead again")
        values = KEPT | LOST | {"cam/patched": LOST["cam/patched"] + b"more"}
        assert {key: cluster.http().get(key).body for key in values} == values
        assert changes(cluster)[:len(before)] == before
