"""examples/gate, with two RTSP cameras, a broker and a webhook on loopback."""

import contextlib
import datetime
import http.server
import json
import re
import shutil
import threading
import time
import zoneinfo

import pytest
import sluice
import video
import yaml
from harness import ROOT, Cluster, free_ports
from mqtt_kit import Broker, Device
from site_kit import Supervisor
from sluice_cli import run_cli
from waiting import wait_for

FRONT, TOP = "gate/cams/front", "gate/cams/top"
PATIENCE_S = 120


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.texts[self.headers["Idempotency-Key"]] = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"]
        self.send_response(204)
        self.end_headers()


class Gate(contextlib.ExitStack):
    """The devices, and a copy of the example with their addresses."""

    def __init__(self, folder):
        super().__init__()
        self.folder = shutil.copytree(ROOT / "examples/gate", folder / "gate", ignore=shutil.ignore_patterns("backups", "sluice-data"))
        self.log, self.url, self.site, self.store = folder / "log", None, None, None
        footage = video.encode(folder / "gate.mp4", frames=3000, rate=5, size="64x48", group=5)
        self.front, self.top = (self.enter_context(video.Camera(footage)) for _ in range(2))
        broker = Broker(folder).up()
        self.callback(broker.kill)
        self.scale = self.enter_context(contextlib.closing(Device(broker.port)))
        self.webhook = self.enter_context(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Webhook))
        self.webhook.texts = {}
        threading.Thread(target=self.webhook.serve_forever, daemon=True).start()
        self.callback(self.webhook.shutdown)
        self.edit({"rtsp://front.example/main": self.front.url, "rtsp://top.example/main": self.top.url,
                   "mqtt://broker.example": f"mqtt://127.0.0.1:{broker.port}", "https://example.com": f"http://127.0.0.1:{self.webhook.server_port}"})

    def edit(self, changes):
        text = (self.folder / "site.yaml").read_text()
        for old, new in changes.items():
            assert old in text
            text = text.replace(old, new)
        (self.folder / "site.yaml").write_text(text)

    def run(self, url, *arguments):
        self.url = url
        self.site = self.enter_context(Supervisor(self.log, *arguments, cwd=self.folder, url=url))
        self.store = self.enter_context(sluice.Client(url, token="", timeout=60))
        self.site.await_log("subscribed broker=")

    def version(self, key):
        return sum(each.version for each in self.store.list(key))

    def await_frames(self, *keys):
        for key in keys:
            before = self.version(key)
            wait_for(lambda key=key, before=before: self.version(key) > before + 1, PATIENCE_S, f"{key} is not recorded", interval=0.2)

    def weigh(self, kg):
        """Weighs a vehicle at the time of the cameras' latest frame, and returns the cameras that have seen it."""
        before, time_ns = self.version("gate/weighings"), max(each.object_time_ns for each in self.store.list("gate/cams/"))
        self.scale.send("scale", json.dumps({"kg": kg, "time": time_ns}))
        wait_for(lambda: self.version("gate/weighings") > before, PATIENCE_S, "there is no weighing", interval=0.2)
        weighing = self.store.get("gate/weighings").decode()
        assert weighing["kg"] == kg
        for key, version in weighing["frames"].items():
            assert self.store.head(key, event_time=time_ns).version == version
        return set(weighing["frames"])

    def await_text(self, *words):
        wait_for(lambda: any(all(word in text for word in words) for text in list(self.webhook.texts.values())), PATIENCE_S,
                 f"the webhook got no {words}", interval=0.2)

    def works(self):
        self.await_frames(FRONT, TOP)
        wait_for(lambda: self.weigh(12000) == {FRONT, TOP}, PATIENCE_S, "a weighing lacks a camera")
        self.weigh(41200)
        self.await_text("41200 kg is over the limit of 40000 kg")
        self.site.await_log("backup nightly: the next one is due")
        run_cli("backup", "--verify", self.folder / "backups")


@pytest.fixture
def gate(tmp_path):
    address, grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
    with Gate(tmp_path) as made:
        made.run(f"http://{address}", "up", "--site", "site.yaml", "--http", address, "--grpc", grpc, "--segment-bytes", "8M")
        made.works()
        yield made


@pytest.mark.deep
def test_it_comes_back_whole_after_all_its_processes_are_killed(gate):
    gate.site.kill_all()
    gate.scale.send("scale", json.dumps({"kg": 45000}))
    gate.site.start().await_log("site: running", 2)
    gate.await_text("45000 kg")
    gate.await_frames(FRONT, TOP)
    gate.site.await_log("backup nightly: the next one is due", 2)
    assert gate.site.said("\n0 changed") == 1

    def reports_soon():
        """A slow reload can miss the time, and is then repeated with a later one."""
        at = datetime.datetime.now(zoneinfo.ZoneInfo("Europe/Berlin")) + datetime.timedelta(seconds=next(margins))
        gate.edit({re.search('report_at: .*', (gate.folder / "site.yaml").read_text())[0]: f'report_at: "{at:%H:%M:%S}"'})
        gate.site.reload()
        return gate.version("gate/reports") or at.timestamp() - time.time() > 2

    margins, front = iter((5, 20, 60)), gate.site.pid_of(FRONT)
    weights = [each.decode()["kg"] for each in gate.store.history("gate/weighings")]
    while not reports_soon():
        pass
    wait_for(lambda: gate.version("gate/reports"), PATIENCE_S, "there is no report", interval=0.2)
    assert gate.store.get("gate/reports", version=1).decode() == {"vehicles": len(weights), "kg": sum(weights)}
    assert gate.site.pid_of(FRONT) == front


@pytest.mark.long
def test_it_reports_an_unplugged_camera_and_its_return(gate):
    gate.top.kill()
    gate.await_text(TOP, "silent")
    assert TOP in run_cli("doctor", url=gate.url, status=None).stdout
    assert gate.weigh(9000) == {FRONT}
    gate.top.start()
    wait_for(lambda: gate.store.get(f"notices/{TOP}").decode()["state"] == "ok", PATIENCE_S, "its return is not reported", interval=0.2)
    gate.await_text(gate.store.get(f"notices/{TOP}").decode()["message"])


@pytest.mark.long
def test_the_command_of_the_containers_runs_it_against_a_cluster(tmp_path):
    program, *arguments = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())["services"]["site"]["command"]
    assert program == "sluice"
    with Cluster(nodes=3, sluiced_options=["--lambda-caps", "network=yes"]) as cluster, Gate(tmp_path) as gate:
        gate.run(cluster.url, *arguments)
        gate.works()
