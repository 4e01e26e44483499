"""The results of imports, backfills, replays and corrections keep to their events."""

import json
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import sluice
from delivery_kit import pool, status, upload, wait_idle, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S

HOUR = 3600 * 10**9
PAST = 1_700_000_000 * 10**9 // HOUR * HOUR
# NAME/in/KEY -> NAME/out/KEY -> NAME/copy/KEY
SOURCE = """
from sluice_lambda import config, on_prefix

OPTIONS = config()

@on_prefix("NAME/in/")
def scale(event, context):
    if event.deleted:
        return
    if event.decode() == OPTIONS.get("fails"):
        raise RuntimeError("not now")
    key = OPTIONS.get("key") or event.key.replace("/in/", "/out/")
    context.put(key, event.decode() * OPTIONS.get("factor", 1), event_time=event.object_time_ns if OPTIONS.get("timed", True) else None)

@on_prefix("NAME/out/")
def copy(event, context):
    context.put(event.key.replace("/out/", "/copy/"), event.decode(), event_time=event.object_time_ns)
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def client(cluster: Cluster) -> sluice.Client:
    return sluice.Client(cluster.url)


def install(cluster: Cluster, folder: Path, name: str, *options: str, **config: Any) -> None:
    upload(cluster, folder, f"{name}.py", SOURCE.replace("NAME", name), "--load-timeout-ms", "60000", "--config", json.dumps(config), *options)


def readings(client: sluice.Client, key: str) -> list[int]:
    return [each.decode() for each in client.history(key, clock="event", values=True)]


def in_commit_order(client: sluice.Client, key: str) -> list[tuple[int, bool]]:
    """Each value, and whether it became current."""
    versions = sorted(client.history(key, values=True), key=lambda each: each.version)
    return [(each.decode(), "sluice/backdated" not in each.labels) for each in versions]


@pytest.mark.parametrize("timed", [True, False])
def test_an_import_leaves_the_current_result_of_every_stage(cluster: Cluster, client: sluice.Client, tmp_path: Path, timed: bool) -> None:
    name = f"import-{timed}".lower()
    install(cluster, tmp_path, name, timed=timed)
    client.put(f"{name}/in/a", 9)
    wait_idle(cluster, name, 2)
    client.put_many((f"{name}/in/{key}", n, PAST + n) for key in "ab" for n in (1, 2))
    wait_idle(cluster, name, 10)
    for stage in "out", "copy":
        assert in_commit_order(client, f"{name}/{stage}/a") == [(9, True), (1, False), (2, False)]
        assert readings(client, f"{name}/{stage}/a") == [1, 2, 9]
        assert client.get(f"{name}/{stage}/b").decode() == 2


@pytest.mark.parametrize("options", [(), ("--to", "now"), ("--to", "now", "--batch", "2")], ids=["in-order", "beside", "batches"])
def test_a_backfill_changes_the_current_result_only_with_the_newest_event(cluster: Cluster, client: sluice.Client, tmp_path: Path,
                                                                         options: tuple[str, ...]) -> None:
    name = f"again-{len(options)}"
    install(cluster, tmp_path, name)
    for n in 1, 2, 3:
        client.put(f"{name}/in/a", n, event_time=PAST + n)
    wait_idle(cluster, name, 6)
    install(cluster, tmp_path, name, "--from", "0", *options, factor=10)
    assert in_commit_order(client, f"{name}/out/a")[3:] == [(10, False), (20, False), (30, True)]


def test_a_replay_leaves_a_newer_result(cluster: Cluster, client: sluice.Client, tmp_path: Path) -> None:
    install(cluster, tmp_path, "replay", fails=1)
    for n in 1, 2:
        client.put("replay/in/a", n)
    wait_status(cluster, "replay", lambda now: now["parked"] == 1 and now["effects"] == 2)
    client.configure_lambda("replay", {})
    client.control_lambda("replay", "replay")
    cluster.wait_for(lambda: len(readings(client, "replay/copy/a")) == 2, PATIENCE_S, "no replay")
    assert in_commit_order(client, "replay/copy/a") == [(2, True), (1, False)]


def test_corrections_reach_results_and_backfills(cluster: Cluster, client: sluice.Client, tmp_path: Path) -> None:
    pool(cluster, "fix", lateness="1s")
    install(cluster, tmp_path, "fix")
    client.put_many([("fix/in/a", n, PAST + n) for n in (1, 2, 3, 4)], backfill=True)
    client.put_many([("fix/in/a", 20, PAST + 2), ("fix/in/a", 40, PAST + 4)], backfill=True, replace=True)
    wait_idle(cluster, "fix", 12)
    for stage in "out", "copy":  # none of them is late
        assert (readings(client, f"fix/{stage}/a"), client.get(f"fix/{stage}/a").decode()) == ([1, 20, 3, 40], 40)
    client.withdraw("fix/in/a", PAST + 1, PAST + 1, backfill=True)
    install(cluster, tmp_path, "fix", "--from", "0", key="fresh/a")
    assert sorted(readings(client, "fresh/a")) == [3, 20, 40]
    assert status(cluster, "fix")["refused"] == 0


def test_a_new_row_of_a_replacing_import_supersedes_no_result(cluster: Cluster, client: sluice.Client, tmp_path: Path) -> None:
    install(cluster, tmp_path, "shared", key="shared/sum")
    for value, key in enumerate("ab"):
        client.put(f"shared/in/{key}", 9, event_time=time.time_ns())
        client.put_many([(f"shared/in/{key}", value, PAST)], replace=True)
        wait_idle(cluster, "shared", 2 * value + 2)
    assert readings(client, "shared/sum") == [0, 1, 9, 9]


@pytest.mark.parametrize("backfill", [False, True], ids=["import", "first-backfill"])
def test_rows_of_new_keys_leave_a_shared_result_current(cluster: Cluster, client: sluice.Client, tmp_path: Path, backfill: bool) -> None:
    name = f"first-{backfill}".lower()
    rows = [(f"{name}/in/{key}", n, PAST + n) for key, first in (("a", 0), ("b", 1)) for n in range(first, 200 - 100 * first, 2)]
    if not backfill:
        install(cluster, tmp_path, name, key=f"{name}/out/all")
    client.put_many(rows[:100])
    client.put_many(rows[100:])
    if backfill:
        install(cluster, tmp_path, name, "--from", "0", key=f"{name}/out/all")
    wait_idle(cluster, name, 2 * len(rows))
    for stage in "out", "copy":
        current = [value for value, is_current in in_commit_order(client, f"{name}/{stage}/all") if is_current]
        assert current == sorted(current) and current[-1] == 198
        assert readings(client, f"{name}/{stage}/all") == sorted(value for _, value, _ in rows)


TOTAL = """
from sluice_lambda import on_prefix

