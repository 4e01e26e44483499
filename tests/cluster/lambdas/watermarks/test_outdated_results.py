"""A lambda that cannot follow its inputs counts that, and doctor names it until its next backfill."""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from delivery_kit import wait_idle, wait_status
from harness import Cluster, Empty
from lambda_upload import lambda_status
from marks_kit import NETWORK, MarkedFarm, await_outdated, is_named, load, past_frames, readings, replace
from mixed import Released, upgrade
from sluice_cli import run_cli
from watermarks_kit import STAGE, Farm

import sluice

SHORT = {"lateness": "300ms"}


@pytest.fixture
def store() -> Iterator[Cluster]:
    with Cluster(nodes=1, sluiced_options=NETWORK) as cluster:
        yield cluster


def restart(store: Cluster, name: str) -> None:
    store.nodes[1].kill()
    store.nodes[1].start()
    store.wait_for(lambda: lambda_status(store, name).get("state") == "active", 60, "the node does not return")


def miss_the_first_result(store: Cluster, folder: Path, **options: Any) -> tuple[Farm, str]:
    farm = Farm(store, folder, weights=SHORT)
    join = farm.join(**options)
    farm.cow(1, scale="weights/scale")
    farm.expect([1])
    farm.gate.touch()
    farm.stage()
    farm.cow(2)
    assert farm.pair(2)["weight"] == 1
    farm.gate.unlink()
    await_outdated(store, join, "outdated_runs")
    return farm, join


@pytest.mark.deep
@pytest.mark.parametrize("options", [{"network": True}, pytest.param({"order": "latest"}, marks=pytest.mark.long)], ids=["network", "latest"])
def test_a_join_that_missed_a_first_result_stays_named_through_an_upload_and_a_restart(store: Cluster, tmp_path: Path, options: dict[str, Any]) -> None:
    farm, join = miss_the_first_result(store, tmp_path, **options)
    assert "outdated" in store.cli("lambda", "get", join, "--summary").stdout
    farm.join(**options)
    restart(store, join)
    await_outdated(store, join)
    replace(store, join)
    assert farm.pair(2)["weight"] == 2
    time.sleep(1)  # Its follower has started again by then.
    assert "results_outdated" not in lambda_status(store, join)


@pytest.mark.deep
def test_a_join_that_has_waited_for_a_first_result_is_not_named(store: Cluster, tmp_path: Path) -> None:
    farm = MarkedFarm(store, tmp_path, weights=SHORT)
    farm.gate.touch()
    farm.stage()
    join = farm.join()
    farm.cow(1)
    farm.awaited(join, "calibrate")
    time.sleep(0.3)  # The result's time is final by then.
    farm.gate.unlink()
    farm.expect([1])
    time.sleep(1)  # Its follower has seen the result by then.
    assert "results_outdated" not in lambda_status(store, join)


@pytest.mark.long
def test_a_restore_keeps_that(store: Cluster, tmp_path: Path, backup_kind: tuple[str, ...]) -> None:
    farm, join = miss_the_first_result(store, tmp_path, network=True)
    store.cli("backup", *backup_kind, tmp_path / "all.sluice")
    with Empty(nodes=1, sluiced_options=NETWORK) as other:
        other.cli("restore", tmp_path / "all.sluice")
        await_outdated(other, join)
        replace(other, join)
        assert sluice.Client(other.url).get(f"{farm.name}/pairs/2").decode()["weight"] == 2


@pytest.mark.long
@pytest.mark.parametrize("release", ["d1baca53"], indirect=True, ids=["0.7.0"])
def test_a_mark_of_an_earlier_release_outlasts_an_upgrade_and_a_restore(release: Any, tmp_path: Path) -> None:
    with Released(release.build) as store:
        store.wait_level(release.level)
        farm = Farm(store, tmp_path, weights=SHORT)
        join = farm.join()
        farm.cow(1, scale="weights/scale")
        farm.pair(1)
        farm.gate.touch()
        farm.stage()
        farm.cow(2)
        farm.pair(2)
        farm.gate.unlink()
        wait_status(store, join, lambda now: "outdated" in now)
        run_cli("backup", tmp_path / "old.sluice", url=store.url, build=release.build)
        upgrade(store)
        await_outdated(store, join)
    with Empty(nodes=1) as other:
        other.cli("restore", tmp_path / "old.sluice")
        await_outdated(other, join)


@pytest.mark.deep
def test_a_replayed_event(store: Cluster, tmp_path: Path) -> None:
    farm = MarkedFarm(store, tmp_path, weights=SHORT)
    settings = {"from": f"{farm.name}/raw/scale", "into": f"{farm.name}/weights/scale", "gate": ""}
    stage = farm.install("calibrate", STAGE.replace("    while", "    assert bytes(event.value) != b'2'\n    while"), settings)
    join, window = farm.join(), farm.window("weights/scale", "sums/scale")
    for cow in 1, 2, 3:
        farm.cow(cow)
        farm.pair(cow)
    wait_idle(store, join, 3)
    assert farm.pair(2)["weight"] == 1
    wait_status(store, window, lambda now: now.get("outputs"))
    farm.stage()
    store.cli("lambda", "replay", stage)
    await_outdated(store, join, "outdated_runs")
    replace(store, join)
    farm.expect([1, 2, 3])
    store.wait_for(lambda: sum(readings(farm, "sums/scale")) == 6, 60, "the window that was empty does not run")


