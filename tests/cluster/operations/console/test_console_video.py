"""Recorded video, over plain HTTP under a host name, where the browser has no WebCodecs."""

import base64
import os
import random

import pytest
from browser import LAN_HOST
from console_tools import put, see_cut
from footage import FRAMES, GROUP, NUMBER, RATE, copy_frames, gray, see_frame, time_of
from harness import Cluster
from ledger import make_pool
from video import record, reference, turn
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "5"))
GONE = "This frame is gone"
DECODE = NUMBER + """
const {videoOf} = await import('/console/video/player.js');
const {versions} = await (await fetch(`v1/history/${args[0]}?clock=object`)).json();
const results = [];
for (const index of args[1] ?? versions.keys()) {
  const {image, why} = await videoOf(versions[index], 'test', {clock: 'object', ...args[2]});
  results.push({why, number: numberOf(image), url: image?.toDataURL()});
}
return results;
"""
RECORD = NUMBER + """
window.states = [];
new MutationObserver(() => window.states.push({
  number: numberOf(document.querySelector('.tile canvas')), version: Number(document.querySelector('.tile').dataset.version),
  sensor: Number(document.querySelector('.tile .figure')?.textContent),
})).observe(document.querySelector('#board'), {subtree: true, childList: true, characterData: true});
"""


def decode(page, cluster, key, indexes=None, **motion):
    """What a player makes of a key's frames, which are indexed in display order."""
    return page.open(cluster.http_port, "cluster", LAN_HOST).run(DECODE, key, indexes, motion)


def assert_equal_to_ffmpeg(results, numbers, source):
    assert [each.get("why") or each["number"] for each in results] == list(numbers)
    expected = source.decoded()
    assert max(abs(gray(each["url"]) - expected[each["number"]]).max() for each in results) <= 2  # the conversion to RGB rounds


def camera_and_sensor(cluster, source, prefix):
    http = cluster.http()
    copy_frames(http, f"{prefix}camera", source.versions)
    for number in range(FRAMES):
        put(http, f"{prefix}sensor", str(number), Sluice_Object_Time=str(time_of(number)))


def test_the_slider_moves_video_and_sensors_together(page, lan, footage):
    camera_and_sensor(lan, footage("h264-b"), "scrub/")
    page.open(lan.http_port, f"objects?prefix=scrub/&clock=object&at={time_of(17)}", LAN_HOST)
    assert page.run("return [isSecureContext, typeof VideoDecoder]") == [False, "undefined"]
    see_frame(page, ".tile", 17)
    page.see(".lane")
    page.run(RECORD)
    page.focus("#slider")
    page.press("ARROW_RIGHT")
    see_frame(page, ".tile", 18)
    for kind, number in (("Pressed", 50), ("Moved", 35), ("Moved", 3), ("Released", 3)):
        page.mouse(kind, "#slider", (number + 0.5) / (FRAMES - 1))
        see_frame(page, ".tile", number)
    assert {(each["number"], each["sensor"]) for each in page.run("return states")} - {(17, 17)} == {(18, 18), (50, 50), (35, 35), (3, 3)}
    page.click(".tile a", "camera")
    see_frame(page, "#value", 3)
    page.see("#value .facts", "160 × 90")


@pytest.mark.deep
@pytest.mark.parametrize("encoding", ["h264", "h264-b", "h264-open", "h264-refresh", "h264-b-refresh"])
@pytest.mark.long_variants("h264", "h264-open", "h264-refresh", "h264-b-refresh")
def test_every_frame_in_any_order_equals_ffmpegs(page, lan, footage, encoding):
    source, numbers = footage(encoding), random.Random(SEED).sample(range(FRAMES), FRAMES)
    assert_equal_to_ffmpeg(decode(page, lan, source.key, numbers), numbers, source)


