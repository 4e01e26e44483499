"""Backfills that replace results."""

import json
import re
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import sluice
from delivery_kit import kill_leader, pool, status, upload, wait_idle, wait_status
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S

SECOND = 10**9
PAST = 1_700_000_000 * SECOND
HEAD = "import time\nfrom sluice_lambda import config, on_prefix, on_window\nOPTIONS = config()\n"
SOURCES = {
    "calibrate": """
@on_prefix("SITE/raw/")
def calibrate(event, context):
    if not event.deleted:
        context.put("SITE/weights/scale", event.decode() * 2, event_time=event.object_time_ns)
""",
    "detect": """
@on_prefix("SITE/cams/")
def detect(event, context):
    time.sleep(OPTIONS.get("pause", 0))
    assert event.deleted or event.decode() != OPTIONS.get("fails")
    if OPTIONS.get("counts"):
        context.state.put("seen", b"1")
    if not event.deleted and event.decode() % OPTIONS.get("every", 1) == 0:
        timed = OPTIONS.get("timed", True)
        context.put("SITE/people/gate", event.decode() * OPTIONS.get("factor", 1), event_time=event.object_time_ns if timed else None)
""",
    "pair": """
@on_prefix("SITE/people/")
def pair(event, context):
    if not event.deleted:
        weight = context.get("SITE/weights/scale", event_time=event.object_time_ns)
        context.put("SITE/pairs/gate", event.decode() + (weight.decode() if weight else 0), event_time=event.object_time_ns)
""",
    "total": """
@on_window("SITE/pairs/", size=10)
def total(window, context):
    context.put("SITE/totals/gate", sum(each.decode() for each in window.versions()), event_time=window.start_ns)
""",
}


