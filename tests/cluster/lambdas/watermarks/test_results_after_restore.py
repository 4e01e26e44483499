"""After a restore, old events keep their place, and waiting joins and windows keep their inputs."""

import json
import time
from pathlib import Path

import pytest
from delivery_kit import put, wait_idle, wait_status
from backup_tools import WRITERS, writer_build
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda
from mixed import Released
from sluice_cli import AS_COPY
from watermarks_kit import Farm, S

import sluice

pytestmark = pytest.mark.deep

SHORT_HISTORY = ("--history-ms-min", 200)
FIRST = """
import os, time
from sluice_lambda import config, on_prefix

broken = config()["broken"]

@on_prefix("in/")
def first(event, context):
    assert bytes(event.value) != b"parks" or not os.path.exists(broken)
    while os.path.exists(broken + ".gate"):
        time.sleep(0.01)
    context.put("mid/" + event.key, bytes(event.value))
"""
SECOND = """
from sluice_lambda import on_prefix

@on_prefix("mid/")
def second(event, context):
    context.put("out/" + event.key, bytes(event.value))
"""


def install_stages(cluster: Cluster, broken: Path) -> None:
    install_lambda(cluster, "first", FIRST, isolation="inprocess", config={"broken": str(broken)}, load_timeout_ms=30000, deadline_ms=60000)
    install_lambda(cluster, "second", SECOND, load_timeout_ms=30000)


def replay(cluster: Cluster, parked: int) -> None:
    cluster.cli("lambda", "replay", "first")
    wait_status(cluster, "first", lambda now: now["parked"] == parked and not any(each["replaying"] for each in now["parked_events"]))


def results(cluster: Cluster, key: str, count: int) -> list[bytes]:
    """The current result of each stage, once the last has so many versions."""
    cluster.wait_for(lambda: cluster.http().get(f"out/mid/in/{key}", f"?version={count}").status == 200, PATIENCE_S, "results are missing")
    return [cluster.http().get(f"{stage}/in/{key}").body for stage in ("mid", "out/mid")]


def check_replay_after_restore(cluster: Cluster, folder: Path, fails_again: bool, *options: str) -> None:
    """The parked event of `a` has a successor. That of `b` has none, but came before its predecessor's result."""
    broken, gate = folder / "broken", folder / "broken.gate"
    broken.touch()
    gate.touch()
    install_stages(cluster, broken)
    for key, body in ("b", b"older"), ("b", b"parks"), ("a", b"parks"):
        put(cluster, f"in/{key}", body)
    gate.unlink()
    wait_status(cluster, "first", lambda now: now["parked"] == 2)
    put(cluster, "in/a", b"newer")
    assert results(cluster, "a", 1) + results(cluster, "b", 1) == [b"newer"] * 2 + [b"older"] * 2
    if fails_again:
        replay(cluster, 2)
    cluster.cli("backup", "--history", *options, folder / "backup")
    broken.unlink()
    with Empty(nodes=1) as restored:
        restored.cli("restore", folder / "backup")
        replay(restored, 0)
        assert results(restored, "a", 2) + results(restored, "b", 2) == [b"newer"] * 2 + [b"parks"] * 2


def test_a_replay_displaces_only_the_restored_results_of_older_events(tmp_path: Path, backup_kind: tuple[str, ...]) -> None:
    with Cluster(nodes=1) as cluster:
        check_replay_after_restore(cluster, tmp_path, True, *backup_kind)


@pytest.mark.long
def test_that_holds_for_a_backup_of_level_6(tmp_path: Path, released_6: Path) -> None:
    with Released(released_6) as cluster:
        check_replay_after_restore(cluster, tmp_path, fails_again=False)


