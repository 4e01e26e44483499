"""examples/gate with two RTSP cameras, a broker and a webhook, and the checks that it must pass wherever it runs."""

import contextlib
import datetime
import http.server
import json
import re
import shutil
import threading
import time
import typing
import zoneinfo

import sluice
import video
from harness import ROOT, free_ports
from mqtt_kit import Broker, Device
from waiting import wait_for

FRONT, TOP = "gate/cams/front", "gate/cams/top"


class Deployment(typing.Protocol):
    """One way to run the store and the site."""

    backups: str  # the example's folder of backups, as `cli` sees it

    def log(self) -> str:
        """What the site has printed since the last kill."""

    def cli(self, *arguments: str):
        """Runs `sluice` beside the site, and returns the CompletedProcess whatever its status."""

    def pid_of(self, name: str) -> int:
        """The process of a camera."""

    def reload(self) -> None:
        """Delivers the edited site file, and sends SIGHUP."""

    def kill(self) -> None:
        """Sends SIGKILL to all processes of the store and the site."""

    def restart(self) -> None:
        """Does what an operator has to do after that."""


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.texts[self.headers["Idempotency-Key"]] = json.loads(self.rfile.read(int(self.headers["Content-Length"])))["text"]
        self.send_response(204)
        self.end_headers()

    def log_message(self, *_):
        pass


def local_time(**from_now):
    return datetime.datetime.now(zoneinfo.ZoneInfo("Europe/Berlin")) + datetime.timedelta(**from_now)


