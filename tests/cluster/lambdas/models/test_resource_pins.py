"""--pin: a backfill or a replay runs another model than the one at each event's cut."""

import json
import time

import pytest
import sluice
from delivery_kit import kill_leader, names, pool, put, status, upload, wait_status
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S
from waiting import wait_for

MODEL = """
import time, uuid
from sluice_lambda import config, on_prefix, on_window, resource

settings = config()

@resource("NAME/model")
def model(found):
    return bytes(found.value[:8]).rstrip(b"\\0").decode()
"""
DETECT = MODEL + """
@on_prefix(settings.get("watch", "NAME/in/"))
def detect(event, context):
    time.sleep(settings.get("pause", 0))
    used = model.get(context)
    assert not settings.get("fail"), used
    context.put(f"NAME/{settings.get('into', 'out')}/{bytes(event.value).decode()}/{used}/{uuid.uuid4()}", event.value)
"""
WINDOWS = MODEL + """
@on_window("NAME/in/", size=0.01)
def detect(window, context):
    for each in window.versions():
        context.put(f"NAME/out/{bytes(each.value).decode()}/{model.get(context)}", b"")
"""


class Camera:
    """A key with numbered frames, a model, and a lambda that records which model it used for each frame."""

    def __init__(self, cluster, name, folder):
        self.cluster, self.name, self.folder, self.frames = cluster, name, folder, 0
        self.model, self.key = f"{name}/model", f"{name}/in/frames"

    def record(self, *steps):
        """None is a frame, and a text is a new model."""
        for step in steps:
            self.frames += step is None
            put(self.cluster, self.model if step else self.key, (step or f"{self.frames:04}").encode())

    def upload(self, *options, source=DETECT, **config):
        return upload(self.cluster, self.folder, f"{self.name}.py", source.replace("NAME", self.name), "--config", json.dumps(config), *options).stdout

    def used(self, count=None, into="out"):
        prefix = f"{self.name}/{into}/"
        wait_for(lambda: len(names(self.cluster, prefix)) >= (count or self.frames), PATIENCE_S, "results are missing", show=lambda: status(self.cluster, self.name))
        return [each[1] for each in names(self.cluster, prefix)]

    def parked(self, count):
        def settled(now):
            return [each["replaying"] for each in now.get("parked_events", ())] == [False] * count

        return sorted(wait_status(self.cluster, self.name, settled)["parked_events"], key=lambda each: each["version"])


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def client(cluster):
    with sluice.Client(f"127.0.0.1:{cluster.http_port}", timeout=30) as connected:
        yield connected


@pytest.mark.parametrize("isolation", ["inprocess", "process"])
def test_old_events_get_the_pinned_model_and_new_ones_that_of_their_cut(cluster, tmp_path, isolation):
    camera = Camera(cluster, isolation, tmp_path)
    camera.record(None, "a", None, "b", None, "c")
    output = camera.upload("--from", "0", "--pin", camera.model, "--isolation", isolation)
    assert f"pinned {camera.model}@3" in output and "0 events parked" in output
    camera.record(None, "d", None)
    assert camera.used() == list("ccccd")

    camera.upload("--from", "0", "--pin", f"/{camera.model}@2", "--isolation", isolation, into="again")
    camera.record(None)
    assert camera.used(into="again") == list("bbbbbd")
    assert status(cluster, isolation)["backfill"]["pins"] == {camera.model: 2}


def test_a_replay_pins_a_model_for_events_that_are_older_than_any(cluster, client, tmp_path):
    camera = Camera(cluster, "early", tmp_path)
    camera.record(None, None, "a", "b")
    assert "2 events parked" in camera.upload("--from", "0", "--order", "free")
    assert "pinned early/model@1" in cluster.cli("lambda", "replay", "early", f"{camera.key}@1", "--pin", "early/model@1").stdout
    assert "pins" not in camera.parked(1)[0]
    assert client.control_lambda("early", "replay", pins={camera.model: "latest"}) == {"name": "early", "events": 1, "pins": {camera.model: 2}}
    assert camera.used() == ["a", "b"]


def test_bad_pins_are_refused_and_change_nothing(cluster, client):
    source = DETECT.replace("NAME", "bad")
    options = {"name": "bad", "permissions": {"write": ["bad/"]}}
    for key in "bad/model", "bad/deleted", "secret":
        put(cluster, key)
    client.delete("bad/deleted")
    client.put_lambda(source=source, **options)
    for pins, kind, message in [
        ({"bad/model": 1, "bad/typo": "latest"}, sluice.Unprocessable, "cannot pin bad/typo@latest"),
        ({"bad/model": 2}, sluice.Unprocessable, "cannot pin bad/model@2"),
        ({"bad/deleted": "latest"}, sluice.Unprocessable, "bad/deleted@latest: .*deleted"),
        ({"bad/deleted": 2}, sluice.Unprocessable, "bad/deleted@2: .*deleted"),
        ({"secret": 1}, sluice.Forbidden, "may not read"),
        ({"bad/model": 1, "/bad/model": 1}, sluice.Invalid, "pinned twice"),
        ({"bad/": 1}, sluice.Invalid, "slash"),
        ({"x" + "é" * 600: 1}, sluice.Invalid, "1,024 bytes"),
        ({f"bad/{i}": 1 for i in range(9)}, sluice.Invalid, "at most 8"),
        *(({"bad/model": each}, sluice.Invalid, "whole number") for each in (0, -1, 1.5, None, "newest", {"version": 1, "time_ns": 1})),
    ]:
        with pytest.raises(kind, match=message):
            client.put_lambda(source=source, pins=pins, **options, **{"from": 0})
        with pytest.raises(kind, match=message):
            client.control_lambda("bad", "replay", pins=pins)
    with pytest.raises(sluice.Invalid, match="need from"):
        client.put_lambda(source=source, pins={"bad/model": 1}, **options)
    with pytest.raises(sluice.Invalid, match="not to a skip"):
        client.control_lambda("bad", "skip", pins={"bad/model": 1})
    assert "pinned twice" in cluster.cli("lambda", "replay", "bad", "--pin", "a", "--pin", "a@2", status=2).stderr
    assert status(cluster, "bad")["version"] == 1


