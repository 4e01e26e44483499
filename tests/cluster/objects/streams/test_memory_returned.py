"""A node gives the memory of a deleted volatile pool back to the kernel."""

import pathlib

import pytest
from harness import Cluster
from stream_kit import MIB, PATIENCE_S, make_pool

pytestmark = pytest.mark.deep


def anonymous_bytes(cluster):
    status = pathlib.Path(f"/proc/{cluster.nodes[1].child.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) * 1024


@pytest.mark.parametrize("value_bytes", [20_000, MIB])
@pytest.mark.long_variants("20000")
def test_deleting_a_volatile_pool_returns_its_memory(value_bytes):
    with Cluster(nodes=1) as cluster:
        http = cluster.http()
        make_pool(cluster, "gone", kind="volatile", shards=1)
        make_pool(cluster, "kept", kind="volatile", shards=1)
        before = anonymous_bytes(cluster)
        for number in range(96 * MIB // value_bytes):
            assert http.put(f"gone/{number}", bytes(value_bytes), Sluice_Timeout="30s").status == 201
        assert http.put("kept/last", b"x" * value_bytes, Sluice_Timeout="30s").status == 201
        assert anonymous_bytes(cluster) > before + 80 * MIB
        assert http.call("DELETE", "/v1/pools/gone?force=true").status < 300
        cluster.wait_for(lambda: anonymous_bytes(cluster) < before + 40 * MIB, PATIENCE_S, "the memory is not returned")
        assert http.get("kept/last").body == b"x" * value_bytes
