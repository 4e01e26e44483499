"""Tensors and clips give FFmpeg's pictures, or say that a frame is gone."""

import concurrent.futures
import dataclasses
import io
import multiprocessing
import pathlib
import random
import sys
import warnings
from datetime import timedelta

import av
import numpy
import pytest
import sluice
import video
from pictures_kit import FRAMES, KINDS, SEED, VARIANTS, digests, put_frames
from sluice.video import _decoder, _hevc


def clip_of(client, key, start=None, end=None):
    """The decoded frames."""
    file = io.BytesIO()
    count = client.clip(key, file, start, end)
    with av.open(io.BytesIO(file.getvalue())) as container:
        frames = list(container.decode())
    assert len(frames) == count
    return frames


def rgb(frames):
    return digests(each.to_ndarray(format="rgb24") for each in frames)


@pytest.mark.parametrize("kind", KINDS + [pytest.param(name, marks=pytest.mark.deep) for name in VARIANTS])
def test_frames_equal_ffmpegs_in_any_order(store, recorded, kind):
    key, _, expected = recorded(kind)
    times, pictures = list(expected), list(expected.values())
    camera = store.tensor(key, clock="event", cache_bytes=0)
    assert digests(store.tensor(key)) == digests(store.tensor(key)[:].numpy()) == pictures
    assert digests(camera[times[9]:times[33]:3].numpy()) == pictures[9:33:3]
    assert digests(camera[::timedelta(milliseconds=80)]) == pictures[::2]
    for time in random.Random(SEED).sample(times, 15):
        assert digests([camera[time + 1]]) == [expected[time]]


@pytest.mark.parametrize("kind", KINDS)
def test_reading_forward_decodes_each_frame_once(store, recorded, kind, monkeypatch):
    key, frames, expected = recorded(kind)
    decode, decoded = _decoder.Decoder.decode, []
    monkeypatch.setattr(_decoder.Decoder, "decode", lambda self, frame: decoded.append(frame.version) or decode(self, frame))
    camera = store.tensor(key, clock="event", cache_bytes=0)
    for read in camera.numpy, lambda: list(camera), lambda: [camera[time] for time in expected], lambda: [store.picture(each) for each in frames]:
        decoded.clear()
        assert sorted(digests(read())) == sorted(expected.values())
        assert decoded == list(range(1, FRAMES + 1))
    decoded.clear()
    for each in frames:
        if each.labels["video-index"] in ("0", "1", "5"):
            assert digests([store.picture(each)]) == [expected[each.object_time_ns]]
    assert len(decoded) == len(set(decoded))


def test_threads_and_forked_processes_share_a_tensor(store, recorded):
    key, _, expected = recorded("h265")
    camera = store.tensor(key, clock="event", cache_bytes=0)
    with concurrent.futures.ThreadPoolExecutor(3) as pool:
        assert digests(pool.map(camera.__getitem__, expected)) == list(expected.values())
    camera.iloc[0]
    child = multiprocessing.get_context("fork").Process(target=lambda: sys.exit(digests(camera.numpy()) != list(expected.values())), daemon=True)
    child.start()
    child.join(60)
    assert child.exitcode == 0


