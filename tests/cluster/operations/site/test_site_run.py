"""`sluice run` and `sluice up --site` supervise cameras, bridges and backups."""

import contextlib
import datetime
import functools
import json
import os
import pathlib
import re
import signal
import types
import zoneinfo

import pytest
import video
from harness import Cluster, Http, free_ports
from mqtt_kit import Broker, Device
from site_kit import Supervisor, descendants, is_alive
from sluice_cli import run_cli
from waiting import wait_for


@pytest.fixture(scope="module")
def footage(tmp_path_factory):
    return video.encode(tmp_path_factory.mktemp("footage") / "gate.mp4", frames=600, rate=10, size="64x48", group=5)


@pytest.fixture
def cluster():
    with Cluster(nodes=1) as made:
        yield made


def versions(http, key):
    return sum(int(each["version"]) for each in http.call("GET", f"/v1/objects?prefix={key}").json["objects"])


def await_frames(http, key):
    before = versions(http, key)
    wait_for(lambda: versions(http, key) > before + 1, what=f"{key} is not recorded", interval=0.1)


def inputs(cluster):
    return {each["name"]: each for each in map(json.loads, cluster.cli("input", "ls", "--json").stdout.splitlines())}


def await_states(cluster, expected):
    wait_for(lambda: {name: each["state"] for name, each in inputs(cluster).items() if name in expected} == expected, 120,
             f"the inputs are not {expected}", interval=0.3, show=lambda: inputs(cluster))


def supervise(cluster, folder, text, *options):
    (folder / "site.yaml").write_text(text)
    return Supervisor(folder / "log", "run", folder / "site.yaml", *options, url=cluster.url)


def test_a_reload_touches_only_what_changed_and_a_faulty_file_nothing(cluster, tmp_path, footage):
    def cameras(**fields):
        return "cameras:\n" + "".join(f"  cams/{name}: {{{more}source: {footage}, loop: true}}\n" for name, more in fields.items())

    http, path = cluster.http(), tmp_path / "site.yaml"
    with supervise(cluster, tmp_path, cameras(same="buffer: 1M, frozen_after: 9s, ", changed="", removed="")) as site:
        for name in "same", "changed", "removed":
            await_frames(http, f"cams/{name}")
        same, changed, removed = (site.pid_of(f"cams/{name}") for name in ("same", "changed", "removed"))

        await_states(cluster, {"cams/removed": "ok"})
        (tmp_path / "broken.py").write_text("def (")
        for faulty in "cameras: {", "cameras: {cams/same: {sorce: x}}", "lambdas: {broken: broken.py}":
            path.write_text(faulty)
            site.reload("keeps running as it was")
        assert all(map(is_alive, (same, changed, removed)))

        path.write_text("objects: {limits: {value: 3}}\n" + cameras(added="", same="frozen_after: 9s, buffer: 1M, ", changed="buffer: 2M, "))
        site.reload()
        assert http.get("limits").body == b"3"
        wait_for(lambda: not is_alive(changed) and not is_alive(removed), what="an outdated camera still runs")
        for name in "same", "changed", "added":
            await_frames(http, f"cams/{name}")
        assert site.pid_of("cams/same") == same and site.pid_of("cams/removed") is None
        await_states(cluster, {"cams/same": "ok", "cams/removed": "dismissed"})

        for number in signal.SIGKILL, signal.SIGTERM:
            os.kill(pid := site.pid_of("cams/added"), number)
            wait_for(lambda pid=pid: site.pid_of("cams/added") not in (None, pid), what="the camera is not restarted")
            await_frames(http, "cams/added")


FAULTY = """\
cameras:
  cams/gate: {source: "rtsp://127.0.0.1/main", buffer: lots}  # the camera's parser finds this error
objects:
  limits: {value: {strict: no}}  # the reader of the file
pools:
  cams: {lateness: 5}  # the reader of the section
  scale: {kind: cheap}  # the store
lambdas:
  broken: broken.py  # a node
"""


@pytest.mark.parametrize("how", ["apply", "run", "reload", "up"])
def test_one_run_reports_the_errors_of_the_file_and_of_the_store_once(cluster, tmp_path, how):
    (tmp_path / "broken.py").write_text("def (")
    (tmp_path / "site.yaml").write_text(FAULTY)
    if how == "reload":
        with supervise(cluster, tmp_path, "name: empty") as site:
            site.await_log("site: running")
            (tmp_path / "site.yaml").write_text(FAULTY)
            site.reload("keeps running as it was")
        errors = site.log.read_text()
    elif how == "up":
        port, grpc = free_ports(2)
        errors = run_cli("up", "--site", "site.yaml", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}", "--segment-bytes", "8M",
                         cwd=tmp_path, status=1).stderr
    else:
        errors = run_cli(how, "site.yaml", cwd=tmp_path, url=cluster.url, status=1 if how == "apply" else 2).stderr
    assert sorted(map(int, re.findall(r"site.yaml:(\d+):", errors))) == [2, 4, 6, 7, 9], errors


