"""What the shared modules need from their host, in an ordinary interpreter. On a node, the adapter's C code replaces this."""

from __future__ import annotations

import contextvars
import dataclasses
import sys
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Generic, TypeVar

if TYPE_CHECKING:
    from . import Context

T = TypeVar("T")
HANDLERS = "__sluice_handlers__"  # a variable of each module that registered handlers or read the configuration

configuration: contextvars.ContextVar[str | None] = contextvars.ContextVar("configuration", default="{}")
"""As JSON; None during a run."""


class Deadline(BaseException):
    """Raised in a run that takes too long."""


@dataclasses.dataclass
class Handler:
    function: Callable[[Any, Any], Any]
    kind: str
    """change, batch, timer, every, daily, window or fan-in."""
    pattern_kind: int
    pattern: str
    """Of a timer: its name. Of a daily timer: its time of day, whose zone is the only item of `prefixes`."""
    span: int = 0
    step: int = 0
    prefixes: tuple[str, ...] = ()

    @property
    def name(self) -> str:
        return getattr(self.function, "__name__", "")


class Resource(Generic[T]):
    """A loader whose results are cached."""

    def __init__(self, key: str | None, device: str | None, exclusive: bool, load: Callable[..., Any], unload: Callable[[Any], object] | None) -> None:
        self._key, self._device, self._load, self._unload = key, device, load, unload

    def get(self, context: Context, key: str | None = None) -> T:
        """What the loader made of the key's version at the run's cut. Raises LookupError if there is none."""
        loaded: T = context._resource(self, key or self._key)  # type: ignore[attr-defined]
        return loaded


def _register(*handlers: Handler) -> None:
    """Adds to each module that is being imported, so that a bundle's entry has the handlers of its other modules too."""
    frame: Any = sys._getframe()
    while frame is not None:
        if frame.f_code.co_name == "<module>":
            if frame.f_globals.get(HANDLERS, (None,))[0] is not frame.f_code:  # also after a reload
                frame.f_globals[HANDLERS] = frame.f_code, []
            frame.f_globals[HANDLERS][1].extend(handlers)
        frame = frame.f_back


def _watch(kind: int, pattern: str, function: Any, batch: bool) -> None:
    if configuration.get() is None:
        raise RuntimeError("watches can be registered only while the lambda loads")
    if not isinstance(pattern, str) or not callable(function):
        raise TypeError(f"expected a pattern and a function, got {pattern!r} and {function!r}")
    _register(Handler(function, "batch" if batch else "change", kind, pattern))


def _timed(what: tuple[Any, ...], function: Any) -> None:
    if configuration.get() is None:
        raise RuntimeError("handlers can be registered only while the lambda loads")
    _register(Handler(function, *what))


def _config() -> str:
    text = configuration.get()
    if text is None:
        raise RuntimeError("config() works only while the lambda loads; call it at module level")
    _register()
    return text


def _extend_deadline(nanoseconds: int) -> None:
    """A local run has no deadline."""


def _time_left() -> float:
    """A local run has no deadline."""
    return 0
