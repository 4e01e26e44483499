"""A folder of consecutive recordings."""

import os
import shutil

import pytest
from camera_kit import history, time_of
from video import ffmpeg, record

NOON, UTC = 1_777_636_800, {"TZ": "UTC"}  # 2026-05-01
BERLIN = {"TZ": "CET-1CEST,M3.5.0,M10.5.0/3"}


def seconds(store, key):
    return sorted((time_of(each) - NOON * 10**9) / 1e9 for each in history(store, key))


def fill(folder, source, *names):
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(source.path, folder / name)
    return folder


def split(source, folder, extension, starts, *options):
    folder.mkdir()
    ffmpeg("-i", source.path, "-c", "copy", "-f", "segment", *options, "-reset_timestamps", 1, folder / f"%d.{extension}")
    return [part.rename(folder / f"gate-20260501-1200{int(start):02}.{extension}") for part, start in zip(sorted(folder.iterdir()), starts, strict=True)]


@pytest.mark.parametrize(("kind", "extension"), [("h265", "ts"), *(pytest.param(*each, marks=pytest.mark.long) for each in [
    ("h264-b", "mp4"), ("h264-open", "mkv"), ("h265", "mp4"), ("mjpeg", "avi")])])
def test_files_that_are_named_by_the_second_become_one_recording(store, key, footage, tmp_path, kind, extension):
    source = footage(kind, rate=4)
    parts = split(source, tmp_path / "in", extension, [0, 2, 4], "-segment_times", "2.4,4.9")
    record(store, tmp_path / "in", key, env=UTC)
    assert source.check(store, key, tmp_path) == (["start"], list(range(30)))
    assert seconds(store, key) == pytest.approx([number / 4 for number in range(30)])
    parts[1].unlink()
    record(store, tmp_path / "in", f"{key}/holed", env=UTC)
    assert [each["labels"].get("video-gap") for each in history(store, f"{key}/holed")].count("start") == 2


@pytest.mark.long
def test_a_file_may_begin_within_a_group(store, key, footage, tmp_path):
    source = footage("h264", rate=4)
    split(source, tmp_path / "in", "ts", [0, 3, 6], "-segment_time", 3, "-break_non_keyframes", 1)
    record(store, tmp_path / "in", key, env=UTC)
    assert source.check(store, key, tmp_path) == (["start"], list(range(30)))


@pytest.mark.long
def test_an_open_group_does_not_continue_the_wrong_file(store, key, footage, tmp_path):
    source = footage("h265", rate=4)
    parts = split(source, tmp_path / "in", "ts", [0, 2, 4], "-segment_time", 2.4)
    parts[2].rename(parts[1])
    record(store, tmp_path / "in", key, env=UTC)
    assert source.check(store, key, tmp_path)[1] == [*range(9), *range(20, 30)]


@pytest.mark.deep
def test_starts_come_from_names_or_metadata(store, key, footage, tmp_path):
    names = {"2026-05-01T12:00:00Z.mp4": 0, "ch01_20260501140010_20260501140020.MP4": 10, "VID_20260501_140020-0001.mp4": 20,
             "PXL_20260501_140030250.mp4": 30.25, "2026_0501_140040_001F.MP4": 40, f"cam2-{NOON + 50}.mp4": 50, "2026-05-01 14h01.mp4": 60,
             "2026/05/01/14/01.10.mp4": 70, "2026-05-01/001/dav/14/14.01.20-14.01.30[R].mp4": 80, "2026-05-01T07-01-30-0500.mp4": 90,
             "Video 2026-05-01 at 02.01.40 PM.mp4": 100, f"{NOON + 110}500.mp4": 110.5, "2026-05-01/14/01M55S.mp4": 115,
             "2026-10-25_02-40-00.mp4": 15_252_000, "2026-10-25_02-10-00.mp4": 15_253_800}  # that hour occurs twice
    source = footage("h264", 1)
    fill(tmp_path, source, *names, "._2026-05-01T12:00:00Z.mp4", "thumbnail.jpg")
    for name, start in names.items():
        os.utime(tmp_path / name, (0, NOON + start + 5))
    ffmpeg("-i", source.path, "-c", "copy", "-metadata", "creation_time=2026-05-01T12:02:00Z", tmp_path / "20260501_0007.mov")
    assert "zone CET" in record(store, tmp_path, key, env=BERLIN).stderr
    assert seconds(store, key) == sorted([*names.values(), 120])


