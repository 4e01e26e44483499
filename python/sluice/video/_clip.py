"""Stored frames as an MP4 file, without re-encoding."""

from __future__ import annotations

import bisect
import contextlib
import io
import itertools
import re
import warnings
from collections.abc import Callable, Iterator
from fractions import Fraction
from typing import IO, Any

from .. import _time
from .._errors import Gone, NotFound
from .._objects import Object
from .._source import Cut, Source
from .._values import content
from . import _decoder, _groups, _hevc

FORMATS = {**_groups.CODECS, "image/jpeg": "mjpeg"}
TICKS = 90_000  # a second, as in RTP
GAP_MAX_NS = 3600 * _time.SECOND  # a longer gap becomes a second, because a frame's duration has 31 bits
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
    """Those frames that can be decoded, and the frames that they need, in decode order."""
    known = {each.version: each for each in shown}

    def add_path(frame: Object) -> None:
        with contextlib.suppress(LookupError):
            known.update((each.version, each) for each in _groups.Position().path(source, frame, known)[0])

    add_path(shown[0])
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
    position = _groups.Position()
    return [by_place[place] for place in sorted(by_place) if position.advance(by_place[place])]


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
    position, first = _groups.Position(), [*starts, len(frames)][bisect.bisect_left(starts, True, key=is_there)]
    return [each for each in frames[first:] if not _groups.is_frame(each) or position.advance(each)]


def _select(source: Source, key: str, start: int | None, end: int | None) -> list[Object]:
    shown, trimmed = _shown(source, key, start, end)
    if not shown and not trimmed:
        raise NotFound(f"{key} has no video frames in that span of event time")
    if other := next((each for each in shown if each.content_type != shown[0].content_type), None):
        raise ValueError(f"{key} changes to {other.content_type} at {_time.to_text(other.object_time_ns)}; a clip has only one codec")
    frames = _retained(source, _with_references(source, shown) if shown and _groups.is_frame(shown[0]) else shown)
    times = {each.object_time_ns for each in shown}
    lost = times - {each.object_time_ns for each in frames}
    if lost == times:
        raise Gone(f"the frames of {key} in that span, or their key frames, are gone")
    if lost or trimmed:
        warnings.warn(f"the clip of {key} is incomplete: some frames, or their key frames, are gone", RuntimeWarning, stacklevel=4)
    return frames


def _timestamps(frames: list[Object]) -> list[tuple[int, int]]:
    """When each frame is shown and decoded. Decode times must rise, and none may be after the frame is shown."""
    order = sorted(range(len(frames)), key=lambda i: frames[i].object_time_ns)
    origin = last = frames[order[0]].object_time_ns
    shown, previous = [0] * len(frames), -1
    for i in order:
        if frames[i].object_time_ns - last > GAP_MAX_NS:
            origin += frames[i].object_time_ns - last - _time.SECOND
        last = frames[i].object_time_ns
        previous = shown[i] = max(previous + 1, round((last - origin) * TICKS / _time.SECOND))
    delay = max(shown[i] - time for i, time in zip(order, shown, strict=True))
    return [(time, shown[i] - delay) for i, time in zip(order, shown, strict=True)]


def _values(source: Source, frames: list[Object]) -> Iterator[bytes]:
    # A recording that was stored out of order has several runs of rising version numbers.
    breaks = [0, *(i for i in range(1, len(frames)) if frames[i].version < frames[i - 1].version), len(frames)]
    previous = None
    for first, stop in itertools.pairwise(breaks):
        for frame in source.load(frames[first:stop]):
            data = bytes(content(frame))
            after_gap = _groups.is_key(frame) and not _groups.follows(frame, previous)
            if after_gap and previous is not None and frame.content_type == "video/h264" and not H264_IDR.search(data):
                raise ValueError(f"{frame.key} resumes at {_time.to_text(frame.object_time_ns)} with an open group of H.264, which players "
                                 "garble after a gap; make clips of the parts before and from then")
            yield _hevc.after_gap(data) if after_gap and frame.content_type == "video/h265" else data
            previous = frame


class _RawStream:
    """The values as a file for FFmpeg's demuxer. PyAV 10 has no other way to make a packet that is marked as a key frame."""

    def __init__(self, values: Iterator[bytes]) -> None:
        self._values, self._current = values, io.BytesIO()
        self.error: BaseException | None = None

    def read(self, size: int) -> bytes:
        try:
            while not (data := self._current.read(size)) and (value := next(self._values, None)) is not None:
                self._current = io.BytesIO(value)
        except BaseException as error:  # it cannot pass through FFmpeg
            self.error = error
            return b""
        return data


class _Output:
    """Keeps an error of the file, such as a full disk, which PyAV would replace with one of its own."""

    def __init__(self, file: IO[bytes]) -> None:
        self._file = file
        self.error: OSError | None = None

    def _call(self, method: Callable[..., int], *arguments: Any) -> int:
        try:
            return method(*arguments)
        except OSError as error:
            self.error = self.error or error
            raise

    def write(self, data: bytes) -> int:
        return self._call(self._file.write, data)

    def seek(self, offset: int, whence: int = 0) -> int:
        return self._call(self._file.seek, offset, whence)

    def tell(self) -> int:
        return self._file.tell()


def _remux(av: Any, raw: _RawStream, frames: list[Object], file: _Output) -> None:
    timestamps = _timestamps(frames)
    with (av.open(raw, "r", format=FORMATS[frames[0].content_type]) as demuxer,
          av.open(file, "w", format="mp4", options={"video_track_timescale": str(TICKS)}) as output):
        template = demuxer.streams.video[0]
        stream = output.add_stream_from_template(template) if hasattr(output, "add_stream_from_template") else output.add_stream(template=template)
        for packet, times in itertools.zip_longest((each for each in demuxer.demux() if each.size), timestamps):
            if packet is None or times is None:
                raise ValueError(f"cannot make a clip of {frames[0].key}: a version is corrupt, or is not one whole picture")
            packet.pts, packet.dts = (round(Fraction(each, TICKS) / packet.time_base) for each in times)
            packet.stream = stream
            output.mux(packet)


def write(source: Source, key: str, start: _time.Time | None, end: _time.Time | None, file: IO[bytes]) -> int:
    """Returns the number of frames."""
    av, now = _decoder.library(source), Cut(source, key, None)
    low, high = (None if each is None else _time.time_ns(each, "event", now) for each in (start, end))
    if low is not None and high is not None and high < low:
        raise ValueError(f"the clip ends at {_time.to_text(high)}, before its start at {_time.to_text(low)}")
    frames = _select(source, key, low, high)
    raw, output = _RawStream(_values(source, frames)), _Output(file)
    try:
        _remux(av, raw, frames, output)
    finally:
        if (error := raw.error or output.error) is not None:
            raise error from None
    return len(frames)