class Site:
    """The keys below one prefix, and the lambdas PREFIX-STAGE."""

    def __init__(self, cluster: Cluster, folder: Path, name: str) -> None:
        self.cluster, self.folder, self.name, self.client = cluster, folder, name, sluice.Client(cluster.url)

    def install(self, stage: str, *options: str, **config: Any) -> Any:
        source = HEAD + SOURCES[stage].replace("SITE", self.name)
        return upload(self.cluster, self.folder, f"{self.name}-{stage}.py", source, "--load-timeout-ms", "60000", "--config", json.dumps(config), *options)

    def set(self, stage: str, *options: str, code: int = 0, **config: Any) -> Any:
        changed = ("--config", json.dumps(config)) if config else ()
        return self.cluster.cli("lambda", "set", f"{self.name}-{stage}", *options, *changed, status=code)

    def load(self, key: str, values: dict[int, int], **options: bool) -> Any:
        return self.client.put_many([(f"{self.name}/{key}", value, PAST + second * SECOND) for second, value in values.items()], **options)

    def read(self, key: str) -> list[tuple[int, int]]:
        versions = self.client.history(f"{self.name}/{key}", clock="event", values=True)
        return [((each.object_time_ns - PAST) // SECOND, each.decode()) for each in versions if not each.deleted]

    def await_outputs(self, *stages: str) -> None:
        for stage in stages:
            wait_status(self.cluster, f"{self.name}-{stage}", lambda now: now.get("outputs") and now["queued"] == 0)

    def check(self, raw: dict[int, int], people: dict[int, int], *, follows: bool = False) -> None:
        pairs = {second: count + 2 * raw.get(max((each for each in raw if each <= second), default=-1), 0) for second, count in people.items()}
        totals = {start: sum(value for second, value in pairs.items() if second // 10 * 10 == start) for start in {each // 10 * 10 for each in pairs}}
        expected = {"weights/scale": {second: 2 * value for second, value in raw.items()}, "people/gate": people, "pairs/gate": pairs, "totals/gate": totals}
        if follows:
            self.cluster.wait_for(lambda: all(self.read(key) == sorted(values.items()) for key, values in expected.items()), PATIENCE_S, "results do not follow")
        for key, values in expected.items():
            assert self.read(key) == sorted(values.items()), key
            assert self.client.get(f"{self.name}/{key}").decode() == values[max(values)], key


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500, "--lambda-caps", "network=yes")) as running:
        yield running


@pytest.fixture
def site(cluster: Cluster, tmp_path: Path, request: pytest.FixtureRequest) -> Site:
    return Site(cluster, tmp_path, f"s{request.node.function.__code__.co_firstlineno}")


def detector(site: Site, frames: dict[int, int], **config: Any) -> None:
    site.install("detect", **config)
    site.load("cams/gate", frames)
    site.await_outputs("detect")
    wait_idle(site.cluster, f"{site.name}-detect", len(frames))


def pipeline(site: Site, raw: dict[int, int], frames: dict[int, int]) -> None:
    pool(site.cluster, site.name, lateness="1s")
    site.install("calibrate")
    site.install("detect")
    site.install("pair", "--wait-for", f"{site.name}/weights/")
    site.install("total")
    site.load("raw/scale", raw, backfill=True)
    site.load("cams/gate", frames, backfill=True)
    site.await_outputs("calibrate", "detect", "pair")
    site.set("total", "--from", "0", "--replace")
    site.await_outputs("total")


def test_a_join_is_refused_while_a_disabled_stage_owes_it_results(site: Site) -> None:
    frames = {n: n for n in (1, 5, 9)}
    pipeline(site, {0: 100}, frames)
    site.cluster.cli("lambda", "disable", f"{site.name}-calibrate")
    site.load("raw/scale", {4: 400}, backfill=True)
    assert f"earlier stage {site.name}-calibrate is disabled" in site.set("pair", "--from", "0", "--replace", code=1).stderr
    site.cluster.cli("lambda", "enable", f"{site.name}-calibrate")
    site.check({0: 100, 4: 400}, frames, follows=True)


@pytest.mark.parametrize("timed", [True, False])
def test_a_run_that_fails_leaves_the_current_value(site: Site, timed: bool) -> None:
    site.name += str(timed)
    site.install("detect")
    for number in 1, 3:
        site.client.put(f"{site.name}/cams/gate", number, event_time=PAST + number * SECOND if timed else None)
    site.await_outputs("detect")
    wait_idle(site.cluster, f"{site.name}-detect", 2)
    site.set("detect", "--from", "0", "--replace", timed=False, every=2, fails=3)
    assert len(status(site.cluster, f"{site.name}-detect")["parked_events"]) == 1
    assert [value for _, value in site.read("people/gate")] == [3] == [site.client.get(f"{site.name}/people/gate").decode()]
    site.set("detect", "--from", "0", "--replace", timed=False, every=2, fails=1)
    assert site.read("people/gate") == []


def test_a_stage_with_network_gets_recomputed_results_only_if_it_asks(site: Site) -> None:
    site.install("pair", "--network")
    detector(site, {1: 1, 2: 2})
    site.await_outputs("pair")
    wait_idle(site.cluster, f"{site.name}-pair", 2)
    site.set("detect", "--from", "0", "--replace", factor=10)
    wait_status(site.cluster, f"{site.name}-pair", lambda now: now["counters"].get("withheld_revisions") == 2)
    assert site.read("pairs/gate") == [(1, 1), (2, 2)]
    site.set("pair", "--from", "0", "--replace")
    assert site.read("pairs/gate") == [(1, 10), (2, 20)]


def test_it_supersedes_the_range_also_where_the_new_run_writes_nothing(site: Site) -> None:
    detector(site, {n: n for n in range(1, 9)})
    key = f"{site.name}/people/gate"
    site.client.put_many([(key, 100, PAST + 4 * SECOND + 1)])  # a client's reading among the results
    before = site.client.list(key).at_ns
    site.set("detect", "--from", f"{PAST + 3 * SECOND}", "--to", f"{PAST + 6 * SECOND}", "--replace", factor=10, every=2)
    assert site.read("people/gate") == [(1, 1), (2, 2), (4, 40), (4, 100), (6, 60), (7, 7), (8, 8)]
    assert site.client.get(key).decode() == 8
    assert sorted(each.decode() for each in site.client.history(key, end=before, values=True)) == [*range(1, 9), 100]

    site.set("detect", "--from", "0", "--replace", factor=100, every=3)
    assert (site.read("people/gate"), site.client.get(key).decode()) == ([(3, 300), (4, 100), (6, 600)], 600)
    assert "--replace" in site.set("detect", "--from", "0", "--to", "now").stderr


@pytest.mark.deep
def test_results_without_an_event_time_and_of_equal_times_are_replaced_once(site: Site) -> None:
    site.install("detect", timed=False)
    for n in range(1, 4):
        for camera in "ab":
            site.client.put(f"{site.name}/cams/{camera}", n, event_time=PAST + n * SECOND)
    site.await_outputs("detect")
    for factor in 10, 100:
        site.set("detect", "--from", "0", "--replace", factor=factor, timed=False)
        assert site.read("people/gate") == [(n, n * factor) for n in (1, 1, 2, 2, 3, 3)]


def test_it_is_refused_with_a_reason_before_any_result_is_withdrawn(site: Site) -> None:
    frames = {n: n for n in range(1, 5)}
    detector(site, frames, counts=True)
    done = site.set("detect", "--from", "0", "--replace", code=1)
    assert "keeps state" in done.stderr
    with pytest.raises(sluice.Invalid, match="needs from"):
        site.client.set_lambda(f"{site.name}-detect", replace=True)
    source = "from sluice_lambda import every\nevery(3600)(lambda event, context: None)"
    with pytest.raises(sluice.Unprocessable, match="timers"):
        site.client.put_lambda(source=source, name=f"{site.name}-timed", start=0, replace=True, load_timeout_ms=60000)


@pytest.mark.long
def test_it_is_refused_where_retention_has_removed_inputs(site: Site) -> None:
    pool(site.cluster, f"{site.name}/cams", retention={"count": 1})
    detector(site, {1: 1})
    site.client.put(f"{site.name}/cams/gate", 2, event_time=PAST + 2 * SECOND)
    site.cluster.wait_for(lambda: site.cluster.http().get(f"{site.name}/cams/gate", "?version=1").status == 410, PATIENCE_S, "no retention")
    assert "removed inputs" in site.set("detect", "--from", "0", "--replace", code=1).stderr
    assert site.read("people/gate") == [(1, 1), (2, 2)]
    site.set("detect", "--from", f"{PAST + 2 * SECOND}", "--replace", factor=2)
    assert site.read("people/gate") == [(1, 1), (2, 4)]


@pytest.mark.long
def test_a_refusal_names_a_start_that_works_for_windows(site: Site) -> None:
    pool(site.cluster, f"{site.name}/pairs", lateness="1s", retention={"count": 1})
    site.install("total")
    key = f"{site.name}/pairs/gate"
    site.load("pairs/gate", {3: 1}, backfill=True)
    site.load("pairs/gate", {305: 2}, backfill=True)
    site.cluster.wait_for(lambda: site.cluster.http().get(key, "?version=1").status == 410, PATIENCE_S, "no retention")
    advised = re.search(r"give --from (\S+)", site.set("total", "--from", "0", "--replace", code=1).stderr)
    assert advised
    site.set("total", "--from", advised[1], "--replace")


@pytest.mark.long
def test_a_join_is_replaced_within_a_short_retention(site: Site) -> None:
    pool(site.cluster, f"{site.name}/weights", lateness="1h", sources=[site.name])
    pool(site.cluster, f"{site.name}/people", retention={"age": "5s"})
    site.install("pair", "--wait-for", f"{site.name}/weights/", "--network")

    def pass_by() -> int:
        at: int = site.client.put(f"{site.name}/weights/scale", 10).object_time_ns
        until = site.client.put(f"{site.name}/people/gate", 1).object_time_ns
        site.cluster.cli("input", "progress", site.name, "--until", until)
        return at

    pass_by(), pass_by()
    site.await_outputs("pair")
    site.cluster.wait_for(lambda: site.cluster.http().get(f"{site.name}/people/gate", "?version=1").status == 410, PATIENCE_S, "no retention")
    at = pass_by()
    site.client.put_many([(f"{site.name}/weights/scale", 20, at)], replace=True, backfill=True)
    site.set("pair", "--from", f"{at}", "--replace")
    assert site.client.get(f"{site.name}/pairs/gate").decode() == 21


@pytest.mark.deep
def test_it_replaces_the_history_of_a_key_that_a_client_has_deleted_since(site: Site) -> None:
    detector(site, {1: 1, 2: 2})
    site.client.delete(f"{site.name}/people/gate")
    site.set("detect", "--from", "0", "--to", f"{PAST + SECOND}", "--replace", factor=10)
    assert site.read("people/gate") == [(1, 10), (2, 2)]
    assert site.cluster.http().get(f"{site.name}/people/gate").status == 404
    site.set("detect", "--from", "0", factor=100)
    assert site.client.get(f"{site.name}/people/gate").decode() == 200


@pytest.mark.long
def test_a_hold_and_a_pin_keep_the_results_that_are_replaced(site: Site) -> None:
    pool(site.cluster, f"{site.name}/people", retention={"age": "1s"})
    detector(site, {n: n for n in range(1, 6)})
    key = f"{site.name}/people/gate"
    held = json.loads(site.cluster.cli("hold", "put", site.name, "--json").stdout)["at_ns"]
    source = f"""
from sluice_lambda import on_prefix, resource
count = resource("{key}")(lambda load: int(bytes(load.value)))
on_prefix("{site.name}/in/")(lambda event, context: context.put("{site.name}/used", count.get(context), event_time=event.object_time_ns))
"""
    site.client.put_lambda(source=source, name=f"{site.name}-user", load_timeout_ms=60000)
    site.load("in/x", {1: 1, 2: 2})
    site.await_outputs("user")
    site.set("detect", "--from", "0", "--replace", factor=10, every=2)
    site.set("user", "--from", "0", "--replace", "--pin", f"{key}@5")
    assert site.read("used") == [(1, 5), (2, 5)]
    site.cluster.wait_for(lambda: site.cluster.http().get(key, "?version=6").status == 410, PATIENCE_S, "no retention")
    assert (site.cluster.http().get(key, f"?at={held}").body, site.client.get(key).decode()) == (b"5", 40)
    site.cluster.cli("hold", "rm", site.name)


@pytest.mark.deep
def test_a_pinned_model_rescores_a_pipeline_through_a_kill(tmp_path: Path) -> None:
    """The model changes again during the backfill, and only new events get that one."""
    source = """
import time
from sluice_lambda import on_prefix, resource
factor = resource("model")(lambda load: int(bytes(load.value)))

@on_prefix("farm/cams/")
def detect(event, context):
    time.sleep(0.1 * (factor.get(context) == 10))
    context.put("farm/people/gate", event.decode() * factor.get(context), event_time=event.object_time_ns)
"""
    raw, frames = {0: 100, 20: 200}, {n: n for n in range(1, 40, 2)}
    with Cluster(nodes=1) as cluster:
        site = Site(cluster, tmp_path, "farm")
        site.client.put("model", b"1")
        pipeline(site, raw, frames)
        site.client.put_lambda(source=source, name="farm-detect", load_timeout_ms=60000)
        site.client.put("model", b"10")
        site.set("detect", "--from", "0", "--replace", "--pin", "model", "--no-wait")
        site.client.put("model", b"1000")
        cluster.wait_for(lambda: (1, 10) in site.read("people/gate"), PATIENCE_S, "the backfill does not run")
        assert (39, 390) not in site.read("people/gate")
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        for stage in "detect", "pair", "total":
            wait_status(cluster, f"farm-{stage}", lambda now: now["backfill"]["finished"] and now["state"] == "active" and now["queued"] == 0)
        site.check(raw, {second: 10 * count for second, count in frames.items()})
        site.client.put("farm/cams/gate", 2)
        cluster.wait_for(lambda: site.client.get("farm/people/gate").decode() == 2000, PATIENCE_S, "a new event does not get the new model")


def test_only_a_withdrawal_needs_a_command_to_bring_a_pipeline_up_to_date(site: Site) -> None:
    raw, frames = {n: 100 * n for n in range(0, 40, 4)}, {n: n for n in range(1, 40, 3)}
    pipeline(site, raw, frames)
    site.check(raw, frames)

    raw[8] = 5
    site.load("raw/scale", {8: 5}, backfill=True, replace=True)
    site.check(raw, frames, follows=True)

    site.cluster.cli("withdraw", f"{site.name}/cams/gate", "--from", PAST + 19 * SECOND, "--to", PAST + 29 * SECOND, "--backfill")
    site.set("detect", "--from", f"{PAST + 19 * SECOND}", "--to", f"{PAST + 29 * SECOND}", "--replace")
    frames = {second: value for second, value in frames.items() if not 19 <= second <= 29}
    site.check(raw, frames)

    (site.folder / "old.csv").write_text(f"time,kg\n{PAST + 13 * SECOND},7\n")
    site.cluster.cli("import", site.folder / "old.csv", "--key", f"{site.name}/raw/scale", "--time-column", "time", "--value-column", "kg", "--backfill")
    raw[13] = 7
    site.check(raw, frames, follows=True)

    site.set("detect", "--from", "0", "--replace", every=2, factor=3)
    people = {second: 3 * value for second, value in frames.items() if value % 2 == 0}
    site.check(raw, people)
    site.set("calibrate", "--from", "0", "--replace")
    site.check(raw, people, follows=True)
    assert [status(site.cluster, f"{site.name}-{stage}")["refused"] for stage in SOURCES] == [0] * 4


def test_the_results_of_imports_and_of_late_readings_count(site: Site) -> None:
    pool(site.cluster, f"{site.name}/people", lateness="1s")
    pool(site.cluster, f"{site.name}/cams")
    detector(site, {1: 1})
    assert site.read("people/gate") == [(1, 1)]
    pool(site.cluster, f"{site.name}/cams", lateness="1s")
    with pytest.warns(sluice.InputWarning):
        site.cluster.wait_for(lambda: site.client.put(f"{site.name}/cams/gate", 3, event_time=PAST + 3 * SECOND).late, PATIENCE_S, "no lateness")
    site.set("detect", "--from", f"{PAST + SECOND}", "--replace")
    assert set(site.read("people/gate")) == {(1, 1), (3, 3)}


@pytest.mark.deep
def test_results_of_withdrawn_events_that_were_still_waiting_go_too(site: Site) -> None:
    detector(site, {1: 1}, pause=0.2)
    site.load("cams/gate", {n: n for n in range(2, 7)})
    site.client.withdraw(f"{site.name}/cams/gate", PAST + 4 * SECOND, PAST + 5 * SECOND)
    site.set("detect", "--from", f"{PAST + 4 * SECOND}", "--to", f"{PAST + 5 * SECOND}", "--replace")
    assert site.read("people/gate") == [(n, n) for n in (1, 2, 3, 6)]


@pytest.mark.deep
def test_a_window_whose_readings_are_withdrawn_does_not_run(site: Site) -> None:
    pool(site.cluster, site.name, lateness="1s")
    source = HEAD + SOURCES["total"].replace("SITE", site.name).replace("size=10", "size=0.1")
    site.client.put_lambda(source=source, name=f"{site.name}-total", load_timeout_ms=60000)
    first, key = time.time_ns(), f"{site.name}/pairs/gate"
    site.client.put_many([(key, 1, first), (key, 2, first + SECOND // 5)])
    site.client.withdraw(key, first, first, backfill=True)
    site.await_outputs("total")
    assert [each.decode() for each in site.client.history(f"{site.name}/totals/gate", values=True)] == [2]


@pytest.mark.deep
def test_it_replaces_the_results_of_a_graphs_stage(site: Site) -> None:
    site.install("detect", "--for-graphs")
    vertex = {"name": "count", "prefix": f"{site.name}/cams/", "lambda": f"{site.name}-detect"}
    site.client.request("PUT", f"/v1/graphs/{site.name}", json={"vertices": [vertex], "edges": []})
    site.load("cams/gate", {1: 1, 2: 2, 3: 3})
    wait_status(site.cluster, f"{site.name}.count", lambda now: now.get("outputs") and now["effects"] == 3)
    site.client.withdraw(f"{site.name}/cams/gate", PAST + 3 * SECOND)
    site.cluster.cli("lambda", "set", f"{site.name}.count", "--from", PAST + 3 * SECOND, "--to", "now", "--replace")
    assert (site.read("people/gate"), site.client.get(f"{site.name}/people/gate").decode()) == ([(1, 1), (2, 2)], 2)


@pytest.mark.deep
def test_a_site_file_starts_it_once(site: Site) -> None:
    detector(site, {1: 1, 2: 2})
    name = f"{site.name}-detect"
    (site.folder / "site.yaml").write_text(f"lambdas: {{{name}: {{file: {name}.py, from: 0, replace: true, load_timeout_ms: 1m, config: {{factor: 5}}}}}}")
    site.cluster.cli("apply", site.folder / "site.yaml")
    done = wait_status(site.cluster, name, lambda now: now["backfill"]["finished"])
    site.cluster.cli("apply", site.folder / "site.yaml")
    assert (site.read("people/gate"), status(site.cluster, name)["version"]) == ([(1, 5), (2, 10)], done["version"])


@pytest.mark.long
def test_it_survives_failovers_and_the_current_result_never_goes_back(tmp_path: Path) -> None:
    with Cluster() as cluster:
        site = Site(cluster, tmp_path, "kills")
        raw, frames = {0: 100}, {n: n for n in range(1, 61)}
        pipeline(site, raw, frames)
        site.set("detect", "--from", "0", "--replace", "--no-wait", every=2, factor=3, pause=0.05)
        for node in cluster.nodes.values():
            node.kill()
            node.start()
            time.sleep(0.5)
        kill_leader(cluster, "kills/cams/gate")

        def has_ended() -> bool:
            assert site.client.get("kills/people/gate").decode() in (60, 180)
            return all(status(cluster, f"kills-{stage}")["backfill"]["finished"] for stage in ("detect", "pair", "total"))
        cluster.wait_for(has_ended, 3 * PATIENCE_S, "the stages do not finish")
        site.check(raw, {n: 3 * n for n in range(2, 61, 2)})


@pytest.mark.long
def test_a_later_stage_does_not_run_the_events_that_it_has_skipped_after_a_restart(tmp_path: Path) -> None:
    with Cluster(nodes=1) as cluster:
        site = Site(cluster, tmp_path, "again")
        raw, frames = {0: 100}, {n: n for n in range(1, 6)}
        pipeline(site, raw, frames)
        site.set("detect", "--from", "0", "--replace", "--no-wait", factor=3)
        while status(cluster, "again-pair")["backfill"]["replace"]["phase"] not in ("running", "finishing", "ended"):
            pass
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready()
        for stage in "detect", "pair", "total":
            wait_status(cluster, f"again-{stage}", lambda now: now["backfill"]["finished"] and now["state"] == "active" and now["queued"] == 0)
        site.check(raw, {n: 3 * n for n in frames})


@pytest.mark.long
def test_a_restore_starts_it_again_and_restored_versions_can_be_replaced(tmp_path: Path, backup_kind: tuple[str, ...]) -> None:
    raw, frames = {n: 100 * n for n in range(0, 40, 4)}, {n: n for n in range(1, 40, 3)}
    with Cluster(nodes=1) as cluster:
        site = Site(cluster, tmp_path, "back")
        pipeline(site, raw, frames)
        site.set("detect", "--from", "0", "--replace", "--no-wait", factor=3, pause=0.3)
        wait_status(cluster, "back-detect", lambda now: now["backfill"]["replace"]["phase"] == "running")
        cluster.cli("backup", *backup_kind, tmp_path / "all.sluice")
    with Empty(nodes=1) as cluster:
        site = Site(cluster, tmp_path, "back")
        cluster.cli("restore", tmp_path / "all.sluice")
        for stage in "detect", "pair", "total":
            wait_status(cluster, f"back-{stage}", lambda now: now["backfill"]["finished"])
        people = {second: 3 * value for second, value in frames.items()}
        site.check(raw, people)
        site.client.withdraw("back/raw/scale", PAST + 10 * SECOND, PAST + 20 * SECOND, backfill=True)
        site.set("calibrate", "--from", f"{PAST + 10 * SECOND}", "--to", f"{PAST + 20 * SECOND}", "--replace")
        site.check({second: value for second, value in raw.items() if not 10 <= second <= 20}, people, follows=True)
