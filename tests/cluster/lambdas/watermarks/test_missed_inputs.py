"""A join or window that ran without a stage's result and cannot follow is marked, until a command has recomputed it."""

import shlex

import pytest
import sluice
from delivery_kit import wait_idle, wait_status
from harness import Cluster, Empty
from lambda_upload import lambda_status
from marks_kit import NETWORK, MarkedFarm
from watermarks_kit import STAGE

SHORT = {"lateness": "300ms"}


@pytest.fixture
def store():
    with Cluster(nodes=1, sluiced_options=NETWORK) as cluster:
        yield cluster


def advice(store, name):
    return [each["command"] for each in wait_status(store, name, lambda now: "outdated" in now)["outdated"]]


def follow(store, commands):
    for command in commands:
        store.cli(*shlex.split(command)[1:])


def findings(store):
    lines = store.cli("doctor", "--only", "cluster", "--json", status=None).stdout.splitlines()
    return "".join(line for line in lines if "may lack inputs" in line)


def miss_the_first_result(store, tmp_path):
    farm = MarkedFarm(store, tmp_path, weights=SHORT)
    join = farm.join()
    farm.cow(1, scale="weights/scale")
    farm.expect([1])
    farm.gate.touch()
    farm.stage()
    farm.cow(2)
    farm.pair(2)
    farm.gate.unlink()
    return farm, join


def test_the_first_result_of_a_new_stage_marks_the_join_that_went_on(store, tmp_path):
    farm, join = miss_the_first_result(store, tmp_path)
    commands = advice(store, join)
    assert len(commands) == 1 and commands[0] in findings(store) and commands[0] in store.cli("lambda", "get", join).stdout
    store.nodes[1].kill()
    store.nodes[1].start()
    store.wait_for(lambda: lambda_status(store, join).get("state") == "active", 60, "the node does not return")
    assert advice(store, join) == commands
    follow(store, commands)
    farm.expect([1, 2])
    assert "outdated" not in lambda_status(store, join) and not findings(store)


@pytest.mark.deep
def test_a_restore_keeps_the_mark(store, tmp_path, backup_kind):
    farm, join = miss_the_first_result(store, tmp_path)
    commands = advice(store, join)
    store.cli("backup", *backup_kind, tmp_path / "all.sluice")
    with Empty(nodes=1, sluiced_options=NETWORK) as other:
        other.cli("restore", tmp_path / "all.sluice")
        assert advice(other, join) == commands
        follow(other, commands)
        assert other.http().call("GET", f"/v1/objects/{farm.name}/pairs/2").json["weight"] == 2


@pytest.mark.deep
@pytest.mark.parametrize("lateness, filled", [("300ms", False), ("3s", True)], ids=["awaited", "in-time"])
def test_a_first_result_that_the_join_has_seen_marks_nothing(store, tmp_path, lateness, filled):
    farm = MarkedFarm(store, tmp_path, weights={"lateness": lateness})
    if filled:
        farm.write("weights/scale", 0, farm.now())
    else:
        farm.gate.touch()
    farm.stage()
    join = farm.join()
    farm.cow(1)
    if not filled:
        farm.awaited(join, "has written nothing yet")
        farm.gate.unlink()
    farm.expect([1])
    farm.cow(2)
    farm.expect([2])
    assert "outdated" not in lambda_status(store, join)


@pytest.mark.deep
def test_a_replay_names_the_joins_and_windows_that_went_on(store, tmp_path):
    farm = MarkedFarm(store, tmp_path, weights=SHORT)
    settings = {"from": f"{farm.name}/raw/scale", "into": f"{farm.name}/weights/scale", "gate": ""}
    stage = farm.install("calibrate", STAGE.replace("    while", "    assert bytes(event.value) != b'2'\n    while"), settings)
    join, window = farm.join(), farm.window("weights/scale", "sums/scale")
    for cow in 1, 2, 3:
        farm.cow(cow)
        farm.pair(cow)
    wait_idle(store, join, 3)
    assert farm.pair(2)["weight"] == 1
    farm.gate.touch()
    farm.stage()
    told = [line.strip() for line in store.cli("lambda", "replay", stage).stderr.splitlines() if "--replace" in line]
    assert {shlex.split(each)[3] for each in told} == {join, window}
    farm.gate.unlink()
    wait_status(store, window, lambda now: len(now.get("outdated", [])) == 2)
    assert advice(store, join) == told
    follow(store, told)
    farm.expect([1, 2, 3])
    assert sum(each.decode() for each in sluice.Client(store.url).history(f"{farm.name}/sums/scale", clock="event", values=True)) == 6
    assert not findings(store)
