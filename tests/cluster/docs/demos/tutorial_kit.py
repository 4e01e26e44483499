"""Follows the first tutorial, with a camera and a webhook on loopback."""

import contextlib
import http.server
import json
import re
import shlex
import subprocess

import pages
import sluice
import video
from harness import BUILD, free_ports
from site_kit import Supervisor
from sluice_cli import environment, run_cli
from waiting import wait_for

PAGE = "docs/start/tutorial.md"
FILE = re.compile(r"(?s)<<'END'\n(.*?)\nEND")
PATIENCE_S = 300


class Webhook(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        self.server.bodies.append(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.send_response(204)
        self.end_headers()


def wait_for_second_version(store, key):
    def written():
        assert [each["last_error"] for each in store.list_lambdas() if each["name"] == "detect"] == [None]
        return any(each.version >= 2 for each in store.list(key))

    wait_for(written, PATIENCE_S, f"{key} is not written twice")


def follow(folder, footage, model, outage=lambda store: None):
    """Returns the first detections and the webhook's first request. The test provides what the `make` command does.

    The webhook refuses connections until `outage` returns.
    """
    blocks = [body for _, _, body in pages.blocks(pages.read(PAGE))]
    assert len(FILE.sub("", "".join(blocks)).splitlines()) <= 7
    *code, site = FILE.findall("".join(blocks))
    assert sum(len(each.splitlines()) for each in code) <= 30 and len(site.splitlines()) <= 12
    assert not re.search("processes|memory.mib|load.timeout|deadline", "".join(blocks))
    (folder / "build/demos").mkdir(parents=True)
    (folder / "build/demos/detector.onnx").write_bytes(model)
    (folder / "build/sluice").symlink_to(BUILD.resolve() / "sluice")

    webhook = http.server.HTTPServer(("127.0.0.1", 0), Webhook, bind_and_activate=False)
    address, grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
    url = f"http://{address}"
    _, *files, command, export = blocks
    program, *arguments = shlex.split(command)
    assert program == "build/sluice"
    up = Supervisor(folder / "up.log", *arguments, "--http", address, "--grpc", grpc, cwd=folder)
    with webhook, video.Camera(footage) as camera, sluice.Client(url, token="", timeout=30) as store, contextlib.ExitStack() as running:
        webhook.bodies, webhook.timeout = [], 60
        webhook.server_bind()
        script = "".join(files)
        for old, new in ("rtsp://user:password@camera.local/stream", camera.url), ("https://example.com", f"http://127.0.0.1:{webhook.server_port}"):
            assert old in script
            script = script.replace(old, new)
        subprocess.run(["bash", "-ec", script], cwd=folder, check=True)
        running.enter_context(up).await_log("site: running", seconds=PATIENCE_S)
        wait_for_second_version(store, "people/gate")
        wait_for(lambda: list(store.list("alerts/")), PATIENCE_S, "there is no alert")
        outage(store)
        (alert,) = store.list_alerts("people")
        webhook.server_activate()
        webhook.handle_request()
        assert [each["id"] for each in webhook.bodies] == [alert["id"]]
        wait_for(lambda: list(store.list(alert["evidence"] + "cams/gate")), PATIENCE_S, "there is no clip")
        subprocess.run(["bash", "-ec", export], cwd=folder, env=environment(url), check=True)
        up.reload()
        assert up.said("\n0 changed") == 1 and up.said("cams/gate: started") == 1
        pools = map(json.loads, run_cli("pool", "ls", "--json", url=url).stdout.splitlines())
        bounded = tuple(pool["prefix"] + "/" for pool in pools if pool["retention"])
        assert [each.key for each in store.list("") if not each.key.startswith(bounded)] == []
        found = store.get("people/gate", version=1)
        assert store.head(found.labels["frame"], event_time=found.object_time_ns).object_time_ns == found.object_time_ns
        assert int(alert["start_ns"]) == found.object_time_ns
    clip, source = ({hash(each.tobytes()) for each in video.reference(path)} for path in (folder / "gate.mp4", footage))
    assert len(clip) > 1 and clip <= source
    return found.decode(), webhook.bodies[0]
