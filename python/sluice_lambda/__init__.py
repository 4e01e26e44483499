"""The API of Python lambdas, for editors, type checkers and unit tests. The manual is docs/lambdas/reference.md.

A node has its own version of this file and of _host.py, and shares the other modules beside them. Here the decorators
record the handler and return the function, so that a test can import a lambda, and `sluice.testing` can run it.
"""

from __future__ import annotations

import builtins
import json
import pathlib
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Literal, Protocol, TypeAlias, TypeVar, overload, runtime_checkable

from . import _handlers, _host, _resources, _timers
from ._host import Deadline as Deadline
from ._host import Resource as Resource
from ._resources import onnx_providers as onnx_providers

if TYPE_CHECKING:
    import sluice
    from numpy.typing import NDArray
    from sluice._time import Clock, Time

_T = TypeVar("_T")
_Seconds: TypeAlias = float | timedelta


@runtime_checkable
class Object(Protocol):
    """One version of an object, or the event that starts a run."""

    key: str
    content_type: str
    size: int
    version: int
    revision: int
    shard: int
    deleted: bool
    time_ns: int
    """The commit timestamp, in nanoseconds since 1970."""
    object_time_ns: int
    """The event time, in nanoseconds since 1970."""
    time: datetime
    """The commit timestamp."""
    event_time: datetime
    """The time that the writer gave, or else the commit timestamp."""
    value: memoryview
    """The object's own copy of the bytes. It is None if the object is deleted, or was read without its value."""
    final: bool | None
    """Of a read by event time: whether no later write can change its result. Otherwise None."""
    id: str
    """Of an event: the same in every retry and replay, for a receiver's deduplication. None for an object that was read."""
    attempt: int
    """Of an event: 1, and more after a failure."""
    arrived: bool
    """Of an event: this process may have missed the key's previous run, so its variables for that key may be stale."""
    origin_time_ns: int
    """Of an event: the timestamp of the write that started its pipeline."""
    origin_object_time_ns: int
    hops: int
    """Of an event: the number of lambda runs since that write."""
    traceparent: str | None
    run_traceparent: str | None
    labels: dict[str, str]
    """Of an event. It is None for an object that was read, except by a range with `labels`."""

    def holds(self, codec: type[Any], /) -> bool:
        """Whether the content type is that of the codec."""

    @overload
    def decode(self, kind: None = None, /) -> Any: ...
    @overload
    def decode(self, kind: type[_T], /) -> _T:
        """The value as its content type suggests, or as `kind`: a codec, a dataclass, numpy.ndarray, float and so on."""


class _Objects(list[_T]):
    final: bool
    """Whether no later write can change this result."""


class _State(Protocol):
    """Durable values that all runs of the lambda share."""

    @overload
    def get(self, name: str) -> bytes | None: ...
    @overload
    def get(self, name: str, default: _T) -> bytes | _T: ...
    def put(self, name: str, value: Any) -> None:
        """Encodes the value like `Context.put`. Read it with `sluice.decode(data, kind)`."""

    def remove(self, name: str) -> None: ...


