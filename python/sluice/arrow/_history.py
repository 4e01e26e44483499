"""What `Client.history` returns."""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterator
from typing import TYPE_CHECKING, Any

from .._objects import Object

if TYPE_CHECKING:
    from .._tensor import Tensor


class History(Generator[Object, None, None]):
    """A generator of versions. As an Arrow stream it has all of them, also those that were iterated over."""

    def __init__(self, read: Callable[[], Generator[Object, None, None]], columns: Callable[[], Iterator[memoryview]],
                 whole: Callable[[], list[Tensor]]) -> None:
        """`columns` gives the same versions as pages of columns. `whole` gives the keys that they are a part of, whose types they take."""
        self._read, self._versions, self._columns, self._whole = read, read(), columns, whole

    def send(self, value: None) -> Object:
        return self._versions.send(value)

    def throw(self, *error: Any) -> Object:
        return self._versions.throw(*error)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        from . import _batches, _stream, _versions

        return _stream.export(self, lambda: _versions.from_pages(self._columns()), lambda: _batches.from_versions(self._read()),
                              sample=lambda: _batches.sample_of_versions(self._whole()))
