"""Idempotency keys on real nodes: across an upgrade, a crash, and a change of leader."""

import signal

import pytest
from harness import BUILD, Cluster

KEYS = 300  # more than a shard keeps in memory at level 4


def put_all(cluster, numbers):
    """Returns, for each key, the version made and whether the response was a replay."""
    client, results = cluster.http(), {}
    for number in numbers:
        def put(number=number):
            response = client.put("keyed", str(number).encode(), Idempotency_Key=f"key-{number}")
            results[number] = response.json["version"], response.headers["Idempotency-Replayed"] == "true"
            return True
        cluster.wait_for(put, 20, "the write was not acknowledged")
    return results


@pytest.mark.deep
def test_keys_outlast_an_upgrade_and_crashes(released):
    cluster = Cluster()
    for node in cluster.nodes.values():
        node.command[0] = str(released / "sluiced")

    def upgrade(node):
        node.kill(signal.SIGTERM)
        node.command[0] = str(BUILD / "sluiced")
        node.start()

    with cluster:
        cluster.wait_for(lambda: cluster.status()["level"] == 3, 20, "the level does not rise")
        upgrade(cluster.nodes[2])
        upgrade(cluster.nodes[3])
        first = put_all(cluster, range(KEYS))
        assert cluster.status()["level"] == 3
        upgrade(cluster.nodes[1])
        cluster.wait_for(lambda: cluster.status()["level"] >= 4, 20, "the level does not rise")
        first |= put_all(cluster, range(KEYS, KEYS + 100))
        assert [version for version, _ in first.values()] == list(range(1, KEYS + 101))
        leader = cluster.leader_of("keyed")
        for node in cluster.nodes.values():
            node.kill()
        for number, node in cluster.nodes.items():
            if number != leader:
                node.start()
        retried = put_all(cluster, range(0, KEYS + 100, 3))
        assert retried == {number: (first[number][0], True) for number in retried}
        assert cluster.http().put("keyed", b"another", Idempotency_Key=f"key-{KEYS + 50}").status == 422
