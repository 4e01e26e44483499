"""Gives the rows of a table the shape of the readings that the table was made from."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from . import _errors
from ._objects import Object


def _is_bare(get: Callable[..., Object], key: str, time: int | str) -> bool:
    """Judges by the key's reading as of the row, or else by its latest value."""
    for instant in time, None:
        with contextlib.suppress(_errors.NotFound, _errors.Gone, _errors.Forbidden):
            found = get(key, event_time=instant)
            return found.content_encoding is None and bytes(found.value or b"").lstrip()[:1] not in (b"{", b"")
    return False


def restore(get: Callable[..., Object], rows: Iterable[Any]) -> Iterator[tuple[str, Any, int | str]]:
    """In a table, a value that is no object is the column `value`, and a member named `time` is `value.time`."""
    bare: dict[str, bool] = {}
    for key, row, time in rows:
        if isinstance(row, dict) and "value.time" in row and "time" not in row:
            yield key, {"time" if name == "value.time" else name: cell for name, cell in row.items()}, time
        elif isinstance(row, dict) and row.keys() == {"value"} and not isinstance(row["value"], dict):
            if key not in bare:
                bare[key] = _is_bare(get, key, time)
            yield key, row["value"] if bare[key] else row, time
        else:
            yield key, row, time
