"""With intra refresh, a group's first pictures also need the previous group."""

import contextlib
import random
from datetime import timedelta

import av
import pytest
import sluice
import video
from pictures_kit import FRAMES, SEED, Recording, digests, look, put_frames, seen

pytestmark = pytest.mark.long


def groups_of(frames):
    groups = {}
    for each in frames:
        groups.setdefault(each.labels["video-group"], []).append(each)
    return list(groups.values())


def record_h265(store, folder):
    """x265 writes no recovery points. These come five frames before an intra picture that is no key frame."""
    settings = "log-level=error:bframes=0:ref=1:temporal-mvp=0:min-keyint=99:open-gop=0:scenecut=0"
    path, start = video.encode(folder / "a.hevc", "h265", FRAMES, group=250, options=["-x265-params", settings, "-force_key_frames", "0.6,1,1.4"]), b"\0\0\1\2\1"
    first, *later = path.read_bytes().split(start)
    assert len(later) == FRAMES - 1
    path.write_bytes(first + b"".join(b"\0\0\1\x4e\1\6\2\x15\x40\x80" * (number % 10 == 0) + start + each for number, each in enumerate(later, 1)))
    video.record(store, path, "gradual/h265")
    frames = list(store.history("gradual/h265"))
    return Recording("gradual/h265", frames, dict(zip((each.object_time_ns for each in frames), digests(video.reference(path)), strict=True)))


@pytest.fixture(scope="module", params=["h264", "h264-b", "h265"])
def gradual(request, store, recorded, tmp_path_factory):
    recording = record_h265(store, tmp_path_factory.mktemp("gradual")) if request.param == "h265" else recorded(f"{request.param}-refresh")
    assert ["video-refresh" in each[0].labels for each in groups_of(recording.frames)][:3] == [False, True, True]
    return recording


def test_gradual_pictures_are_complete_or_gone(store, gradual, key):
    expected, (_, second, *later) = gradual.expected, groups_of(gradual.frames)
    assert digests(store.tensor(gradual.key)) == list(expected.values())
    put_frames(store, key, sum(later, second))
    frames, found = list(store.history(key)), {}
    for each in random.Random(SEED).sample(frames, len(frames)):
        with contextlib.suppress(sluice.Gone):
            (found[each.object_time_ns],) = digests([store.picture(each)])
    incomplete = {each.object_time_ns for each in second if "video-refresh" in each.labels or each.object_time_ns < second[0].object_time_ns}
    assert found == {each.object_time_ns: expected[each.object_time_ns] for each in frames if each.object_time_ns not in incomplete}
    camera = store.tensor(key, clock="event")
    assert digests(camera) == digests(camera[::timedelta(milliseconds=40)]) == [found[time] for time in sorted(found) if time > max(incomplete)]


def test_a_lambda_on_key_frames_gets_complete_pictures(store, gradual, key):
    look(store, key, label="video-index=0")
    keys = [each[0] for each in groups_of(gradual.frames)]
    put_frames(store, key, gradual.frames[:keys[-1].version])
    assert seen(store, key) == ({each.object_time_ns: gradual.expected[each.object_time_ns] for each in keys}, keys[-1].version)


@pytest.mark.parametrize("maker", ["command", "python"])
def test_a_clip_shows_only_complete_pictures(store, gradual, key, tmp_path, maker):
    def clip(name, start):
        if maker == "python":
            store.clip(name, tmp_path / "clip.mp4", start)
        else:
            store.cli("clip", name, "--from", str(start), "-o", tmp_path / "clip.mp4")
        with av.open(str(tmp_path / "clip.mp4")) as file:
            return digests(each.to_ndarray(format="rgb24") for each in file.decode())

    times, pictures, groups = list(gradual.expected), list(gradual.expected.values()), groups_of(gradual.frames)
    put_frames(store, key, sum(groups[2:], groups[0]))
    with pytest.raises((ValueError, AssertionError), match="intra refresh, which players garble"), pytest.warns() if maker == "python" else contextlib.nullcontext():
        clip(key, times[0])
    put_frames(store, f"{key}/trimmed", sum(groups[1:], []))
    for name, first in [*((gradual.key, first) for first in (0, 12, 20, 25, 31, 37)), (f"{key}/trimmed", 36)]:
        if first >= 20 and (maker, groups[0][0].content_type, av.__version__[:3]) == ("python", "video/h265", "10."):
            with pytest.raises(ValueError, match="use `sluice clip`"):
                clip(name, times[first])
            continue
        found = clip(name, times[first])
        assert found == pictures[-len(found):] and len(found) >= len(times) - first, (name, first)


@pytest.mark.parametrize("rate", ["25", "key"])
def test_scaled_pictures_are_complete(store, gradual, key, tmp_path, rate):
    path, found = tmp_path / f"a.{gradual.frames[0].content_type[-4:]}", []
    for first in 0, 1:
        path.write_bytes(b"".join(each.value for group in groups_of(gradual.frames)[first:] for each in group))
        video.record(store, path, f"{key}/{first}", "--pictures", f"{key}/{first}/small", "--picture-rate", rate)
        found.append([each.value for each in store.history(f"{key}/{first}/small")])
    assert len(found[1]) >= 1 and found[1] == found[0][-len(found[1]):]
