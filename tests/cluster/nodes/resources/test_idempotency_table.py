"""Idempotency keys on real nodes: across an upgrade, a crash, and a change of leader."""


import pytest
from mixed import Released, upgrade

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
    with Released(released, nodes=3) as cluster:
        cluster.wait_level(3)
        first = put_all(cluster, range(KEYS))
        upgrade(cluster)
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
