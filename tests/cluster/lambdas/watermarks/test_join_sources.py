"""Joins, windows and reads follow the progress of a pool's sources, and the lateness is only the limit."""

import base64
import json
import sys
import time

import pytest
from delivery_kit import kill_leader, wait_status
from backup_tools import WRITERS, writer_build
from harness import Cluster, Empty
from lambda_kit import value
from waiting import wait_for
from watermarks_kit import WINDOW, Farm, S

BRIDGE = {"lateness": "1h", "sources": ["{name}/bridge"]}


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


def read(farm, key, at):
    response = farm.client.call("GET", f"/v1/objects/{farm.name}/{key}?clock=object&at={at}")
    return response.body, response.headers["Sluice-Closed"] == "true"


def test_a_join_runs_once_all_sources_have_passed_its_event_time(store, tmp_path):
    farm = Farm(store, tmp_path, weights={"lateness": "1h", "shards": 2, "sources": ["{name}/a", "{name}/b"]})
    join = farm.join()
    first = farm.cow(1, scale="weights/scale")
    second = first + 1
    farm.write("cams/gate", 2, second)
    farm.report("a", second)
    farm.awaited(join, f"a source of the pool /{farm.name}/weights")
    assert read(farm, "weights/scale", first) == (b"1", False)
    farm.report("b", first)
    farm.expect([1])
    assert [read(farm, "weights/scale", at) for at in (first, second)] == [(b"1", True), (b"1", False)]
    farm.write("weights/scale", 2, second)
    farm.report("b", second)
    farm.expect([2])
    assert farm.run_locally(1) == [farm.pair(1)] * 2
    assert farm.client.put(f"{farm.name}/weights/scale", b"9", Sluice_Object_Time=str(second)).json["late"]


NEAREST = """
from datetime import timedelta
from sluice_lambda import config, on_key

name = config()["name"]

@on_key(f"{name}/cams/gate")
def join(frame, context):
    found = context.nearest(f"{name}/weights/scale", frame.object_time_ns, timedelta(seconds=0.5))
    context.put(f"{name}/pairs/{int(bytes(frame.value))}", {"weight": found and int(bytes(found.value)), "final": context.last_read_final()},
                event_time=frame.object_time_ns)
"""


