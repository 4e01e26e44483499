"""Live cameras: sources, passwords, event times and faults."""

import base64
import contextlib
import http.server
import itertools
import pathlib
import re
import signal
import struct
import subprocess
import threading
import time

import av
import pytest
from camera_kit import Bridge, Footage, history, runs_of, time_of
from harness import ROOT, Cluster
from relay import Relay
from video import KINDS, Camera, ffmpeg, record
from waiting import wait_for

LONG = {"frames": 1000, "size": (96, 64)}  # outlasts a test, also on a busy machine
PASSWORD = "hunter2 @/#:%41+ü"


class Tamperer(Relay):
    """Passes a camera's packets through `rtp` or `rtcp`, which change a bytearray in place, or clear it to drop it."""

    def __init__(self, camera, rtp=len, rtcp=len):
        super().__init__(camera.port)
        self.changes, self.url = (rtp, rtcp), f"rtsp://{self.address}/stream"

    def filters(self):
        pending = bytearray()

        def response(data):
            pending.extend(data)
            passed = b""
            while pending:
                if text := re.match(rb"[^$]+", bytes(pending)):
                    size = text.end()
                    passed += text[0]
                elif len(pending) >= (size := 4 + int.from_bytes(pending[2:4], "big")):
                    self.changes[pending[1]](packet := pending[4:size])
                    passed += pending[:4] + packet if packet else b""
                else:
                    break
                del pending[:size]
            return passed, True

        return self.request, response


def add_to(packet, offset, size, amount):
    packet[offset:offset + size] = ((int.from_bytes(packet[offset:offset + size], "big") + amount) % 256**size).to_bytes(size, "big")


def test_a_camera_with_a_password_is_recorded_and_the_password_shows_nowhere(store, key, footage, tmp_path):
    source = footage("h264-b", **LONG)
    (tmp_path / "password").write_text(f"\ufeff{PASSWORD}\r\n")
    with Camera(source.path, PASSWORD) as camera:
        wrong = camera.url.replace("//", "//admin:hunter2@")
        refusal = record(store, wrong, key, status=1).stderr
        assert "refused the user name or password" in refusal
        with Bridge(store.url, tmp_path, wrong, key, "--password-file", tmp_path / "password") as bridge:
            bridge.reach("frames_total", 25)
            page, arguments = bridge.page(), pathlib.Path(f"/proc/{bridge.child.pid}/cmdline").read_text()
    gaps, numbers = source.check(store, key, tmp_path)
    assert (gaps, numbers[0]) == (["start"], 0)
    assert "hunter2" not in refusal + page + arguments + bridge.log.read_text() + str(history(store, key))
    assert set(re.findall(r"# TYPE (\w+)", page)) == set(re.findall(r"`(sluice_camera_\w+)`", (ROOT / "docs/guides/cameras/recording.md").read_text()))


@pytest.mark.deep
def test_an_address_and_the_command_line_override_shared_settings(store, key, footage, tmp_path):
    (tmp_path / "password").write_text("another")
    with Camera(footage("h264", **LONG).path, "own") as camera:
        (tmp_path / "cameras.conf").write_text(f"username = viewer\npassword-file = {tmp_path}/password\nmetrics = 127.0.0.1:{camera.port}\n"
                                               f"[{key}]\nsource = {camera.url.replace('//', '//admin:own@')}\n")
        with Bridge(store.url, tmp_path, "--config", tmp_path / "cameras.conf") as bridge:
            bridge.record(5)


@pytest.mark.deep
def test_a_wrong_codec_or_path_ends_one_camera_but_not_the_others_of_a_file(store, key, footage, tmp_path):
    ffmpeg("-f", "lavfi", "-i", "testsrc2=d=1", "-c:v", "mpeg4", tmp_path / "old.mp4")
    with Camera(tmp_path / "old.mp4") as old, Camera(footage("h264", **LONG).path) as good:
        assert "no stream at this path" in record(store, good.url.replace("stream", "other"), key, status=1).stderr
        assert "does not serve an MJPEG" in record(store, f"{store.url}/v1/cluster", key, status=1, timeout=60).stderr
        (tmp_path / "a.conf").write_text(f"[{key}/old]\nsource = {old.url}\n" + "".join(f"[{key}/{name}]\nsource = {good.url}\n" for name in "abc"))
        with Bridge(store.url, tmp_path, "--config", tmp_path / "a.conf") as bridge:
            wait_for(lambda: f"{key}/old: the codec is mpeg4" in bridge.log.read_text())
            bridge.reach("connected", 3)
            bridge.record(20)
    assert [footage("h264", **LONG).check(store, f"{key}/{name}", tmp_path)[0] for name in "abc"] == [["start"]] * 3


