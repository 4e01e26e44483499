"""A join or window that ran without a stage's result runs again, with no command."""

import pytest
from delivery_kit import wait_status
from harness import Cluster
from lambda_upload import lambda_status
from marks_kit import load, past_frames, readings
from watermarks_kit import STAGE, Farm

SHORT = {"lateness": "300ms"}


@pytest.fixture
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


def test_the_first_result_of_a_new_stage(store, tmp_path):
    farm = Farm(store, tmp_path, weights=SHORT)
    farm.join()
    farm.cow(1, scale="weights/scale")
    farm.expect([1])
    farm.gate.touch()
    farm.stage()
    farm.cow(2)
    assert farm.pair(2)["weight"] == 1
    farm.gate.unlink()
    farm.follow([1, 2])


@pytest.mark.deep
def test_an_import_behind_a_new_stage_through_a_crash(store, tmp_path):
    farm = Farm(store, tmp_path, raw=SHORT, weights=SHORT)
    join, times = past_frames(farm)
    farm.gate.touch()
    farm.stage()
    farm.window("weights/scale", "sums/scale")
    load(farm, {times[0]: 1, times[1]: 2})
    store.nodes[1].kill()
    farm.gate.unlink()
    store.nodes[1].start()
    store.wait_for(lambda: lambda_status(store, join).get("state") == "active", 60, "the node does not return")
    farm.follow([1, 2])
    store.wait_for(lambda: farm.client.get(f"{farm.name}/sums/scale").body == b"2", 60, "the window does not run")
    assert readings(farm, "sums/scale") == [1, 2]


@pytest.mark.deep
def test_a_replayed_event(store, tmp_path):
    farm = Farm(store, tmp_path, weights=SHORT)
    settings = {"from": f"{farm.name}/raw/scale", "into": f"{farm.name}/weights/scale", "gate": ""}
    stage = farm.install("calibrate", STAGE.replace("    while", "    assert bytes(event.value) != b'2'\n    while"), settings)
    farm.join()
    window = farm.window("weights/scale", "sums/scale")
    for cow in 1, 2, 3:
        farm.cow(cow)
        farm.pair(cow)
    assert farm.pair(2)["weight"] == 1
    wait_status(store, window, lambda now: now.get("outputs"))
    farm.stage()
    store.cli("lambda", "replay", stage)
    farm.follow([1, 2, 3])
    store.wait_for(lambda: sum(readings(farm, "sums/scale")) == 6, 60, "the window does not follow")