@on_prefix("NAME/in/")
def add(event, context):
    EXTRA
    context.put("NAME/total", total)
"""


@pytest.mark.parametrize("name, extra", [
    ("by-state", 'total = int(context.state.get("n", b"0")) + event.decode(); context.state.put("n", str(total))'),
    ("by-read", 'last = context.get("NAME/total"); total = (last.decode() if last else 0) + event.decode()'),
], ids=["state", "read"])
def test_a_running_total_counts_the_rows_of_new_keys(cluster: Cluster, client: sluice.Client, tmp_path: Path, name: str, extra: str) -> None:
    upload(cluster, tmp_path, f"{name}.py", TOTAL.replace("EXTRA", extra).replace("NAME", name), "--load-timeout-ms", "60000")
    for count, key in enumerate("abc", 1):
        client.put_many([(f"{name}/in/{key}", count, PAST - count)])
        wait_idle(cluster, name, count)
    assert client.get(f"{name}/total").decode() == 6
    client.put(f"{name}/in/a", 10, event_time=PAST - HOUR)
    wait_idle(cluster, name, 4)
    assert client.get(f"{name}/total").decode() == 16


@pytest.mark.long
def test_a_window_over_the_rows_of_a_new_key_leaves_a_shared_result_current(cluster: Cluster, client: sluice.Client, tmp_path: Path) -> None:
    pool(cluster, "windowed", lateness="100ms")
    upload(cluster, tmp_path, "windowed.py", """
from sluice_lambda import on_window

@on_window("windowed/", size=0.1)
def total(window, context):
    context.put("window-total", sum(each.decode() for each in window.versions()), event_time=window.end_ns - 1)
""", "--load-timeout-ms", "60000")
    client.put("windowed/live", 1)
    cluster.wait_for(lambda: cluster.http().get("window-total").status == 200, PATIENCE_S, "no live total")
    client.put_many([("windowed/old", 2, PAST)], backfill=True)
    cluster.wait_for(lambda: readings(client, "window-total") == [2, 1], PATIENCE_S, "no old total")
    assert client.get("window-total").decode() == 1


VARIABLES = """
from sluice_lambda import on_prefix

total = 0

@on_prefix("NAME/in/")
def add(event, context):
    global total
    total += event.decode()
    context.put("NAME/total", total, event_time=event.object_time_ns)
"""


@pytest.mark.parametrize("backfills", [0, 1, 2], ids=["import", "first-backfill", "second-backfill"])
def test_a_total_in_variables_counts_every_row(cluster: Cluster, client: sluice.Client, tmp_path: Path, backfills: int) -> None:
    name = f"variables-{backfills}"
    command = (f"{name}.py", VARIABLES.replace("NAME", name), "--load-timeout-ms", "60000", "--processes", "1", "--order", "shard")
    pool(cluster, name, shards=1)
    if backfills == 0:
        upload(cluster, tmp_path, *command)
    for count, key in enumerate("abc", 1):
        client.put_many([(f"{name}/in/{key}", count, PAST - count)])
    for _ in range(backfills):
        upload(cluster, tmp_path, *command, "--from", "0")
    wait_idle(cluster, name, 3)
    assert client.get(f"{name}/total").decode() == 6


def test_a_new_lambda_s_backfill_leaves_the_result_of_its_predecessor(cluster: Cluster, client: sluice.Client, tmp_path: Path) -> None:
    install(cluster, tmp_path, "anew")
    for n in 1, 2, 3:
        client.put("anew/in/a", n, event_time=PAST + n)
    wait_idle(cluster, "anew", 6)
    cluster.cli("lambda", "rm", "anew")
    upload(cluster, tmp_path, "anew.py", SOURCE.replace("NAME", "anew").split('@on_prefix("anew/out/")')[0], "--config", '{"factor": 10}', "--from", "0")
    assert in_commit_order(client, "anew/out/a")[3:] == [(10, False), (20, False), (30, True)]