@pytest.mark.deep
@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.long_variants("h264", "h264-b")
def test_frames_and_clips_equal_the_source_while_nodes_camera_and_bridge_are_killed(key, footage, tmp_path, kind):
    source = footage(kind, **LONG)
    with Cluster(nodes=3) as cluster, Camera(source.path) as camera:
        with Bridge(cluster.url, tmp_path, camera.url, key, "--pictures", "small", "--picture-rate", 5) as bridge:
            bridge.record(5)
            cluster.nodes[wait_for(lambda: cluster.leader_of(key))].kill()
            bridge.record(12)
            cluster.gateway.kill()
            bridge.reach("store_waiting")
            cluster.gateway.start()
            bridge.record(12)
            camera.kill()
            camera.start()
            bridge.reach("gaps_total")
            bridge.record(12)
            small = history(cluster, "small")
            wait_for(lambda: set(map(time_of, small)) < set(map(time_of, history(cluster, key))))
            bridge.kill()
            bridge.start().record(12)
        assert source.check(cluster, key, tmp_path)[0] == ["start", "camera", "start"]
    assert re.search(r"resumed after a gap of \d.* reason=camera", bridge.log.read_text())


@pytest.mark.deep
def test_a_frozen_camera_is_noticed_and_may_return_with_another_resolution(store, key, footage, tmp_path):
    parts = [footage("h264", **LONG).path, footage("h264").path]
    with Camera(parts[0]) as camera, Bridge(store.url, tmp_path, camera.url, key, "--frozen-after", "2s") as bridge:
        bridge.record(5)
        camera.child.send_signal(signal.SIGSTOP)
        bridge.reach("disconnects_total")
        camera.kill()
        camera.path = parts[1]
        camera.start()
        wait_for(lambda: "at 160x120" in bridge.log.read_text())
    assert "sent no frame for 2 s" in bridge.log.read_text()
    assert Footage(None, parts).check(store, key, tmp_path)[0][:2] == ["start", "camera"]


@pytest.mark.deep
def test_the_resolution_changes_within_a_stream(store, key, footage, tmp_path):
    parts = [footage("h264").path, footage("h264", **LONG).path]
    (tmp_path / "list").write_text("".join(f"file {part}\n" for part in parts))
    ffmpeg("-f", "concat", "-safe", 0, "-i", tmp_path / "list", "-c", "copy", tmp_path / "both.mp4")
    with Camera(tmp_path / "both.mp4") as camera, Bridge(store.url, tmp_path, camera.url, key, "--pictures", f"{key}/small") as bridge:
        bridge.reach("pictures_total", 3)
    assert Footage(None, parts).check(store, key, tmp_path)[0] == ["start"]
    assert [each["labels"]["video-size"] for each in history(store, key)[:50:10]] == ["160x120"] * 3 + ["96x64"] * 2


@pytest.mark.deep
def test_a_full_buffer_leaves_a_gap_and_a_lost_response_no_duplicate(store, key, footage, tmp_path):
    source = footage("h265", **LONG)
    with Camera(source.path) as camera, Relay(store.url) as relay, Bridge(relay.url, tmp_path, camera.url, key, "--buffer", "16K") as bridge:
        bridge.record(5)
        relay.silent = True
        bridge.reach("dropped_frames_total", 5)
        assert 8192 < bridge.metric("buffer_bytes") <= 16384
        relay.silent = False  # the bridge has to notice the silence itself
        bridge.reach("gaps_total")
        bridge.record(15)
    assert set(source.check(store, key, tmp_path)[0][1:]) == {"buffer"}


@pytest.mark.deep
def test_the_bridge_keeps_up_with_a_distant_store(store, key, footage, tmp_path):
    source = footage("h264-b", **LONG)
    with Camera(source.path) as camera, Relay(store.url, delay=0.1) as relay, Bridge(relay.url, tmp_path, camera.url, key) as bridge:
        bridge.reach("frames_total", 80)
        assert len(relay.requests) < 40
        relay.delay = 0
    assert source.check(store, key, tmp_path)[0] == ["start"]


