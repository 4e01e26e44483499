"""Exactly once holds for runs that are under way when a cluster of level 4 stops for its upgrade."""

from lambda_upload import install_lambda, lambda_status
from ledger import Events, keys, make_pool, settled
from mixed import Released, upgrade
from quota_kit import put, set_quota
from waiting import wait_for

TALLY = """
import uuid
from sluice_lambda import on_prefix

@on_prefix("in/")
def tally(event, context):
    count = int(context.state.get(event.key, b"0")) + 1
    context.state.put(event.key, str(count))
    assert count == event.version == len(list(context.range(event.key)))
    name = bytes(event.value).decode()
    context.put(f"out/{name}/{uuid.uuid4().hex}", "1")
    if name == "stalled":
        context.put(f"full/{uuid.uuid4().hex}", "1")
"""


def await_results(cluster):
    wanted = len(keys(cluster, "out/")) + 10
    wait_for(lambda: len(keys(cluster, "out/")) >= wanted, show=lambda: lambda_status(cluster, "tally"), interval=0.2)


def test_stalled_and_running_events_are_applied_once(released_4):
    with Released(released_4, nodes=3) as cluster:
        cluster.wait_level(4)
        make_pool(cluster, "in", shards=2)
        set_quota(cluster.http(), "full", bytes=0)
        install_lambda(cluster, "tally", TALLY, deadline_ms=30000)
        put(cluster.http(), "in/first", b"stalled")
        wait_for(lambda: keys(cluster, "out/stalled/"))
        with Events(cluster, "in", writers=2, pause=0.1) as events:
            await_results(cluster)
            upgrade(cluster)
            await_results(cluster)
        set_quota(cluster.http(), "full", bytes=1 << 20)
        wait_for(lambda: keys(cluster, "full/"), interval=0.2)
        settled(cluster, "tally")
        assert sorted(key.split("/")[1] for key in keys(cluster, "out/")) == sorted(["stalled", *(name for _, name in events.done)])
        assert len(keys(cluster, "full/")) == 1
