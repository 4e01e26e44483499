"""Frames as an MP4 file, without re-encoding."""

from __future__ import annotations

import contextlib
import io
import itertools
from collections.abc import Callable, Iterator
from fractions import Fraction
from typing import IO, Any

from .. import _time
from .._objects import Object
from . import _groups, _hevc, _orientation

FORMATS = {**_groups.CODECS, "image/jpeg": "mjpeg"}
TICKS = 90_000  # a second, as in RTP
GAP_MAX_NS = 3600 * _time.SECOND  # a longer gap becomes a second, because a frame's duration has 31 bits


def _timestamps(frames: list[Object], start_ns: int) -> list[tuple[int, int]]:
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
    zero = next(shown[i] for i in order if frames[i].object_time_ns >= start_ns)  # the muxer's edit list hides earlier frames
    return [(time - zero, shown[i] - delay - zero) for i, time in zip(order, shown, strict=True)]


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
        self.trailer = io.BytesIO()
        self.trailer_at: int | None = None
        """From this offset on, `trailer` gets a copy, because the file may not be readable."""

    def _call(self, method: Callable[..., int], *arguments: Any) -> int:
        try:
            return method(*arguments)
        except OSError as error:
            self.error = self.error or error
            raise

    def write(self, data: bytes) -> int:
        if self.trailer_at is not None and self.tell() >= self.trailer_at:
            self.trailer.seek(self.tell() - self.trailer_at)
            self.trailer.write(data)
        return self._call(self._file.write, data)

    def seek(self, offset: int, whence: int = 0) -> int:
        return self._call(self._file.seek, offset, whence)

    def tell(self) -> int:
        return self._file.tell()


def _refresh_packet(av: Any, packet: Any, frame: Object, *, first: bool) -> Any:
    """A player that starts at a recovery point of intra refresh shows incomplete pictures, so only the first is a key frame."""
    if packet.is_keyframe != first:
        with contextlib.suppress(AttributeError):  # PyAV 10 cannot change it
            packet.is_keyframe = first
    if packet.is_keyframe == first:
        return packet
    if first:
        raise ValueError(f"{frame.key} has intra refresh, of which PyAV {av.__version__} cannot make this clip; upgrade it, or use `sluice clip`")
    plain = av.Packet(packet.size)
    plain.update(bytes(packet))
    plain.time_base = packet.time_base
    return plain


def _remux(av: Any, raw: _RawStream, frames: list[Object], start_ns: int, file: _Output, tag: str | None) -> None:
    with (av.open(raw, "r", format=FORMATS[frames[0].content_type]) as demuxer,
          av.open(file, "w", format="mp4", options={"video_track_timescale": str(TICKS)}) as output):
        template = demuxer.streams.video[0]
        stream = output.add_stream_from_template(template) if hasattr(output, "add_stream_from_template") else output.add_stream(template=template)
        last = max(frames, key=lambda each: each.object_time_ns)  # a copy of its packet would lose the duration, and be cut off
        if tag is not None:
            stream.codec_context.codec_tag = tag
        for packet, frame, times in itertools.zip_longest((each for each in demuxer.demux() if each.size), frames, _timestamps(frames, start_ns)):
            if packet is None or frame is None or times is None:
                raise ValueError(f"cannot make a clip of {frames[0].key}: a version is corrupt, or is not one whole picture")
            if _groups.is_refreshing(frame) and frame is not last:
                packet = _refresh_packet(av, packet, frame, first=frame is frames[0])
            packet.pts, packet.dts = (round(Fraction(each, TICKS) / packet.time_base) for each in times)
            packet.stream = stream
            output.mux(packet)
        file.trailer_at = file.tell()


def _write(av: Any, frames: list[Object], start_ns: int, values: Iterator[bytes], file: IO[bytes], tag: str | None) -> None:
    raw, output = _RawStream(values), _Output(file)
    try:
        _remux(av, raw, frames, start_ns, output, tag)
    finally:
        if (error := raw.error or output.error) is not None:
            raise error from None
    if (orientation := _orientation.of(frames[0])) != _orientation.UPRIGHT:
        assert output.trailer_at is not None
        offset, matrix = _orientation.for_track(orientation, output.trailer.getvalue())
        file.seek(output.trailer_at + offset)
        file.write(matrix)
        file.seek(0, io.SEEK_END)


def write(av: Any, frames: list[Object], start_ns: int, values: Callable[[], Iterator[bytes]], file: IO[bytes]) -> None:
    """The frames are in decode order. Players decode, but do not show, those before `start_ns`."""
    if frames[0].content_type == "video/h265":
        origin = file.tell()
        try:  # Apple's players need the sample entry hvc1, which allows no change of the parameter sets
            return _write(av, frames, start_ns, _hevc.with_constant_sets(values()), file, "hvc1")
        except _hevc.SetsChanged:
            file.seek(origin)
            file.truncate()
    return _write(av, frames, start_ns, values(), file, None)
