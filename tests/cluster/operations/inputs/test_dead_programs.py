"""Real cameras and bridges. They all fail at once, because each takes half a minute to be noticed."""

import contextlib
import subprocess

import pytest
from harness import Cluster
from inputs_kit import Inputs, findings, guarded_gateway, token
from mqtt_kit import Site

from sluice_cli import start_cli
from video import Camera, encode, record

FAILING = ["bridges/cut", "bridges/dead", "farm/cams/killed", "farm/cams/unplugged"]
WORKING = ["bridges/idle", "farm/cams/working"]


@contextlib.contextmanager
def running(*arguments, **options):
    with start_cli(*arguments, stderr=subprocess.DEVNULL, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@pytest.fixture
def programs(tmp_path):
    """Yields the cluster and what can fail, once all inputs work."""
    path = tmp_path / "gate.mp4"
    encode(path, frames=600, rate=5, group=5)
    encode(tmp_path / "short.mp4", frames=10, rate=5)
    with Cluster(nodes=1) as cluster, guarded_gateway(cluster) as port, contextlib.ExitStack() as stack:
        inputs, camera = Inputs(cluster.http_port), stack.enter_context(Camera(path))
        device = {"url": f"http://127.0.0.1:{port}", "env": {"SLUICE_TOKEN": token("device")}}
        stack.enter_context(running("bridge", "camera", camera.url, "farm/cams/unplugged", **device))
        stack.enter_context(running("bridge", "camera", path, "farm/cams/working", "--loop", **device))
        killed = stack.enter_context(running("bridge", "camera", path, "farm/cams/killed", "--loop", **device))
        bridges = {}
        for name in "cut", "idle":
            (tmp_path / name).mkdir()
            bridges[name] = stack.enter_context(Site(cluster, tmp_path / name))
            bridges[name].bridge("--subscribe", "#", name=name).up()
        dead = bridges["idle"].bridge("--subscribe", "#", name="dead").up()
        record(cluster, tmp_path / "short.mp4", "farm/cams/imported", "--realtime")
        for name in FAILING + WORKING:
            inputs.until(name, "ok")
        yield cluster, [killed, dead], camera, bridges["cut"].broker


@pytest.mark.deep
def test_live_cameras_and_bridges_are_inputs_and_a_file_that_ends_is_not(programs):
    kinds = {each["name"]: each["kind"] for each in Inputs(programs[0].http_port).listing()["inputs"]}
    assert kinds == {name: "camera" if "cams/" in name else "bridge" for name in FAILING + WORKING}


@pytest.mark.long
def test_dead_cameras_and_bridges_are_reported_and_idle_ones_are_not(programs):
    cluster, processes, camera, broker = programs
    inputs = Inputs(cluster.http_port)
    for process in *processes, camera, broker:
        process.kill()
    silent = {name: inputs.until(name, "silent", 90) for name in FAILING}
    assert inputs.states() == dict.fromkeys(FAILING, "silent") | dict.fromkeys(WORKING, "ok")
    assert "cannot connect to the broker" in silent["bridges/cut"]["error"] and "error" not in silent["farm/cams/killed"]
    assert "refused" in silent["farm/cams/unplugged"]["error"].lower() and "127.0.0.1" not in silent["farm/cams/unplugged"]["error"]
    assert [each["message"].split()[1:3] for each in findings(cluster)] == [[silent[name]["kind"], name] for name in FAILING]

    camera.start()
    broker.up()
    inputs.until("farm/cams/unplugged", "ok")
    inputs.until("bridges/cut", "ok")
