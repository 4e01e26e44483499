"""One local run, from the lambda's path to its results."""

from __future__ import annotations

import contextlib
import copy
import inspect
import os
import types
from collections.abc import Callable, Mapping
from typing import Any, Literal

import sluice

from .. import _handlers
from . import loading, settings
from .context import Context
from .events import Event, Finder
from .objects import Run


def _call(code: loading.Lambda, event: Event, context: Context) -> None:
    __tracebackhide__ = True
    for handler in event.handlers:
        own = copy.copy(event.object)  # a library may write to the value
        own.value = own.value and memoryview(bytes(own.value))
        result = handler.function([own] if handler.kind == "batch" else own, context)
        _handlers.refuse_generator_result(result)
        if inspect.isawaitable(result):
            from .. import _coroutines

            _coroutines.run(result, 0, code)


def load_lambda(path: str | os.PathLike[str], config: Any = None) -> types.ModuleType:
    """Imports a lambda's file or folder afresh, with a configuration; by default that of its sluice.json."""
    source = loading.Source(path)
    return loading.load(source, source.manifest.get("config") if config is None else config).module


def run_lambda(client: sluice.Client, code: str | os.PathLike[str] | types.ModuleType, key: str, version: int | None = None, *,
               name: str | None = None, config: Any = None, state: Mapping[str, Any] | None = None, handler: str | None = None,
               pins: Mapping[str, int | str] | None = None, cut: Literal["event", "origin"] | None = None,
               wait_for: str | list[str] | None = None, announce: Callable[[str], object] | None = None) -> Run:
    """Runs a lambda in this interpreter on a version of the key, by default the latest, and commits nothing.

    A path is loaded for this run alone, while a module keeps its variables and resources. The configuration, options and
    state default to those of the deployed lambda `name`, which defaults to the name that an upload would get.
    `announce` gets a description of the run before it starts."""
    __tracebackhide__ = True
    if cut not in (None, "event", "origin"):
        raise ValueError(f'cut must be "event" or "origin", not {cut!r}')
    if version is not None and version < 1:
        raise ValueError(f"a version is at least 1, not {version}; the events of trigger pools are not stored")
    if isinstance(code, types.ModuleType) and config is not None:
        raise TypeError("a module has already read its configuration; give a path, or use load_lambda(path, config)")
    key = key.removeprefix("/")
    source = loading.of_module(code).source if isinstance(code, types.ModuleType) else loading.Source(code)
    given = {"config": config, "cut": cut, "wait_for": wait_for}
    found = settings.find(client, source, key, name, {option: value for option, value in given.items() if value is not None})
    with contextlib.ExitStack() as stack:
        if isinstance(code, types.ModuleType):
            loaded = loading.of_module(code)
        else:
            loaded = loading.load(source, found.options.get("config"))
            stack.callback(loaded.close)
        event = Finder(client, found, key).find(loaded.handlers, version, handler, pins or {})
        if announce is not None:
            announce(f"running {', '.join(each.name for each in event.handlers)} on {event.object!r} with {found.description}")
        event.object.arrived = event.object.key not in loaded.keys
        loaded.keys.add(event.object.key)
        context = Context(loaded, found, event, state)
        stack.callback(setattr, context, "_thread", None)
        with loaded.imports(None):
            _call(loaded, event, context)
    return context._run
