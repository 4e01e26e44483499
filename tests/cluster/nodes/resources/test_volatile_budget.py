"""--volatile-bytes bounds all volatile pools of a node together."""

import itertools

import pytest
from harness import Cluster

BUDGET = 32 << 20
VALUE = b"x" * 200_000


@pytest.mark.parametrize("shards", [1, 32])
def test_the_budget_is_the_same_for_any_number_of_shards(shards):
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", BUDGET)) as cluster:
        client = cluster.http()
        for pool in "ab":
            policy = f'{{"kind": "volatile", "shards": {shards}}}'
            assert client.call("PUT", f"/v1/pools/{pool}", policy, Content_Type="application/json").status == 200
        for count in itertools.count():
            response = client.put(f"a/{count}", VALUE)
            if response.status != 201 or count * len(VALUE) > BUDGET:
                break
        assert (response.status, response.code) == (507, "storage_full")
        assert b"--volatile-bytes" in response.body
        assert 0.85 * BUDGET < count * len(VALUE) <= BUDGET
        assert client.put("b/other", VALUE).status == 507
        assert client.put("persistent", VALUE).status == 201
        assert client.get("a/0").body == VALUE
        assert client.call("DELETE", "/v1/pools/a?force=true").status in (200, 204)
        cluster.wait_for(lambda: client.put("b/other", VALUE).status == 201, 10, "removing the pool made no room")