@pytest.mark.deep
@pytest.mark.parametrize("has_source", [True, False])
def test_a_join_can_wait_for_the_readings_after_its_event(store, tmp_path, has_source):
    farm = Farm(store, tmp_path, weights=BRIDGE if has_source else {"lateness": "3s"})
    join = farm.install("pairs", NEAREST, {"name": farm.name}, wait_for=f"{farm.name}/weights/", wait_ahead_ms=500)
    at = farm.now() + S
    farm.write("weights/scale", 7, at - 450 * S // 1000)
    farm.write("cams/gate", 1, at)
    if has_source:
        farm.report("bridge", at + 300 * S // 1000)
        farm.awaited(join, "a source")
    farm.write("weights/scale", 1, at + 400 * S // 1000)
    if has_source:
        farm.report("bridge", at + S // 2)
    farm.expect([1])
    (tmp_path / "nearest.py").write_text(NEAREST)
    for run in [f"{farm.name}/cams/gate"], [f"{farm.name}/pairs/1", "--repeat"]:
        printed = store.cli("lambda", "run", tmp_path / "nearest.py", "--name", join, "--json", "--python", sys.executable, *run).stdout
        assert json.loads(base64.b64decode(json.loads(printed)["data"])) == farm.pair(1)


@pytest.mark.long
def test_a_restored_event_waits_for_the_rest_of_its_join(tmp_path):
    with Cluster(nodes=1) as cluster:
        farm = Farm(cluster, tmp_path, weights={"lateness": "3s"})
        farm.write("weights/scale", 7, farm.now())
        farm.install("pairs", NEAREST, {"name": farm.name}, wait_for=f"{farm.name}/weights/", wait_ahead_ms=5000, deadline_ms=1000)
        at = farm.now() + S
        farm.write("weights/scale", 1, at)
        farm.write("cams/gate", 1, at)
        cluster.cli("backup", tmp_path / "backup")
    with Empty(nodes=1) as cluster:
        cluster.cli("restore", tmp_path / "backup")
        farm.cluster, farm.client = cluster, cluster.http()
        farm.expect([1])
        assert wait_status(cluster, f"{farm.name}-pairs", lambda now: now["queued"] == 0)["failures"] == 0


@pytest.mark.deep
def test_the_lateness_ends_the_wait_for_a_dead_source(store, tmp_path):
    farm = Farm(store, tmp_path, weights={**BRIDGE, "lateness": "500ms"})
    farm.join()
    farm.cow(1, scale="weights/scale")
    farm.expect([1])


@pytest.mark.deep
def test_progress_passes_through_lambdas_to_joins_windows_and_reads(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE, weights={"lateness": "1h", "sources": ["lambda:{name}-calibrate"]})
    farm.stage()
    join, window = farm.join(), farm.window("weights/scale", "totals/scale")
    farm.gate.touch()
    at = farm.cow(7)
    farm.report("bridge", at + S // 10)
    farm.awaited(join, f"a source of the pool /{farm.name}/weights")
    farm.gate.unlink()
    farm.expect([7])
    assert json.loads(value(store, f"{farm.name}/totals/scale")) == 7
    for each in join, window:
        store.cli("lambda", "rm", each)
    at = farm.cow(8)
    wait_for(lambda: farm.report("bridge", at) or read(farm, "weights/scale", at) == (b"8", True), 30, "it does not become final")


@pytest.mark.deep
def test_a_source_that_is_renamed_goes_on_reporting(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE, weights={"lateness": "1h", "sources": ["lambda:{name}-calibrate"]})
    farm.stage("better", renamed_from=farm.stage())
    farm.join()
    farm.report("bridge", farm.cow(1))
    farm.expect([1])


@pytest.mark.deep
@pytest.mark.parametrize("writer", WRITERS)
def test_a_restore_does_not_wait_for_the_sources_that_its_joins_and_windows_wait_for(request, tmp_path, writer):
    with Cluster(nodes=1).use(writer_build(request, writer)) as cluster:
        farm = Farm(cluster, tmp_path, weights={**BRIDGE, "retention": {"age": "30d"}})
        join, window = farm.join(), farm.window("weights/scale", "totals/scale")
        at = farm.cow(1, scale="weights/scale")
        farm.awaited(join, "a source")
        wait_status(cluster, window, lambda now: now["events"] == 1 and now["queued"] == 0)
        cluster.cli("backup", "--history", tmp_path / "backup")
    with Empty(nodes=1) as cluster:
        told = cluster.cli("restore", tmp_path / "backup").stderr
        assert ("start those right after this restore" in told) == (writer != "image") and "perhaps" not in told, told
        farm.cluster, farm.client = cluster, cluster.http()
        farm.write("weights/scale", 2, at)
        farm.report("bridge", at + S // 10)
        assert farm.pair(1) == {"weight": 2, "final": True}
        assert json.loads(value(cluster, f"{farm.name}/totals/scale")) == 3


@pytest.mark.deep
def test_a_window_closes_when_the_source_has_passed_its_end_and_not_before(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE)
    window = farm.window("raw/scale", "totals/scale")
    start = farm.now() // (S // 10) * (S // 10) - 10 * S
    farm.write("raw/scale", 1, start)
    farm.report("bridge", start + S // 10 - 2)
    wait_status(store, window, lambda now: now["events"] == 1 and now["queued"] == 0)
    farm.write("raw/scale", 2, start + S // 10 - 1)
    farm.report("bridge", start + S // 10 - 1)
    assert json.loads(value(store, f"{farm.name}/totals/scale")) == 3


def test_a_waiting_window_follows_a_lower_lateness(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE)
    window = farm.window("raw/scale", "totals/scale")
    farm.write("raw/scale", 7, farm.now() - 60 * S)
    wait_status(store, window, lambda now: now["events"] == 1 and now["queued"] == 0)
    time.sleep(0.6)  # the scheduler has looked at it by then
    assert farm.client.get(f"{farm.name}/totals/scale").status == 404
    store.cli("pool", "set", f"{farm.name}/raw", "--lateness", "1s")
    assert json.loads(value(store, f"{farm.name}/totals/scale")) == 7


@pytest.mark.deep
def test_a_window_that_an_import_opens_waits_for_the_source_instead_of_the_lateness(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE)
    farm.window("raw/scale", "totals/scale")
    passed = farm.now() // S * S - 60 * S
    pending = passed + 30 * S
    farm.write("raw/other", 0, passed)
    wait_for(lambda: farm.report("bridge", passed + S) or read(farm, "raw/other", passed + S) == (b"0", True), 30, "it does not become final")
    rows = "time,value\n" + "".join(f"{at},{number}\n" for at, number in [(passed, 1), (passed + 1, 2), (pending, 10)])
    store.cli("import", "-", "--key", f"{farm.name}/raw/scale", "--time-column", "time", "--time-unit", "ns", "--value-column", "value", "--backfill", input=rows)

    def total(version, until):
        farm.report("bridge", until)
        return (response := farm.client.get(f"{farm.name}/totals/scale", f"?version={version}")).status == 200 and int(response.body)

    assert wait_for(lambda: total(1, passed + S), 60, "the window waits for the lateness") == 3
    farm.write("raw/scale", 20, pending + 1)
    assert wait_for(lambda: total(2, pending + S), 60, "the window waits for the lateness") == 30


@pytest.mark.deep
def test_windows_that_become_final_together_run_in_order(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE)
    farm.window("raw/scale", "totals/scale")
    start = farm.now() // S * S - 60 * S
    for number in range(20):
        farm.write("raw/scale", number, start + number * S)
        time.sleep(0.02)  # so that the scheduler looks at them at different moments
    farm.report("bridge", start + 20 * S)
    wait_for(lambda: farm.client.get(f"{farm.name}/totals/scale", "?version=20").status == 200, 30, "windows are missing")
    assert [int(farm.client.get(f"{farm.name}/totals/scale", f"?version={number + 1}").body) for number in range(20)] == list(range(20))


@pytest.mark.deep
def test_a_prefix_with_data_gets_its_own_lateness_and_sources(store, tmp_path):
    farm = Farm(store, tmp_path)
    first = farm.cow(1, scale="weights/scale")
    store.cli("pool", "put", f"{farm.name}/weights", "--lateness", "1h", "--sources", f"{farm.name}/bridge")
    farm.join(**{"from": "0"})
    second = farm.cow(2, scale="weights/scale")
    farm.report("bridge", second)
    farm.expect([1, 2])
    farm.write("other", 1, first)


@pytest.mark.deep
def test_progress_survives_a_failover_and_a_restart(tmp_path):
    with Cluster() as cluster:
        farm = Farm(cluster, tmp_path, weights=BRIDGE)
        farm.join()
        at = farm.cow(1, scale="weights/scale")
        farm.report("bridge", at)
        farm.expect([1])
        kill_leader(cluster, f"{farm.name}/weights/scale")
        for node in cluster.nodes.values():
            node.kill()
        for node in cluster.nodes.values():
            node.start()
        wait_for(lambda: farm.client.get(f"{farm.name}/weights/scale").status == 200, 30, "the cluster does not return")
        assert read(farm, "weights/scale", at) == (b"1", True)
        assert farm.client.put(f"{farm.name}/weights/scale", b"9", Sluice_Object_Time=str(at)).json["late"]
        farm.join("again", **{"from": "0"})
        assert farm.pair(1, "again") == {"weight": 9, "final": True}


@pytest.mark.long
def test_joins_and_windows_that_outlast_a_volatile_pools_memory_name_that_cause(tmp_path):
    with Cluster(nodes=1) as cluster:
        farm = Farm(cluster, tmp_path, weights={**BRIDGE, "kind": "volatile"})
        join, window = farm.join(), farm.window("weights/scale", "totals/scale")
        at = farm.cow(1, scale="weights/scale")
        farm.awaited(join, "a source")
        wait_status(cluster, window, lambda now: now["events"] == 1 and now["queued"] == 0)
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        for each in join, window:
            parked = wait_status(cluster, each, lambda now: farm.report("bridge", at + S // 10) or now["parked"] == 1)
            assert f"the volatile pool of {farm.name}/weights/scale has lost its memory" in parked["parked_events"][0]["error"]


@pytest.mark.deep
def test_a_repeated_run_names_its_window(store, tmp_path):
    farm = Farm(store, tmp_path, raw=BRIDGE)
    window = farm.window("raw/scale", "totals/scale")
    farm.report("bridge", farm.cow(1) + S // 10)
    value(store, f"{farm.name}/totals/scale")
    (tmp_path / "total.py").write_text(WINDOW)
    told = store.cli("lambda", "run", tmp_path / "total.py", "--name", window, f"{farm.name}/totals/scale", "--repeat", "--python", sys.executable).stderr
    assert f"on the window of {farm.name}/raw/scale from 20" in told and "version 0" not in told


@pytest.mark.deep
@pytest.mark.parametrize("has_source", [True, False])
def test_a_join_with_the_order_latest_skips_a_failed_event(store, tmp_path, has_source):
    farm = Farm(store, tmp_path, weights=BRIDGE if has_source else {"lateness": "500ms"})
    source = NEAREST.replace("    found =", "    assert bytes(frame.value) != b'1'\n    found =")
    join = farm.install("pairs", source, {"name": farm.name}, wait_for=f"{farm.name}/weights/", wait_ahead_ms=500, order="latest", retry_ms=3600000)
    for cow in 1, 2:
        at = farm.cow(cow, scale="weights/scale")
        if has_source:
            farm.report("bridge", at + S // 2)
        wait_status(store, join, lambda now: now["failures"] > 0)
    farm.expect([2])
    assert wait_status(store, join, lambda now: now["queued"] == 0)["superseded"] == 1
