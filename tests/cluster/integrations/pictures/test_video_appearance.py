"""Pictures and clips have the source's orientation and colors, and clips suit Apple's players."""

import av
import numpy
import pytest
import video
from pictures_kit import digests, look, seen


def clips(store, key, folder):
    store.cli("clip", key, "-o", folder / "command.mp4")
    store.clip(key, folder / "python.mp4")
    return folder / "command.mp4", folder / "python.mp4"


def difference(found, expected):
    assert numpy.shape(found) == numpy.shape(expected)
    return abs(numpy.array(found, int) - expected).mean()


@pytest.mark.parametrize(("kind", "orientation"), [("h265", 6), *(pytest.param(*each, marks=pytest.mark.long) for each in [
    ("mjpeg", 8), *(("h264-b", orientation) for orientation in video.MATRICES)])])
def test_a_turned_video_is_upright(store, key, tmp_path, kind, orientation):
    path = video.turn(video.encode(tmp_path / "phone.mp4", kind, 12), orientation)
    expected = video.reference(path)
    video.record(store, path, key, "--pictures", f"small/{key}", "--picture-width", expected[0].shape[1] // 2)
    assert difference(store.tensor(key).numpy(), expected) <= (5 if kind == "mjpeg" else 0)
    assert difference(store.picture(store.get(f"small/{key}")), expected[0][::2, ::2]) < 20
    for clip in clips(store, key, tmp_path):
        assert difference(video.reference(clip), expected) == 0


@pytest.mark.long
def test_a_lambda_follows_a_change_of_orientation_and_a_clip_refuses_it(store, key, tmp_path):
    path, expected = video.encode(tmp_path / "phone.mp4", frames=3), []
    look(store, key)
    for orientation in 6, 3:
        video.record(store, video.turn(path, orientation), key)
        expected += digests(video.reference(path))
    assert list(seen(store, key)[0].values()) == expected
    with pytest.raises(ValueError, match="another orientation"):
        store.clip(key, tmp_path / "clip.mp4")
    with pytest.raises(AssertionError, match="the orientation changes"):
        store.cli("clip", key, "-o", tmp_path / "clip.mp4")


@pytest.mark.long
def test_colors_do_not_depend_on_what_was_read_before(store, key, tmp_path):
    """CI runs this with the newest PyAV, whose converters remember the color matrix."""
    expected = {}
    for name, options in ("bt709", ["-colorspace", "bt709"]), ("undeclared", []):
        path = video.encode(tmp_path / f"{name}.mp4", frames=1, options=options)
        video.record(store, path, f"{key}/{name}")
        expected[name] = video.reference(path)[0]
    for name in [*expected] * 2:
        assert difference(store.picture(store.get(f"{key}/{name}")), expected[name]) == 0


@pytest.mark.deep
def test_an_h265_clip_is_hvc1_unless_its_parameter_sets_change(store, key, tmp_path):
    for size, tag in ("64x48", "hvc1"), ("96x64", "hev1"):
        video.record(store, video.encode(tmp_path / "part.mp4", "h265", 12, size), key)
        for clip in clips(store, key, tmp_path):
            with av.open(str(clip)) as file:
                assert file.streams.video[0].codec_context.codec_tag == tag
                assert digests(each.to_ndarray(format="rgb24") for each in file.decode()) == digests(store.tensor(key))
