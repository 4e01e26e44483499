"""A tensor's values: decoding, the cache, and reading ahead."""

from __future__ import annotations

import collections
import copy
import json
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from . import _values
from ._errors import Error, Unavailable
from ._objects import Object
from ._pickle import portable
from ._source import portions, time_of
from ._timeline import Timeline
from .signals import _wav
from .video import _groups, _reader

PREFETCH_BYTES, PREFETCH_COUNT = 8 << 20, 1024  # in iteration
READ_AHEAD_BYTES, READ_AHEAD_COUNT = 4 << 20, 64  # when single frames are read in order
DECODERS_MAX = 4  # for threads and iterations that read one video at the same time
ENTRY_BYTES = 300  # what a cache entry costs besides its data

Identity = tuple[int, int]


def identity(version: Object) -> Identity:
    """Version numbers start again after a restore or a pool removal, so they need their time."""
    return version.version, version.time_ns


def own_copy(frame: Any) -> Any:
    return frame.copy() if hasattr(frame, "ndim") else copy.deepcopy(frame)


def numeric(frame: Any, dtype: Any) -> Any:
    """Turns Python numbers, and lists of them, into arrays. JSON does not tell 38 from 38.0, so both become floats."""
    if not isinstance(frame, int | float | list | tuple) or hasattr(frame, "dtype"):
        return frame
    numpy = _values.need("numpy")
    items = numpy.array(frame, object)
    kinds = {type(item) for item in items.flat}
    if not all(issubclass(kind, int | float | numpy.number | type(None)) for kind in kinds):
        return frame
    try:
        array = numpy.array(frame, dtype if dtype is not None else bool if kinds == {bool} else float)
        exact = (dtype is not None and array.dtype.kind == "f") or all(
            a == b or (a != a and (b is None or b != b)) for a, b in zip(array.ravel().tolist(), items.flat, strict=True))
    except (OverflowError, TypeError):
        exact = False
    if not exact:
        raise ValueError(f"{frame!r:.60} does not fit {'float64' if dtype is None else dtype}; give the tensor another dtype")
    return array[()]