@pytest.mark.parametrize("options", [(), ("--no-apply",)], ids=["applied", "not applied"])
def test_a_warning_about_the_file_is_logged_once(cluster, tmp_path, footage, options):
    with supervise(cluster, tmp_path, f"cameras: {{cams/once: {{source: {footage}}}}}", *options):
        wait_for(lambda: "services=1" in (tmp_path / "log").read_text(), what="the site does not start")
    assert (tmp_path / "log").read_text().count("without loop") == 1


def test_passwords_reach_the_devices_but_no_process_list_log_or_backup(cluster, tmp_path, footage):
    (tmp_path / "users").write_text("scale:0x10e3\n")
    assert os.system(f"mosquitto_passwd -U {tmp_path}/users") == 0
    (tmp_path / "gate.password").write_text("hunter2\n")
    broker, http = Broker(tmp_path, f"password_file {tmp_path}/users").up(), cluster.http()
    with contextlib.ExitStack() as stack:
        stack.callback(broker.kill)
        camera = stack.enter_context(video.Camera(footage, "hunter2"))
        site = stack.enter_context(supervise(cluster, tmp_path, f"""
secrets: {{gate: gate.password}}
cameras:
  cams/address: {{source: "{camera.url.replace("//", "//admin:${gate}@")}"}}
  cams/field: {{source: "{camera.url}", username: admin, password: "${{gate}}"}}
  cams/file: {{source: "{camera.url}", username: admin, password_file: gate.password}}
mqtt:
  scale: {{broker: "mqtt://127.0.0.1:{broker.port}", prefix: farm/, subscribe: scale, username: scale, password: 0x10e3}}
"""))
        site.await_log("subscribed broker=")
        assert broker.said("u'scale'") == 1
        stack.enter_context(contextlib.closing(Device(broker.port))).send("scale", b"412")
        wait_for(lambda: http.get("farm/scale").body == b"412", what="the message is not stored")
        for name in "address", "field", "file":
            await_frames(http, f"cams/{name}")
        shown = b"".join(pathlib.Path(f"/proc/{site.pid_of(name)}/{part}").read_bytes()
                         for name in ("cams/address", "cams/field", "cams/file", "scale") for part in ("cmdline", "environ"))
    shown += site.log.read_bytes() + cluster.cli("backup", "-", text=False).stdout
    assert b"hunter2" not in shown and b"0x10e3" not in shown


def test_a_backup_runs_at_its_local_time_and_makes_up_for_a_missed_one(cluster, tmp_path):
    def backups():
        return sorted((tmp_path / "backups").glob("*.sluice"))

    def text(seconds):
        at = datetime.datetime.now(zoneinfo.ZoneInfo("Asia/Kathmandu")) + datetime.timedelta(seconds=seconds)
        return f"backups: {{nightly: {{to: backups, at: {at:%H:%M:%S}, time_zone: Asia/Kathmandu, keep: 2, tokens: false}}}}"

    with supervise(cluster, tmp_path, text(3600), "--no-apply") as site:
        site.await_log("the next one is due")
        assert len(backups()) == 1 and b'"tokens":0' in backups()[0].read_bytes()
        await_states(cluster, {"backups/nightly": "ok"})
        (tmp_path / "site.yaml").write_text(text(3))
        site.reload()
        wait_for(lambda: len(backups()) == 2 and site.pid_of("nightly") is None, what="there is no second backup")
        assert backups()[1].name.endswith("-since.sluice")
    for hours, count in (0, 2), (25, 3):
        for each in backups():
            os.utime(each, (each.stat().st_mtime - hours * 3600,) * 2)
        site.log.unlink()
        with site:
            site.await_log("the next one is due")
        assert len(backups()) == count
    run_cli("backup", "--verify", tmp_path / "backups")


@pytest.mark.long
def test_a_failed_backup_and_a_refused_bridge_are_reported_with_their_causes(cluster, tmp_path):
    broker = Broker(tmp_path, "allow_anonymous false").up()
    with contextlib.ExitStack() as stack:
        stack.callback(broker.kill)
        site = stack.enter_context(supervise(cluster, tmp_path, f"""
mqtt: {{barn: {{broker: "mqtt://127.0.0.1:{broker.port}", prefix: farm/, subscribe: scale}}}}
backups: {{nightly: {{to: disk/backups, at: 02:30, keep: 1}}}}
"""))
        await_states(cluster, {"backups/nightly": "silent", "bridges/barn": "silent"})
        assert "disk/backups: No such file" in inputs(cluster)["backups/nightly"]["error"] and inputs(cluster)["bridges/barn"]["error"]
        (tmp_path / "disk").mkdir()
        site.reload()
        await_states(cluster, {"backups/nightly": "ok"})