@pytest.mark.deep
def test_playback_keeps_step_and_a_pause_shows_the_exact_frame(page, lan, footage):
    source = footage("h264-b")
    camera_and_sensor(lan, source, "play/")
    page.open(lan.http_port, f"objects?prefix=play/&clock=object&at={time_of(0)}", LAN_HOST)
    page.see(".lane")
    page.run(RECORD)
    page.run("window.requestAnimationFrame = (callback) => { window.tick = callback; return 1; }")  # the test is the clock
    page.click("#timebar button", "Play")
    for number in range(0, 57, 7):
        page.run("tick(args[0])", 1000 * number / RATE)
        see_cut(page, time_of(number))
    page.click("#timebar button", "Pause")
    see_frame(page, ".tile", 56)
    states = page.run("return states")
    numbers = [each["number"] for each in states]
    assert numbers == sorted(numbers) and len(set(numbers)) >= 8
    for each in states:
        assert each["number"] == source.versions[each["version"] - 1]["number"]
        assert 0 <= each["sensor"] - each["number"] <= (4 if each["sensor"] < FRAMES - GROUP else 14)


@pytest.mark.long
def test_playback_does_not_decode_from_the_key_frame_for_each_picture(page, lan, footage):
    source = footage("h264")
    page.open(lan.http_port, "cluster", LAN_HOST).run("""
      window.seeks = 0;
      const {set} = Object.getOwnPropertyDescriptor(HTMLMediaElement.prototype, 'currentTime');
      Object.defineProperty(HTMLMediaElement.prototype, 'currentTime', {set(time) { seeks++; set.call(this, time); }});""")
    results = page.run(DECODE, source.key, list(range(40)), {"moving": True})
    assert all(0 <= wanted - each["number"] <= 4 for wanted, each in enumerate(results))
    assert 1 <= page.run("return seeks") <= 10


@pytest.mark.long
def test_moving_video_is_drawn_at_the_size_at_which_it_is_shown(page, lan, footage):
    source = footage("h264")
    page.resize(1360, 107)  # a picture then has 45 of its 90 rows
    expected = source.decoded()
    for each in decode(page, lan, source.key, list(range(8)), moving=True):
        assert min(abs(gray(each["url"]) - picture[:88:2, ::2]).max() for picture in expected[:8]) <= 2
    assert_equal_to_ffmpeg(decode(page, lan, source.key, [7]), [7], source)


@pytest.mark.deep
def test_live_video_follows_a_change_of_size(page, lan, footage):
    http, versions = lan.http(), footage("h264-b").versions[-2 * GROUP:] + footage("h264", 192, FRAMES).versions[:18]
    copy_frames(http, "live/camera", versions[:1])
    page.open(lan.http_port, "objects?prefix=live/", LAN_HOST)
    see_frame(page, ".tile", versions[0]["number"])
    page.run(RECORD)
    for start in range(1, len(versions), 3):
        written = int(copy_frames(http, "live/camera", versions[start:start + 3])[-1]["time_ns"])
        page.until(lambda written=written: int(page.attributes(".panes", "data-at")[0]) >= written)
    see_frame(page, ".tile", versions[-1]["number"])
    assert page.attributes(".tile canvas", "width") == ["192"]
    states = page.run("return states")
    assert [each["number"] for each in states] == [versions[each["version"] - 1]["number"] for each in states]
    assert len({each["number"] for each in states}) > 5


@pytest.mark.deep
@pytest.mark.parametrize("encoding", ["h264", "h264-open"])
@pytest.mark.long_variants("h264")
def test_a_frame_without_its_key_frame_or_a_predecessor_is_gone(page, lan, footage, encoding):
    source = footage(encoding)
    groups = {}
    for each in source.versions:
        groups.setdefault(each["labels"]["video-group"], []).append(each)
    first, second, third, fourth, fifth = groups.values()
    kept = first[1:] + second[:6] + second[7:] + third + fourth[:1] + fifth
    intact = [each["number"] for part in (second[:6], third, fourth[:1], fifth) for each in part if each["number"] >= part[0]["number"]]
    copy_frames(lan.http(), f"holes/{encoding}", kept)
    results = decode(page, lan, f"holes/{encoding}")
    assert len(results) == len(kept)
    assert_equal_to_ffmpeg([each for each in results if GONE not in (each.get("why") or "")], sorted(intact), source)


@pytest.mark.long
def test_intra_refresh_shows_no_incomplete_picture(page, lan, footage):
    source = footage("h264-refresh")
    kept = source.versions[GROUP:3 * GROUP]
    copy_frames(lan.http(), "refresh/camera", kept)
    complete = [each["number"] for each in kept if each["number"] >= 2 * GROUP or "video-refresh" not in each["labels"]]
    assert_equal_to_ffmpeg([each for each in decode(page, lan, "refresh/camera") if GONE not in (each.get("why") or "")], complete, source)
    assert {each["number"] for each in decode(page, lan, "refresh/camera", moving=True)} - {None} <= set(complete)


