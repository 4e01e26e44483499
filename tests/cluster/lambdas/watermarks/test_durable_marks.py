"""Neither a crash nor a restore loses the mark of a lambda that has missed a stage's results."""

import signal
import time

import pytest
from delivery_kit import pool, wait_idle, wait_status
from harness import Cluster, Empty
from lambda_upload import lambda_status
from marks_kit import NETWORK, MarkedFarm, follow_marks, load, past_frames, readings
from slow_disk import slow_disk
from waiting import wait_for
from watermarks_kit import STAGE, S

import sluice

pytestmark = pytest.mark.deep

SHORT = {"lateness": "300ms"}
# The scale's events fail while the file `gate` exists, and the other keys go on.
EACH_KEY = """
import os
from sluice_lambda import config, on_prefix

settings = config()

@on_prefix(settings["name"] + "/raw/s")
def copy(event, context):
    assert not (event.key.endswith("/scale") and os.path.exists(settings["gate"]))
    context.put(event.key.replace("/raw/", "/weights/"), bytes(event.value), event_time=event.object_time_ns)
"""


def each_key(farm):
    return farm.install("calibrate", EACH_KEY, {"name": farm.name, "gate": str(farm.gate)}, order="key", retry_ms=600_000)


def wait_active(store, name):
    wait_for(lambda: store.http().call("GET", f"/v1/lambdas/{name}").json.get("state") == "active", 60, "the lambda does not return")


def import_behind_live_results(store, tmp_path):
    """The stage gets all its outputs after the import, and has not handled the import's rows."""
    farm = MarkedFarm(store, tmp_path, raw=SHORT, weights=SHORT)
    join, times = past_frames(farm)
    farm.gate.touch()
    stage = each_key(farm)
    assert [each.unknown_outputs for each in load(farm, {times[0]: 1, times[1]: 2})] == [True]
    for count in 1, 2:
        farm.client.put(f"{farm.name}/raw/spare{count}", b"0")
        wait_status(store, stage, lambda now, count=count: len(now.get("outputs", [])) == count)
        time.sleep(1.2)  # The gateways are then assumed to know this output.
    assert "outdated" not in lambda_status(store, join)
    return farm, join


@pytest.mark.parametrize("nodes, sync_ms", [(1, 0), pytest.param(3, 20, marks=pytest.mark.long)])
def test_a_restart_during_the_backlog_of_an_import(tmp_path, nodes, sync_ms):
    store = Cluster(nodes=nodes, sluiced_options=NETWORK)
    slow_disk(store, ms=sync_ms)
    with store:
        farm, join = import_behind_live_results(store, tmp_path)
        for node in store.nodes.values():
            node.kill()
        farm.gate.unlink()
        for node in store.nodes.values():
            node.start()
        wait_active(store, join)
        assert follow_marks(store, join, 1) == {join}
        assert readings(farm, "weights/scale") == [1, 2]


def test_a_restore_during_the_backlog_of_an_import(tmp_path):
    with Cluster(nodes=1, sluiced_options=NETWORK) as store:
        farm, join = import_behind_live_results(store, tmp_path)
        store.cli("backup", "--history", tmp_path / "all.sluice")
    farm.gate.unlink()
    with Empty(nodes=1, sluiced_options=NETWORK) as other:
        other.cli("restore", tmp_path / "all.sluice")
        assert follow_marks(other, join, 1) == {join}


def test_an_import_that_merges_the_outputs_leaves_the_advised_join_unmarked(tmp_path):
    with Cluster(nodes=1, sluiced_options=NETWORK) as store:
        farm = MarkedFarm(store, tmp_path, raw=SHORT, weights=SHORT)
        join, times = past_frames(farm)
        stage = each_key(farm)
        farm.client.put(f"{farm.name}/raw/spare", b"0")
        wait_status(store, stage, lambda now: now.get("outputs"))
        time.sleep(1.2)
        rows = [(f"{farm.name}/raw/stall{number:03}", 1, times[0]) for number in range(100)]
        assert [each.name for each in sluice.Client(store.url).put_many(rows, backfill=True).outdated] == [join]
        wait_idle(store, stage, 101)
        wait_status(store, stage, lambda now: now["outputs"] == [f"{farm.name}/weights/"])
        time.sleep(0.5)
        assert "outdated" not in lambda_status(store, join)


def miss_a_live_result(farm):
    farm.cow(1, scale="weights/scale")
    farm.expect([1])
    farm.stage()
    farm.cow(2)
    assert farm.pair(2)["weight"] == 1


def miss_an_import(farm):
    times = [farm.now() - 3600 * S, farm.now() - 1800 * S]
    for cow, at in enumerate(times, 1):
        sluice.Client(farm.cluster.url).put_many([(f"{farm.name}/cams/gate", cow, at)], backfill=True)
        assert farm.pair(cow)["weight"] is None
    farm.stage()
    load(farm, {times[0]: 1, times[1]: 2})


def miss_a_parked_event(farm):
    settings = {"from": f"{farm.name}/raw/scale", "into": f"{farm.name}/weights/scale", "gate": ""}
    stage = farm.install("calibrate", STAGE.replace("    while", "    assert bytes(event.value) != b'2'\n    while"), settings)
    for cow in 1, 2:
        farm.cow(cow)
        assert farm.pair(cow)["weight"] == 1
    farm.stage()
    farm.cluster.cli("lambda", "replay", stage)


@pytest.mark.parametrize("miss", [miss_a_live_result, miss_an_import, miss_a_parked_event])
@pytest.mark.long_variants("miss_an_import", "miss_a_parked_event")
def test_a_crash_while_the_cluster_map_cannot_change(tmp_path, miss):
    """The farm's only shard has one replica, so its node could commit the results without the other nodes."""
    with Cluster(nodes=3, sluiced_options=NETWORK) as store:
        farm = MarkedFarm(store, tmp_path)
        pool(store, farm.name, replicas=1, **SHORT)
        farm.gate.touch()
        join = farm.join()
        miss(farm)
        leader = store.leader_of(f"{farm.name}/clock")
        for number in store.nodes.keys() - {leader}:
            store.nodes[number].kill(signal.SIGSTOP)
        farm.gate.unlink()
        time.sleep(2)
        for node in store.nodes.values():
            node.kill()
        for node in store.nodes.values():
            node.start()
        wait_active(store, join)
        assert follow_marks(store, join, 1) == {join}
        farm.expect([1, 2])
