"""What the tests and benchmarks of streams share: pools, Python lambdas, and the figures of a cluster."""

import json
import time
from typing import Any

from harness import Cluster

MIB = 1 << 20
PATIENCE_S = 60

HAND_ON = """
from sluice_lambda import on_prefix

@on_prefix({source!r})
def hand_on(event, context):
    context.put({target!r}, event.value, "application/octet-stream")
"""


def make_pool(cluster: Cluster, name: str, **policy: object) -> None:
    answer = cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps(policy), Content_Type="application/json")
    assert answer.status in (200, 201), answer.body


def lambda_status(cluster: Cluster, name: str) -> dict[str, Any]:
    return dict(cluster.http().call("GET", f"/v1/lambdas/{name}").json)


def complete_status(cluster: Cluster) -> dict[str, Any]:
    """Asks until every node responds. The gateway waits about 200 ms for a slow node, and then omits its figures and ballots."""

    def attempt() -> object:
        status = cluster.status()
        return all(node["reachable"] for node in status["nodes"]) and status

    return dict(cluster.wait_for(attempt, PATIENCE_S, "a node does not report its status"))


def figures(cluster: Cluster, name: str) -> list[int]:
    """One figure of every node."""
    return [int(node["figures"][name]) for node in complete_status(cluster)["nodes"]]


def ballots(cluster: Cluster) -> dict[int, str | None]:
    """The ballot of each shard's leader. Every election and every transfer of leadership raises it."""
    return {shard["id"]: shard.get("ballot") for shard in complete_status(cluster)["shards"]}


def leaders_stay(cluster: Cluster, seconds: float) -> bool:
    before = ballots(cluster)
    time.sleep(seconds)
    return None not in before.values() and ballots(cluster) == before