@runtime_checkable
class Context(Protocol):
    """A run's view of the store. Reads see one cut, and writes are applied once the run has succeeded."""

    @property
    def state(self) -> _State: ...

    def get(self, key: str, *, version: int = ..., at: Time = ..., event_time: Time = ...) -> Object | None:
        """The object as of the run's cut, that version, or as of an earlier commit timestamp or an event time.

        For a key that the lambda gets and then puts, a plain get returns the latest value, so that no update is lost.
        """

    @overload
    def list(self, prefix: str, *, event_time: Time) -> _Objects[Object]: ...
    @overload
    def list(self, prefix: str, *, at: Time = ...) -> builtins.list[Object]:
        """The objects whose keys start with the prefix, without values."""

    def history(self, key: str, limit: int = 100, *, values: bool = False) -> builtins.list[Object]:
        """The key's versions, newest first, with deletions."""

    @overload
    def snapshot(self, keys: Iterable[str], *, event_time: Time) -> _Objects[Object | None]: ...
    @overload
    def snapshot(self, keys: Iterable[str], *, at: Time = ...) -> builtins.list[Object | None]:
        """An object or None for each key."""

    def for_event(self, event: Object) -> AbstractContextManager[None]:
        """Within `with`, reads have the cut of this event of a batch, and writes its origin."""

    def last_read_final(self) -> bool:
        """Whether the last read by event time was final, even if it found nothing."""

    def allow_partial_reads(self) -> None:
        """Lets this run's listings and ranges leave out a pool whose past is lost, and corrupt values, instead of failing."""

    def lost_pools(self) -> builtins.list[str]:
        """The pools whose lost past this run's listings and ranges have met."""

    def nearest(self, key: str, event_time: Time, tolerance: int | str | timedelta) -> Object | None:
        """The version whose event time is nearest, within the tolerance: a timedelta, text such as "2s", or 0.1 ms or more in nanoseconds."""

    def range(self, key: str | None = None, start: Time | None = None, end: Time | None = None, *, prefix: str | None = None,
              clock: Clock = "commit", descending: bool = False, values: bool = True, limit: int | None = None,
              labels: bool = False) -> Iterator[Object]:
        """The versions of a key, or of all keys below a prefix, from start to end inclusive, with deletions."""

    def picture(self, found: Object) -> NDArray[Any]:
        """An event's or an object's video frame or image, as RGB. Raises sluice.Gone if its key frame is gone."""

    def clip(self, key: str, start: Time | None = None, end: Time | None = None) -> bytes:
        """The key's video between two event times, as an MP4 file."""

    def tensor(self, key: str, *, clock: Clock = "event", at: Time | None = None, dtype: Any = None, shape: Sequence[int] | None = None,
               decode: Callable[[sluice.Object], Any] | None = None, cache_bytes: int = ...) -> sluice.Tensor:
        """The key's history as an array whose first axis is time."""

    @overload
    def query(self, prefix: str = "", kind: None = None, *, at: Time | None = None, event_time: Time | None = None) -> sluice.Query[sluice.Row[Any]]: ...
    @overload
    def query(self, prefix: str, kind: type[_T], *, at: Time | None = None, event_time: Time | None = None) -> sluice.Query[sluice.Row[_T]]: ...

    def put(self, key: str, value: Any, content_type: str | None = None, *, event_time: Time | None = None,
            if_version: int | None = None, if_absent: bool = False, labels: Mapping[str, str | int] | None = None) -> None:
        """Writes a value as `sluice.Client.put` does, except that an array without a content type is stored as raw bytes."""

    def patch(self, key: str, patch: Any, format: Literal["append", "merge", "zstd", "custom"], *, event_time: Time | None = None,
              if_version: int | None = None, labels: Mapping[str, str | int] | None = None) -> None: ...

    def remove(self, key: str, *, if_version: int | None = None) -> None: ...

    def trigger(self, key: str, value: Any, content_type: str | None = None, *, labels: Mapping[str, str | int] | None = None) -> None:
        """Sends an event to a trigger pool."""

    def buffer(self, size: int, /) -> memoryview:
        """An output buffer to fill completely and then put, which does not copy it."""

    def array(self, shape: int | Sequence[int], dtype: Any = None) -> NDArray[Any]:
        """An output buffer as a NumPy array, by default of uint8."""

    def set_timer(self, name: str, after: _Seconds | None = None, *, at: Time | None = None, key: str | None = None) -> None:
        """Sets or moves a timer of a key, by default the event's."""

    def cancel_timer(self, name: str, *, key: str | None = None) -> None: ...

    def log(self, text: object, /) -> None: ...

    def count(self, name: str, delta: int = 1, /) -> None:
        """Adds to a counter in the lambda's status and metrics."""


class Window(Protocol):
    """The event times of one key from start_ns up to, but not including, end_ns."""

    key: str
    event: Object
    start_ns: int
    end_ns: int
    start: datetime
    end: datetime

    def versions(self, *, values: bool = True) -> Iterator[Object]:
        """The window's versions in order of event time, without deletions."""


class Inputs(list[Object | None]):
    """One object for each prefix of a fan-in; None for an input that did not come in time."""

    event: Object
    complete: bool


class Results(dict[str, Object]):
    """The results that came in time, by name and in the order of their list."""

    event: Object
    list: Object
    missing: builtins.list[str]
    """The names whose results did not come in time."""
    complete: bool


class Load(Protocol):
    """What a resource's loader is given: one version of an object, and the device to load it on."""

    key: str
    version: int
    value: memoryview
    size: int
    content_type: str
    time_ns: int
    device: str
    threads: int
    """How many threads the model should compute with: this sandbox's share of the cores."""

    @property
    def path(self) -> pathlib.Path:
        """Where the files of a folder are, read-only, until the unload. A folder's `value` is empty."""


_Handler = TypeVar("_Handler", bound=Callable[[Object, Context], object])
_BatchHandler = TypeVar("_BatchHandler", bound=Callable[[list[Object], Context], object])
_WindowHandler = TypeVar("_WindowHandler", bound=Callable[[Window, Context], object])
_ResultsHandler = TypeVar("_ResultsHandler", bound=Callable[[Results, Context], object])
_FanInHandler = TypeVar("_FanInHandler", bound=Callable[[Inputs, Context], object])


