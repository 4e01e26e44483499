"""Neither the length of a recording nor that of its groups limits a reader."""

from datetime import timedelta

import pytest
import video
from pictures_kit import FRAMES, digests, put_frames
from sluice import _remote, _tensor
from sluice.video import _decoder
from waiting import wait_for

SLOW = """
import time, zlib, av, numpy, sluice
from sluice.video import _decoder, _lambdas
from sluice_lambda import config, on_key

KEY, decode = config()["key"], _decoder.Decoder.decode
_decoder.Decoder.decode = lambda *arguments: time.sleep(0.1) or decode(*arguments)

@on_key(KEY)
def look(event, context):
    context.put("seen/" + KEY, *sluice.encode(zlib.crc32(context.picture(event))))
"""
ENDLESS = """
import time
from sluice_lambda import on_key

@on_key("start")
def wait(event, context):
    granted = [context._extend_deadline(100 * 10**9) for _ in range(7)]
    assert granted[0] and not granted[-1]
    time.sleep(100)
"""


@pytest.mark.parametrize("clock", ["event", "commit"])
def test_iteration_lists_frames_as_it_goes(store, recorded, monkeypatch, clock):
    key, _, expected = recorded("h265")
    parse, decode, listed, decoded = _remote._objects.from_json, _decoder.Decoder.decode, [], []
    monkeypatch.setattr(_tensor, "PAGE_ROWS", 4)
    monkeypatch.setattr(_remote._objects, "from_json", lambda each: listed.append(each["version"]) or parse(each))
    monkeypatch.setattr(_decoder.Decoder, "decode", lambda self, frame: decoded.append(frame.version) or decode(self, frame))
    for step, stride in [(None, 1), (2, 2)] + [(timedelta(milliseconds=80), 2)] * (clock == "event"):
        listed.clear()
        decoded.clear()
        pictures = iter(store.tensor(key, clock=clock)[::step])
        first = next(pictures)
        assert len(set(listed)) <= 12 < FRAMES  # a group, its successor's first frame and the grid's end
        assert digests([first, *pictures]) == list(expected.values())[::stride]
        assert len(decoded) == len(set(decoded))


@pytest.mark.deep
def test_decoding_from_a_distant_key_frame_does_not_count_toward_the_deadline(store, key, tmp_path):
    path = video.encode(tmp_path / "a.mp4", frames=50, size="64x48", group=50)
    video.record(store, path, f"staged/{key}")
    frames = list(store.history(f"staged/{key}"))
    put_frames(store, key, frames[:-1])
    store.put_lambda(source=SLOW, name=key, config={"key": key}, processes=1, deadline_ms=3000, load_timeout_ms=60000)
    put_frames(store, key, frames[-1:])
    assert store.wait_for("seen/" + key, timeout=60).decode() == digests(video.reference(path))[-1]


@pytest.mark.deep
def test_a_run_gets_no_more_time_than_it_has_spent_or_than_the_cap_allows(store, key):
    store.put_lambda(source=ENDLESS, name=key, processes=1, deadline_ms=1000, load_timeout_ms=60000)
    store.put("start", b"")
    assert "killed at its deadline" in wait_for(lambda: store.get_lambda(key)["last_error"], interval=0.2)
    store.cli("lambda", "rm", key)
