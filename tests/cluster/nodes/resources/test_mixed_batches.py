"""Batches that mix every way in which a value can be stored come back from the disk."""

import base64
import json
import os
import random
import signal

import pytest
from harness import Cluster

SIZES = (0, 5, 64, 65, 511, 512, 4500, 4700, 32_767, 32_768, 100_000, 262_145, 1_100_000)


@pytest.mark.deep
def test_mixed_batches_survive_a_kill_and_a_stop():
    draw, values = random.Random(int(os.environ.get("SLUICE_SEED", "1"))), {}
    shapes = [[100_000] + [30_000] * 12, [100_000] + [300] * 1023, [32_768] * 100, *(draw.choices(SIZES, k=draw.randint(1, 12)) for _ in range(20))]
    with Cluster(nodes=1) as cluster:
        client, node = cluster.http(), cluster.nodes[1]
        assert client.call("PUT", "/v1/pools/mixed", '{"shards": 1}', Content_Type="application/json").status == 200
        for number, sizes in enumerate(shapes):
            batch = {f"mixed/{number}/{index}": draw.randbytes(size) if index == 0 or draw.random() < 0.7 else b"x" * size for index, size in enumerate(sizes)}
            operations = [{"op": "put", "key": key, "data": base64.b64encode(value).decode()} for key, value in batch.items()]
            response = client.call("POST", "/v1/batch", json.dumps({"operations": operations}), Content_Type="application/json")
            assert response.status == 200, response.body
            values |= dict(list(batch.items())[::len(batch) // 20 + 1])
        for ending in (signal.SIGKILL, signal.SIGTERM):
            node.kill(ending)
            node.start()
            cluster.wait_for(lambda: client.put("mixed/ready", b"").status < 300, 60, "the node takes no writes")
            assert [key for key, value in values.items() if client.get(key).body != value] == []
