"""Cameras that misbehave: times are true, intact video is stored, and no stored picture is wrong."""

import base64
import contextlib
import os
import random

import av
import pytest
from camera_kit import DECODERS, Bridge, digest, history, runs_of, time_of
from quirky_camera import CLOCKS, LOSSES, PACKET_QUIRKS, QuirkyCamera
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
FRAMES, GROUP = 140, 20
X265 = "log-level=error:pools=1:frame-threads=1:scenecut=0:info=0:bframes=0:open-gop=0"
STREAMS = {
    "h264": ("h264", ()),
    "h264 slices": ("h264", ("-slices", 3)),
    "h264 refresh": ("h264", ("-intra-refresh", 1)),
    "h265 slices": ("h265", ("-x265-params", f"{X265}:ctu=16:slices=3")),
    "h264 B-frames": ("h264-b", ()),
    "h265 B-frames": ("h265", ()),
}


def pictures_of(versions):
    """The digests by event time, without the pictures that need an earlier group."""
    decoder, pictures = av.CodecContext.create(DECODERS[versions[0]["content_type"]], "r"), []
    decoder.options, decoder.thread_count = {"flags2": "+showall"}, 1
    for version in versions:
        packet = av.Packet(base64.b64decode(version["data"]))
        packet.pts = time_of(version)
        pictures += decoder.decode(packet)
    digests = {picture.pts: digest(picture) for picture in pictures + decoder.decode(None)}
    return {time_of(each): digests.get(time_of(each)) for each in versions
            if "video-refresh" not in each["labels"] or each["labels"]["video-group"] != versions[0]["object_time_ns"]}


def check(camera, source, versions, stream):
    """Returns the event times in seconds, by display position."""
    runs, times, about = runs_of(versions), {}, f"SLUICE_SEED={SEED} {stream} {camera.quirks}"
    for run in runs:
        for time, picture in pictures_of(run).items():
            assert picture in source.digests, f"a wrong picture after frame {max(times, default=0)}: {about}"
            times[source.digests.index(picture)] = time / 1e9
    assert sorted(times, key=times.get) == sorted(times), about
    # A loss can take the frames next to it, and the rest of their group. The last frame waits for a successor.
    near, refresh = 4 if "B-frames" in stream else 1, 2 * GROUP * ("refresh" in stream)
    excused = {each for lost in camera.harmed for each in range(lost - near, ((lost + near) // GROUP + 1) * GROUP + refresh)}
    first = GROUP + refresh if camera.quirks.first else 0
    assert not set(range(first, FRAMES - near)) - excused - set(times), about
    assert len(runs) <= 1 + len(camera.quirks.losses), about
    return times


@pytest.fixture
def film(store, key, footage, tmp_path):
    """Records and checks several cameras at once, each given by its stream and quirks. Returns each with its event times."""

    def record(plans):
        sources = [footage(STREAMS[stream][0], frames=FRAMES, group=GROUP, options=STREAMS[stream][1]) for stream, _ in plans]
        with contextlib.ExitStack() as stack:
            cameras = [stack.enter_context(QuirkyCamera(sources[i].path, SEED + i, **quirks)) for i, (_, quirks) in enumerate(plans)]
            (tmp_path / "a.conf").write_text("".join(f"[{key}/{i}]\nsource = {camera.url}\n" for i, camera in enumerate(cameras)))
            with Bridge(store.url, tmp_path, "--config", tmp_path / "a.conf") as bridge:
                wait_for(lambda: all(camera.done.is_set() for camera in cameras), 60, show=bridge.log.read_text)
                bridge.reach("disconnects_total", len(cameras))
        return [(camera, check(camera, sources[i], history(store, f"{key}/{i}"), plans[i][0])) for i, camera in enumerate(cameras)]

    return record


def draw_quirks(draw, stream):
    reorders = "B-frames" in stream  # their timestamps have to give the display order
    clock = draw.choice([each for each in CLOCKS if not reorders or each not in ("stuck", "stepping")])
    # Only the timestamps reveal a loss after which the frames' numbers fit again.
    losses = [each for each in LOSSES if each != "16 frames" or clock not in ("stuck", "stepping")]
    return {
        "clock": clock,
        "rates": (50, draw.choice([50, 25])) if reorders else draw.choice([(25, 25), (30, 15), (15, 30)]),
        "report_error_s": draw.choice([None, 0, -0.4, 3600]),
        "packets": draw.sample(PACKET_QUIRKS, draw.randrange(5)),
        "losses": {draw.randrange(start, start + 15): draw.choice(losses) for start in draw.sample([50, 95], draw.randrange(3))},
        "first": draw.choice([0, 7]),
        "transports": draw.choice([("TCP",), ("TCP",), ("UDP",)]),
        "challenges": draw.choice([(), ("Basic",), ("SHA-256",), ("Basic", "MD5", "SHA-256")]),
    }


@pytest.mark.deep
@pytest.mark.alone
@pytest.mark.parametrize("batch", range(6))
@pytest.mark.long_variants("1", "2", "3", "4", "5")
def test_cameras_with_random_quirks_are_recorded_with_true_times(film, batch):
    draw = random.Random(f"{SEED} {batch}")
    for camera, times in film([(stream, draw_quirks(draw, stream)) for stream in STREAMS]):
        for number, time in times.items():
            captured, late = camera.times[number]
            assert -0.25 < time - captured < late + 0.25, f"frame {number}: SLUICE_SEED={SEED} {camera.quirks}"


def test_odd_packets_cost_no_frame_and_skipped_frames_leave_a_gap(film):
    film([("h264", {"rates": (200, 200), "packets": [*PACKET_QUIRKS], "losses": {63: "5 frames"}}),
          ("h264", {"rates": (200, 200), "packets": ["skipped numbers"]})])


@pytest.mark.deep
@pytest.mark.parametrize("stream", STREAMS)
@pytest.mark.long_variants("h264", "h264 refresh", "h264 B-frames", "h265 B-frames")
def test_no_kind_of_loss_leaves_a_wrong_picture(film, stream):
    film([(stream, {"rates": (200, 200), "losses": {41: one, 85: other}}) for one, other in zip(LOSSES[1::2], LOSSES[::2], strict=True)])


@pytest.mark.deep
@pytest.mark.parametrize(("kind", "period"), [("h264", 20), ("h264", 16), ("h264-b", 20)])
@pytest.mark.long_variants("h264-b-20")
def test_with_intra_refresh_no_picture_needs_more_than_two_groups(store, key, footage, kind, period):
    source = footage(kind, frames=FRAMES, group=period, options=STREAMS["h264 refresh"][1])
    store.cli("bridge", "camera", source.path, key)
    (versions,) = runs_of(history(store, key))
    starts = [number for number, each in enumerate(versions) if each["labels"]["video-index"] == "0"]
    assert len(versions) == FRAMES and len(starts) >= 4
    for start, end in zip(starts, [*starts[2:], FRAMES], strict=False):
        pictures = pictures_of(versions[start:end])
        assert len(pictures) >= period and set(pictures.values()) <= set(source.digests)