@pytest.mark.deep
def test_a_vendors_malformed_units_do_not_matter(page, lan, footage):
    source, notes = footage("h264-b"), b"\0\0\1\6\5\x24" + b"n" * 32 + b"\x80\0\0\1\x1fprivate"
    copy_frames(lan.http(), "vendor/camera", [each | {"data": base64.b64encode(notes + base64.b64decode(each["data"]) + notes)} for each in source.versions[:GROUP]])
    assert_equal_to_ffmpeg(decode(page, lan, "vendor/camera", [0, 7]), [0, 7], source)


@pytest.mark.deep
@pytest.mark.parametrize("orientation", [6, 3, 7])
@pytest.mark.long_variants("3", "7")
def test_a_turned_video_is_upright(page, lan, footage, tmp_path, orientation):
    path = tmp_path / "phone.mp4"
    path.write_bytes(footage("h264-b").file.read_bytes())
    record(lan, turn(path, orientation), f"turned/{orientation}")
    (result,) = decode(page, lan, f"turned/{orientation}", [5])
    assert abs(gray(result["url"]) - reference(path)[5][:, :, 1]).max() <= 2


@pytest.mark.deep
def test_retention_leaves_no_garbled_picture(page, footage):
    with Cluster(nodes=1, sluiced_options=["--history-ms-min", "1000"]) as cluster:
        make_pool(cluster, "short", shards=1, retention={"count": GROUP + 6})
        http = cluster.http()
        copy_frames(http, "short/camera", footage("h264").versions[:2 * GROUP])
        wait_for(lambda: http.get("short/camera", "?version=6").status == 410)
        page.open(cluster.http_port, f"objects?prefix=short/&clock=object&at={time_of(GROUP - 1)}")
        page.see(".tile", GONE)
        page.focus("#slider")
        page.press("ARROW_RIGHT")
        see_frame(page, ".tile", GROUP)
        page.leave()


@pytest.mark.deep
def test_the_page_says_that_a_codec_is_missing(page, lan, footage):
    page.open(lan.http_port, f"objects?prefix={footage('h265').key}", LAN_HOST)
    page.see(".tile", "This browser lacks the codec H.265")
    page.run("MediaSource.isTypeSupported = () => false; location.hash = args[0]", f"#/objects?prefix={footage('h264').key}")
    page.see(".tile", "This browser lacks the codec H.264 (avc1.64")


@pytest.mark.deep
def test_malformed_frames_get_a_reason(page, lan, footage):
    key = footage("h264").versions[0]
    data = base64.b64decode(key["data"])
    broken = [key | {"data": base64.b64encode(each)} for each in (b"text", data[:9], b"\0\0\1\x67\x42\0\x1e\0\0\3\0\1\0\0\1\x68\1\0\0\1\x65\1")]
    for number, version in enumerate([*broken, key | {"labels": key["labels"] | {"video-size": "99999x0"}}]):
        copy_frames(lan.http(), f"broken/{number}", [version])
    put(lan.http(), "broken/unlabeled", data, "video/h264")
    page.open(lan.http_port, "objects?prefix=broken/", LAN_HOST)
    page.see(".tile .hex")
    for number, reason in enumerate(("parameter sets", "parameter sets", "cannot decode", "video-size")):
        page.see(f"[data-key='broken/{number}'] .absent", reason)


@pytest.mark.deep
def test_random_bytes_split_into_nal_units_as_in_python(page, lan):
    chance = random.Random(SEED)
    inputs = [chance.choices([0, 1, 3, 0x67, 0x68], [6, 3, 1, 1, 1], k=chance.randrange(60)) for _ in range(500)]
    found = page.open(lan.http_port, "cluster").run("""
      const {initSegment, mediaSegment, nalUnits} = await import('/console/video/mp4.js');
      return args[0].map((input) => {
        const units = nalUnits(Uint8Array.from(input));
        initSegment(units, 16, 16);
        mediaSegment([{units, sync: true, tick: 0}], 0);
        return units.map((unit) => [...unit]);
      });""", inputs)
    assert found == [[list(unit) for part in bytes(each).split(b"\0\0\1")[1:] if (unit := part.rstrip(b"\0"))] for each in inputs]
