"""Which frames a frame depends on. The labels tell that, so no values are read here."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator, Mapping
from typing import NamedTuple

from .._errors import Gone
from .._objects import Object
from .._source import Source

CODECS = {"video/h264": "h264", "video/h265": "hevc"}
PAGE_MIN = 8


class Place(NamedTuple):
    group: int
    """The event time of the key frame."""
    number: int
    """In decode order. The key frame has 0."""


def is_frame(version: Object) -> bool:
    """Whether the version is an H.264 or H.265 frame in the bridge's format."""
    return version.content_type in CODECS and "video-index" in version.labels


def _parse(frame: Object, group: str, number: str) -> Place:
    if not (group.isdecimal() and number.isdecimal()):
        raise ValueError(f"{frame.key} version {frame.version} has invalid video labels: {frame.labels}")
    return Place(int(group), int(number))


def place(frame: Object) -> Place:
    return _parse(frame, frame.labels.get("video-group", ""), frame.labels.get("video-index", ""))


def is_key(frame: Object) -> bool:
    return frame.labels.get("video-index") == "0"


def is_leading(frame: Object) -> bool:
    """A frame that is shown before its key frame also depends on the previous group."""
    return frame.object_time_ns < place(frame).group


def is_refreshing(frame: Object) -> bool:
    """With intra refresh, the first pictures of a group are complete only after the previous group."""
    return "video-refresh" in frame.labels


def needs_previous(frame: Object) -> bool:
    return is_refreshing(frame) or is_leading(frame)


def follows(frame: Object, previous: Object | None) -> bool:
    """Whether the camera sent the frame directly after the other one."""
    if previous is None or previous.content_type != frame.content_type:
        return False
    group, number = place(frame)
    if number == 0 and "video-follows" in frame.labels:
        group, number = _parse(frame, *frame.labels["video-follows"].partition(":")[::2])
    return place(previous) == (group, number - 1)


def earlier(source: Source, frame: Object, known: Mapping[int, Object], expected: int) -> Iterator[Object]:
    """The versions before a frame, newest first. The caller expects to need about that many."""
    while frame.version - 1 in known:
        frame = known[frame.version - 1]
        yield frame
    limit = expected + PAGE_MIN
    while True:
        page = list(source.history(frame.key, "commit", None, frame.time_ns, descending=True, limit=limit))
        for each in page:
            if each.version < frame.version:
                frame = each
                yield frame
        if len(page) < limit:
            return
        limit *= 4


class Position:
    """How far a decoder has come in a stream."""

    def __init__(self) -> None:
        self.last: Object | None = None
        self._has_previous_group = False

    def advance(self, frame: Object) -> bool:
        """Moves on to the frame, and returns whether its picture can be decoded."""
        joins = follows(frame, self.last)
        if is_key(frame):
            self._has_previous_group = joins
        elif not joins:
            return False
        self.last = frame
        return self._has_previous_group or not needs_previous(frame)

    def feed(self, frames: Iterable[Object]) -> list[tuple[Object, bool]]:
        """Moves past the frames. Returns those that a decoder must get, and whether their pictures will be complete."""
        return [(each, complete) for each in frames if (complete := self.advance(each)) or (self.last is each and is_refreshing(each))]

    def _should_finish_group(self, frame: Object) -> bool:
        """Leading frames may follow a key frame. After a jump to it, they would decode the current group again."""
        if self.last is None or is_key(self.last) or frame.labels.get("video-reorder", "0") == "0":
            return False
        return is_key(frame) and not is_refreshing(frame) and frame.labels.get("video-follows", "").startswith(f"{place(self.last).group}:")

    def path(self, source: Source, frame: Object, known: Mapping[int, Object]) -> tuple[list[Object], bool]:
        """The frames to decode, ending with this one, and whether they continue from here instead of starting anew.

        `known` has versions by number, which saves requests."""
        last, (group, number) = self.last, place(frame)
        expected = min(number, frame.version - last.version) if last and last.version < frame.version else number
        before = filter(is_frame, earlier(source, frame, known, expected))
        frames, finishes_group = [frame], self._should_finish_group(frame)
        while True:
            first = frames[-1]
            needs_previous_group = (finishes_group or needs_previous(frame)) and place(first).group == group
            adjacent = last is not None and last.version == first.version - 1 and follows(first, last)
            if adjacent and (not needs_previous_group or is_key(first) or self._has_previous_group):
                return frames[::-1], True
            if is_key(first) and not needs_previous_group:
                return frames[::-1], False
            # A change of labels repeats a frame as a new version.
            previous = next((each for each in before if place(each) != place(first)), None)
            if previous is None or not follows(first, previous):
                if finishes_group:
                    return [frame], False
                raise Gone(f"{frame.key} version {frame.version} cannot be decoded: its key frame, or a frame since then, is gone")
            frames.append(previous)


def displayed(versions: Iterable[Object], *, from_oldest: bool) -> Iterator[Object]:
    """The rows of a tensor: video frames in display order, and other versions as they are. It holds one group at a time.

    Frames that never had a complete picture are left out, and with `from_oldest` those that retention has left without one."""
    for group, members in itertools.groupby(versions, lambda each: each.labels.get("video-group") if is_frame(each) else None):
        if group is None:
            from_oldest = False
            yield from members
            continue
        frames = sorted(members, key=lambda each: each.object_time_ns)
        if from_oldest:
            frames = list(itertools.dropwhile(lambda each: not is_key(each), frames))
        begins = from_oldest or any("video-gap" in each.labels for each in frames)
        from_oldest = from_oldest and not frames
        yield from frames[max((i for i, each in enumerate(frames, 1) if is_refreshing(each)), default=0) if begins else 0:]
