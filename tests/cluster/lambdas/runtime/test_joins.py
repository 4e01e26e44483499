"""Joins by event time: the option wait_for, and whether a read is final."""

import json
import subprocess
import time

import pytest
from delivery_kit import Feeder, kill_leader, names, pool, upload, wait_status
from designated_kit import Designated
from fake_clock import FakeClock
from harness import ROOT, Cluster, Empty
from lambda_kit import log_until, value
from lambda_upload import install_lambda, lambda_status, upload_lambda
from reads_kit import act, fresh_name, put, result
from waiting import wait_for

S = 10**9

JOIN = """
from sluice_lambda import config, on_prefix

name, out, failures = config()["name"], config()["out"], config().get("failures", 0)

@on_prefix(f"{name}/cams/")
def join(frame, context):
    door, t = f"{name}/sensors/door", frame.object_time_ns
    found = context.get(door, event_time=t)
    listed = context.list(f"{name}/sensors/", event_time=t)
    ranged = list(context.range(door, t, t, clock="event"))
    nearest = context.nearest(door, t, 0)
    final = [found.final, listed.final, context.last_read_final(), *(each.final for each in ranged)]
    assert context.get(door + "-dead", event_time=t) is None
    final += [context.last_read_final(), context.snapshot([door, door + "-dead"], event_time=t).final]
    assert not list(context.range(door + "-dead", t, t, clock="event"))
    final += [context.last_read_final()]
    seen = [found, context.get(door, version=listed[0].version), *ranged, nearest or found, *context.query(door, event_time=t)]
    assert context.get(door, event_time=t + 3600 * 10**9).final is False
    assert context.get(door).final is None and context.get(door).time_ns <= frame.time_ns
    assert context.history(frame.key, 1)[0].version == frame.version
    assert frame.attempt > failures
    context.put(f"{name}/{out}/{frame.version}", {"seen": sorted({bytes(each.value).decode() for each in seen}), "final": sorted(set(final))})
"""


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


class Site:
    """A camera and a slower sensor."""

    def __init__(self, cluster, lateness="1h", **policy):
        self.cluster, self.name, self.client = cluster, fresh_name(), cluster.http()
        self.sensors, self.camera = f"{self.name}/sensors/", f"{self.name}/cams/gate"
        pool(cluster, self.sensors[:-1], lateness=lateness, **policy)
        committed = int(self.read("0")["time_ns"])
        wait_for(lambda: time.time_ns() > committed, 5)  # just after an election, commit timestamps lead the clock

    def install(self, out="out", failures=0, source=JOIN, **options):
        install_lambda(self.cluster, self.name + out, source, config={"name": self.name, "out": out, "failures": failures},
                       **{"wait_for": self.sensors, "load_timeout_ms": 30000, "deadline_ms": 30000, **options})
        return self.name + out

    def read(self, reading, **headers):
        response = self.client.put(self.sensors + "door", reading.encode(), Content_Type="application/json", **headers)
        assert response.status < 300 and not response.json.get("late")
        return response.json

    def shoot(self, reading):
        """Writes a frame and then its reading. Returns what a run must see."""
        taken = time.time_ns()
        put(self.client, self.camera, b"frame", taken)
        self.read(reading, Sluice_Object_Time=str(taken))
        return {"seen": [reading], "final": [True]}

    def set_lateness(self, lateness):
        self.cluster.cli("pool", "set", self.sensors[:-1], "--lateness", lateness)

    def result(self, version=1, out="out"):
        return result(self.cluster, self.name + out, f"{self.name}/{out}/{version}")


@pytest.mark.deep
def test_retries_replays_and_backfills_see_the_slower_sensor(store):
    site = Site(store, "3s")
    site.install(failures=1, isolation="process")
    site.install("eager", wait_for=[])
    broken = site.install("replayed", failures=99, cut="origin")
    expected = [site.shoot("1"), site.shoot("2")]
    assert site.result(1, "eager") == {"seen": ["0"], "final": [False]}
    assert [site.result(1), site.result(2)] == expected
    wait_status(store, broken, lambda now: now["parked"] == 2)
    site.install("replayed", cut="origin")
    act(store, broken, "replay")
    assert [json.loads(value(store, f"{site.name}/replayed/{version}")) for version in (1, 2)] == expected
    site.set_lateness("1ns")  # the readings took longer than this
    site.install("backfill", **{"from": "0"})
    assert [site.result(1, "backfill"), site.result(2, "backfill")] == expected
    beside = site.install("beside", order="latest", **{"from": "0", "to": str(time.time_ns())})
    assert [site.result(1, "beside"), site.result(2, "beside")] == expected
    assert lambda_status(store, beside)["health"]["result_age_ns"] is None


