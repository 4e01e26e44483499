"""FFmpeg's decoders and its conversion to RGB, through PyAV."""

from __future__ import annotations

import functools
import os
import threading
import weakref
from collections.abc import Callable, Hashable
from fractions import Fraction
from typing import Any, NamedTuple

from .._objects import Object
from .._source import Source
from .._values import content, need
from . import _groups, _hevc, _orientation

H264_END_OF_SEQUENCE = b"\0\0\0\1\x0a\x80"
CONVERTERS_MAX = 8
COLOR_PROPERTIES = ("colorspace", "color_range", "color_primaries", "color_trc")

_thread_owners: weakref.WeakSet[object] = weakref.WeakSet()


def _keep_inherited() -> None:
    """FFmpeg waits for an object's threads when it frees it. A forked process lacks them, so it must not, even at exit."""
    for owner in _thread_owners:
        ctypes = need("ctypes")
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(owner))


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_keep_inherited)


class Picture(NamedTuple):
    planes: Any
    """PyAV's frame."""
    orientation: _orientation.Matrix


def library(source: Source) -> Any:
    """PyAV. A camera's bytes must not reach a decoder in a node's own process."""
    context: Any = source.origin
    if not source.remote and not context._sandboxed():
        raise RuntimeError("a lambda can decode video only in a sandbox; upload it with --isolation process")
    return need("av")


class Decoder:
    """Returns each frame's picture at once, in decode order.

    With B-frames, FFmpeg holds pictures back until later frames arrive, which a lambda cannot read. Draining the decoder
    would release them, but would also discard the reference pictures that the next event needs."""

    def __init__(self, source: Source, content_type: str) -> None:
        self._av, self._name = library(source), _groups.CODECS[content_type]
        self._codec = self._av.CodecContext.create(self._name, "r")
        _thread_owners.add(self)
        self._codec.thread_type = "SLICE"
        self._codec.thread_count = 0 if source.remote else 1
        # The labels tell which frames are complete. FFmpeg's own guess relies on display order.
        self._codec.options = {"flags2": "+showall"}
        self._orientation: _orientation.Matrix = _orientation.UPRIGHT

    def decode(self, frame: Object) -> Picture:
        """After a ValueError, the decoder is unusable."""
        pictures = self.feed(frame)
        if [each.pts for each in pictures] != [frame.version] or pictures[0].is_corrupt:
            raise ValueError(f"the frame in version {frame.version} is corrupt, or is not one whole picture")
        return Picture(pictures[0], self._orientation)

    def feed(self, frame: Object) -> list[Any]:
        """Also takes a frame whose picture is incomplete, but which later frames refer to."""
        if _groups.is_key(frame):
            self._orientation = _orientation.of(frame)
        data = bytes(content(frame))
        try:
            pictures = self._send(_hevc.in_decode_order(data) if self._name == "hevc" else data, frame.version)
            if not pictures and self._name == "h264":  # this releases a picture and keeps the references
                pictures = self._send(H264_END_OF_SEQUENCE, None)
        except self._av.FFmpegError as error:
            raise ValueError(f"the frame in version {frame.version} is corrupt: {error.strerror}") from error
        return pictures

    def _send(self, data: bytes, tag: int | None) -> list[Any]:
        packet = self._av.Packet(len(data))  # FFmpeg needs the padding of a buffer of its own
        packet.update(data)
        packet.pts = tag
        return list(self._codec.decode(packet))


class _Converter:
    """A filter graph obeys the stream's color matrix and range, which `to_ndarray` of PyAV 10 does not."""

    def __init__(self, width: int, height: int, pixel_format: str, _colors: Hashable) -> None:
        self._lock = threading.Lock()
        graph = self._graph = need("av.filter").Graph()
        _thread_owners.add(self)
        self._input = self._output = graph.add_buffer(width=width, height=height, format=pixel_format, time_base=Fraction(1))
        for name, arguments in ("scale", "flags=bicubic:threads=1"), ("format", "rgb24"), ("buffersink", None):
            previous, self._output = self._output, graph.add(name, arguments)
            previous.link_to(self._output)
        graph.configure()

    def convert(self, picture: Any) -> Any:
        with self._lock:
            self._input.push(picture)
            return self._output.pull().to_ndarray()


@functools.cache
def _converters(process: int) -> Callable[[int, int, str, Hashable], _Converter]:
    """A forked process must not use its parent's graphs, because it lacks their threads."""
    return functools.lru_cache(CONVERTERS_MAX)(_Converter)


def _colors(planes: Any, key: str) -> Hashable:
    """Which pictures may share a converter, which applies its last colors to a picture that declares none."""
    if hasattr(planes, "color_range"):
        return tuple(getattr(planes, name, None) for name in COLOR_PROPERTIES)
    # An older PyAV hides them, but its FFmpeg keeps only the range, which these formats imply.
    return None if planes.format.name in ("yuv420p", "yuvj420p") else key


def to_rgb(picture: Picture, key: str) -> Any:
    """A new, upright array of uint8 with the shape (height, width, 3)."""
    planes = picture.planes
    converter = _converters(os.getpid())(planes.width, planes.height, planes.format.name, _colors(planes, key))
    return need("numpy").ascontiguousarray(_orientation.apply(picture.orientation, converter.convert(planes)))
