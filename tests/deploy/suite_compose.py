"""The image and the compose file on a real Docker engine: `make test-deploy`. The tests share one cluster, in order."""

import base64
import json
import re
import struct

import pytest
import sluice
import yard_example
from gate_example import Gate
from harness import BUILD
from testbed import cache, docker
from testbed.chart import IMAGE
from testbed.client import Store
from testbed.sites import BACKUPS, ComposeSite
from testbed.system import ROOT, other_machine, run, wait_for
from video import encode

MEAN = """
import numpy
from sluice_lambda import config, on_prefix

name = config()["name"]

@on_prefix(f"samples/{name}")
def mean(event, context):
    context.put(f"means/{name}", str(numpy.frombuffer(event.value, dtype="<f4").mean()))
"""


@pytest.fixture(scope="module")
def engine():
    compose = cache.conda("compose", "docker-compose=2") / "docker-compose"
    logs = BUILD / "test-deploy"
    logs.mkdir(parents=True, exist_ok=True)
    with docker.engine(logs) as client:
        plugins = client.env["DOCKER_CONFIG"] / "cli-plugins"
        plugins.mkdir(parents=True)
        (plugins / "docker-compose").symlink_to(compose)
        client.env["COMPOSE_BAKE"] = "false"  # Debian 12 has no buildx
        client.build()
        yield client


@pytest.fixture(scope="module")
def compose(engine):
    def call(*arguments, **more):
        return engine("compose", "--file", ROOT / "deploy/compose/compose.yaml", *arguments, **more)

    call("--profile", "*", "down", "--volumes")
    yield call
    (BUILD / "test-deploy/compose.log").write_text(call("--profile", "*", "logs", "--timestamps").stdout)
    call("--profile", "*", "down", "--volumes")


@pytest.fixture(scope="module")
def follow(engine, compose):
    """Runs the shell commands of sections of deploy/README.md as they are written, in one shell."""

    def commands_of(heading):
        text = re.search(rf"(?ms)^#+ {heading}$(.*?)(?=^#+ |\Z)", (ROOT / "deploy/README.md").read_text()).group(1)
        commands = "".join(re.findall(r"(?ms)^```sh\n(.*?)^```", text))
        assert commands, f"the section {heading} has no commands"
        return commands

    def sections(*headings):
        commands = "".join(map(commands_of, headings))
        return run("bash", "-exc", f"export COMPOSE_FILE=deploy/compose/compose.yaml\n{commands}", env=engine.env, cwd=ROOT, timeout=1800)

    return sections


@pytest.fixture(scope="module")
def store(follow):
    follow("Start a cluster")
    return Store("127.0.0.1")


def ready(compose, service):
    return compose("exec", "-T", service, "curl", "-fsS", "http://127.0.0.1:7080/readyz", check=False).returncode == 0


def test_the_image_runs_a_single_node(engine, follow):
    try:
        follow("Run a single node")
        single = Store("127.0.0.1")
        single.must_put("single", b"1")
        single.verify()
    finally:
        engine("rm", "--force", "sluice", check=False)
        engine("volume", "rm", "--force", "sluice")


@pytest.mark.parametrize("program", ["sluice", "sluiced", "sluice-gateway", "fabric-perf"])
def test_the_image_has_the_programs(engine, program):
    assert engine("run", "--rm", IMAGE, program, "--version").stdout.startswith(program)


def test_python_compiles_no_module_at_import(engine):
    log = engine("run", "--rm", "--read-only", IMAGE, "python3", "-v", "-c", "import asyncio, json, numpy, traceback").stderr
    sources = re.findall(r"code object from '?([^'\n]+)", log)
    assert len(sources) > 100 and [path for path in sources if not path.endswith(".pyc")] == []


def test_put_get_and_watch(store):
    assert store.read("docs/readme") == (200, (ROOT / "README.md").read_bytes())
    assert store.watch_sees_a_put("watched")