NEAREST = """
from sluice_lambda import config, on_prefix

name, hour = config()["name"], 3600 * 10**9

@on_prefix(f"{name}/cams/")
def join(frame, context):
    context.nearest(f"{name}/sensors/behind", frame.object_time_ns - hour, hour)
    context.nearest(f"{name}/sensors/ahead", frame.object_time_ns, hour)
"""


def test_the_log_warns_of_a_nearest_that_reaches_past_the_time_of_its_join(store):
    site = Site(store, "1s")
    name = site.install(source=NEAREST)
    put(site.client, site.camera, b"frame", time.time_ns())
    lines = log_until(store, name, f"warning: nearest in {site.sensors}ahead can miss readings after the event's time; set wait_ahead_ms to its tolerance")
    assert not any("sensors/behind" in line for line in lines)


@pytest.mark.deep
def test_the_wait_takes_no_worker_and_follows_the_lateness(store):
    site = Site(store)
    name = site.install(processes=1)
    expected = site.shoot("1")
    status = wait_status(store, name, lambda now: now["queued"] == 1 and now["lag_ns"] > 1.2 * S)
    assert (status["runs"], status["health"]["status"], status["nodes"][0]["recent"]["backlog_ns"]) == (0, "ok", 0)
    site.set_lateness("1ms")
    assert site.result() == expected
    site.set_lateness("0")
    assert "has no lateness" in wait_status(store, name, lambda now: now["health"]["status"] == "failing")["health"]["summary"]


@pytest.mark.deep
def test_a_lowered_lateness_gives_final_results_although_the_shard_logs_it_later(tmp_path):
    cluster, clock = Cluster(nodes=1), FakeClock(tmp_path / "clock")
    cluster.nodes[1].env = cluster.gateway.env = clock.env
    with cluster:
        site = Site(cluster)
        name = site.install()
        expected = site.shoot("1")
        wait_status(cluster, name, lambda now: now["queued"] == 1 and now["lag_ns"] > 3 * S)
        clock.set(-3)  # the change gets a timestamp that the clock has yet to reach
        time.sleep(2)
        site.set_lateness("1ms")
        assert site.result() == expected


@pytest.mark.long
def test_queued_events_wait_once_an_upload_adds_a_join(store):
    site = Site(store)
    name = site.install(wait_for=[], failures=99, retry_ms=3600000)
    expected = site.shoot("1")
    wait_status(store, name, lambda now: now["failures"] > 0)
    site.install()
    runs = lambda_status(store, name)["runs"]
    time.sleep(5)
    status = lambda_status(store, name)
    assert (status["queued"], status["runs"]) == (1, runs), status["last_error"]
    site.set_lateness("1ms")
    assert site.result() == expected


def test_a_dead_sensor_and_a_camera_from_the_future_delay_little(store):
    site = Site(store, "200ms")
    site.install()
    put(site.client, site.camera, b"frame", time.time_ns() + 86400 * S)
    put(site.client, site.camera, b"frame")
    assert [site.result(1), site.result(2)] == [{"seen": ["0"], "final": [False]}, {"seen": ["0"], "final": [True]}]


SLOW = """
import time
from sluice_lambda import config, on_prefix

name = config()["name"]

@on_prefix(f"{name}/cams/", batch=True)
def join(frames, context):
    assert all(time.time_ns() >= frame.object_time_ns + 500_000_000 for frame in frames)
    assert all(context.get(f"{name}/sensors/door", event_time=frame.object_time_ns).final for frame in frames)
    time.sleep(0.1)
    with context.for_event(frames[-1]):
        context.put(f"{name}/out/{len(frames)}/{frames[0].time_ns}", "")
"""