@pytest.mark.deep
@pytest.mark.parametrize("pool", [[], ["--lateness", "1s"]], ids=["in time", "late"])
@pytest.mark.long_variants("in time")
def test_frames_wait_for_space_in_a_quota(store, key, footage, tmp_path, pool):
    source = footage("h265", **LONG)
    store.cli("pool", "put", key, "--shards", 1, *pool)
    store.cli("quota", "put", key, "--bytes", "8K")
    with Camera(source.path) as camera, Bridge(store.url, tmp_path, camera.url, f"{key}/a") as bridge:
        bridge.reach("store_waiting")
        bridge.reach("buffer_bytes", 30000)
        store.cli("quota", "rm", key)
        bridge.record(70)
    assert "507" in bridge.log.read_text() and source.check(store, f"{key}/a", tmp_path)[0] == ["start"]
    assert ("lateness" in bridge.log.read_text()) == bool(pool)


@pytest.mark.deep
def test_refused_frames_end_a_new_bridge_and_leave_a_gap_in_a_running_one(key, footage, tmp_path):
    source = footage("h265", **LONG)
    with Cluster(nodes=1) as cluster, Camera(source.path) as camera:
        with Bridge(cluster.url, tmp_path, camera.url, key) as bridge:
            bridge.record(5)
            cluster.gateway.kill()
            cluster.gateway.command.append("--value-limit=1K")
            cluster.gateway.start()
            bridge.reach("dropped_frames_total")
            assert "413" in record(cluster, camera.url, "other", status=1, timeout=60).stderr
            cluster.gateway.kill()
            cluster.gateway.command.pop()
            cluster.gateway.start()
            bridge.record(15)
        assert set(source.check(cluster, key, tmp_path)[0][1:]) == {"store"}


@pytest.mark.deep
def test_a_second_bridge_leaves_a_recording_alone_and_takes_over_when_it_ends(store, key, footage, tmp_path):
    source, folder = footage("h264", **LONG), tmp_path / "second"
    folder.mkdir()
    with Camera(source.path) as camera, Bridge(store.url, tmp_path, camera.url, key) as first:
        first.record(5)
        assert "another bridge or client is writing" in record(store, camera.url, key, status=1, timeout=60).stderr
        (folder / "cameras.conf").write_text(f"[{key}]\nsource = {camera.url}\n")
        with Bridge(store.url, folder, "--config", folder / "cameras.conf") as second:
            second.reach("standing_by")
            assert (first.metric("dropped_frames_total"), second.metric("frames_total")) == (0, 0)
            first.kill(signal.SIGTERM)
            second.record(15)
            assert second.metric("standing_by") == 0
    assert source.check(store, key, tmp_path)[0] == ["start", "store"]


@pytest.mark.deep
def test_a_delete_during_a_recording_costs_no_frame(store, key, footage, tmp_path):
    source = footage("h264", **LONG)
    with Camera(source.path) as camera, Bridge(store.url, tmp_path, camera.url, key) as bridge:
        bridge.record(5)
        store.cli("rm", key)
        bridge.record(30)
    versions = [each for each in history(store, key) if not each.get("deleted")]
    assert len(runs_of(versions)) == 1 and "changed by someone else" in bridge.log.read_text()


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["h264", "h265"])
@pytest.mark.long_variants("h265")
def test_a_lost_packet_leaves_a_gap_and_no_garbled_frame(store, key, footage, tmp_path, kind):
    source, packets = footage(kind, frames=120, size=(320, 240), rate=50), itertools.count(1)

    def lose(packet):
        if next(packets) % 53 == 0:
            packet.clear()

    with Camera(source.path) as camera, Tamperer(camera, rtp=lose) as lossy, Bridge(store.url, tmp_path, lossy.url, key) as bridge:
        bridge.reach("gaps_total", 3)
    assert source.check(store, key, tmp_path)[0][:3] == ["start", "corrupt", "corrupt"]


