"""The readings that a release has stored as late count after an upgrade or a restore."""

import json
import pathlib
import signal
import time
import types

import pytest
import sluice
from harness import Cluster, Empty
from lambda_upload import install_lambda, lambda_status
from mixed import Released, held, upgrade
from released_data import ok
from sluice_cli import AS_COPY
from waiting import wait_for

SECOND = 10**9
T0 = 1_700_002_800 * SECOND
LATE = {"farm/a": [3, 1, 2], "farm/b": [7]}  # seconds after T0, and values

pytestmark = pytest.mark.filterwarnings("ignore::sluice.InputWarning")


def at(second: int) -> int:
    return T0 + second * SECOND


def put(cluster: Cluster, key: str, value: int, event_time: int) -> dict:
    return ok(cluster.http().put(key, str(value), Content_Type="application/json", Sluice_Object_Time=str(event_time))).json


def record(cluster: Cluster, imports: bool = True) -> int:
    """farm/a has 0 and 4 on time, and its 2 is imported again in another spelling. Returns a commit timestamp after all that."""
    http = cluster.http()
    ok(http.call("PUT", "/v1/pools/farm", json.dumps({"shards": 1}), Content_Type="application/json"))
    for second in 0, 4:
        put(cluster, "farm/a", second, at(second))
    policy = json.dumps({"shards": 1, "lateness": 3600 * SECOND})
    if http.call("PATCH", "/v1/pools/farm", policy, Content_Type="application/json").status == 405:  # the first releases
        ok(http.call("PUT", "/v1/pools/farm", policy, Content_Type="application/json"))
    wait_for(lambda: put(cluster, "farm/probe", 0, T0).get("late"), what="the lateness does not apply")
    assert all(put(cluster, key, second, at(second))["late"] for key, seconds in LATE.items() for second in seconds)
    if imports:
        row = {"key": "farm/a", "object_time": f"{at(2)}ns", "data": "Mi4w", "content_type": "application/json"}
        ok(http.call("POST", "/v1/bulk?backfill=true", json.dumps(row) + "\n", Content_Type="application/x-ndjson"))
    assert put(cluster, "farm/a", 5, at(5))["late"]
    return int(put(cluster, "farm/now", 0, time.time_ns())["time_ns"])


