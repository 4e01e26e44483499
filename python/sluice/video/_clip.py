"""Which frames belong to a clip."""

from __future__ import annotations

import bisect
import contextlib
import itertools
import re
import warnings
from collections.abc import Iterator
from typing import IO

from .. import _time
from .._errors import Gone, NotFound
from .._objects import Object
from .._source import Cut, Source
from .._values import content
from . import _decoder, _groups, _hevc, _mp4, _orientation

H264_IDR = re.compile(b"\0\0\1[\x25\x45\x65]")


def _is_video(version: Object) -> bool:
    return _groups.is_frame(version) or version.content_type == "image/jpeg"


def _shown(source: Source, key: str, start: int | None, end: int | None) -> tuple[list[Object], bool]:
    """The frames in the span, in display order, and whether retention has removed its beginning."""
    if end == 0:  # which to the store means that there is no bound
        return [], False
    try:
        return list(filter(_is_video, source.history(key, "event", start or None, end))), False
    except LookupError:
        return [each for each in source.history(key, "event", None, end) if _is_video(each) and each.object_time_ns >= (start or 0)], True


def _with_references(source: Source, shown: list[Object]) -> list[Object]:
    """The frames, and those that they need as far as they exist, in decode order."""
    known = {each.version: each for each in shown}

    def add_path(frame: Object) -> None:
        with contextlib.suppress(LookupError):
            known.update((each.version, each) for each in _groups.Position().path(source, frame, known)[0])

    add_path(shown[0])
    own_key = next((each for each in known.values() if _groups.place(each) == (_groups.place(shown[0]).group, 0)), None)
    if own_key is not None:  # with intra refresh, it needs the group before it
        add_path(own_key)
    for end in shown[0], shown[-1]:
        add_path(max((each for each in shown if _groups.place(each).group == _groups.place(end).group), key=lambda each: each.version))
    # B-frames before the start can end the first group, which the next one continues.
    following = next((known[version] for version in sorted(known)[1:] if _groups.is_key(known[version])), None)
    if following is not None:
        with contextlib.suppress(LookupError):
            previous = next((each for each in _groups.earlier(source, following, known, 0) if _groups.is_frame(each)), None)
            if previous is not None and _groups.follows(following, previous):
                add_path(previous)
    by_place = {_groups.place(known[version]): known[version] for version in sorted(known)}
    return [by_place[place] for place in sorted(by_place)]


def _retained(source: Source, frames: list[Object]) -> list[Object]:
    """Listing a long recording takes seconds, in which retention can remove its first groups."""
    starts = [i for i, each in enumerate(frames) if _groups.is_key(each) or not _groups.is_frame(each)]

    def is_there(start: int) -> bool:
        try:
            return bool(list(source.load(frames[start:start + 1])))
        except LookupError:
            return False

    if not starts or is_there(starts[0]):
        return frames
    return frames[[*starts, len(frames)][bisect.bisect_left(starts, True, key=is_there)]:]


def _select(source: Source, key: str, start: int | None, end: int | None) -> tuple[list[Object], set[int]]:
    """The frames in decode order, and the event times of those whose pictures are complete."""
    shown, trimmed = _shown(source, key, start, end)
    if not shown and not trimmed:
        raise NotFound(f"{key} has no video frames in that span of event time")
    if other := next((each for each in shown if each.content_type != shown[0].content_type), None):
        raise ValueError(f"{key} changes to {other.content_type} at {_time.to_text(other.object_time_ns)}; a clip has only one codec")
    frames = _retained(source, _with_references(source, shown) if shown and _groups.is_frame(shown[0]) else shown)
    times = {each.object_time_ns for each in shown}
    needed = _groups.Position().feed(frames) if frames and _groups.is_frame(frames[0]) else [(each, True) for each in frames]
    needed = [(each, complete) for each, complete in needed if complete or not _groups.is_leading(each)]
    hidden_ns = max((each.object_time_ns for each, complete in needed if not complete and _groups.place(each).group == needed[0][0].object_time_ns), default=-1)
    visible = {each.object_time_ns for each, complete in needed if complete and each.object_time_ns > hidden_ns}
    lost = times - visible
    if lost == times:
        raise Gone(f"the frames of {key} in that span, or their key frames, are gone")
    if lost or trimmed:
        warnings.warn(f"the clip of {key} is incomplete: some frames, or their key frames, are gone", RuntimeWarning, stacklevel=4)
    return [each for each, _ in needed], visible


def _split(frame: Object, cause: str) -> ValueError:
    return ValueError(f"{frame.key} resumes at {_time.to_text(frame.object_time_ns)} with {cause}; make clips of the parts before and from then")


def _values(source: Source, frames: list[Object]) -> Iterator[bytes]:
    # A recording that was stored out of order has several runs of rising version numbers.
    breaks = [0, *(i for i in range(1, len(frames)) if frames[i].version < frames[i - 1].version), len(frames)]
    previous = None
    for first, stop in itertools.pairwise(breaks):
        for frame in source.load(frames[first:stop]):
            data = bytes(content(frame))
            after_gap = _groups.is_key(frame) and not _groups.follows(frame, previous)
            if _groups.is_key(frame) and _orientation.of(frame) != _orientation.of(frames[0]):
                raise _split(frame, "another orientation")
            if after_gap and previous is not None:
                if _groups.is_refreshing(frame):
                    raise _split(frame, "intra refresh, which players garble after a gap")
                if frame.content_type == "video/h264" and not H264_IDR.search(data):
                    raise _split(frame, "an open group of H.264, which players garble after a gap")
            yield _hevc.after_gap(data) if after_gap and frame.content_type == "video/h265" else data
            previous = frame


def write(source: Source, key: str, start: _time.Time | None, end: _time.Time | None, file: IO[bytes]) -> int:
    """Returns the number of frames."""
    av, now = _decoder.library(source), Cut(source, key, None)
    low, high = (None if each is None else _time.definite_ns(each, now) for each in (start, end))
    if low is not None and high is not None and high < low:
        raise ValueError(f"the clip ends at {_time.to_text(high)}, before its start at {_time.to_text(low)}")
    frames, visible = _select(source, key, low, high)
    start_ns = min(visible)
    _mp4.write(av, frames, start_ns, lambda: _values(source, frames), file)
    return sum(each.object_time_ns >= start_ns for each in frames)