@pytest.mark.long
@pytest.mark.parametrize("writer", WRITERS)
def test_retention_waits_for_the_joins_and_windows_that_wait_for_sources(request: pytest.FixtureRequest, tmp_path: Path, writer: str) -> None:
    """The backup is older than the retention and the backlog age."""
    short = {"retention": {"age": "1s"}, "backlog": {"age": "1s"}}
    with Cluster(nodes=1).use(writer_build(request, writer)) as cluster:
        farm = Farm(cluster, tmp_path, weights={"lateness": "1h", "sources": ["{name}/bridge"], **short},
                    raw={"lateness": "1h", "sources": ["{name}/slow"], **short}, cams=short)
        join, window = farm.join(), farm.window("raw/scale", "totals/scale")
        times = [farm.cow(cow, scale="weights/scale") for cow in (1, 2, 3)]
        for amount in 1, 2, 4:
            farm.write("raw/scale", amount, times[0])
        farm.awaited(join, "a source")
        wait_idle(cluster, window, 3)
        cluster.cli("backup", "--history", tmp_path / "backup")
    with Empty(nodes=1, sluiced_options=SHORT_HISTORY) as cluster:
        told = cluster.cli("restore", tmp_path / "backup").stderr
        assert ("start those right after this restore" in told) == (writer != "image") and "perhaps" not in told, told
        farm.cluster, farm.client = cluster, cluster.http()

        def is_removed(key: str) -> bool:
            return bool(farm.client.get(f"{farm.name}/{key}", "?version=1").status == 410)

        for source in "bridge", "slow":
            cluster.nodes[1].kill()
            cluster.nodes[1].start()
            cluster.wait_ready()
            time.sleep(6)  # longer than a lambda holds retention back without a reason
            farm.report(source, times[-1] + S // 10)
            farm.expect([1, 2, 3])
        assert json.loads(value(cluster, f"{farm.name}/totals/scale")) == 7
        cluster.wait_for(lambda: all(map(is_removed, ("raw/scale", "weights/scale", "cams/gate"))), PATIENCE_S, "retention does not start")


LATEST = """
import os, time
from sluice_lambda import config, on_prefix

broken = config()["broken"]

@on_prefix("in/")
def latest(event, context):
    while os.path.exists(broken + ".gate"):
        time.sleep(0.01)
    held = bytes(event.value) == b"parks" or event.key == "in/b/1" and event.version == 2
    assert not held or not os.path.exists(broken)
    context.put("mid/" + event.key.split("/")[1], bytes(event.value), labels={"from": event.key})
"""
PAST = 1_700_000_000 * S


def shown(cluster: Cluster, key: str, count: int) -> list[tuple[bytes, dict[str, str]]]:
    """The current result of each stage with its labels, once the last has so many versions."""
    cluster.wait_for(lambda: cluster.http().get(f"out/mid/{key}", f"?version={count}").status == 200, PATIENCE_S, "results are missing")
    with sluice.Client(cluster.url) as client:
        found = [client.get(f"{stage}/{key}") for stage in ("mid", "out/mid")]
    return [(bytes(each.value), {name: text for name, text in each.labels.items() if name != "sluice/restated"}) for each in found]


def disable(cluster: Cluster, name: str) -> None:
    cluster.cli("lambda", "disable", name)
    wait_status(cluster, name, lambda now: not now["cursors"])


@pytest.mark.parametrize("options", [("--no-history",), pytest.param((AS_COPY,), marks=pytest.mark.long), ()], ids=["cut", "history", "image"])
def test_restored_results_keep_their_origins_also_through_a_second_backup(tmp_path: Path, options: tuple[str, ...]) -> None:
    """No result has an event time. After the restores, `a` gets a replay, `b` a backdated row, and `c` an import."""
    broken, gate = tmp_path / "broken", tmp_path / "broken.gate"
    broken.touch()
    gate.touch()
    with Cluster(nodes=1) as cluster, sluice.Client(cluster.url) as client:
        install_lambda(cluster, "first", LATEST, isolation="inprocess", config={"broken": str(broken)}, load_timeout_ms=30000, deadline_ms=60000)
        install_lambda(cluster, "second", SECOND, load_timeout_ms=30000)
        put(cluster, "in/a/1", b"parks")
        put(cluster, "in/a/2", b"newer")
        gate.unlink()
        wait_status(cluster, "first", lambda now: now["parked"] == 1)
        cluster.cli("lambda", "set", "first", "--retry-ms", 600_000)
        gate.touch()
        put(cluster, "in/b/1", b"newer")
        client.put_many([("in/b/1", b"older", PAST), ("in/c/1", b"older", PAST)])
        gate.unlink()
        for key in "abc":
            shown(cluster, key, 1)
        disable(cluster, "first")
        cluster.cli("backup", *options, tmp_path / "backup")
    broken.unlink()
    with Empty(nodes=1) as between:
        between.cli("restore", tmp_path / "backup")
        between.cli("backup", *options, tmp_path / "again")
    with Empty(nodes=1) as restored, sluice.Client(restored.url) as client:
        restored.cli("restore", tmp_path / "again")
        restored.cli("lambda", "enable", "first")
        replay(restored, 0)
        if options:  # a copy of versions lacks the row that was waiting
            client.put_many([("in/b/1", b"older", PAST + 1)])
        client.put_many([("in/c/2", b"newer", PAST + S)])
        assert {key: shown(restored, key, 2) for key in "abc"} == {
            key: [(b"newer", {"from": f"in/{key}/{source}"}), (b"newer", {})] for key, source in zip("abc", "212", strict=True)}


def test_results_keep_their_origins_in_a_restore_to_a_time_within_a_backup(tmp_path: Path) -> None:
    """No result has an event time, and each is replaced after that time. Then `a` gets a replay, and `c` an import."""
    broken, gate = tmp_path / "broken", tmp_path / "broken.gate"
    broken.touch()
    with Cluster(nodes=1) as cluster, sluice.Client(cluster.url) as client:
        install_lambda(cluster, "first", LATEST, isolation="inprocess", config={"broken": str(broken)}, load_timeout_ms=30000, deadline_ms=60000, retry_ms=2000)
        install_lambda(cluster, "second", SECOND, load_timeout_ms=30000)
        gate.touch()
        put(cluster, "in/a/1", b"parks")
        put(cluster, "in/a/2", b"newer")
        client.put_many([("in/c/1", b"older", PAST)])
        gate.unlink()
        wait_status(cluster, "first", lambda now: now["parked"] == 1)
        for key in "ac":
            shown(cluster, key, 1)
        moment = client.put("moment", b"").time_ns
        for key in "ac":
            put(cluster, f"in/{key}/3", b"mistake")
            shown(cluster, key, 2)
        cluster.cli("backup", "--history", tmp_path / "backup")
    broken.unlink()
    with Empty(nodes=1) as restored, sluice.Client(restored.url) as client:
        restored.cli("restore", "--at", moment, tmp_path / "backup")
        assert restored.http().call("GET", "/v1/lambdas/first").json["parked"] == 1
        replay(restored, 0)
        client.put_many([("in/c/2", b"newer", PAST + S)])
        assert {key: shown(restored, key, 2) for key in "ac"} == {key: [(b"newer", {"from": f"in/{key}/2"}), (b"newer", {})] for key in "ac"}


FULL = """
import os
from sluice_lambda import config, on_prefix

settings = config()

@on_prefix("in/")
def full(event, context):
    assert bytes(event.value) != b"parks" or not os.path.exists(settings["broken"])
    context.put("out/" + event.key.split("/")[1], bytes(event.value), labels=settings["labels"] if event.key.endswith("/full") else {})
"""


@pytest.mark.parametrize(("labels", "options"), [({f"n{n}": "" for n in range(32)}, ("--no-history",)), ({"n": "x" * 1021}, (AS_COPY,))], ids=["count", "bytes"])
def test_a_result_with_full_labels_keeps_its_origin(tmp_path: Path, labels: dict[str, str], options: tuple[str, ...]) -> None:
    """Both results were committed after the events that follow the restore: `a` gets an older one, and `c` a newer one."""
    broken = tmp_path / "broken"
    broken.touch()
    with Cluster(nodes=1) as cluster, sluice.Client(cluster.url) as client:
        install_lambda(cluster, "first", FULL, isolation="inprocess", config={"broken": str(broken), "labels": labels}, load_timeout_ms=30000, retry_ms=2000)
        put(cluster, "in/a/1", b"parks")
        put(cluster, "in/a/full", b"newer")
        client.put_many([("in/c/full", b"older", PAST)])
        wait_status(cluster, "first", lambda now: now["parked"] == 1 and now.get("outputs"))
        assert [value(cluster, f"out/{key}") for key in "ac"] == [b"newer", b"older"]
        cluster.cli("backup", *options, tmp_path / "backup")
    broken.unlink()
    with Empty(nodes=1) as restored, sluice.Client(restored.url) as client:
        restored.cli("restore", tmp_path / "backup")
        assert [client.get(f"out/{key}").labels for key in "ac"] == [labels] * 2
        replay(restored, 0)
        client.put_many([("in/c/2", b"newer", PAST + S)])
        for key in "ac":
            restored.wait_for(lambda key=key: restored.http().get(f"out/{key}", "?version=2").status == 200, PATIENCE_S, "results are missing")
        assert [value(restored, f"out/{key}") for key in "ac"] == [b"newer"] * 2