class Frames:
    """Shared by a tensor and all its slices."""

    def __init__(self, timeline: Timeline, dtype: Any, shape: Sequence[int] | None, decode: Callable[[Object], Any] | None,
                 cache_bytes: int) -> None:
        self.timeline, self.cache_bytes = timeline, cache_bytes
        self._dtype, self._shape, self._decode = dtype, shape, decode
        self._cache: collections.OrderedDict[Identity, tuple[Any, int]] = collections.OrderedDict()
        self._cached_bytes = 0
        self._lock = threading.Lock()
        self._previous = 0  # the version that `single` returned last
        self.samples: dict[str, dict[str, Any]] = {}  # by member: the types in the key's oldest rows, if it has many
        self._video = _reader.Reader(DECODERS_MAX)

    def _checked(self, array: Any) -> Any:
        if self._dtype is not None and array.dtype != self._dtype:
            raise ValueError(f"it holds {array.dtype}, not {self._dtype}; convert frames with .map")
        return array if self._shape is None else array.reshape(self._shape)

    def _parse(self, found: Object, iteration: dict[int, Object] | None) -> Any:
        if _groups.is_frame(found):
            return self._checked(self._video.read(self.timeline.source, found, id(iteration) if iteration else threading.get_ident(), iteration))
        data, media = _values.content(found), _values.media_type(found.content_type)
        if media == _values.NPY or media.startswith("image/"):
            return self._checked(_values.npy_view(data) if media == _values.NPY else _values.image_array(data))
        if _wav.is_wav(data) and (self._dtype is None or media.startswith("audio/")):
            return self._checked(_wav.samples(data))
        if _values.is_json(media) or media.startswith("text/"):
            text = _values.text(data, found.content_type)
            try:
                return json.loads(text) if _values.is_json(media) or text.lstrip()[:1] in ("[", "{") else _number(text)
            except ValueError:
                raise ValueError(f"{text!r:.60} is neither a number nor JSON; give the tensor decode=") from None
        if self._dtype is None:
            raise ValueError("raw bytes have no dtype; give the tensor dtype= and shape=, or decode=")
        array = _values.need("numpy").frombuffer(data, self._dtype)
        return array if self._shape is None else array.reshape(self._shape)

    def decode(self, found: Object, *, keep: bool = True, iteration: dict[int, Object] | None = None) -> Any:
        """`iteration` has the versions that the calling iteration has loaded, by number."""
        try:
            frame = self._parse(found, iteration) if self._decode is None else self._decode(found)
        except Unavailable:  # a video frame reads those that it depends on
            raise
        except _values.UNDECODABLE as error:
            raise _values.undecodable(found, error) from error
        if keep:
            self._keep(identity(found), frame, ENTRY_BYTES + max(getattr(frame, "nbytes", 8 * found.size), found.size))
        return frame

    def fresh(self) -> Frames:
        """A copy with an empty cache."""
        return type(self)(self.timeline, self._dtype, self._shape, self._decode, self.cache_bytes)

    def __reduce__(self) -> tuple[Any, ...]:
        return type(self), (self.timeline, self._dtype, self._shape, portable(self._decode), self.cache_bytes)

    def _keep(self, name: Identity, frame: Any, size: int) -> None:
        with self._lock:
            if name in self._cache or size > self.cache_bytes:
                return
            self._cache[name] = frame, size
            self._cached_bytes += size
            while self._cached_bytes > self.cache_bytes:
                self._cached_bytes -= self._cache.popitem(last=False)[1][1]

    def split(self, versions: Iterable[Object | None]) -> tuple[dict[Identity, Any], list[Object]]:
        """The frames that are cached, and the versions to load, each once."""
        distinct = {identity(each): each for each in versions if each is not None}
        with self._lock:
            cached = {name: self._cache[name][0] for name in distinct if name in self._cache}
            for name in cached:
                self._cache.move_to_end(name)
        return cached, [distinct[name] for name in sorted(distinct) if name not in cached]

    def single(self, version: Object) -> Any:
        cached, missing = self.split([version])
        in_order, self._previous = self._previous == version.version - 1 > 0, version.version
        if not missing:
            return cached[identity(version)]
        source, clock = self.timeline.source, self.timeline.clock
        if in_order and source.remote and not _groups.is_frame(version):
            try:
                later = source.history(version.key, clock, time_of(version, clock) + 1, None, limit=READ_AHEAD_COUNT)
                wanted = next(portions([version, *(each for each in later if not each.deleted)],
                                       min(READ_AHEAD_BYTES, self.cache_bytes // 4), READ_AHEAD_COUNT))
                for each in source.load(self.split(wanted)[1]):
                    self.decode(each)
            except (Error, ValueError):
                pass  # a frame that nobody has asked for must not fail this read
            if cached := self.split([version])[0]:
                return cached[identity(version)]
        return self.decode(list(source.load(missing))[0])

    def _fetch(self, versions: list[Object]) -> tuple[dict[Identity, Any], dict[Identity, Object]]:
        cached, missing = self.split(versions)
        return cached, {identity(each): each for each in self.timeline.source.load(missing)}

    def each(self, versions: Sequence[Object], by_number: dict[int, Object]) -> Iterator[Any]:
        """The frames in order. They are decoded one at a time, because images grow a lot.

        The calls of one iteration share `by_number`, which starts empty, and so keep their decoder."""
        parts = list(portions(versions, PREFETCH_BYTES, PREFETCH_COUNT))
        for part, (cached, loaded) in zip(parts, self._ahead(parts), strict=True):
            by_number.clear()
            by_number.update((each.version, each) for each in loaded.values())
            for version in part:
                name = identity(version)
                yield cached[name] if name in cached else self.decode(loaded[name], keep=not _groups.is_frame(version), iteration=by_number)

    def _ahead(self, parts: list[list[Object]]) -> Iterator[tuple[dict[Identity, Any], dict[Identity, Object]]]:
        if len(parts) < 2 or not self.timeline.source.remote:
            yield from map(self._fetch, parts)
            return
        from concurrent.futures import ThreadPoolExecutor

        pool = ThreadPoolExecutor(1, "sluice-prefetch")
        try:
            current = self._fetch(parts[0])
            for part in parts[1:]:
                following = pool.submit(self._fetch, part)
                yield current
                current = following.result()
            yield current
        finally:
            pool.shutdown(wait=False)


def _number(text: str) -> int | float:
    try:
        return int(text)
    except ValueError:
        return float(text)
