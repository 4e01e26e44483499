"""Stored clips play, intervals download as MP4, and the manual's alerts send links."""

import http.server
import json
import queue
import subprocess
import threading

import numpy
import pages
import pytest
from console_tools import call_json, put, quote
from footage import GROUP, START, copy_frames, time_of
from gateway_tools import gateway
from harness import Empty, Http
from lambda_upload import install_lambda
from video import ENCODERS, encode, ffmpeg, record, reference, turn

ADMIN = "admin-token-0123456789"
RECIPES = {body.split()[1]: body for _, language, body in pages.blocks(pages.read("docs/guides/cameras/alerts.md")) if language == "python"}


def see_playing(page, width):
    page.until(lambda: page.run("const video = document.querySelector('video'); return video?.currentTime > 0.1 && video.videoWidth") == width)


def ask_for(page, cluster, key, first, last, folder):
    page.open(cluster.http_port, f"cameras?prefix={key}&camera={key}&from={time_of(first)}&to={time_of(last)}")
    page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(folder))
    page.click("#download:enabled")
    page.click("dialog button", "Download")


def saved(page, folder):
    return page.until(lambda: [each for each in folder.glob("*.mp4") if each.stat().st_size])[0]


def probe(file):
    return json.loads(subprocess.check_output(["ffprobe", "-v", "error", "-of", "json", "-show_streams", "-show_frames", file]))


def test_a_stored_clip_plays_and_a_broken_one_says_so(page, lan, footage):
    clip = footage("h264-b").file.read_bytes()
    put(lan.http(), "stored/a #1.mp4", clip, "application/octet-stream")
    put(lan.http(), "stored/cut.mp4", clip[:2000], "video/mp4")
    page.open(lan.http_port, "objects?prefix=stored/&key=" + quote("stored/a #1.mp4"))
    page.see("[data-key='stored/cut.mp4']", "cannot play")
    page.find(".tile canvas")
    page.click("#value video")
    see_playing(page, 160)


@pytest.mark.deep
@pytest.mark.long_variants("mjpeg", "h264", "h264-b", "h264-refresh", "h264-b-refresh")
@pytest.mark.parametrize("encoding", ENCODERS)
def test_a_download_has_exactly_the_intervals_pictures_at_their_times(page, lan, footage, tmp_path, encoding):
    source = footage(encoding)
    ask_for(page, lan, source.key, 22, 45, tmp_path)
    file = saved(page, tmp_path)
    assert numpy.array_equal(reference(file), reference(source.file)[22:46])
    found = probe(file)
    assert [each["pts"] for each in found["frames"]] == [3600 * number for number in range(24)]
    assert found["streams"][0]["codec_tag_string"] == {"h265": "hvc1", "mjpeg": "mp4v"}.get(encoding, "avc1")


@pytest.mark.long
@pytest.mark.parametrize("encoding", ["h264", "h265"])
def test_a_download_leaves_out_what_cannot_be_decoded_and_says_so(page, lan, footage, tmp_path, encoding):
    source, key = footage(encoding), f"clip-holes/{encoding}"
    copy_frames(lan.http(), key, source.versions[3:29] + source.versions[30:])
    ask_for(page, lan, key, 0, 59, tmp_path / "console")
    page.see("#toast", "no longer kept. The recording has 1 gap.")
    lan.cli("clip", key, "-o", str(tmp_path / "peer.mp4"))
    assert numpy.array_equal(reference(saved(page, tmp_path / "console")), reference(tmp_path / "peer.mp4"))
    ask_for(page, lan, key, 0, 7, tmp_path)
    page.see("dialog .problem", "no video")


