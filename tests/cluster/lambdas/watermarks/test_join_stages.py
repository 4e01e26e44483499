"""A join waits for the lambdas that compute its inputs."""

import time

import pytest
from delivery_kit import kill_leader, wait_idle, wait_status
from harness import Cluster
from lambda_upload import lambda_status
from reads_kit import act
from watermarks_kit import Farm, S

SHORT = {"lateness": "300ms"}


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.fixture
def farm(store, tmp_path):
    """The other tests' lambdas would be candidates for an empty prefix."""
    made = Farm(store, tmp_path, weights=SHORT)
    yield made
    made.gate.unlink(missing_ok=True)
    for each in store.http().call("GET", "/v1/lambdas").json["lambdas"]:
        store.http().call("DELETE", f"/v1/lambdas/{each['name']}")


def test_a_stage_that_lags_beyond_the_lateness_delays_the_join_without_changing_it(farm):
    stage, join = farm.stage(), farm.join()
    farm.cow(1)
    farm.expect([1])
    farm.gate.touch()
    for cow in 2, 3:
        farm.cow(cow)
    farm.awaited(join, f"the lambda {stage}")
    farm.gate.unlink()
    farm.expect([2, 3])
    versions = farm.client.call("GET", f"/v1/history/{farm.name}/weights/scale").json["versions"]
    assert [int(each["time_ns"]) - int(each["object_time_ns"]) > 3 * 10**8 for each in versions if each["version"] > 1] == [True, True]
    assert farm.run_locally(2) == [farm.pair(2)] * 2


@pytest.mark.deep
def test_stages_that_have_never_written_are_awaited_while_the_prefix_is_empty(farm):
    farm.stage("second", reads="clean/scale", gated=False)
    farm.stage("zero", writes="clean/scale")
    join = farm.join()
    farm.gate.touch()
    farm.cow(1)
    farm.awaited(join, "has written nothing yet")
    farm.gate.unlink()
    farm.expect([1])
    farm.gate.touch()
    farm.cow(2)
    farm.awaited(join, "-zero, which is behind")
    farm.gate.unlink()
    farm.expect([2])


@pytest.mark.deep
def test_a_lambda_that_writes_elsewhere_delays_no_join(farm):
    farm.stage(reads="cams/gate", writes="thumbnails/gate")
    farm.gate.touch()
    farm.join()
    farm.cow(1, scale="weights/scale")
    farm.expect([1])


@pytest.mark.deep
def test_a_disabled_stage_holds_the_join_until_it_is_enabled_succeeded_or_removed(store, farm):
    stage, join = farm.stage(), farm.join()
    farm.cow(1)
    farm.expect([1])
    act(store, stage, "disable")
    farm.cow(2)
    farm.awaited(join, f"{stage}, which is disabled")
    health = wait_status(store, join, lambda now: now["health"]["status"] == "limited")["health"]
    assert health["limit"] == "inputs" and stage in health["summary"]
    act(store, stage, "enable")
    farm.expect([2])
    act(store, stage, "disable")
    successor = farm.stage("better")
    farm.cow(3)
    farm.expect([3])
    act(store, successor, "disable")
    farm.cow(4)
    farm.awaited(join, "which is disabled")
    for each in stage, successor:
        store.cli("lambda", "rm", each)
    assert farm.pair(4) == {"weight": 3, "final": True}


@pytest.mark.deep
def test_replays_and_backfills_see_the_results_that_lagged(store, farm):
    farm.stage()
    join = farm.join(fails=True, retry_ms=1)
    farm.gate.touch()
    farm.cow(1)
    farm.awaited(join, "calibrate")
    farm.gate.unlink()
    wait_status(store, join, lambda now: now["parked"] == 1)
    farm.join()
    act(store, join, "replay")
    wait_status(store, join, lambda now: now["parked"] == 0)
    farm.expect([1])
    farm.join("again", **{"from": "0"})
    farm.expect([1], "again")


@pytest.mark.deep
@pytest.mark.parametrize("order", ["frames first", "weights first"])
def test_a_backfill_finds_old_readings_in_whatever_order_they_were_loaded(store, farm, tmp_path, order):
    steps = ["cams/gate", "weights/scale"][::1 if order == "frames first" else -1]
    for key in steps:
        (tmp_path / "rows.csv").write_text("time,value\n" + "".join(f"2026-01-0{cow}T00:00:00Z,{cow}\n" for cow in (1, 2, 3)))
        store.cli("import", tmp_path / "rows.csv", "--key", f"{farm.name}/{key}", "--time-column", "time", "--value-column", "value", "--backfill")
    farm.join(**{"from": "0"})
    farm.expect([1, 2, 3])