@pytest.mark.deep
def test_a_batch_ends_where_the_backfill_does(cluster, tmp_path):
    camera = Camera(cluster, "batch", tmp_path)
    camera.record(None, None, None, "a", "b")
    camera.upload("--from", "0", "--pin", "batch/model@1", "--batch", "4", "--batch-ms", "2000", "--no-wait")
    camera.record(*[None] * 4)
    assert camera.used() == list("aaabbbb")


@pytest.mark.deep
def test_old_windows_get_a_pinned_model_of_any_size(cluster, client, tmp_path):
    pool(cluster, "windows/in", lateness="100000000")
    camera = Camera(cluster, "windows", tmp_path)
    camera.record(None, None)
    client.put(camera.model, b"a" + bytes(64 << 20))
    camera.record("b")
    camera.upload("--from", "0", "--pin", "windows/model@1", source=WINDOWS)
    camera.record(None)
    assert camera.used() == list("aab")


@pytest.mark.deep
def test_each_stage_of_a_graph_has_its_pins_and_a_changed_pin_repeats_the_backfill(cluster, client, tmp_path):
    camera = Camera(cluster, "line", tmp_path)
    camera.record(None, "a", "b")
    camera.upload("--for-graphs")
    first = {"name": "first", "prefix": "line/in/", "lambda": "line", "from": 0, "pins": {camera.model: "latest"}}
    second = {"name": "second", "prefix": "line/out/", "lambda": "line", "config": {"watch": "line/out/", "into": "end"},
              "from": str(time.time_ns()), "pins": {camera.model: 1}}
    graph = {"cut": "origin", "vertices": [first, second], "edges": [{"from": "first", "to": "second"}]}
    client.request("PUT", "/v1/graphs/g", json=graph)
    assert (camera.used(), camera.used(into="end")) == (["b"], ["a"])

    camera.record("c")
    client.request("PUT", "/v1/graphs/g", json=graph)
    assert status(cluster, "g.first")["version"] == 1
    first["pins"] = {camera.model: 3}
    client.request("PUT", "/v1/graphs/g", json=graph)
    assert (camera.used(2), camera.used(2, "end")) == (["b", "c"], ["a", "a"])


@pytest.mark.deep
def test_a_pin_survives_a_swap_retention_failovers_and_upgrades(tmp_path):
    with Cluster(sluiced_options=("--history-ms-min", 500)) as cluster:
        pool(cluster, "long", retention={"count": 1})
        pool(cluster, "long/in")
        camera = Camera(cluster, "long", tmp_path)
        camera.record(*[None] * 300, "a")
        camera.upload("--from", "0", "--pin", camera.model, "--no-wait", "--placement", "spread", pause=0.5)
        camera.record("b", "c", None)
        for key in camera.key, camera.model:
            camera.used(len(camera.used(1)) + 4)
            kill_leader(cluster, key)
        camera.upload("--canary", "0.5", pause=0.5)
        cluster.cli("lambda", "canary", "long", "promote")
        assert len(camera.used(1)) < 300
        camera.upload()
        assert camera.used() == ["a"] * 300 + ["c"]
        wait_for(lambda: cluster.http().get(camera.model, "?version=1").status == 410, PATIENCE_S, "the finished backfill keeps its model")


@pytest.mark.deep
def test_parked_events_keep_their_pins_in_a_backup(tmp_path, backup_kind):
    with Empty(nodes=1) as source:
        camera = Camera(source, "kept", tmp_path)
        camera.record(None, None, "a", "b", "c")
        camera.upload("--from", "0", "--pin", "kept/model@1", "--order", "free", fail=True)
        camera.record(None)
        source.cli("lambda", "replay", "kept", f"{camera.key}@2", "--pin", "kept/model@2")
        assert [each.get("pins") for each in camera.parked(3)] == [{camera.model: 1}, {camera.model: 2}, None]
        source.cli("backup", *backup_kind, tmp_path / "backup")
    with Empty(nodes=1) as camera.cluster:
        camera.cluster.cli("restore", tmp_path / "backup")
        camera.upload()
        camera.cluster.cli("lambda", "replay", "kept")
        assert camera.used() == list("abc")


@pytest.mark.deep
def test_no_other_model_stands_in_for_a_pinned_one_that_is_gone(cluster, tmp_path):
    pool(cluster, "lost")
    pool(cluster, "lost/in")
    camera = Camera(cluster, "lost", tmp_path)
    camera.record(None, "a")
    camera.upload("--from", "0", "--pin", camera.model, fail=True)
    assert cluster.http().call("POST", f"/v1/purge/{camera.model}").status == 200
    camera.record("b")
    camera.upload()
    cluster.cli("lambda", "replay", "lost")
    assert "resource lost/model version 1: " in camera.parked(1)[0]["error"]
    cluster.cli("lambda", "replay", "lost", "--pin", "lost/model@latest")
    assert camera.used() == ["b"]
