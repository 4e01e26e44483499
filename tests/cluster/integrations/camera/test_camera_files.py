"""Video files through the bridge, scaled pictures, and clips."""

import base64
import gzip
import io
import pathlib
import signal
import time

import numpy
import pytest
from camera_kit import Bridge, Footage, clip, decode_versions, history, time_of
from harness import Cluster, Empty
from PIL import Image
from video import KINDS, encode, ffmpeg, record, reference
from waiting import wait_for

START, INTERVAL = 1_700_000_000 * 10**9, 40 * 10**6


def at(frame):
    return START + round(frame * INTERVAL)


def deep(*values):
    return [pytest.param(value, marks=pytest.mark.deep) for value in values]


@pytest.mark.parametrize("kind", ["h264-b", "h265", *deep("h264", "h264-open", "mjpeg")])
def test_a_file_is_stored_frame_by_frame_and_each_key_frame_decodes_alone(store, key, footage, tmp_path, kind):
    source = footage(kind)
    assert " warn " not in record(store, source.path, key, "--start", START).stderr
    assert source.check(store, key, tmp_path) == (["start"], list(range(30)))
    versions = history(store, key)
    assert sorted(map(time_of, versions)) == [at(number) for number in range(30)]
    keys = [each for each in versions if each["labels"]["video-index"] == "0"]
    assert [source.numbers(decode_versions([each])) for each in keys] == [[n] for n in range(0, 30, 1 if kind == "mjpeg" else 10)]
    assert {(each["labels"]["video-size"], each["labels"]["video-reorder"]) for each in keys} == {("160x120", "0" if kind in ("h264", "mjpeg") else "2")}


@pytest.mark.deep
@pytest.mark.parametrize(("kind", "name"), [("h264-b", "a.mkv"), ("h265", "a.ts"), ("h264", "12:00 a.h264"), ("h264", "a.avi")])
@pytest.mark.long_variants("h264-a.avi", "h264-b-a.mkv")
def test_other_containers_end_now_and_lose_their_audio(store, key, footage, tmp_path, kind, name):
    ffmpeg("-f", "lavfi", "-i", "sine=d=1", "-i", footage(kind).path, "-c:v", "copy", "-c:a", "mp2", tmp_path / name)
    before = time.time_ns()
    record(store, name, key, cwd=tmp_path)
    assert before - 5 * INTERVAL < max(map(time_of, history(store, key))) < time.time_ns()
    assert footage(kind).check(store, key, tmp_path) == (["start"], list(range(30)))


@pytest.mark.deep
def test_bad_files_get_an_error_that_names_the_cause(store, key, tmp_path):
    ffmpeg("-f", "lavfi", "-i", "testsrc2=d=0.1", "-f", "lavfi", "-i", "sine=d=0.1", "-c:v", "mpeg4", tmp_path / "old.avi", tmp_path / "a.wav")
    whole = encode(tmp_path / "whole.mp4", options=["-movflags", "faststart"])
    (tmp_path / "cut.mp4").write_bytes(whole.read_bytes()[:-3000])
    (tmp_path / "empty.mp4").touch()
    causes = {"old.avi": "the codec is mpeg4", "a.wav": "no video", "none.mp4": "No such file", "empty.mp4": "Invalid data",
              "cut.mp4": "truncated"}
    for name, cause in causes.items():
        assert store.http().get(key).status == 404
        assert cause in record(store, tmp_path / name, key, status=1).stderr
    assert 20 <= len(Footage(whole).check(store, key, tmp_path)[1]) < 30


@pytest.mark.long
def test_a_badly_muxed_file_is_stored_whole_and_in_order(store, key, tmp_path):
    """It has an invalid slice before its first key frame, and its timestamps are in decode order."""
    sample = pathlib.Path("/usr/share/doc/opencv-doc/opencv4/html/box.mp4.gz")
    if not sample.exists():
        pytest.skip("opencv-doc is not installed")
    (tmp_path / "box.mp4").write_bytes(gzip.decompress(sample.read_bytes()))
    log = record(store, tmp_path / "box.mp4", key).stderr
    assert "frames=456 dropped=0" in log
    versions = history(store, key)
    times = [time for time, _ in decode_versions(versions)]
    assert times == sorted(map(time_of, versions))


@pytest.mark.deep
def test_recordings_of_one_key_never_overlap(store, key, footage, tmp_path):
    source = footage("h265")
    record(store, source.path, key)
    assert "choose a later --start" in record(store, source.path, key, "--start", START, status=1).stderr
    with Bridge(store.url, tmp_path, source.path, key, "--loop") as bridge:
        bridge.reach("frames_total", 40)
        assert max(map(time_of, history(store, key))) <= time.time_ns()
    assert source.check(store, key, tmp_path)[1][:65] == [*range(30), *range(30), *range(5)]