@pytest.mark.long
def test_a_download_is_upright_spans_a_new_size_and_refuses_a_new_codec(page, lan, footage, tmp_path):
    source = turn(encode(tmp_path / "phone.mp4", frames=GROUP), 6)
    record(lan, source, "turned/camera", "--start", START)
    ask_for(page, lan, "turned/camera", 0, GROUP, tmp_path / "turned")
    assert numpy.array_equal(reference(saved(page, tmp_path / "turned")), reference(source))
    copy_frames(lan.http(), "changes/camera", footage("h265").versions + footage("h265", 192, 60).versions + footage("h264", 160, 120).versions)
    ask_for(page, lan, "changes/camera", 50, 69, tmp_path / "sizes")
    found = probe(saved(page, tmp_path / "sizes"))
    assert [each["width"] for each in found["frames"]] == [160] * 10 + [192] * 10 and found["streams"][0]["codec_tag_string"] == "hev1"
    ask_for(page, lan, "changes/camera", 110, 130, tmp_path)
    page.see("dialog .problem", "The codec changes at")


@pytest.fixture
def webhook():
    messages = queue.Queue()

    class Receiver(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            messages.put(json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
            self.send_response(204)
            self.end_headers()

    with http.server.HTTPServer(("127.0.0.1", 0), Receiver) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/", messages
        server.shutdown()


@pytest.mark.deep
def test_the_manual_detects_on_a_substream_and_sends_a_link_to_the_main_streams_clip(page, webhook, tmp_path):
    tokens = tmp_path / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": ADMIN, "role": "admin"}]}))
    tokens.chmod(0o600)
    with Empty(nodes=1, sluiced_options=["--lambda-caps", "network=yes"]) as site, gateway(site, "--tokens", tokens) as guarded:
        api, admin = Http(guarded.port), {"Authorization": f"Bearer {ADMIN}"}
        site.wait_for(lambda: api.call("GET", "/v1/tokens", **admin).status == 200, 20, "the tokens are not read")
        token = call_json(api, "POST", "/v1/tokens", {"subject": "links", "grants": ["read:clips/"]}, **admin)
        settings = {"gateway": f"http://127.0.0.1:{guarded.port}", "token": token["token"], "webhook": webhook[0]}
        for name, options in {"motion": {}, "keep": {}, "send": {"network": True, "retry_ms": 60000, "config": settings}}.items():
            install_lambda(site, name, RECIPES[f"{name}.py"], isolation="process", processes=1, deadline_ms=60000, **options)
        for pool, size, rate in ("cams", "320x240", 5), ("subs", "64x48", 2):
            visitor = "drawbox=iw/4:ih/4:iw/4:ih/2:white:fill:enable='gte(t,7)'"
            ffmpeg("-f", "lavfi", "-i", f"color=gray:{size}:{rate}:14,{visitor}", "-g", rate, "-c:v", *ENCODERS["h264"].split(), tmp_path / f"{pool}.mp4")
            record(site, tmp_path / f"{pool}.mp4", f"{pool}/gate", "--start", START)
        text, link = webhook[1].get(timeout=90)["text"].split(": ")
        assert text == "Alert at gate" and token["token"] not in link
        page.driver.get(link)
        see_playing(page, 320)
        page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path / "link"))
        page.click("a", "Download")
        assert numpy.array_equal(reference(saved(page, tmp_path / "link")), reference(tmp_path / "cams.mp4")[10:61])

        assert api.call("DELETE", f"/v1/tokens/{token['id']}", **admin).status == 200
        site.wait_for(lambda: api.call("GET", "/v1/cluster", Authorization=f"Bearer {token['token']}").status == 401, 20, "the token still works")
        page.driver.refresh()
        page.see(".notice", "expired")
        page.click("a", "Open the console")
        page.fill("[name=token]", ADMIN, enter=True)
        page.click("#value video")
        see_playing(page, 320)

        page.run("sessionStorage.clear()")
        page.open(guarded.port).fill("[name=token]", ADMIN, enter=True)
        page.see_exactly(".screen .name, .event .label", ["cams/gate", "motion"])
        page.cdp("Browser.setDownloadBehavior", behavior="allow", downloadPath=str(tmp_path / "event"))
        page.click(".event:has(canvas)")
        page.click("#download")
        page.click("dialog button", "Download")
        assert numpy.array_equal(reference(saved(page, tmp_path / "event")), reference(tmp_path / "cams.mp4")[25:46])