def test_a_failing_lambda_stops_a_new_site_but_not_the_cameras_of_an_existing_one(cluster, tmp_path, footage):
    (tmp_path / "hello.py").write_text("def (")
    site = supervise(cluster, tmp_path, f"""
pools: {{cams: {{retention: {{age: 1h}}}}}}
lambdas: {{hello: hello.py}}
cameras: {{cams/gate: {{source: {footage}, loop: true}}}}
""", "--json")
    assert site.start().process.wait(90) == 2 and versions(cluster.http(), "cams/") == 0
    cluster.cli("pool", "put", "cams")
    with site:
        await_frames(cluster.http(), "cams/gate")
        site.await_log("was not applied; trying again")
    assert all(isinstance(json.loads(line), dict) for line in site.log.read_text().splitlines())


def test_it_waits_for_the_store(cluster, tmp_path, footage):
    cluster.gateway.kill()
    with supervise(cluster, tmp_path, f"cameras: {{cams/gate: {{source: {footage}, loop: true}}}}", "--timeout", "1s") as site:
        site.await_log("waiting for the store")
        cluster.gateway.start()
        cluster.wait_ready()
        await_frames(cluster.http(), "cams/gate")


@pytest.mark.parametrize("nodes", [1, pytest.param(2, marks=pytest.mark.long)])
def test_up_runs_the_site_reloads_it_and_restarts_its_supervisor(tmp_path, footage, nodes):
    port, grpc = free_ports(2)
    text = f"variables: {{key: }}\ncameras:\n  ${{key}}: {{source: {footage}, loop: true}}\n"
    (tmp_path / "site.yaml").write_text(text)
    with Supervisor(tmp_path / "log", "up", "--site", "site.yaml", "--var", "key=cams/gate", "--nodes", nodes, "--segment-bytes", "8M",
                    "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}", cwd=tmp_path) as site:
        site.await_log("site: running")
        await_frames(Http(port), "cams/gate")
        gate = site.pid_of("cams/gate")
        (tmp_path / "site.yaml").write_text(text + f"  cams/lane: {{source: {footage}, loop: true}}\n")
        site.reload()
        await_frames(Http(port), "cams/lane")
        assert site.pid_of("cams/gate") == gate

        os.kill(next(pid for pid, line in descendants(site.process.pid).items() if " run " in line), signal.SIGKILL)
        wait_for(lambda: not is_alive(gate) and site.pid_of("cams/gate"), what="the site does not come back")
        await_frames(Http(port), "cams/gate")


def test_up_stops_if_a_new_site_cannot_be_applied(tmp_path):
    port, grpc = free_ports(2)
    (tmp_path / "site.yaml").write_text("pools: {cams: {}}\nlambdas: {hello: missing.py}")
    done = run_cli("up", "--site", "site.yaml", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}", "--segment-bytes", "8M",
                   cwd=tmp_path, status=1)
    assert "missing.py" in done.stderr and "the site does not start" in done.stderr


@pytest.mark.long
def test_the_site_uses_its_token_which_needs_no_admin_without_applying(tmp_path, footage):
    port, grpc = free_ports(2)
    url, admin = f"http://127.0.0.1:{port}", {"SLUICE_TOKEN": "a" * 64}
    (tmp_path / "tokens.json").write_text(json.dumps({"tokens": [{"token": admin["SLUICE_TOKEN"], "role": "admin", "subject": "root"}]}))
    (tmp_path / "site.yaml").write_text(f"pools: {{cams: {{}}}}\ncameras: {{cams/gate: {{source: {footage}, loop: true}}}}")
    (tmp_path / "lane.yaml").write_text(f"lambdas: {{absent: absent.py}}\ncameras: {{cams/lane: {{source: {footage}, loop: true}}}}\n"
                                        "backups: {nightly: {to: backups, at: 02:30, keep: 1}}")
    store = types.SimpleNamespace(cli=functools.partial(run_cli, url=url, env=admin))
    with Supervisor(tmp_path / "up.log", "up", "--site", "site.yaml", "--nodes", 2, "--tokens", "tokens.json", "--segment-bytes", "8M",
                    "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}", cwd=tmp_path, env=admin) as up:
        up.await_log("site: running")
        token = store.cli("token", "create", "lane", "--grant", "read", "--grant", "write:cams/lane", "--grant", "write:backups/").stdout.strip()
        with Supervisor(tmp_path / "run.log", "run", "lane.yaml", "--no-apply", cwd=tmp_path, url=url, env={"SLUICE_TOKEN": token}) as lane:
            lane.await_log("the next one is due")
            await_states(store, {"cams/gate": "ok", "cams/lane": "ok", "backups/nightly": "ok"})