@pytest.mark.deep
@pytest.mark.parametrize(("rate", "numbers"), [("5", range(0, 30, 5)), ("key", range(0, 30, 10))])
def test_scaled_pictures_have_the_times_and_colors_of_their_frames(store, key, tmp_path, rate, numbers):
    path = encode(tmp_path / "a.mp4", "h265", size=(320, 240), options=["-colorspace", "bt709"])
    record(store, path, key, "--start", START, "--pictures", f"{key}/small", "--picture-rate", rate, "--picture-width", 160)
    versions = history(store, f"{key}/small")
    assert [(time_of(each), each["content_type"]) for each in versions] == [(at(number), "image/jpeg") for number in numbers]
    expected = numpy.array([numpy.array(Image.fromarray(each).resize((160, 120))) for each in reference(path)], int)
    for number, version in zip(numbers, versions, strict=True):
        errors = abs(expected - numpy.array(Image.open(io.BytesIO(base64.b64decode(version["data"])))))
        assert errors.mean(axis=(1, 2, 3)).argmin() == number and numpy.median(errors[number].max(axis=2)) < 12
    assert len(clip(store, f"{key}/small", tmp_path, "--from", at(10))[1]) == len(numbers) * 2 // 3


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.deep
@pytest.mark.long_variants("h264-b")
def test_a_clip_covers_its_range_from_the_key_frame_before(store, key, footage, tmp_path, kind):
    record(store, footage(kind).path, key, "--start", START)
    for first, last in (10, 15), (19, 19.5), (12.2, 12.4), (-50, 3), (25, 99):
        summary, pictures = clip(store, key, tmp_path, "--from", at(first), "--to", at(last))
        numbers = footage(kind).numbers(pictures)
        assert numbers == list(range(max(0, int(first) // 10 * 10), numbers[-1] + 1)) and summary["skipped"] == 0
        assert 0 <= numbers[-1] - min(int(last), 29) <= (0 if kind == "h264" else 4)


@pytest.mark.long
def test_a_failed_clip_leaves_the_old_file(store, key, footage, tmp_path):
    record(store, footage("h264").path, key, "--start", START)
    record(store, footage("h265").path, key, "--start", at(100))
    (tmp_path / "a.mp4").write_text("old")
    for arguments, status, cause in [
        ([key], 1, "the codec changes at 2023-11-14T22:13:24"), ([key, "--from", at(50), "--to", at(60)], 3, "no video frames"),
        ([key, "--from", "-1m"], 3, "no video frames"), (["_ready"], 3, "no video frames"), (["missing"], 3, "missing"),
        ([key, "--from", at(2), "--to", at(1)], 2, "later than"), ([key, "-o", "no/a.mp4"], 1, "No such file"), ([key, "-o", "a.avi"], 2, ".mp4"),
    ]:
        assert cause in store.cli("clip", "-o", "a.mp4", *arguments, status=status, cwd=tmp_path).stderr
        assert [(each.name, each.read_text()) for each in tmp_path.iterdir()] == [("a.mp4", "old")]


@pytest.mark.deep
def test_an_h265_file_may_change_its_parameter_sets(store, key, footage, tmp_path):
    parts = [footage("h265", size=size).path for size in ((96, 64), (128, 96))]
    for number, part in enumerate(parts):
        record(store, part, key, "--start", at(100 * number))
    clip(store, key, tmp_path)
    record(store, tmp_path / "clip.mp4", f"{key}/again")
    assert Footage(None, parts).numbers(decode_versions(history(store, f"{key}/again"))) == list(range(60))


@pytest.mark.deep
def test_an_interrupted_file_is_a_failure(store, key, footage, tmp_path):
    ffmpeg("-stream_loop", 1000, "-i", footage("h264").path, "-c", "copy", tmp_path / "long.mp4")
    bridge = Bridge(store.url, tmp_path, tmp_path / "long.mp4", key, "--buffer", "16K").start()
    bridge.reach("frames_total")
    bridge.kill(signal.SIGTERM)
    assert bridge.child.returncode == 1 and "before the end of the file" in bridge.log.read_text()


@pytest.mark.deep
def test_a_clip_shortens_a_gap_of_days(store, key, footage, tmp_path):
    for start in START, "-1m":
        record(store, footage("h264-b").path, key, "--start", start)
    _, pictures = clip(store, key, tmp_path)
    assert footage("h264-b").numbers(pictures) == [*range(30)] * 2 and pictures[30][0] - pictures[29][0] == pytest.approx(1)


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["h264-b", "h264-open", "h265"])
@pytest.mark.long_variants("h264-b")
def test_a_clip_leaves_out_what_depends_on_a_missing_frame(store, key, footage, tmp_path, kind):
    record(store, footage(kind).path, key)
    for version in history(store, key):
        for copy, wanted in ("holed", version["version"] != 6), ("keys", version["labels"]["video-index"] == "0"):
            if wanted:
                assert store.http().put(f"{key}/{copy}?copy={key}&copy_version={version['version']}", b"").status in (200, 201)
    if kind == "h264-open":
        for copy in "holed", "keys":
            assert "open group" in store.cli("clip", f"{key}/{copy}", "-o", tmp_path / "clip.mp4", status=1).stderr
        assert footage(kind).numbers(clip(store, f"{key}/holed", tmp_path, "--from", min(map(time_of, history(store, key))) + 10 * INTERVAL)[1]) == list(range(10, 30))
        return
    summary, pictures = clip(store, f"{key}/holed", tmp_path)
    assert (footage(kind).numbers(pictures), summary["skipped"], summary["gaps"]) == ([*range(5), *range(10, 30)], 4, 1)
    assert footage(kind).numbers(clip(store, f"{key}/keys", tmp_path)[1]) == [0, 10, 20]


@pytest.mark.deep
def test_a_clip_starts_at_the_first_key_frame_that_retention_has_left_also_in_a_backup(footage, tmp_path):
    with Cluster(nodes=1, sluiced_options=["--history-ms-min", "100"]) as cluster:
        cluster.cli("pool", "put", "cams", "--shards", "1", "--policy", '{"retention": {"count": 25}}')
        record(cluster, footage("h265").path, "cams/a", "--start", START)
        wait_for(lambda: cluster.http().get("cams/a", "?version=5").status == 410)
        for options in [], ["--from", at(1)], ["--from", at(7)], ["--from", at(11)]:
            assert footage("h265").numbers(clip(cluster, "cams/a", tmp_path, *options)[1]) == list(range(10, 30))
        cluster.cli("backup", "--history", tmp_path / "backup")
    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "backup")
        assert footage("h265").numbers(clip(restored, "cams/a", tmp_path, "--from", at(7))[1]) == list(range(10, 30))