@pytest.mark.parametrize("kind", KINDS)
def test_a_clip_has_the_frames_and_times_of_its_span(store, recorded, kind):
    key, _, expected = recorded(kind)
    times, pictures = list(expected), list(expected.values())
    whole = clip_of(store, key)
    assert rgb(whole) == pictures
    assert [each.time for each in whole] == pytest.approx([i / 25 for i in range(FRAMES)])
    for first, last in (19, 19), (20, 29), *((first, 25) for first in range(10, 19)):
        found = [pictures.index(each) for each in rgb(clip_of(store, key, times[first], times[last]))]
        assert [i for i in found if i <= last] == list(range(first // 10 * 10, last + 1)) and found[-1] <= last + 3


@pytest.mark.deep
@pytest.mark.parametrize("kind", KINDS)
def test_exactly_the_frames_that_depend_on_a_missing_one_are_gone(store, recorded, key, kind):
    _, frames, expected = recorded(kind)
    rng, starts = random.Random(SEED), [i for i, each in enumerate(frames) if each.labels["video-index"] == "0"]
    for trial in range(6):
        missing = set(rng.sample(range(FRAMES), 2)) if trial else set(range(FRAMES)) - set(starts)
        kept = [i for i in range(FRAMES) if i not in missing]
        put_frames(store, f"{key}/{trial}", [frames[i] for i in kept])
        camera, whole = store.tensor(f"{key}/{trial}", clock="event"), []
        for i in rng.sample(kept, len(kept)) if trial % 2 else kept:
            time = frames[i].object_time_ns
            if missing & set(range(max(start for start in starts if frames[start].object_time_ns <= time), i)):
                with pytest.raises(sluice.Gone, match="its key frame"):
                    camera[time]
            else:
                assert digests([camera[time]]) == [expected[time]]
                whole.append(time)
        resumed = [start for start in starts if start in kept][1:]
        if kind == "h264-open" and any(missing & set(range(starts[starts.index(start) - 1], start)) for start in resumed):
            with warnings.catch_warnings(action="ignore"), pytest.raises(ValueError, match="open group"):
                clip_of(store, f"{key}/{trial}")
            continue
        with warnings.catch_warnings(record=True, action="always") as warned:
            assert rgb(clip_of(store, f"{key}/{trial}")) == [expected[time] for time in sorted(whole)]
        assert any("incomplete" in str(each.message) for each in warned) == (len(whole) < len(kept))


def test_frames_can_be_relabelled_or_written_in_bulk(store, recorded, key):
    _, frames, expected = recorded("h265")
    put_frames(store, key, frames[:3])
    store.patch(key, b"", "append", labels=frames[2].labels | {"reviewed": "yes"}, event_time=frames[2].object_time_ns)
    store.put_many(sluice.Put(key, each.value, each.content_type, event_time=each.object_time_ns, labels=each.labels) for each in frames[3:])
    times = list(expected)[::-3]
    assert digests(store.tensor(key, clock="event").at(times)) == [expected[time] for time in times]
    assert rgb(clip_of(store, key)) == list(expected.values())


@pytest.mark.deep
def test_the_resolution_and_the_codec_can_change(store, key, tmp_path):
    expected = []
    for second, (kind, size) in enumerate([("h264-b", "64x48"), ("h264", "96x64"), ("h265", "96x64")]):
        video.record(store, video.encode(tmp_path / "part.mp4", kind, 12, size), key, "--start", f"2026-01-01T00:00:0{second}Z")
        expected += digests(video.reference(tmp_path / "part.mp4"))
    assert digests(store.tensor(key)) == expected
    assert rgb(clip_of(store, key, end="2026-01-01T00:00:01.9Z")) == expected[:24]
    with pytest.raises(ValueError, match="changes to video/h265 at 2026-01-01T00:00:02"):
        clip_of(store, key)


def test_images_are_pictures_and_jpegs_make_a_clip(store, key):
    for i in range(3):
        written = store.put(key, numpy.full((16, 32), 80 * i, "u1"), "image/jpeg", event_time=f"2026-01-01T00:00:0{i}Z")
    assert store.picture(written).tolist() == [[[160] * 3] * 32] * 16
    assert [(each.time, each.to_ndarray()[0, 0]) for each in clip_of(store, key)] == [(0, 0), (1, 80), (2, 160)]
    store.copy(key, key, event_time="2026-01-02T00:00:00Z")
    assert clip_of(store, key)[-1].time == 3


def test_bad_input_is_named(store, recorded, key, tmp_path):
    frames = recorded("h264").frames
    put_frames(store, key, [frames[0], dataclasses.replace(frames[1], value=frames[1].value[:frames[1].size // 2]), *frames[2:11]])
    for row in 1, 2:
        with pytest.raises(ValueError, match="the frame in version 2 is corrupt"):
            store.tensor(key).iloc[row]
    assert store.tensor(key).iloc[10].shape == (120, 160, 3)
    with pytest.raises(ValueError, match="invalid video labels"):
        store.picture(store.put(key, b"x", "video/h264", labels={"video-index": "-1"}))
    with pytest.raises(ValueError, match="neither an image nor a frame"):
        store.picture(store.put(key, b"x", "video/h264"))
    with pytest.raises(sluice.NotFound, match="no video frames"):
        store.clip(key + "/absent", tmp_path / "clip.mp4")
    with pytest.raises(ValueError, match="before its start"):
        store.clip(key, tmp_path / "clip.mp4", frames[5], frames[0])
    assert not list(tmp_path.iterdir())


def test_a_clip_fails_if_the_store_does_midway(store, recorded, tmp_path, monkeypatch):
    key, frames, _ = recorded("h264")

    def load(versions):
        yield from frames[:20]
        raise sluice.Unavailable("no gateway")

    monkeypatch.setattr(store._source, "load", load)
    with pytest.raises(sluice.Unavailable):
        store.clip(key, tmp_path / "clip.mp4")
    assert not list(tmp_path.iterdir())


def test_a_clip_names_a_full_disk(store, recorded):
    with open("/dev/full", "wb", buffering=0) as full, pytest.raises(OSError, match="No space left"):
        store.clip(recorded("h264").key, full)


def test_a_clip_starts_later_if_retention_passes_while_it_lists_frames(store, recorded, monkeypatch):
    (key, frames, expected), load = recorded("h265"), store._source.load

    def load_retained(versions):
        if versions[0].version < frames[12].version:
            raise sluice.Gone("no longer kept")
        return load(versions)

    monkeypatch.setattr(store._source, "load", load_retained)
    with pytest.warns(RuntimeWarning, match="incomplete"):
        assert rgb(clip_of(store, key)) == list(expected.values())[20:]


@pytest.mark.deep
def test_a_stream_does_not_get_the_color_range_of_another(store, key, tmp_path):
    """The FFmpeg in PyAV's wheels converts ten bits differently, by 3 on average. A wrong range makes that 14."""
    has_own_ffmpeg = pathlib.Path(av.__file__).parent.with_name("av.libs").exists()
    for name, options in ("full", ["-color_range", "pc"]), ("undeclared", []):
        path = video.encode(tmp_path / f"{name}.mp4", "h264", 3, options=["-pix_fmt", "yuv420p10le", *options])
        video.record(store, path, f"{key}/{name}")
        expected = video.ffmpeg("-i", path, "-pix_fmt", "rgb24", "-f", "rawvideo", "-")
        found = store.tensor(f"{key}/{name}").numpy().ravel().astype(int)
        assert abs(found - numpy.frombuffer(expected, "u1")).mean() <= (5 if has_own_ffmpeg else 0)


def test_fuzzed_h265_headers_are_edited_or_left_alone(recorded):
    frame, rng = recorded("h265").frames[0].value[:200], random.Random(SEED)
    start, end = frame.index(b"\0\0\1\x42\1") + 5, frame.index(b"\0\0\1\x44\1")
    assert frame != _hevc.in_decode_order(frame) == _hevc.in_decode_order(_hevc.in_decode_order(frame))
    for _ in range(2000):
        header = bytes(rng.choice([0, 3, rng.randrange(256)]) if rng.random() < 0.1 else byte for byte in frame[start:rng.randint(start + 1, end)])
        edited = _hevc.in_decode_order(frame[:start] + header + frame[end:])
        assert edited.startswith(frame[:start]) and edited.endswith(frame[end:])
