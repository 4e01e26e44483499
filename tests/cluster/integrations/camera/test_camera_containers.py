"""A file's event times are those at which a player shows its frames, whatever its container knows of them."""

import pytest
from camera_kit import decode_versions, history
from video import encode, ffmpeg, record

START = 1_700_000_000 * 10**9
CONTAINERS = {"h264": "mp4 mov mkv ts m2ts flv avi asf nut mpg vob 3gp h264", "h264-b": "mp4 mkv ts flv avi asf nut mpg h264",
              "h264-open": "avi mpg h264", "h265": "mp4 mkv ts nut mpg hevc", "mjpeg": "mov mkv avi asf nut"}
IN_CI = {("h264-b", "mpg")}


def seconds(store, key):
    """The event times, in the order in which a decoder returns the pictures."""
    return [(time - START) / 1e9 for time, _ in decode_versions(history(store, key))]


@pytest.mark.parametrize(("kind", "container"), [pytest.param(kind, each, marks=pytest.mark.deep if (kind, each) in IN_CI else pytest.mark.long)
                                                 for kind, names in CONTAINERS.items() for each in names.split()])
@pytest.mark.parametrize("rate", [10, pytest.param(60, marks=pytest.mark.long)])
def test_times_span_the_duration(store, key, tmp_path, kind, container, rate):
    path = encode(tmp_path / f"a.{container}", kind, size=(64, 48), rate=rate)
    assert " warn " not in record(store, path, key, "--start", START).stderr
    error = 4 / rate if (kind, container) == ("h265", "mpg") else 0.002  # FFmpeg gives a frame the timestamp of its neighbor there
    assert seconds(store, key) == pytest.approx([number / rate for number in range(30)], abs=error)


@pytest.mark.long
@pytest.mark.parametrize("container", ["mp4", "mkv", "ts", "avi"])
def test_a_pause_in_the_file_stays(store, key, tmp_path, container):
    path = encode(tmp_path / f"a.{container}", rate=10, options=["-vf", "setpts=N+gte(N\\,15)*200", "-fps_mode", "passthrough"])
    record(store, path, key, "--start", START)
    assert seconds(store, key) == pytest.approx([number / 10 + 20 * (number >= 15) for number in range(30)])


@pytest.mark.long
@pytest.mark.parametrize(("kind", "name"), [("mjpeg", "a.mjpeg"), ("h264-b", "a.h264")])
def test_the_user_can_give_the_rate_of_a_raw_stream(store, key, tmp_path, kind, name):
    record(store, encode(tmp_path / name, kind), key, "--start", START, "--input-options", "framerate=4")
    assert seconds(store, key) == pytest.approx([number / 4 for number in range(30)])


@pytest.mark.long
def test_timestamps_may_start_again(store, key, footage, tmp_path):
    ffmpeg("-i", footage("h264-b").path, "-c", "copy", "-mpegts_flags", "initial_discontinuity", tmp_path / "a.ts")
    (tmp_path / "twice.ts").write_bytes((tmp_path / "a.ts").read_bytes() * 2)
    record(store, tmp_path / "twice.ts", key, "--start", START)
    assert seconds(store, key) == pytest.approx([number / 25 for number in range(60)])


@pytest.mark.long
@pytest.mark.parametrize(("kind", "stamps"), [("h264", "ts=TS-mod(TS\\,200)"), ("h264-b", "pts=DTS")])
def test_repeated_timestamps_and_those_in_decode_order_are_repaired(store, key, footage, tmp_path, kind, stamps):
    ffmpeg("-i", footage(kind).path, "-c", "copy", "-bsf:v", f"setts={stamps}", tmp_path / "a.mkv")
    record(store, tmp_path / "a.mkv", key, "--start", START)
    found = seconds(store, key)
    assert found == sorted(set(found)) and found == pytest.approx([number / 25 for number in range(30)], abs=0.001)


@pytest.mark.long
def test_frames_that_an_edit_list_hides_come_before_the_start(store, key, footage, tmp_path):
    ffmpeg("-ss", 0.6, "-i", footage("h264-b").path, "-c", "copy", tmp_path / "trimmed.mp4")
    record(store, tmp_path / "trimmed.mp4", key, "--start", START)
    assert seconds(store, key) == pytest.approx([number / 25 for number in range(-5, 15)])