@pytest.mark.long
def test_a_folder_without_usable_starts_needs_one(store, key, footage, tmp_path):
    source = footage("h265", rate=4)
    assert "no file with one of the extensions" in record(store, tmp_path, key, status=1).stderr
    two_cameras = fill(tmp_path / "two", source, "a/20260501120000.mp4", "b/20260501120001.mp4")
    assert "overlap by 6.5 s" in record(store, two_cameras, key, status=1).stderr
    numbered = fill(fill(tmp_path / "numbered", source, "9.mp4"), footage("h264", 1), "10.mp4")
    assert "neither a time" in record(store, numbered, key, status=1).stderr
    record(store, numbered, key, "--start", "2026-05-01T12:00:00Z")
    assert seconds(store, key) == [number / 4 for number in range(31)]


@pytest.mark.deep
def test_a_bad_file_keeps_no_other_out_and_a_second_import_repeats_nothing(store, key, footage, tmp_path):
    fill(tmp_path, footage("h264"), "20260501120000.mp4", "20260501120001.mp4")
    (tmp_path / "20260501120002.mp4").write_bytes(footage("h264").path.read_bytes()[:3000])
    log = record(store, tmp_path, key, env=UTC, status=1).stderr
    assert "20260501120002.mp4: cannot read" in log and "1 of 3 files" in log
    fill(tmp_path, footage("h264"), "20260501120002.mp4")
    assert "60 frames were stored already" in record(store, tmp_path, key, env=UTC).stderr
    record(store, footage("h264").path, key, "--start", "2026-05-01T12:00:03Z")
    assert seconds(store, key) == pytest.approx([number / 25 for number in range(120)])
    fill(tmp_path, footage("h264"), "20260501110000.mp4")
    log = record(store, tmp_path, key, env=UTC, status=1).stderr
    assert "90 frames were stored already" in log and "30 frames until then are left out" in log


@pytest.mark.long
def test_overlaps_do_not_add_up(store, key, footage, tmp_path):
    fill(tmp_path, footage("h265", rate=4), *(f"202605011200{start:02}.mp4" for start in range(0, 25, 5)))
    assert "overlaps the previous file" in record(store, tmp_path, key, env=UTC).stderr
    found = seconds(store, key)
    assert len(set(found)) == 150 and found[-1] == pytest.approx(20 + 29 / 4, abs=1)


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["h265", pytest.param("h264-b", marks=pytest.mark.long)])
@pytest.mark.parametrize("stored", [1, 10, *(pytest.param(count, marks=pytest.mark.long) for count in (2, 6, 9, 11, 12, 27))])
def test_an_interrupted_import_continues_at_the_next_frame(store, key, footage, tmp_path, kind, stored):
    def frames(name):
        return [(time_of(each), each["size"], each["labels"]) for each in history(store, name)]

    source = footage(kind, rate=4)
    split(source, tmp_path / "in", "ts", [0, 2, 4], "-segment_times", "2.4,4.9")
    record(store, tmp_path / "in", f"{key}/whole", env=UTC)
    for each in history(store, f"{key}/whole")[:stored]:
        found = store.http().get(f"{key}/whole", f"?version={each['version']}")
        assert store.http().put(key, found.body, Content_Type=each["content_type"], Sluice_Labels=found.headers["Sluice-Labels"],
                                Sluice_Object_Time=f"{time_of(each)}ns").status in (200, 201)
    assert f"{stored} frames were stored already" in record(store, tmp_path / "in", key, env=UTC).stderr
    assert frames(key) == frames(f"{key}/whole")