@pytest.mark.parametrize("options", [{"order": "latest"}, {"order": "latest", "batch": 4}, {"batch": 4, "batch_ms": 2000}], ids=["latest", "both", "batch"])
@pytest.mark.long_variants("batch")
def test_a_busy_camera_neither_starves_nor_runs_early(store, options):
    site = Site(store, "500ms")
    name = site.install(source=SLOW, **options)
    with Feeder(store, [site.camera], 0.02):
        status = wait_status(store, name, lambda now: now["effects"] >= 5 and (now["superseded"] > 0 or "order" not in options))
        assert {size for size, _ in names(store, f"{site.name}/out/")} == {"1" if "order" in options else "4"}
    assert status["failures"] == 0, status["last_error"]
    store.cli("lambda", "rm", name)


STAGE = """
from sluice_lambda import config, on_prefix

name = config()["name"]
on_prefix(f"{name}/raw")(lambda event, context: context.put(f"{name}/sensors/scale", 1))
"""


@pytest.mark.deep
@pytest.mark.parametrize("pause_s", [0.1, 0.3], ids=["full within the lateness", "full after it"])
def test_a_join_behind_a_stage_waits_for_a_full_batch(store, pause_s):
    site = Site(store, "500ms")
    stage = site.install("stage", source=STAGE, wait_for=[])
    site.client.put(f"{site.name}/raw", b"")
    wait_status(store, stage, lambda now: now.get("outputs"))
    name = site.install(source=SLOW, batch=4, batch_ms=10000)
    with Feeder(store, [site.camera], pause_s):
        wait_status(store, name, lambda now: now["effects"] >= 3)
        assert {size for size, _ in names(store, f"{site.name}/out/")} == {"4"}
    for each in name, stage:
        store.cli("lambda", "rm", each)


@pytest.mark.deep
def test_a_batch_that_waits_for_a_worker_stays_full_when_the_map_changes(store):
    site = Site(store, "500ms")
    pool(store, f"{site.name}/cams/yard")
    name = site.install(source=SLOW.replace("sleep(0.1)", "sleep(0.5)"), batch=4, batch_ms=10000, isolation="process", processes=1)
    for camera in 8 * [site.camera, f"{site.name}/cams/yard/north"]:
        put(site.client, camera, b"frame")
    for days in range(1, 1000):
        store.cli("pool", "set", f"{site.name}/cams/yard", "--lateness", f"{days}d")
        if lambda_status(store, name)["effects"] >= 3:
            break
    assert {size for size, _ in names(store, f"{site.name}/out/")} == {"4"}
    store.cli("lambda", "rm", name)


