"""The lambdas of two teams, for tests/bench/quotas.py too: one writes into a full quota, and the other copies objects."""

import itertools

from harness import Cluster
from lambda_upload import install_lambda
from quota_kit import put

# isort: split
from stream_kit import lambda_status

INFLATE = """
from sluice_lambda import on_prefix

@on_prefix("seeds/")
def inflate(event, context):
    if name := {state}:
        context.state.put(name, str(int(context.state.get(name, 0)) + 1))
    context.put("full/" + event.key, bytes({size}))
"""

COPY = """
from sluice_lambda import on_prefix

@on_prefix("team/in/")
def copy(event, context):
    context.state.put(event.key, "seen")
    context.put("team/out/" + event.key, event.value)
"""


def state_shards(cluster: Cluster, name: str) -> set[int]:
    return {each["shard"] for each in cluster.http().call("GET", f"/v1/objects?prefix=_sluice/state/{name}.").json["objects"]}


def stall(cluster: Cluster, events: int, size: int, state: str | None) -> None:
    """Installs `inflate`, and waits until it is stalled. `state` is an expression for the name of state that it changes."""
    install_lambda(cluster, "inflate", INFLATE.format(size=size, state=state), isolation="process")
    for number in range(events):
        put(cluster.http(), f"seeds/{number}")
    cluster.wait_for(lambda: lambda_status(cluster, "inflate")["stalled"] > 0, 60, "the lambda does not stall")


def install_copier(cluster: Cluster) -> str:
    """Returns the name of a lambda whose state is in the same shard as that of `inflate`, if that has any."""
    for number in itertools.count():
        name = f"copy{number}"
        install_lambda(cluster, name, COPY, isolation="process")
        put(cluster.http(), "team/in/first")
        cluster.wait_for(lambda name=name: lambda_status(cluster, name)["effects"] > 0, 60, f"{name} does not run")
        if state_shards(cluster, "inflate") <= state_shards(cluster, name):
            break
        assert cluster.http().call("DELETE", f"/v1/lambdas/{name}").status < 300
    return name