@pytest.mark.deep
def test_a_backfill_waits_for_the_backfill_of_its_stage(store, farm):
    stage = farm.stage()
    farm.write("weights/scale", 0, farm.now() + S // 10)
    farm.join("first")
    farm.cow(1)
    farm.expect([1], "first")
    farm.gate.touch()
    farm.stage(**{"from": "0", "to": str(farm.now())})
    join = farm.join(**{"from": "0"})
    farm.awaited(join, stage)
    farm.gate.unlink()
    farm.expect([1])


@pytest.mark.deep
def test_a_join_waits_for_the_windows_that_compute_its_input(store, tmp_path):
    farm = Farm(store, tmp_path, raw={"lateness": "1500ms"}, weights=SHORT)
    farm.window("raw/scale", "weights/scale")
    farm.join()
    for cow in 1, 2:
        start = (farm.now() // (S // 10) + 2) * (S // 10)
        farm.write("raw/scale", cow, start)
        farm.write("cams/gate", cow, start + S // 10)
        farm.expect([cow])


@pytest.mark.deep
def test_two_joins_of_each_other_s_results_both_run(store, tmp_path):
    source = """
from sluice_lambda import config, on_key

settings = config()

@on_key(settings["on"])
def run(event, context):
    context.put(settings["into"], bytes(event.value), event_time=event.object_time_ns)
"""
    farm = Farm(store, tmp_path, left=SHORT, right=SHORT)
    joins = [farm.install(own, source, {"on": f"{farm.name}/cams/gate", "into": f"{farm.name}/{own}/x"}, wait_for=f"{farm.name}/{other}/")
             for own, other in (("left", "right"), ("right", "left"))]
    for cow in 1, 2, 3:
        farm.cow(cow)
        for join in joins:
            wait_idle(store, join, cow)


@pytest.mark.deep
def test_a_stage_is_found_although_it_has_not_written_since_the_restart(tmp_path):
    with Cluster(nodes=1) as cluster:
        farm = Farm(cluster, tmp_path, weights=SHORT)
        stage = farm.stage()
        farm.write("raw/scale", 1, farm.now())
        wait_idle(cluster, stage, 1)
        farm.gate.touch()
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_for(lambda: lambda_status(cluster, stage).get("state") == "active", 60, "the node does not return")
        join = farm.join()
        farm.cow(2)
        farm.awaited(join, f"{stage}, which is behind")
        farm.gate.unlink()
        farm.expect([2])


@pytest.mark.deep
def test_other_nodes_and_a_new_leader_see_the_results_that_lagged(tmp_path):
    cluster = Cluster()
    cluster.nodes[3].command += ["--label", "gpu=yes"]
    with cluster:
        farm = Farm(cluster, tmp_path, weights={"lateness": "1s", "shards": 2})
        farm.stage()
        joins = {out: farm.join(out, **options) for out, options in
                 {"pairs": {}, "selected": {"selector": "gpu=yes"}, "spread": {"placement": "spread"}, "batched": {"batch": 4}}.items()}
        farm.gate.touch()
        cows = range(1, 7)
        last = [farm.cow(cow) for cow in cows][-1]
        farm.awaited(joins["pairs"], "calibrate")
        kill_leader(cluster, f"{farm.name}/cams/gate")
        assert time.time_ns() > last + S
        farm.gate.unlink()
        for out in joins:
            farm.expect(cows, out)


@pytest.mark.deep
def test_two_joins_of_an_empty_prefix_do_not_wait_for_each_other_behind_their_sinks(store, farm):
    sink = "from sluice_lambda import config, on_prefix\n\n@on_prefix(config()['on'])\ndef notify(event, context):\n    pass\n"
    for out in "left", "right":
        farm.join(out)
        farm.install(f"{out}-sink", sink, {"on": f"{farm.name}/{out}/"})
    for cow in 1, 2, 3:
        farm.write("cams/gate", cow, farm.now())
        assert [farm.pair(cow, out)["weight"] for out in ("left", "right")] == [None, None]
