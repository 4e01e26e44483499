"""Follows the first tutorial, with a camera and a webhook on loopback."""

import http.server
import json
import os
import re
import signal
import subprocess

import pages
import sluice.testing
import video
from harness import BUILD
from sluice_cli import environment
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
    """Unlike Store.wait_for, this allows `notify` to fail."""
    def written():
        assert [each["last_error"] for each in store.list_lambdas() if each["name"] == "detect"] == [None]
        return any(each.version >= 2 for each in store.list(key))

    wait_for(written, PATIENCE_S, f"{key} is not written twice")


def follow(folder, footage, model, outage=lambda store: None):
    """Returns the first detections and the webhook's first request. The test provides what the two `make` commands do.

    The webhook refuses connections until `outage` returns.
    """
    blocks = [body for _, _, body in pages.blocks(pages.read(PAGE))]
    assert len(FILE.sub("", "".join(blocks)).replace("\\\n", "").splitlines()) <= 10
    *code, site = FILE.findall("".join(blocks))
    assert sum(len(each.splitlines()) for each in code) <= 30 and len(site.splitlines()) <= 10
    assert not re.search("processes|memory.mib|load.timeout|deadline", "".join(blocks))
    (folder / "build/demos").mkdir(parents=True)
    (folder / "build/demos/detector.onnx").write_bytes(model)
    (folder / "build/sluice").symlink_to(BUILD.resolve() / "sluice")

    webhook = http.server.HTTPServer(("127.0.0.1", 0), Webhook, bind_and_activate=False)
    with webhook, sluice.testing.Store() as store, video.Camera(footage) as camera:
        webhook.bodies, webhook.timeout = [], 60
        webhook.server_bind()
        script = "".join(blocks[:-1]) + "read -r\n" + blocks[-1] + "kill %1; wait"
        for old, new in (("make run", ""), ("make detector", ""), ("rtsp://user:password@camera.local/stream", camera.url),
                         ("https://example.com", f"http://127.0.0.1:{webhook.server_port}")):
            assert old in script
            script = script.replace(old, new)
        with subprocess.Popen(["bash", "-ec", "trap 'jobs -p | xargs -r kill' EXIT\n" + script], cwd=folder, env=environment(store.url),
                              stdin=subprocess.PIPE, start_new_session=True) as shell:
            try:
                wait_for(lambda: store.list_lambdas() or shell.poll() is not None, PATIENCE_S, "the lambda is not uploaded")
                assert shell.poll() is None
                wait_for_second_version(store, "people/gate")
                wait_for(lambda: list(store.list("alerts/")), PATIENCE_S, "there is no alert")
                outage(store)
                alerts = [each.decode() for each in store.history("alerts/gate")]
                webhook.server_activate()
                for _ in alerts:
                    webhook.handle_request()
                assert webhook.bodies == alerts
                shell.communicate(b"\n", PATIENCE_S)
                assert shell.returncode == 0
            finally:
                if shell.poll() is None:
                    os.killpg(shell.pid, signal.SIGKILL)
        pools = map(json.loads, store.cli("pool", "ls", "--json").splitlines())
        bounded = tuple(pool["prefix"] + "/" for pool in pools if pool["retention"])
        assert [each.key for each in store.list("") if not each.key.startswith(bounded)] == []
        found = store.get("people/gate", version=1)
        assert store.head(found.labels["frame"], event_time=found.object_time_ns).object_time_ns == found.object_time_ns
        assert store.get("alerts/gate", version=1).object_time_ns == found.object_time_ns
    clip, source = ({hash(each.tobytes()) for each in video.reference(path)} for path in (folder / "gate.mp4", footage))
    assert len(clip) > 1 and clip <= source
    return found.decode(), webhook.bodies[0]