class Gate(contextlib.ExitStack):
    """The devices, and a copy of the example with their addresses. They listen at `host`, inside a block `with network()`."""

    def __init__(self, folder, host="127.0.0.1", network=contextlib.nullcontext, patience_s=120):
        super().__init__()
        self.folder = shutil.copytree(ROOT / "examples/gate", folder / "gate", ignore=shutil.ignore_patterns("backups", "sluice-data", "__pycache__"))
        self.network, self.patience_s, self.site, self.store = network, patience_s, None, None
        footage = video.encode(folder / "gate.mp4", frames=25 * patience_s, rate=5, size="64x48", group=5)
        with network():
            self.front, self.top = (self.enter_context(video.Camera(footage, host=host)) for _ in range(2))
            (port,) = free_ports(1)
            broker = Broker(folder, f"listener {port} {host}").up()
            self.callback(broker.kill)
            self.scale = self.enter_context(contextlib.closing(Device(broker.port)))
            self.webhook = self.enter_context(http.server.ThreadingHTTPServer((host, 0), Webhook))
        self.webhook.texts = {}
        threading.Thread(target=self.webhook.serve_forever, daemon=True).start()
        self.callback(self.webhook.shutdown)
        self.edit({"rtsp://front.example/main": self.front.url, "rtsp://top.example/main": self.top.url,
                   "mqtt://broker.example": f"mqtt://{host}:{port}", "https://example.com": f"http://{host}:{self.webhook.server_port}"})
        self.report_at(local_time(hours=12))

    def edit(self, changes):
        text = (self.folder / "site.yaml").read_text()
        for old, new in changes.items():
            assert old in text
            text = text.replace(old, new)
        (self.folder / "site.yaml").write_text(text)

    def report_at(self, at):
        self.edit({re.search("report_at: .*", (self.folder / "site.yaml").read_text())[0]: f'report_at: "{at:%H:%M:%S}"'})

    def attach(self, site: Deployment, url, token=""):
        self.site = site
        self.store = self.enter_context(sluice.Client(url, token=token, timeout=60))
        self.await_log("subscribed broker=")

    def wait_for(self, condition, what, show=None):
        __tracebackhide__ = True
        return wait_for(condition, self.patience_s, what, interval=self.patience_s / 600, show=show)

    def await_log(self, text, count=1):
        self.wait_for(lambda: self.site.log().count(text) >= count, f"the log lacks {text!r}", show=self.site.log)

    def version(self, key):
        return sum(each.version for each in self.store.list(key))

    def await_frames(self, *keys):
        for key in keys:
            before = self.version(key)
            self.wait_for(lambda key=key, before=before: self.version(key) > before + 1, f"{key} is not recorded")

    def weigh(self, kg):
        """Weighs a vehicle at the time of the cameras' latest frame, and returns the cameras that have seen it."""
        before, time_ns = self.version("gate/weighings"), max(each.object_time_ns for each in self.store.list("gate/cams/"))
        self.scale.send("scale", json.dumps({"kg": kg, "time": time_ns}))
        self.wait_for(lambda: self.version("gate/weighings") > before, "there is no weighing")
        weighing = self.store.get("gate/weighings").decode()
        assert weighing["kg"] == kg
        self.scale.send("scale", json.dumps({"kg": 0, "time": time_ns + 1}))
        for key, version in weighing["frames"].items():
            assert self.store.head(key, event_time=time_ns).version == version
        return set(weighing["frames"])

    def weights(self):
        return [each.decode()["kg"] for each in self.store.history("gate/weighings", clock="event")]

    def texts(self, *words):
        """The webhook's messages that have all of the words. A repeated delivery counts once."""
        return [text for text in list(self.webhook.texts.values()) if all(word in text for word in words)]

    def await_text(self, *words):
        self.wait_for(lambda: self.texts(*words), f"the webhook got no {words}", show=lambda: self.site.cli("doctor").stdout)

    def check_backups(self):
        self.await_log("backup nightly: the next one is due")
        verified = self.site.cli("backup", "--verify", self.site.backups)
        assert verified.returncode == 0, verified.stderr

    def check_join_alert_and_backup(self):
        self.await_frames(FRONT, TOP)
        self.wait_for(lambda: self.weigh(12000) == {FRONT, TOP}, "a weighing lacks a camera")
        self.weigh(41200)
        self.await_text("is 41200, above 40000")
        assert len(self.texts("overweight")) == 1
        self.wait_for(lambda: any("end" in each for each in self.store.list_alerts("overweight")), "the episode has no end")
        self.check_backups()

    def check_recovery_from_a_kill(self):
        weights, alerts = self.weights(), self.texts("overweight")
        self.site.kill()
        self.scale.send("scale", json.dumps({"kg": 45000}))
        self.site.restart()
        self.await_log("site: running")
        self.await_log("0 changed, 10 unchanged")
        self.await_text("is 45000, above 40000")
        self.await_frames(FRONT, TOP)
        self.check_backups()
        assert self.weights() == [*weights, 45000]
        assert self.texts("overweight")[:-1] == alerts

    def check_the_daily_report(self, margins_s=(5, 20, 60)):
        """Moves the report to a time just ahead. A slow reload can miss that time, and is then repeated with a later one."""
        weights, front = self.weights(), self.site.pid_of(FRONT)
        for margin in margins_s:
            at, runs = local_time(seconds=margin), self.site.log().count("site: running")
            self.report_at(at)
            self.site.reload()
            self.await_log("site: running", runs + 1)
            if self.version("gate/reports") or at.timestamp() - time.time() > 2:
                break
        self.wait_for(lambda: self.version("gate/reports"), "there is no report")
        assert self.store.get("gate/reports", version=1).decode() == {"vehicles": len(weights), "kg": sum(weights)}
        assert front and self.site.pid_of(FRONT) == front

    def check_an_unplugged_camera(self):
        def state():
            return self.version(f"notices/{TOP}") and self.store.get(f"notices/{TOP}").decode()["state"]

        self.wait_for(lambda: state() in (0, "ok"), "the camera is silent already")
        notices = len(self.texts(TOP, "is silent"))
        self.top.kill()
        self.wait_for(lambda: len(self.texts(TOP, "is silent")) > notices, "the webhook got no notice of the loss")
        assert TOP in self.site.cli("doctor").stdout
        assert self.weigh(9000) == {FRONT}
        with self.network():
            self.top.start()
        self.wait_for(lambda: state() == "ok", "its return is not reported")
        self.wait_for(lambda: self.store.list_alerts("silent", key=f"notices/{TOP}")[0]["state"] == "closed", "its alert stays open")
