"""A small frame costs either a second sync or a second write."""

import json
import random
import signal

from mixed import LEVEL, Mixed

POOLS = {"unlimited": {}, "by-bytes": {"retention": {"bytes": 10**9}}, "by-count": {"retention": {"count": 10}}}


def test_only_a_pool_without_limits_logs_it_and_all_keep_it_in_a_value_file():
    def folders_with(frame):
        return sorted(path.suffix if path.parent.name == "store" else path.parent.name for path in cluster.data(1).glob("*/*") if path.is_file() and frame in path.read_bytes())

    frames = {name: random.Random(name).randbytes(20 << 10) for name in POOLS}
    with Mixed(nodes=1, sluiced_options=("--segment-bytes", 4 << 20)) as cluster:
        cluster.wait_level(LEVEL)
        for name, policy in POOLS.items():
            assert cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps({"shards": 1, **policy}), Content_Type="application/json").status == 200
            assert cluster.http().put(f"{name}/gate", frames[name]).status == 201
        cluster.nodes[1].kill(signal.SIGTERM)
        assert [folders_with(frame) for frame in frames.values()] == [[".values", "log"], [".values"], [".values"]]
        cluster.nodes[1].start()
        cluster.wait_ready(60)
        assert {name: cluster.http().get(f"{name}/gate").body for name in POOLS} == frames
