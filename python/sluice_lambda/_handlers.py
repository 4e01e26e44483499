"""Registers the handlers of changes, and refuses functions that cannot be handlers."""

from __future__ import annotations

import functools

from sluice_lambda._host import _watch

TYPE_CHECKING = False  # the typing module is slow to import
if TYPE_CHECKING:
    from typing import Any

YIELDS = 0x20 | 0x200  # inspect.CO_GENERATOR and CO_ASYNC_GENERATOR; that module is slow to import
AWAITABLE = 0x100  # inspect.CO_ITERABLE_COROUTINE


def _refuse_yield(code: Any) -> None:
    if code is not None and code.co_flags & YIELDS and not code.co_flags & AWAITABLE:
        raise TypeError(f"{code.co_name} contains `yield`, so calling it would only create a generator and run none of its code; "
                        "write results with context.put")


def refuse_generator(function: Any) -> None:
    while isinstance(function, functools.partial):
        function = function.func
    if callable(function):
        _refuse_yield(getattr(function, "__code__", None) or getattr(function.__call__, "__code__", None))


def refuse_generator_result(result: object) -> None:
    """For a generator that a wrapper has hidden."""
    _refuse_yield(getattr(result, "gi_code", None) or getattr(result, "ag_code", None))


def decorator(kind: int, pattern: str, batch: bool) -> Any:
    def register(function: Any) -> Any:
        refuse_generator(function)
        _watch(kind, pattern, function, batch)
        return function
    return register