def test_a_timestamp_slightly_ahead_of_the_clock_does_not_shorten_the_wait(store):
    site = Site(store, "500ms")
    name = site.install(source=SLOW)
    assert site.client.put(site.camera, b"frame", Sluice_After=str(time.time_ns() + S // 5)).status == 201
    status = wait_status(store, name, lambda now: now["effects"] + now["failures"] > 0)
    assert status["failures"] == 0, status["last_error"]


@pytest.mark.parametrize(("prefixes", "status", "message"), [
    ("plain/", 422, "the pool of plain/ has no lateness"), ("", 400, "expected a prefix"), ([7], 400, "expected a prefix"),
    ("sensors/*", 400, "not a pattern"), ("a/,b/", 400, "separately"), ("a\nb", 400, "control"), (["a" * 600] * 2, 400, "1,024 bytes")])
def test_a_prefix_that_cannot_be_waited_for_is_refused(store, prefixes, status, message):
    response = upload_lambda(store, "refused", SLOW, config={"name": "x"}, wait_for=prefixes, load_timeout_ms=30000)
    assert response.status == status and message in response.body.decode()


TENSOR = """
from sluice_lambda import config, on_prefix

name = config()["name"]

@on_prefix(f"{name}/cams/")
def join(frame, context):
    door, t = context.tensor(f"{name}/sensors/door", clock="event", dtype=float), frame.object_time_ns
    context.put(f"{name}/out/1", [float(door[t]), door[:t + 1].numpy().tolist(), context.last_read_final(),
                                  context.tensor(f"{name}/sensors/door", clock="commit", dtype=float).numpy().tolist()])
"""


@pytest.mark.deep
def test_a_tensor_by_event_time_sees_the_readings(store, tmp_path):
    site = Site(store, "3s")
    upload(store, tmp_path, f"{site.name}out.py", TENSOR, "--wait-for", "/" + site.sensors, "--wait-for", site.sensors[:-1],
           "--deadline-ms", "30000", "--config", json.dumps({"name": site.name}))
    assert lambda_status(store, site.name + "out")["wait_for"] == [site.sensors, site.sensors[:-1]]
    site.shoot("7")
    assert site.result() == [7, [0, 7], True, [0]]


TIMED = """
from sluice_lambda import config, on_prefix, on_timer, on_window

name = config()["name"]

@on_prefix(f"{name}/cams/")
def arm(frame, context):
    context.set_timer("later", 0.1)

@on_timer("later")
def later(event, context):
    context.put(f"{name}/out/1", [context.get(f"{name}/sensors/door", event_time=event.time_ns).final])

@on_window(f"{name}/cams/", size=0.1)
def window(window, context):
    context.put(f"{name}/out/2", [context.get(f"{name}/sensors/door", event_time=window.end_ns - 1).final])
"""


@pytest.mark.deep
def test_timers_and_windows_wait_too(store):
    site = Site(store, "1s")
    pool(store, f"{site.name}/cams", lateness="10ms")
    site.install(source=TIMED)
    put(site.client, site.camera, b"frame")
    assert [site.result(1), site.result(2)] == [[True], [True]]


@pytest.mark.long
def test_retention_keeps_the_readings_during_the_wait(store):
    site = Site(store, "5s", retention={"count": 1})
    pool(store, f"{site.name}/cams", retention={"count": 1})
    site.install()
    expected = [site.shoot(str(number)) for number in range(1, 6)]
    assert [site.result(version) for version in range(1, 6)] == expected


NATIVE = """
#include "api/sluice_lambda.hpp"

SLUICE_LAMBDA(config)
{
    sluice::on_prefix("NAME/cams/", [](const sluice::event &frame, sluice::context &context) {
        const auto door = context.get_by_event_time("NAME/sensors/door", frame.object_time());
        const bool dead = !context.get_by_event_time("NAME/sensors/dead", frame.object_time()) && context.last_read_final();
        const auto later = context.get_by_event_time("NAME/sensors/door", frame.object_time() + std::chrono::hours(1));
        context.put("NAME/out/1", door->final() && dead && !later->final() ? door->text() : "null");
    });
}
"""


@pytest.mark.long
def test_cpp_reads_say_whether_they_are_final(store, tmp_path):
    site = Site(store, "3s")
    subprocess.run(["g++", "-std=c++17", "-shared", "-fPIC", f"-I{ROOT}", "-xc++", "-", "-o", tmp_path / "join.so"],
                   input=NATIVE.replace("NAME", site.name).encode(), check=True)
    site.install(source=(tmp_path / "join.so").read_bytes())
    site.shoot("7")
    assert site.result() == 7


@pytest.mark.deep
def test_a_new_leader_and_other_nodes_see_the_same_readings():
    with Cluster(nodes=3) as cluster:
        site = Site(cluster, "5s")
        site.install(placement="spread")
        site.install("latest", order="latest")
        expected = [site.shoot(str(number)) for number in range(1, 6)]
        kill_leader(cluster, site.camera)
        assert [site.result(version) for version in range(1, 6)] == expected
        assert site.result(5, "latest") == expected[-1]


@pytest.mark.long
def test_a_restored_stage_of_a_graph_still_waits(tmp_path):
    with Cluster(nodes=1) as cluster:
        site = Site(cluster, "3s")
        install_lambda(cluster, "join", JOIN, enabled=False)
        vertex = {"name": "v", "prefix": f"{site.name}/cams/", "lambda": "join", "wait_for": [site.sensors], "config": {"name": site.name, "out": "out"}}
        (tmp_path / "g.json").write_text(json.dumps({"vertices": [vertex], "edges": []}))
        cluster.cli("graph", "apply", tmp_path / "g.json")
        cluster.cli("backup", "--no-history", tmp_path / "backup")
    with Empty(nodes=1) as cluster:
        cluster.cli("restore", tmp_path / "backup")
        site.cluster, site.client = cluster, cluster.http()
        assert site.shoot("1") == site.result()


@pytest.mark.long
def test_a_compute_node_sees_the_readings():
    with Designated("") as cluster:
        cluster.join(2, "gpu=yes")
        site = Site(cluster, "3s")
        name = site.install(selector="gpu", failures=1)
        assert site.shoot("1") == site.result()
        assert [node["runs"] for node in lambda_status(cluster, name)["nodes"]] == [0, 2]