@pytest.mark.parametrize("isolation", ["inprocess", "process"])
def test_a_lambda_uses_numpy(store, isolation):
    status, body = store.upload(f"mean-{isolation}", "mean.py", MEAN, config={"name": isolation}, isolation=isolation)
    assert status == 201, body
    store.must_put(f"samples/{isolation}", struct.pack("<3f", 1, 2, 6))
    wait_for(lambda: store.get(f"means/{isolation}") == (200, b"3.0"), 60, "the lambda's result")


def test_the_nodes_compile_a_lambda_in_c(store):
    status, body = store.upload("hello", "hello.c", (ROOT / "lambdas/hello/hello.c").read_text())
    assert status == 201, body
    store.must_put("hello/you", b"world")
    wait_for(lambda: b"world" in store.get("greetings/you")[1], 60, "the lambda's result")


def test_the_example_site_applies_unchanged(store, compose):
    def in_the_gateway(*command):
        return compose("exec", "-T", "--workdir", "/usr/local/share/doc/sluice/examples/yard", "gateway", *command).stdout

    with sluice.Client("http://127.0.0.1:8080", token="", timeout=60) as client:
        yard_example.check(client, in_the_gateway)


def test_a_replaced_volume_is_refilled(store, compose, follow):
    with store.writing("replaced"):
        follow("Replace a volume")
    compose("stop", "node1")  # the quorum now needs the refilled node
    store.must_put("after-refill", b"1")
    store.verify()
    compose("up", "--wait")


def test_two_empty_nodes_do_not_found_a_second_cluster(store, engine, compose):
    compose("rm", "--stop", "--force", "node1", "node2", "node3")

    def move(source, target):
        volumes = ["--volume", f"{source}:/var/lib/sluice", "--volume", f"{target}:/var/lib/sluice-state"]
        script = "rm -rf /var/lib/sluice-state/*; mv /var/lib/sluice/* /var/lib/sluice-state/"
        engine("run", "--rm", *volumes, IMAGE, "sh", "-ec", script)

    for node in ("node2", "node3"):
        move(f"sluice_{node}", f"saved-{node}")
    compose("up", "--detach", "--no-deps", "node2", "node3")
    compose("restart", "gateway")  # a new gateway would accept a new cluster
    wait_for(lambda: store.call("GET", "/healthz")[0] == 200, 60, "the gateway")
    for _ in range(3):
        assert store.put("must-fail", b"1") in (503, 504)
    assert not ready(compose, "node2") and not ready(compose, "node3")

    compose("stop", "node2", "node3")
    for node in ("node2", "node3"):
        move(f"saved-{node}", f"sluice_{node}")
        engine("volume", "rm", f"saved-{node}")
    compose("up", "--detach", "--no-deps", "node1", "node2", "node3")
    store.verify()
    wait_for(lambda: compose("up", "--wait", check=False).returncode == 0, 120, "healthy containers")


def test_a_node_joins_and_leaves(store, follow):
    with store.writing("resized"):
        follow("Add a node")
        wait_for(lambda: store.membership(4) == "up", 120, "node 4 to join")
        follow("Remove a node")
        assert store.membership(4) == "gone"


def test_the_upgrade_steps_lose_no_write(store, follow):
    follow("Upgrade")
    store.verify()


def test_the_data_outlives_the_containers(store, engine, compose):
    compose("stop")
    states = json.loads(engine("inspect", *compose("ps", "--all", "--quiet").stdout.split()).stdout)
    assert [each["State"]["ExitCode"] for each in states] == [0] * 4
    compose("down")
    compose("up", "--wait")
    store.verify()


