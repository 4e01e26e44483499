"""Timers, windows and fan-in. METHODS become methods of Context."""

from __future__ import annotations

import operator

from sluice_lambda._conversions import time_ns, to_datetime
from sluice_lambda._handlers import refuse_generator
from sluice_lambda._host import _timed

TYPE_CHECKING = False  # the typing module is slow to import
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from datetime import timedelta
    from typing import Any, TypeAlias

    Seconds: TypeAlias = float | timedelta
    Handler = Callable[[Any, Any], Any]
    Decorator = Callable[[Any], Any]

PATTERN_KINDS = {"key": 1, "prefix": 2, "glob": 3, "regex": 4}  # as in api/sluice_lambda.h
SECONDS_MAX = 366 * 86_400
TIMESTAMP_MIN = 10**16  # April 1970 in nanoseconds; today in seconds, milliseconds or microseconds is less


def _nanoseconds(name: str, seconds: Any) -> int:
    if hasattr(seconds, "total_seconds"):
        seconds = seconds.total_seconds()
    if isinstance(seconds, bool) or not hasattr(seconds, "__float__"):
        raise TypeError(f"{name} must be a number of seconds or a timedelta, not {seconds!r}")
    if not 0 <= seconds <= SECONDS_MAX:
        raise ValueError(f"{name} must be a duration in seconds of at most 366 days, not {seconds!r}")
    return round(float(seconds) * 1e6) * 1000


def _timestamp(at: Any) -> int:
    time = operator.index(at) if hasattr(at, "__index__") else time_ns(None, at, "commit", relative=False)
    if not TIMESTAMP_MIN <= time < 2**63:
        raise ValueError(f"at must be nanoseconds since 1970, from 10**16 to 2**63 - 1, not {time}")
    return time


def _adapted(function: Handler, first: Handler) -> Handler:
    def adapted(event: Any, context: Any) -> Any:
        return function(first(event, context), context)

    adapted.__name__ = getattr(function, "__name__", "")
    return adapted


def _decorator(what: tuple[object, ...], first: Callable[[Any, Any], Any] | None = None) -> Decorator:
    """`first` makes the handler's first argument from the event and the context."""
    def register(function: Handler) -> Handler:
        if not callable(function):
            raise TypeError(f"a handler must be a function, not {function!r}")
        refuse_generator(function)
        _timed(what, function if first is None else _adapted(function, first))
        return function
    return register


def on_timer(name: str) -> Decorator:
    """Calls the function with (event, context) when a timer of this name is due. See Context.set_timer."""
    if not isinstance(name, str):
        raise TypeError('on_timer takes the name of a timer: @on_timer("silent")')
    return _decorator(("timer", 0, name, 0, 0, ()))


def every(seconds: Seconds) -> Decorator:
    """Calls the function with (event, context) at each multiple of the period, once in the whole cluster."""
    return _decorator(("every", 0, "", _nanoseconds("the period", seconds), 0, ()))


def daily(time: str, *, time_zone: str) -> Decorator:
    """Calls the function with (event, context) once a day, when the clocks of the zone show the time."""
    if not isinstance(time, str) or not isinstance(time_zone, str):
        raise TypeError('daily takes two texts: @daily("06:00", time_zone="Europe/Berlin")')
    return _decorator(("daily", 0, time, 0, 0, (time_zone,)))


class Window:
    """The event times of one key from start_ns up to, but not including, end_ns."""

    def __init__(self, event: Any, context: Any) -> None:
        self.event, self.key, self._context = event, event.key, context
        self.start_ns, self.end_ns, _ = context._timed_details()

    @property
    def start(self) -> Any:
        return to_datetime(self.start_ns)

    @property
    def end(self) -> Any:
        return to_datetime(self.end_ns)

    def versions(self, *, values: bool = True) -> Iterator[Any]:
        """The window's versions in order of event time, without deletions."""
        found = self._context.range(self.key, self.start_ns, self.end_ns - 1, clock="event", values=values)
        return (each for each in found if not each.deleted)


def on_window(prefix: str | None = None, *, size: Seconds, step: Seconds | None = None, **pattern: str) -> Decorator:
    """Calls the function with (window, context) once for each window of each key that has a version in it.

    Give a prefix, or one of key=, glob= and regex=. Windows are tumbling, or sliding with a step below their size."""
    if prefix is not None:
        pattern["prefix"] = prefix
    if len(pattern) != 1 or not pattern.keys() <= PATTERN_KINDS.keys():
        raise TypeError("on_window takes exactly one of prefix, key, glob and regex")
    ((kind, text),) = pattern.items()
    span = _nanoseconds("size", size)
    stride = span if step is None else max(_nanoseconds("step", step), 1)  # to the store, 0 means tumbling
    return _decorator(("window", PATTERN_KINDS[kind], text, span, stride, ()), Window)


class Inputs(list):  # type: ignore[type-arg]
    """One object for each prefix of a fan-in, in order; None for an input that did not come in time."""

    def __init__(self, event: Any, context: Any) -> None:
        super().__init__(context._timed_details()[2])
        self.event, self.complete = event, all(each is not None for each in self)


def on_all(prefixes: Iterable[str], *, timeout: Seconds) -> Decorator:
    """Calls the function with (inputs, context) once for each origin: when it has caused a write below every prefix, or
    `timeout` seconds after the first of those writes."""
    if isinstance(prefixes, str):
        raise TypeError("on_all takes a list of prefixes")
    return _decorator(("fan-in", 0, "", _nanoseconds("timeout", timeout), 0, tuple(prefixes)), Inputs)


class Results(dict):  # type: ignore[type-arg]
    """The results that came in time, by name and in the order of their list."""

    def __init__(self, event: Any, context: Any) -> None:
        import json

        self.event, (self.list, *inputs) = event, context._timed_details()[2]
        named = [*zip(json.loads(bytes(self.list.value)), inputs, strict=True)]
        super().__init__((name, each) for name, each in named if each is not None)
        self.missing = [name for name, each in named if each is None]
        self.complete = not self.missing


def on_results(lists: str, results: str, *, timeout: Seconds) -> Decorator:
    """Calls the function with (results, context) once for each list of names below `lists`: when the list's origin has
    caused a write to `results` + name for every name, or `timeout` seconds after the list."""
    if not isinstance(lists, str) or not isinstance(results, str):
        raise TypeError('on_results takes two prefixes: @on_results("found/", "classes/", timeout=5)')
    return _decorator(("fan-in", 0, "listed", _nanoseconds("timeout", timeout), 0, (lists, results)), Results)


def set_timer(context: Any, name: str, after: Seconds | None = None, *, at: Any = None, key: str | None = None) -> None:
    """Sets or moves the timer of this name and key (by default the event's): to `after` seconds after the event's
    timestamp, or to the time `at`."""
    if (after is None) == (at is None):
        raise TypeError("set_timer takes either after (seconds) or at (a time)")
    time = _nanoseconds("after", after) if at is None else _timestamp(at)
    context._timer_change(False, name, key, time, at is None)


def cancel_timer(context: Any, name: str, *, key: str | None = None) -> None:
    """Cancels the timer of this name and key (by default the event's), if it is set."""
    context._timer_change(True, name, key, 0, False)


METHODS = {"set_timer": set_timer, "cancel_timer": cancel_timer}
