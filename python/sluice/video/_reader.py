"""The pictures of frames in any order, with as little decoding as that order allows."""

from __future__ import annotations

import os
import threading
import time
from collections.abc import Hashable, Mapping
from typing import Any

from .. import _values
from .._objects import Object
from .._source import Source
from . import _groups

AHEAD_MAX = 16  # pictures that a stream can send before one that is shown earlier
STREAMS_MAX, PIXELS_MAX = 64, 16 * 1920 * 1080


class _Stream:
    """A decoder that stays where the last read has left it."""

    def __init__(self) -> None:
        self.pixels = 0
        self._position = _groups.Position()
        self._decoder: Any = None
        self._ahead: dict[tuple[int, int, int], Any] = {}

    def read(self, source: Source, frame: Object, known: Mapping[int, Object]) -> Any:
        from . import _decoder  # most programs read no video

        wanted = self._name(frame)
        if wanted not in self._ahead:
            began = time.monotonic_ns()
            path, continues = self._position.path(source, frame, known)
            if not continues:
                self._position, self._decoder, self._ahead = _groups.Position(), _decoder.Decoder(source, frame.content_type), {}
            self._ahead = {name: self._ahead[name] for name in sorted(self._ahead)[-AHEAD_MAX:] if name > wanted}
            needed = self._position.feed(path)
            loaded = source.load([each for each, _ in needed if each.value is None])
            for each, complete in needed:
                picture = (self._decoder.decode if complete else self._decoder.feed)(next(loaded) if each.value is None else each)
                if complete and (each is frame or (self._name(each) > wanted and len(self._ahead) < AHEAD_MAX)):
                    self._ahead[self._name(each)] = picture
                if each is not frame:  # a deadline that suits one frame must not depend on the key frame interval
                    now = time.monotonic_ns()
                    source.extend_deadline(now - began)
                    began = now
            next(loaded, None)  # ends the request, so that its connection can be reused
        picture = self._ahead[wanted]
        self.pixels = picture.planes.width * picture.planes.height
        return _decoder.to_rgb(picture, frame.key)

    @staticmethod
    def _name(frame: Object) -> tuple[int, int, int]:
        """Sorts in display order."""
        return frame.object_time_ns, frame.version, frame.time_ns


class Reader:
    """Keeps the decoders that were used last. Threads can share it."""

    def __init__(self, streams_max: int = STREAMS_MAX) -> None:
        self._streams_max = streams_max
        self._lock = threading.Lock()
        # By process, because a forked one lacks the threads of its parent's decoders.
        self._streams: dict[int, dict[Hashable, _Stream]] = {}

    def __reduce__(self) -> tuple[type[Reader], tuple[int]]:
        return Reader, (self._streams_max,)

    def read(self, source: Source, frame: Object, name: Hashable, known: Mapping[int, Object] | None = None) -> Any:
        """Reads with the same name share a decoder. `known` has other versions of the key, by number."""
        with self._lock:
            streams = self._streams.setdefault(os.getpid(), {})
            stream = streams.pop(name, None) or _Stream()
        # An exception, such as a lambda's deadline, drops the decoder, whose position is then unknown.
        picture = stream.read(source, frame, known or {})
        with self._lock:
            streams[name] = stream
            while len(streams) > self._streams_max or sum(each.pixels for each in streams.values()) > max(PIXELS_MAX, stream.pixels):
                del streams[next(iter(streams))]
        return picture

    def picture(self, source: Source, version: Object) -> Any:
        """A video frame or an image as RGB."""
        if version.deleted:
            raise LookupError(f"{version.key} is deleted")
        try:
            if _groups.is_frame(version):
                return self.read(source, version, version.key)
            if not _values.media_type(version.content_type).startswith("image/"):
                raise ValueError("it is neither an image nor a frame with the labels of `sluice bridge camera`")
            loaded = list(source.load([version]))[0] if version.value is None else version
            image = _values.image(_values.content(loaded))
            if image.mode[0] in "IF":
                raise ValueError("its pixels have more than 8 bits; use .decode(numpy.ndarray)")
            return _values.need("numpy").array(image.convert("RGB"))
        except ConnectionError:
            raise
        except _values.UNDECODABLE as error:
            raise _values.undecodable(version, error) from error