def test_the_site_of_a_folder_is_applied_recorded_and_backed_up(store, engine, compose, follow, tmp_path, monkeypatch):
    def verify():
        return compose("--profile", "site", "exec", "-T", "site", "sluice", "backup", "--verify", "/var/lib/sluice-backups/nightly", check=False)

    encode(tmp_path / "lane.mp4")
    (tmp_path / "site.yaml").write_text("objects: {lane/limit: {value: 3}}\ncameras: {lane/camera: {source: lane.mp4, loop: true}}\n"
                                        "backups: {nightly: {to: /var/lib/sluice-backups/nightly, at: 02:30, keep: 1}}\n")
    run("chmod", "-R", "a+rX", tmp_path)
    monkeypatch.setitem(engine.env, "SLUICE_SITE", str(tmp_path))
    follow("Run a site")
    wait_for(lambda: store.read("lane/camera")[0] == 200 and store.read("lane/limit")[0] == 200, 120, "a recorded frame")
    wait_for(lambda: verify().returncode == 0, 120, "a backup")
    compose("--profile", "site", "rm", "--stop", "--force", "site")


def test_the_cameras_of_a_folder_are_recorded(store, engine, compose, follow, tmp_path, monkeypatch):
    encode(tmp_path / "gate.mp4")
    (tmp_path / "cameras.conf").write_text("[cams/gate]\nsource = gate.mp4\nloop = yes\n")
    run("chmod", "-R", "a+rX", tmp_path)
    monkeypatch.setitem(engine.env, "SLUICE_CAMERAS", str(tmp_path))
    follow("Record cameras")
    wait_for(lambda: store.read("cams/gate")[0] == 200, 120, "a recorded frame")
    assert "frames from" in compose("exec", "-T", "gateway", "sluice", "clip", "cams/gate", "-o", "/tmp/gate.mp4").stdout
    compose("--profile", "cameras", "rm", "--stop", "--force", "cameras")


def test_an_mqtt_message_reaches_the_cloud_through_the_edge(store, engine, compose, follow):
    def in_the_cloud(topic):
        status, body = store.call("GET", f"/v1/history/sites/a/{topic}?data=true", headers={"Accept": "application/x-ndjson"})
        return [json.loads(line) for line in body.splitlines()] if status == 200 else []

    def container(action, service):
        engine(action, f"sluice-{service}-1")  # Compose would also start what it depends on

    assert "38.5" in follow("Add a broker and an edge site").stdout
    (version,) = in_the_cloud("cow1/temperature")
    assert (version["object_time_ns"], version["labels"]["mqtt-bridge"]) == ("1795401600000000000", "barn")

    outages = ["gateway", "edge", "bridge"]
    for sent, service in enumerate(outages):
        container("stop", service)
        compose("exec", "-T", "broker", "mosquitto_pub", "-q", "0", "-t", "outage", "-m", service)
        if service == "bridge":
            container("restart", "broker")
        container("start", service)
        wait_for(lambda sent=sent: len(in_the_cloud("outage")) > sent, 180, f"the message sent without {service}")
    assert [base64.b64decode(each["data"]).decode() for each in in_the_cloud("outage")] == outages

    wait_for(lambda: compose("--profile", "edge", "up", "--wait", check=False).returncode == 0, 120, "a repeated start")
    compose("exec", "-T", "edge", "sh", "-c", "printf open | sluice put farm/commands/gate")
    assert compose("exec", "-T", "broker", "mosquitto_sub", "-t", "commands/gate", "-C", "1", "-W", "120").stdout == "open\n"


def test_the_gate_example_works_survives_a_kill_and_reports_a_camera(engine, compose, follow, tmp_path, monkeypatch):
    """The devices are on another machine, because even a container of an internal network can reach its own host."""
    compose("--profile", "*", "down", "--volumes")
    with other_machine("10.79.0") as network, Gate(tmp_path, "10.79.0.2", network, patience_s=180) as gate:
        gate.edit({"backups: backups": f"backups: {BACKUPS}"})
        run("chmod", "-R", "a+rX", gate.folder)
        monkeypatch.setitem(engine.env, "SLUICE_SITE", str(gate.folder))
        compose("up", "--wait")
        follow("Let lambdas use the network", "Run a site")
        gate.attach(ComposeSite(engine, compose), "http://127.0.0.1:8080")
        gate.check_join_alert_and_backup()
        gate.check_recovery_from_a_kill()
        gate.check_the_daily_report()
        gate.check_an_unplugged_camera()