@pytest.mark.deep
@pytest.mark.parametrize("error_s", [-0.15, 3600])
@pytest.mark.long_variants("3600")
def test_event_times_follow_only_plausible_reports(store, key, footage, tmp_path, error_s):
    stamps, reports = [], []

    def shift(packet):
        if packet[1] == 200:
            add_to(packet, 8, 8, int(error_s * 2**32))
            reports.append(struct.unpack_from(">QI", packet, 8))

    with (Camera(footage("h264", **LONG).path) as camera, Tamperer(camera, lambda packet: stamps.append(packet[4:8]), shift) as relay,
          Bridge(store.url, tmp_path, relay.url, key) as bridge):
        wait_for(lambda: reports)
        bridge.record(150 if error_s < 0 else 25)
        assert bridge.metric("uses_rtcp") == (error_s < 0)
    versions, (ntp, stamp) = history(store, key), reports[-1]
    first = ntp / 2**32 - 2208988800 - (stamp - int.from_bytes(stamps[0], "big")) % 2**32 / 90000
    difference = first + (len(versions) - 1) / 25 - time_of(versions[-1]) / 1e9
    assert abs(difference) < 0.03 if error_s < 0 else abs(difference - error_s) < 5


@pytest.mark.deep
@pytest.mark.parametrize(("kind", "gaps"), [("h264", []), ("h265", ["clock", "clock"])])
@pytest.mark.long_variants("h264-gaps0")
def test_a_camera_without_reports_steps_its_timestamps(store, key, footage, tmp_path, kind, gaps):
    source, stamps, began = footage(kind, **LONG), set(), time.time_ns()

    def step(packet):
        stamps.add(bytes(packet[4:8]))
        add_to(packet, 4, 4, 3600 * 90000 * (15 < len(stamps) <= 35))

    with Camera(source.path) as camera, Tamperer(camera, step, bytearray.clear) as relay, Bridge(store.url, tmp_path, relay.url, key) as bridge:
        bridge.reach("frames_total", 50)
    assert source.check(store, key, tmp_path)[0] == ["start", *gaps]
    assert all(began - 10**9 < time_of(each) < time.time_ns() + 10**9 for each in history(store, key))


def jpegs(source):
    with av.open(str(source.path)) as file:
        return [bytes(packet) for packet in file.demux() if packet.size]


@pytest.mark.deep
@pytest.mark.parametrize("lengths", [True, False])
@pytest.mark.long_variants("True")
def test_mjpeg_over_http_is_stored_without_its_truncated_frame(store, key, footage, tmp_path, lengths):
    frames = jpegs(footage("mjpeg"))[:11]

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            if self.headers["Authorization"] != "Basic " + base64.b64encode(b"admin:p@ss").decode():
                self.wfile.write(b'HTTP/1.0 401 Unauthorized\r\nWWW-Authenticate: Basic realm="camera"\r\n\r\n')
                return
            with contextlib.suppress(OSError):
                self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: multipart/x-mixed-replace; boundary=frame\r\n\r\n")
                for frame in frames:
                    self.wfile.write(b"--frame\r\nContent-Type: image/jpeg\r\n" + b"Content-Length: %d\r\n" % len(frame) * lengths + b"\r\n")
                    self.wfile.write(frame[:2000] if frame is frames[-1] else frame + b"\r\n")
                    time.sleep(0.05)

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        assert "user name or password" in record(store, f"http://127.0.0.1:{server.server_port}/", key, status=1).stderr
        with Bridge(store.url, tmp_path, f"http://admin:p@ss@127.0.0.1:{server.server_port}/", key) as bridge:
            bridge.reach("gaps_total")
        server.shutdown()
    assert [base64.b64decode(each["data"]) for each in runs_of(history(store, key))[0]] == frames[:10]
    assert footage("mjpeg").check(store, key, tmp_path)[0][:2] == ["start", "camera"]


@pytest.mark.deep
def test_a_v4l2_device_is_asked_for_a_compressed_format(store, key, footage, tmp_path):
    assert "not a V4L2 camera" in record(store, "/dev/zero", key, status=1).stderr
    (tmp_path / "frame").write_bytes(frame := jpegs(footage("mjpeg"))[0])
    subprocess.run(["cc", "-shared", "-fPIC", "-o", tmp_path / "v4l2.so", pathlib.Path(__file__).with_name("fake_v4l2.c")], check=True)
    with Bridge(store.url, tmp_path, "/dev/zero", key, env={"LD_PRELOAD": tmp_path / "v4l2.so", "FRAME": tmp_path / "frame"}) as bridge:
        bridge.reach("frames_total", 12)
    (run,) = runs_of(history(store, key))
    assert {base64.b64decode(each["data"]) for each in run} == {frame}
