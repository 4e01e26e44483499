"""What `Client.history` returns."""

from __future__ import annotations

from collections.abc import Callable, Generator
from typing import Any

from .._objects import Object


class History(Generator[Object, None, None]):
    """A generator of versions. As an Arrow stream it has all of them, also those that were iterated over."""

    def __init__(self, read: Callable[[], Generator[Object, None, None]]) -> None:
        self._read, self._versions = read, read()

    def send(self, value: None) -> Object:
        return self._versions.send(value)

    def throw(self, *error: Any) -> Object:
        return self._versions.throw(*error)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        from . import _batches, _stream

        return _stream.export(self, lambda: _batches.from_versions(self._read()))