def values(client: sluice.Client, key: str, **query: object) -> list[int]:
    """In event-time order. Small pages in the other direction must agree."""
    def pages(**more: object) -> list[int]:
        found, cursor = [], None
        while True:
            page = client.request("GET", f"/v1/history/{key}", query={"clock": "object", "cursor": cursor, **query, **more})
            found += [(int(each["object_time_ns"]) - T0) // SECOND for each in page["versions"]]
            if not (cursor := page.get("cursor")):
                return found

    found = pages()
    assert pages(order="desc", limit=1) == found[::-1]
    return found


def total(client: sluice.Client, key: str, **query: object) -> tuple[int, float]:
    page = client.request("GET", f"/v1/aggregates/{key}", query={"step": "1d", "clock": "event", **query})
    steps = [step for series in page["series"] for step in series["steps"]]
    return sum(step["count"] for step in steps), sum(step["sum"] for step in steps)


def check_counted(client: sluice.Client, before: int) -> None:
    wait_for(lambda: values(client, "farm/b") == [7], what="the late readings do not count")
    assert (values(client, "farm/a"), total(client, "farm/a")) == ([0, 1, 2, 3, 4, 5], (6, 15))
    assert [client.get("farm/a", event_time=at(second) + 1).decode() for second in range(6)] == list(range(6))
    assert (client.get("farm/a").decode(), total(client, "farm/a", clock="commit")) == (5, (6, 15))
    assert values(client, "farm/b", known=before) == [] and total(client, "farm/b", at=before) == (0, 0)


def test_they_count_from_the_upgrade_on(release: types.SimpleNamespace) -> None:
    imports = release.level >= 5
    with Released(release.build) as cluster:
        before = record(cluster, imports)
        upgrade(cluster)
        with sluice.Client(cluster.url, timeout=60) as client:
            for _ in range(2):
                check_counted(client, before)
                assert values(client, "farm/a", known=before) == ([0, 2, 4] if imports else [0, 4])
                assert sorted(json.loads(line)["value"] for line in cluster.cli("export", "farm/a", "--json").stdout.splitlines()) == list(range(6))
                upgrade(cluster, signal.SIGKILL)


def test_they_count_after_the_restore_of_a_released_backup(release: types.SimpleNamespace, tmp_path: pathlib.Path) -> None:
    with Released(release.build) as source:
        before = record(source, release.level >= 5)
        source.cli("backup", "--history", tmp_path)
    with Empty(nodes=1) as target, sluice.Client(target.url, timeout=60) as client:
        target.cli("restore", tmp_path)
        check_counted(client, before)


def test_the_upgrade_runs_no_lambda_again(released_7: pathlib.Path) -> None:
    with Released(released_7) as cluster:
        install_lambda(cluster, "copy", """
from sluice_lambda import on_prefix

@on_prefix("farm/")
def copy(event, context):
    context.put("seen/" + event.key, event.version)
""", "py")
        before = record(cluster)
        wait_for(lambda: cluster.http().get("seen/farm/now").status == 200, what="the lambda does not run")
        upgrade(cluster)
        with sluice.Client(cluster.url, timeout=60) as client:
            check_counted(client, before)
            client.put("farm/last", 0)
            wait_for(lambda: cluster.http().get("seen/farm/last").status == 200, what="the lambda does not run after the upgrade")
            assert [each.decode() for each in client.history("seen/farm/a")] == list(range(1, 8))
            assert lambda_status(cluster, "copy")["failures"] == 0


@pytest.mark.parametrize("kind", [(), (AS_COPY, "--history")], ids=["image", "copy"])
def test_they_count_after_a_backup_of_the_upgraded_store(kind: tuple[str, ...], tmp_path: pathlib.Path) -> None:
    with held(Empty(nodes=1)) as source, Empty(nodes=1) as target:
        before = record(source)
        upgrade(source)
        with sluice.Client(source.url, timeout=60) as client:
            check_counted(client, before)
            client.put_many([("farm/b", 6, at(6))])  # restates the late value
            tied = client.put("farm/a", 10, event_time=at(1)).time_ns
            client.put("farm/a", 6, event_time=at(6))
            past = [(total(client, "farm/a", at=each), values(client, "farm/a", known=each)) for each in (before, tied - 1, tied)]
        source.cli("backup", *kind, tmp_path)
        target.cli("restore", tmp_path)
        with sluice.Client(target.url, timeout=60) as client:
            assert (total(client, "farm/a"), total(client, "farm/b")) == ((8, 31), (2, 13))
            assert [(total(client, "farm/a", at=each), values(client, "farm/a", known=each)) for each in (before, tied - 1, tied)] == past


def test_a_copy_without_history_has_the_last_reading_even_if_it_was_late(tmp_path: pathlib.Path) -> None:
    with held(Empty(nodes=1)) as source, Empty(nodes=1) as target:
        record(source)
        for key, seconds in {"farm/falling": [7, 2, 3], "farm/rising": [2, 7], "farm/overtaken": [7, 2, 3]}.items():
            assert all(put(source, key, second, at(second))["late"] for second in seconds)
        upgrade(source)
        with sluice.Client(source.url, timeout=60) as client:
            wait_for(lambda: values(client, "farm/b") == [7], what="the late readings do not count")
        put(source, "farm/overtaken", 5, at(5))
        source.cli("backup", "--no-history", tmp_path)
        target.cli("restore", tmp_path)
        for key in "farm/a", "farm/b", "farm/falling", "farm/rising", "farm/overtaken":
            for second in range(9):
                expected, found = (each.http().get(key, f"?clock=event&at={at(second)}") for each in (source, target))
                assert (found.status == 410 and second < 7) or (found.status, found.status == 200 and found.body) == (expected.status, expected.status == 200 and expected.body), (key, second)
            assert target.http().get(key).body == source.http().get(key).body


def test_imports_corrections_and_withdrawals_treat_them_like_other_readings() -> None:
    with held(Empty(nodes=1)) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        before = record(cluster)
        upgrade(cluster)
        check_counted(client, before)
        for rows in [("farm/b", 7, at(7))], [("farm/a", second, at(second)) for second in range(6)]:
            assert client.put_many(rows).stored == 0
        client.put("farm/a", 10, event_time=at(1))
        assert total(client, "farm/a") == (7, 25)
        client.put_many([("farm/a", 30, at(3))], replace=True, backfill=True)
        assert total(client, "farm/a") == (7, 52)
        client.put("farm/a", 8, event_time=at(8))
        assert client.withdraw("farm/a", at(6), backfill=True) == 1
        assert (client.get("farm/a").decode(), total(client, "farm/a"), total(client, "farm/a", clock="commit")[0]) == (5, (7, 52), 7)
        assert client.withdraw("farm/a", at(1), at(5), backfill=True) == 6
        assert (client.get("farm/a").decode(), values(client, "farm/a")) == (0, [0])