def import_behind_a_new_stage(store: Cluster, folder: Path) -> tuple[Farm, str]:
    farm = MarkedFarm(store, folder, raw=SHORT, weights=SHORT)
    join, times = past_frames(farm)
    farm.gate.touch()
    farm.stage()
    load(farm, {times[0]: 1, times[1]: 2})
    return farm, join


@pytest.mark.deep
def test_an_import_behind_a_new_stage_through_a_crash(store: Cluster, tmp_path: Path) -> None:
    farm, join = import_behind_a_new_stage(store, tmp_path)
    restart(store, join)
    farm.gate.unlink()
    await_outdated(store, join, "outdated_runs")
    replace(store, join)
    farm.expect([1, 2])


@pytest.mark.long
def test_an_import_behind_a_new_stage_through_a_restore(store: Cluster, tmp_path: Path) -> None:
    farm, join = import_behind_a_new_stage(store, tmp_path)
    store.cli("backup", "--history", tmp_path / "all.sluice")
    farm.gate.unlink()
    with Empty(nodes=1, sluiced_options=NETWORK) as other:
        other.cli("restore", tmp_path / "all.sluice")
        await_outdated(other, join)


@pytest.mark.long
def test_a_late_reading_for_runs_from_before_a_restore(store: Cluster, tmp_path: Path, backup_kind: tuple[str, ...]) -> None:
    farm = MarkedFarm(store, tmp_path, weights=SHORT)
    join, times = past_frames(farm)
    store.cli("backup", *backup_kind, tmp_path / "all.sluice")
    with Empty(nodes=1, sluiced_options=NETWORK) as other:
        other.cli("restore", tmp_path / "all.sluice")
        sluice.Client(other.url).put_many([(f"{farm.name}/weights/scale", 1, times[0])], backfill=True)
        await_outdated(other, join, "outdated_runs")


@pytest.mark.parametrize("change", ["corrected", *(pytest.param(each, marks=pytest.mark.deep) for each in ("late", "withdrawn"))])
@pytest.mark.filterwarnings("ignore:.*both count")
def test_a_changed_reading(store: Cluster, tmp_path: Path, change: str) -> None:
    farm = MarkedFarm(store, tmp_path, weights=SHORT)
    client, key = sluice.Client(store.url), f"{farm.name}/weights/scale"
    join, window = farm.join(), farm.window("weights/scale", "sums/scale")
    at = farm.cow(1, scale="weights/scale")
    farm.expect([1])
    wait_status(store, window, lambda now: now.get("outputs"))
    if change == "withdrawn":
        client.withdraw(key, at, at, backfill=True)
    else:
        client.put_many([(key, 5, at)], replace=change == "corrected", backfill=True)
    await_outdated(store, join, "outdated_runs")
    await_outdated(store, window, "withheld_revisions", "outdated_runs")
    replace(store, window)
    assert readings(farm, "sums/scale") == {"late": [6], "corrected": [5], "withdrawn": []}[change]
    assert "results_outdated" not in lambda_status(store, window) and not is_named(store, window)


READERS = {
    "state": """
@on_key(f"{name}/weights/scale")
def pair(event, context):
    total = int(bytes(context.state.get("total") or b"0")) + int(bytes(event.value))
    context.state.put("total", str(total).encode())
    context.put(f"{name}/pairs/1", {"weight": total})
""",
    "window": """
@on_window(f"{name}/cams/gate", size=0.1)
def pair(window, context):
    found = context.get(f"{name}/weights/scale", event_time=window.end_ns - 1)
    context.put(f"{name}/pairs/1", {"weight": found and int(bytes(found.value))})
""",
    "fan-in": """
@on_all([f"{name}/cams/", f"{name}/seen/"], timeout=60)
def pair(events, context):
    found = context.get(f"{name}/weights/scale", event_time=events[0].object_time_ns)
    context.put(f"{name}/pairs/1", {"weight": found and int(bytes(found.value))})
""",
}


@pytest.mark.deep
@pytest.mark.parametrize("reader", READERS)
def test_other_readers_of_a_corrected_reading(store: Cluster, tmp_path: Path, reader: str) -> None:
    farm = Farm(store, tmp_path, weights=SHORT, cams=SHORT)
    farm.stage("see", "cams/gate", "seen/gate", gated=False)
    source = f"from sluice_lambda import on_all, on_key, on_window\nname = {farm.name!r}\n{READERS[reader]}"
    name = farm.install("pairs", source, {}, wait_for=f"{farm.name}/weights/")
    at = farm.cow(1, scale="weights/scale")
    assert farm.pair(1)["weight"] == 1
    sluice.Client(store.url).put_many([(f"{farm.name}/weights/scale", 5, at)], replace=True, backfill=True)
    if reader == "window":
        store.wait_for(lambda: farm.pair(1)["weight"] == 5, 60, "the window does not follow")
        assert "results_outdated" not in lambda_status(store, name)
    else:
        await_outdated(store, name, "outdated_runs")
