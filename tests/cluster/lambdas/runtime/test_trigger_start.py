"""A lambda gets every trigger event that is sent after the request that started it has returned."""

import json

import pytest
from harness import Cluster
from lambda_upload import upload_lambda
from ledger import STEADY_LEADERS, keys, make_pool, settled

pytestmark = pytest.mark.deep

SOURCE = """
import os, time
from sluice_lambda import on_prefix

if os.getpid() == {node}:  # not during validation
    time.sleep(5)

@on_prefix("in/")
def note(event, context):
    context.put("seen/" + event.key, "")
"""


def upload(cluster, **manifest):
    """The lambda loads slowly on one of the pool's leaders."""
    make_pool(cluster, "in", kind="trigger", shards=3)
    cluster.wait_for_preferred_leaders()
    leader = next(each["leader"] for each in cluster.status()["shards"] if each["pool"] == "in")
    source = SOURCE.format(node=cluster.nodes[leader].child.pid)
    response = upload_lambda(cluster, "slow", source, isolation="inprocess", load_timeout_ms=30_000, **manifest)
    assert response.status == 201, response.body


@pytest.mark.parametrize("start", ["upload", "enable", "graph"])
@pytest.mark.long_variants("enable", "graph")
def test_a_lambda_that_loads_slowly_misses_no_event(start):
    with Cluster(sluiced_options=STEADY_LEADERS) as cluster:
        upload(cluster, enabled=start != "graph")
        client = cluster.http(90)
        if start == "enable":
            settled(cluster, "slow")
            cluster.cli("lambda", "disable", "slow")
            cluster.cli("lambda", "enable", "slow", "--timeout", 50)
        elif start == "graph":
            graph = json.dumps({"vertices": [{"name": "a", "prefix": "in/", "lambda": "slow", "load_timeout_ms": 30_000}]})
            response = client.call("PUT", "/v1/graphs/g", graph, Content_Type="application/json")
            assert response.status == 200, response.body
        sent = [f"in/{number:02}" for number in range(30)]
        for key in sent:
            assert client.put(key, b"").status == 202
        settled(cluster, "g.a" if start == "graph" else "slow")
        assert keys(cluster, "seen/") == ["seen/" + key for key in sent]
