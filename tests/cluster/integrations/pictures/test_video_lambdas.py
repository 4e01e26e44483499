"""`context.picture`, and the examples of the manual."""

import os
import subprocess
import sys

import pages
import pytest
import video
from pictures_kit import FRAMES, KINDS, digests, look, put_frames, seen
from waiting import wait_for

EXAMPLES = {body.split()[1]: body for name in ("pictures", "alerts")
            for _, language, body in pages.blocks(pages.read(f"docs/guides/cameras/{name}.md")) if language == "python"}
READS = """
import zlib, sluice
from sluice_lambda import config, on_key

@on_key(config()["key"])
def read(event, context):
    key = event.decode()
    assert next(context.range(key)).labels is None and next(context.range(event.key, labels=True)).labels == {}
    first = next(context.range(key, labels=True))
    try:
        found = [zlib.crc32(each) for each in [*context.tensor(key), context.picture(context.get(key, version=17))]]
    except RuntimeError as error:
        found = str(error)
    context.put(event.key + "/out", *sluice.encode([first.content_type, first.labels, found]))
"""


@pytest.mark.parametrize("kind", KINDS)
def test_a_backfill_and_later_events_decode_each_frame_once(store, recorded, key, kind):
    _, frames, expected = recorded(kind)
    put_frames(store, key, frames[:25])
    look(store, key, start=store.head(key, version=5))
    put_frames(store, key, frames[25:])
    found, decoded = seen(store, key)
    assert found.items() <= expected.items() and len(found) in (FRAMES - 5, FRAMES - 4)
    assert decoded == FRAMES


@pytest.mark.deep
@pytest.mark.parametrize("kind", video.KINDS)
def test_skipped_events_are_decoded_at_most_once(store, recorded, key, kind):
    _, frames, expected = recorded(kind)
    look(store, key, pause=0.1, order="latest")
    for first in range(0, FRAMES, 5):
        put_frames(store, key, frames[first:first + 5])
        found, decoded = seen(store, key)
    assert found.items() <= expected.items() and 8 <= len(found) < FRAMES
    assert decoded <= FRAMES


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ["process", "inprocess"])
def test_reads_show_labels_and_only_a_sandbox_decodes(store, recorded, key, isolation):
    camera, frames, expected = recorded("h265")
    store.put_lambda(source=READS, name=key, config={"key": key}, isolation=isolation, deadline_ms=60000)
    store.put(key, camera)
    content_type, labels, found = store.wait_for(key + "/out", timeout=90).decode()
    assert (content_type, labels) == ("video/h265", frames[0].labels)
    if isolation == "process":
        assert found == [*expected.values(), expected[frames[16].object_time_ns]]
    else:
        assert "--isolation process" in found


@pytest.mark.deep
def test_the_manuals_examples_read_frames_and_keep_ten_seconds_around_each_alert(store, tmp_path):
    source = video.encode(tmp_path / "source.mp4", "h264-b", 100, "64x48", rate=5, group=5)
    pictures = video.reference(source)
    for name in "brightness", "keep":
        store.put_lambda(source=EXAMPLES[f"{name}.py"], name=name, processes=1, deadline_ms=60000)
    video.record(store, source, "staged")
    frames = list(store.history("staged"))
    times = sorted(each.object_time_ns for each in frames)
    put_frames(store, "cams/gate", frames[:50])
    for row in 35, 45:
        store.put("moved/gate", "person", event_time=times[row])
    wait_for(lambda: store.get_lambda("keep")["runs"] >= 4, what="the timers do not run")
    put_frames(store, "cams/gate", frames[50:])
    for row in 35, 45:
        (tmp_path / "clip.mp4").write_bytes(store.wait_for(f"clips/gate/{times[row]}.mp4", timeout=90).value)
        assert digests(video.reference(tmp_path / "clip.mp4")) == digests(pictures[row - 25:row + 26])
    store.wait_for("brightness/cams/gate", version=100, timeout=90)
    assert store.tensor("brightness/cams/gate", clock="event").numpy().tolist() == [each.mean() for each in pictures]

    # This recording reaches into the future, so that the example finds recent frames however late it starts.
    video.record(store, video.encode(source, "h264", 100, "64x48", rate=1), "cams/gate", "--start", "now")
    done = subprocess.run([sys.executable, "-c", EXAMPLES["read.py"]], cwd=tmp_path, stdout=subprocess.PIPE, check=True,
                          env=os.environ | {"SLUICE_URL": store.url, "PYTHONPATH": str(pages.ROOT / "python")})
    assert len(done.stdout.splitlines()) == 200 and video.reference(tmp_path / "gate.mp4")