@overload
def on_key(key: str, *, batch: Literal[False] = False) -> Callable[[_Handler], _Handler]: ...
@overload
def on_key(key: str, *, batch: Literal[True]) -> Callable[[_BatchHandler], _BatchHandler]: ...
def on_key(key: str, *, batch: bool = False) -> Any:
    """Calls the function with (event, context) for each change of the key, or with `batch` with (events, context)."""
    return _handlers.decorator(1, key, batch)


@overload
def on_prefix(prefix: str, *, batch: Literal[False] = False) -> Callable[[_Handler], _Handler]: ...
@overload
def on_prefix(prefix: str, *, batch: Literal[True]) -> Callable[[_BatchHandler], _BatchHandler]: ...
def on_prefix(prefix: str, *, batch: bool = False) -> Any:
    """Like `on_key`, for each key that starts with the prefix."""
    return _handlers.decorator(2, prefix, batch)


@overload
def on_glob(glob: str, *, batch: Literal[False] = False) -> Callable[[_Handler], _Handler]: ...
@overload
def on_glob(glob: str, *, batch: Literal[True]) -> Callable[[_BatchHandler], _BatchHandler]: ...
def on_glob(glob: str, *, batch: bool = False) -> Any:
    """Like `on_key`, for each key that matches: `*` within a segment, `**` across segments."""
    return _handlers.decorator(3, glob, batch)


@overload
def on_regex(regex: str, *, batch: Literal[False] = False) -> Callable[[_Handler], _Handler]: ...
@overload
def on_regex(regex: str, *, batch: Literal[True]) -> Callable[[_BatchHandler], _BatchHandler]: ...
def on_regex(regex: str, *, batch: bool = False) -> Any:
    """Like `on_key`, for each key that the RE2 expression matches as a whole."""
    return _handlers.decorator(4, regex, batch)


def on_timer(name: str) -> Callable[[_Handler], _Handler]:
    """Calls the function with (event, context) when a timer of this name is due."""
    return _timers.on_timer(name)


def every(seconds: _Seconds) -> Callable[[_Handler], _Handler]:
    """Calls the function with (event, context) at each multiple of the period, once in the whole cluster."""
    return _timers.every(seconds)


def daily(time: str, *, time_zone: str) -> Callable[[_Handler], _Handler]:
    """Calls the function with (event, context) once a day at a local time: @daily("06:00", time_zone="Europe/Berlin")."""
    return _timers.daily(time, time_zone=time_zone)


def on_window(prefix: str | None = None, *, size: _Seconds, step: _Seconds | None = None, key: str = "", glob: str = "",
              regex: str = "") -> Callable[[_WindowHandler], _WindowHandler]:
    """Calls the function with (window, context) once for each window of each key that has a version in it."""
    pattern = {kind: text for kind, text in (("key", key), ("glob", glob), ("regex", regex)) if text}
    return _timers.on_window(prefix, size=size, step=step, **pattern)


def on_all(prefixes: Iterable[str], *, timeout: _Seconds) -> Callable[[_FanInHandler], _FanInHandler]:
    """Calls the function with (inputs, context) once an origin has caused a write below every prefix, or after `timeout`."""
    return _timers.on_all(prefixes, timeout=timeout)


def on_results(lists: str, results: str, *, timeout: _Seconds) -> Callable[[_ResultsHandler], _ResultsHandler]:
    """Calls the function with (results, context) once for each list of names below `lists`: when the list's origin has
    caused a write to `results` + name for every name, or `timeout` after the list."""
    return _timers.on_results(lists, results, timeout=timeout)


def resource(key: str | None = None, *, device: str | None = None, exclusive: bool = False, size: Callable[[Any], int] | None = None,
             unload: Callable[[Any], object] | None = None) -> Callable[[Callable[[Load], _T]], Resource[_T]]:
    """Makes a Resource of a loader, which runs once for each version of the key."""
    return _resources.resource(key, device=device, exclusive=exclusive, size=size, unload=unload)


def share_cores() -> None:
    """Tells OpenMP, BLAS, OpenCV and tokenizers this sandbox's share of the cores. Call it before they are imported."""
    _resources.share_cores()


def deltas(apply: Callable[[memoryview, memoryview], Any], diff: Callable[[memoryview, memoryview], Any] | None = None) -> None:
    """Makes the lambda a delta codec: apply(value, patch) gives the next value, and diff(value, later) a patch."""


def config() -> dict[str, Any]:
    """The upload's configuration; call it at module level. Under a plain import it is empty."""
    configuration: dict[str, Any] = json.loads(_host._config())
    return configuration
