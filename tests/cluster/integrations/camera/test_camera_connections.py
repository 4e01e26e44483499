"""Reaching a camera: transports, certificates, multipart streams, and what the bridge says when it cannot record."""

import base64
import contextlib
import http.server
import json
import re
import ssl
import subprocess
import threading

import av
import pytest
from camera_kit import Bridge, history
from harness import free_ports
from quirky_camera import PASSWORD, QuirkyCamera
from sluice_cli import run_cli
from video import record
from waiting import wait_for

pytestmark = pytest.mark.deep


@pytest.fixture
def path(footage):
    return footage("h264", frames=140, group=20, options=()).path


def test_no_password_is_sent_without_the_verification_that_was_asked_for(store, key, path, tmp_path):
    for name in "gate", "other":
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}.example", "-keyout", f"{name}.key",
                        "-out", f"{name}.pem"], cwd=tmp_path, capture_output=True, check=True)
    tls, trust = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), f"ca_file={tmp_path}/gate.pem,verifyhost=gate.example"
    tls.load_cert_chain(tmp_path / "gate.pem", tmp_path / "gate.key")
    with QuirkyCamera(path, tls=tls, challenges=("Basic",)) as camera:
        for scheme, options, cause in [
            ("rtsps", trust.replace("gate.pem", "other.pem"), "not trusted"), ("rtsps", f"ca_file={tmp_path}/gate.pem", "another name"),
            ("https", f"ca_file={tmp_path}/other.pem", "not trusted"), ("rtsps", "tls_verfy=1", "no option tls_verfy"),
            ("rtsps", "tls_verify=1,max_delay=1", "max_delay cannot be combined"), ("rtsp", "tls_verify=1", "needs rtsps://"),
        ]:
            assert cause in run_cli("bridge", "camera", camera.url.replace("rtsps", scheme), "--probe", "--input-options", options, status=1).stderr
        assert camera.requests == []
        with Bridge(store.url, tmp_path, camera.url, key, "--input-options", trust) as bridge:
            bridge.record(5)


def test_a_session_follows_a_redirect_leaves_a_silent_transport_and_is_kept_alive(store, key, path, tmp_path):
    with (QuirkyCamera(path, transports=("TCP", "UDP"), mute=("TCP",), timeout_s=1, challenges=("SHA-256",)) as camera,
          QuirkyCamera(path, redirect=camera.url) as front, Bridge(store.url, tmp_path, front.url, key, "--frozen-after", "2s") as bridge):
        bridge.record(5)
    assert {"GET_PARAMETER", "TEARDOWN"} < {method for method, _ in camera.requests} and "FFmpeg" not in bridge.log.read_text()


def test_options_for_ffmpegs_rtsp_client_select_it(store, key, footage, path, tmp_path):
    with QuirkyCamera(path, losses={5: "packet"}) as camera, Bridge(store.url, tmp_path, camera.url, key, "--input-options", "max_delay=500000") as bridge:
        bridge.reach("gaps_total")
    assert "using FFmpeg's RTSP client" in bridge.log.read_text()
    assert footage("h264", frames=140, group=20, options=()).check(store, key, tmp_path)[0] == ["start", "corrupt"]


def test_a_camera_that_stores_nothing_is_reported_with_the_cause(store, key, path, tmp_path):
    plans = {
        "sends no key frame; set its key-frame interval": {"first": 1, "rates": (1, 1)},
        "sends no frames": {"mute": ("TCP",)},
        "data was lost": {"losses": dict.fromkeys(range(0, 140, 20), "packet"), "rates": (5, 5)},
        "SETUP with status 461.*TCP or UDP.*FFmpeg: .*461": {"transports": ()},
        "set it to digest with SHA-256 or MD5": {"challenges": ("SM3",)},
    }
    with contextlib.ExitStack() as stack:
        urls = [stack.enter_context(QuirkyCamera(path, **quirks)).url for quirks in plans.values()]
        urls.append(f"http://viewer:{PASSWORD}@127.0.0.1:{free_ports(1)[0]}/")
        (tmp_path / "a.conf").write_text("".join(f"[{key}/{i}]\nsource = {url}\n" for i, url in enumerate(urls)))
        with Bridge(store.url, tmp_path, "--config", tmp_path / "a.conf") as bridge:
            wait_for(lambda: bridge.log.read_text().count("nothing stored") == len(urls), 40, show=bridge.log.read_text)
    log = bridge.log.read_text()
    for i, cause in enumerate([*plans, r"Connection refused; FFmpeg: .*\*\*\*"]):
        assert re.search(f"{key}/{i}: nothing stored for 10 s: .*{cause}", log), log
    assert PASSWORD not in log and "127.0.0.1" not in log


@pytest.mark.alone
def test_a_probe_prints_what_the_camera_really_sends(path):
    with QuirkyCamera(path, clock="slow", report_error_s=90) as camera:
        found = json.loads(run_cli("bridge", "camera", camera.url, "--probe", "--json").stdout)
    daily = sum(len(unit) + 4 for _, _, units in camera.frames for unit in units) / len(camera.frames) * 25 * 86400
    assert found == pytest.approx({"codec": "video/h264", "width": 160, "height": 120, "rate": 25, "stamped_rate": 50, "key_frame_interval_s": 0.8,
                                   "intra_refresh": False, "clock_error_s": 90, "bytes_per_day": daily, "losses": 0}, rel=0.1)
    assert re.search(r"160x120\nrate +25.0 frames a second\nkey-frame interval +0.80 s\n", run_cli("bridge", "camera", path, "--probe").stdout)


def test_pictures_are_found_in_any_multipart_stream(store, key, footage, tmp_path):
    with av.open(str(footage("mjpeg").path)) as file:
        frames = [bytes(packet) for packet in file.demux() if packet.size][:8]
    frames[1] = frames[1][:2] + b"\xff\xe1" + (len(frames[0]) + 2).to_bytes(2, "big") + frames[0] + frames[1][2:]  # a thumbnail
    parts = [b"Content-Type: image/jpeg\r\n\r\n%s\r\n--frame\r\n", b"Content-Length: 10\r\n\r\n%s", b"--other\n\n%s\0\0\xff", b"%s",
             b"--frame\r\n\r\n%.2000s", b"--frame\r\nContent-Length: 999999\r\n\r\n%s", b"--frame\r\n\r\n%.50s", b"--frame\r\n\r\n%s"]

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            stream = b"multipart/x-mixed-replace;boundary=frame\r\n\r\n" + b"".join(parts) % tuple(frames)
            self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: " + (stream if self.path == "/" else b"image/jpeg\r\n\r\n" + frames[1]))

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        assert "does not serve an MJPEG" in record(store, f"http://127.0.0.1:{server.server_port}/snapshot", key, status=1, timeout=30).stderr
        with Bridge(store.url, tmp_path, f"http://127.0.0.1:{server.server_port}/", key) as bridge:
            bridge.reach("frames_total", 6)
        server.shutdown()
    stored = [(frames.index(base64.b64decode(each["data"])), each["labels"].get("video-gap")) for each in history(store, key)[:6]]
    assert stored == [(0, "start"), (1, None), (2, None), (3, None), (5, "corrupt"), (7, "corrupt")]
