"""A lambda that waits at its quota loses nothing, and costs other teams little."""

from collections.abc import Iterator

import pytest
from harness import Cluster
from quota_kit import OVERHEAD, put, set_quota, wait_for_usage

# isort: split
from stall_kit import install_copier, stall
from stream_kit import lambda_status, make_pool

pytestmark = pytest.mark.deep


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1, sluiced_options=("--lambda-workers", 2)) as started:
        for pool in ("team", "seeds", "full"):
            make_pool(started, pool, shards=1)
        set_quota(started.http(), "full", bytes=0)
        yield started


def test_another_teams_lambda_commits_in_the_shard_that_a_stalled_one_has_filled(cluster: Cluster) -> None:
    http, size = cluster.http(), 33 << 20
    stall(cluster, 1, size, "event.key")
    name = install_copier(cluster)
    # Even a full shard takes the commit of a feed's oldest event, so that one is kept from finishing.
    set_quota(http, "team/out/team/in/held", bytes=0)
    put(http, "team/in/held/0")
    for number in range(50):
        put(http, f"team/in/{number}")
    cluster.wait_for(lambda: lambda_status(cluster, name)["effects"] >= 51, 30, "the other team's lambda does not finish")
    assert lambda_status(cluster, "inflate")["effects"] == 0
    set_quota(http, "full", bytes=None, objects=1)
    wait_for_usage(http, "full", size + OVERHEAD, 1)


def test_runs_that_share_state_with_a_waiting_run_wait_too(cluster: Cluster) -> None:
    http, events = cluster.http(), 20
    stall(cluster, events, 100, "'count'")
    status = lambda_status(cluster, "inflate")
    assert (status["failures"], status["parked"]) == (0, 0)
    set_quota(http, "full", bytes=None, objects=events)
    wait_for_usage(http, "full", events * (100 + OVERHEAD), events)
    (count,) = http.call("GET", "/v1/objects?prefix=_sluice/state/inflate.").json["objects"]
    assert http.get(count["key"]).body == str(events).encode()
