"""An import's advice says when a stage has written nothing yet, and the stage's results then complete it."""

import time

import pytest
import sluice
from delivery_kit import wait_idle, wait_status
from grpc_stubs import Client, pb
from harness import Cluster
from lambda_upload import lambda_status
from marks_kit import NETWORK, MarkedFarm, follow_marks, load, past_frames, readings
from watermarks_kit import S

SHORT = {"lateness": "300ms"}
SINK = """
from sluice_lambda import config, on_key

@on_key(config()["from"])
def notify(event, context):
    pass
"""


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1, sluiced_options=NETWORK) as cluster:
        yield cluster


@pytest.fixture
def farm(store, tmp_path):
    """Each test has the cluster's lambdas to itself."""
    yield lambda **pools: MarkedFarm(store, tmp_path, **pools)
    client = sluice.Client(store.url)
    for each in client.request("GET", "/v1/lambdas")["lambdas"]:
        client.delete_lambda(each["name"], force=True)


def summary(outdated):
    return [(each.name, each.unknown_outputs) for each in outdated]


@pytest.mark.deep
@pytest.mark.parametrize("first", ["imported", "live"])
def test_the_readers_behind_a_new_stage_are_named_once_it_has_written(store, farm, first):
    farm = farm(raw=SHORT, weights=SHORT)
    join, times = past_frames(farm)
    farm.gate.touch()
    stage, window = farm.stage(), farm.window("weights/scale", "sums/scale")
    if first == "live":
        farm.write("raw/scale", 0, farm.now() + S // 10)
    outdated = load(farm, {times[1]: 2}) + load(farm, {times[0]: 1})
    assert summary(outdated) == [(stage, True)] * 2 and outdated[0].command is None
    with pytest.warns(sluice.InputWarning, match=f"results of {stage}.*sluice doctor"):
        sluice.Client(store.url).recompute(outdated)
    farm.gate.unlink()
    assert follow_marks(store, join, 2) == {join, window}
    farm.expect([1, 2])
    assert [each for each in readings(farm, "sums/scale") if each] == [1, 2]
    time.sleep(1.5)  # A second mark for the same import would have come by then.
    assert "outdated" not in lambda_status(store, join) and "outdated" not in lambda_status(store, window)


@pytest.mark.deep
def test_so_are_the_readers_of_a_prefix_that_is_new_to_a_stage(store, farm):
    farm = farm(raw=SHORT, weights=SHORT)
    join, times = past_frames(farm)
    stage = farm.stage(writes="elsewhere/scale")
    farm.write("raw/scale", 0, farm.now() + S // 10)
    wait_status(store, stage, lambda now: now.get("outputs"))
    farm.stage()
    load(farm, {times[0]: 1, times[1]: 2})
    assert follow_marks(store, join, 1) == {join}
    farm.expect([1, 2])


@pytest.mark.deep
def test_the_readers_of_results_that_an_import_makes_late_are_named(store, farm):
    farm = farm(weights=SHORT)
    join, times = past_frames(farm)
    farm.gate.touch()
    stage = farm.stage()
    rows = f"time,kg\n{times[0]},1\n{times[1]},2\n"
    told = store.cli("import", "-", "--key", f"{farm.name}/raw/scale", "--time-column", "time", "--value-column", "kg", input=rows).stderr
    assert f"may outdate lambdas that read the results of {stage}" in told and "--replace" not in told
    farm.gate.unlink()
    wait_idle(store, stage, 2)
    assert readings(farm, "weights/scale")[-2:] == [1, 2]
    assert follow_marks(store, join, 1) == {join}
    farm.expect([1, 2])


def test_grpc_says_that_a_stage_has_not_written(store, farm):
    farm = farm(raw=SHORT, weights=SHORT)
    farm.join()
    farm.gate.touch()
    stage, key, at = farm.stage(), f"{farm.name}/raw/scale", farm.now() - 3600 * S
    load(farm, {at: 1})
    request = pb.PutManyRequest(records=[pb.PutRequest(key=key, data=b"2", object_time_ns=at + S)], backfill=True)
    outdated = Client(f"127.0.0.1:{store.grpc_port}").store.PutMany(iter([request]), timeout=60).outdated
    farm.gate.unlink()
    assert [(getattr(each, "lambda"), each.unknown_outputs, each.command) for each in outdated] == [(stage, True, "")]


def test_a_write_permission_lets_the_advice_name_the_join_at_once(store, farm):
    farm = farm(raw=SHORT, weights=SHORT)
    join, times = past_frames(farm)
    farm.stage(gated=False, isolation="process", permissions={"read": [f"{farm.name}/raw/"], "write": [f"{farm.name}/weights/"]})
    outdated = load(farm, {times[0]: 1, times[1]: 2})
    assert summary(outdated) == [(join, False)]
    sluice.Client(store.url).recompute(outdated)
    farm.expect([1, 2])
    assert "outdated" not in lambda_status(store, join)


@pytest.mark.deep
def test_a_known_stage_leaves_no_mark_and_a_lambda_that_cannot_feed_a_reader_no_doubt(store, farm):
    farm = farm(raw=SHORT, weights=SHORT)
    farm.install("notify", SINK, {"from": f"{farm.name}/raw/scale"}, isolation="process", permissions={"read": [f"{farm.name}/raw/"]})
    join, times = past_frames(farm)
    stage = farm.stage()
    farm.write("raw/scale", 0, farm.now() + S // 10)
    wait_status(store, stage, lambda now: now.get("outputs"))
    time.sleep(1.5)  # Until then, the nodes reckon with a gateway that does not know these outputs.
    outdated = load(farm, {times[0]: 1, times[1]: 2})
    assert summary(outdated) == [(join, False)]
    sluice.Client(store.url).recompute(outdated)
    farm.expect([1, 2])
    assert "outdated" not in lambda_status(store, join)


def test_a_correction_advises_no_backfill_of_a_lambda_that_never_writes(store, farm):
    farm = farm(weights=SHORT)
    sink = farm.install("notify", SINK, {"from": f"{farm.name}/raw/scale"})
    client, key, at = sluice.Client(store.url), f"{farm.name}/raw/scale", farm.now() - 3600 * S
    client.put_many([(key, 1, at)])
    farm.join()
    assert summary(client.put_many([(key, 2, at)], replace=True).outdated) == [(sink, True)]
