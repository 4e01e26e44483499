"""Histories of numbers and JSON as arrays. openapi.yaml describes their format at /v1/columns."""

from __future__ import annotations

import dataclasses
import json
import math
import struct
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from ._source import Scan, Source, Unsuited
from ._values import need

MISSING, INTEGER, FLOAT, OTHER, OBJECT, ARRAY = range(6)
SIZES = struct.Struct("<II")
MEMBERS_MAX = 4096  # in all blocks together
ABSENT = float("nan")
"""The frame of a missing member, recognized by its identity."""


@dataclasses.dataclass(frozen=True)
class Member:
    """Selects a member of JSON objects, or a field of records."""

    name: str

    def __call__(self, frame: Any) -> Any:
        if type(frame) is dict:
            return frame.get(self.name, ABSENT)
        return ABSENT if frame is None or type(frame) in (int, float, bool, str, list) else frame[self.name]


def pointer(steps: Sequence[object]) -> str:
    """The JSON pointer that does the same as a tensor's steps."""
    names = [step.name for step in steps if isinstance(step, Member)]
    if len(names) < len(steps):
        raise Unsuited
    return "".join("/" + name.replace("~", "~0").replace("/", "~1") for name in names)


class Column(NamedTuple):
    numbers: Any
    kinds: Any
    others: Any = None
    """An array with the objects of the kind OTHER in their rows, if there are any."""

    def take(self, positions: Any) -> Column:
        """The position -1 gives a missing row."""
        append = need("numpy").append
        return Column(append(self.numbers, math.nan)[positions], append(self.kinds, self.kinds.dtype.type(MISSING))[positions],
                      None if self.others is None else append(self.others, None)[positions])

    def floats(self) -> tuple[Any, Any]:
        """The numbers, and which rows have no value."""
        empty = self.kinds == MISSING
        if (self.kinds >= OBJECT).any():
            raise Unsuited
        if self.others is None:
            return self.numbers, empty
        places, numbers = self.kinds == OTHER, self.numbers.copy()
        others = self.others[places]
        if not {*map(type, others)} <= {float, type(None)}:
            raise Unsuited
        numbers[places], empty[places] = others.astype(float), [each is None for each in others]
        return numbers, empty

    def inferred(self) -> Any:
        """With the type that pandas would give the decoded values."""
        whole = self.kinds == INTEGER
        if self.others is None:
            return self.numbers.astype("int64") if whole.all() else self.numbers
        objects = need("numpy").where(self.kinds == OTHER, self.others, self.numbers)
        objects[whole] = self.numbers[whole].astype("int64")
        return objects.tolist()


class Table(NamedTuple):
    times: Any
    """Negated for a deletion."""
    columns: dict[str | int | None, Column]
    """By member or index. None is the value itself."""

    def take(self, positions: Any, times: Any) -> Table:
        return Table(times, {name: column.take(positions) for name, column in self.columns.items()})

    def without_deletions(self) -> Table:
        kept = self.times > 0
        return self if kept.all() else self.take(kept.nonzero()[0], self.times[kept])

    def has_only(self, kind: int) -> bool:
        kinds = self.columns[None].kinds
        return bool((kinds == kind).any() and ((kinds == kind) | (kinds == MISSING)).all())

    def members(self) -> dict[Any, Column]:
        return {name: column for name, column in self.columns.items() if name is not None and column.kinds.any()}

    def array(self, dtype: Any) -> tuple[Any, Any]:
        """Numbers or vectors as a new array, and which of its rows have no value."""
        numpy = need("numpy")
        if self.has_only(ARRAY):
            empty, elements = self.columns[None].kinds == MISSING, self.members().values()
            if not elements or any(((each.kinds == MISSING) != empty).any() for each in elements):
                raise Unsuited
            floats = numpy.stack([each.floats()[0] for each in elements], 1)
        else:
            floats, empty = self.columns[None].floats()
        if dtype is not None and dtype.kind not in "fiu":
            raise Unsuited
        with numpy.errstate(invalid="ignore"):
            array = floats.astype(dtype)
        if array.dtype.kind != "f" and (array != floats)[~empty].any():
            raise Unsuited
        return array, empty

    def pandas(self, name: str, dtype: Any) -> Any:
        pandas = need("pandas")
        index = pandas.DatetimeIndex(self.times.astype("datetime64[ns]"), name="time").tz_localize("UTC")
        if self.has_only(OBJECT):
            return pandas.DataFrame({member: column.inferred() for member, column in self.members().items()}, index)
        array, empty = self.array(dtype)
        if array.dtype.kind != "f" and empty.any():
            array = self.array(None)[0]
        return pandas.Series(array, index, name=name) if array.ndim == 1 else pandas.DataFrame(array, index)


class _Part(NamedTuple):
    """One column of one block."""

    row: int
    numbers: memoryview
    kinds: memoryview
    text: memoryview


def _blocks(page: memoryview, row: int, parts: dict[bytes, list[_Part]]) -> Iterator[memoryview]:
    """Yields the times of each block, and adds its columns to `parts`."""
    at = 0
    while at < len(page):
        rows, columns = SIZES.unpack_from(page, at)
        at += SIZES.size + 8 * rows
        yield page[at - 8 * rows:at]
        for _ in range(columns):
            name_size, text_size = SIZES.unpack_from(page, at)
            kinds = at + SIZES.size + 8 * rows
            text = kinds + rows + name_size
            part = _Part(row, page[at + SIZES.size:kinds], page[kinds:kinds + rows], page[text:text + text_size])
            parts.setdefault(bytes(page[kinds + rows:text]), []).append(part)
            at = (text + text_size + 7) & ~7
        row += rows


def _join(parts: list[_Part], rows: int) -> Column:
    numpy = need("numpy")
    column = Column(numpy.full(rows, math.nan), numpy.zeros(rows, "u1"))
    numbers, kinds = memoryview(column.numbers.view("u1")), memoryview(column.kinds)
    for part in parts:
        end = part.row + len(part.kinds)
        numbers[8 * part.row:8 * end], kinds[part.row:end] = part.numbers, part.kinds
    if not (text := b"".join(part.text for part in parts)):
        return column
    others = numpy.empty(rows, object)
    others[column.kinds == OTHER] = numpy.array([*json.loads(b"[" + text[:-1] + b"]"), None], object)[:-1]  # None keeps lists whole
    return column._replace(others=others)


def read(source: Source, scan: Scan, row_bytes_max: float = math.inf) -> Table:
    return parse(() if scan.is_empty else source.scan(scan), row_bytes_max, scan.rows_max or math.inf)


def parse(pages: Iterable[bytes | memoryview], row_bytes_max: float = math.inf, rows_max: float = math.inf) -> Table:
    times = bytearray()
    parts: dict[bytes, list[_Part]] = {b"": []}
    for page in pages:
        before = len(times) // 8
        times += b"".join(_blocks(memoryview(page), before, parts))
        if len(parts) > MEMBERS_MAX or len(times) // 8 > rows_max or len(page) > row_bytes_max * (len(times) // 8 - before + 1):
            raise Unsuited
    try:
        columns = {json.loads(name) if name else None: _join(each, len(times) // 8) for name, each in parts.items()}
    except ValueError:  # not UTF-8
        raise Unsuited from None
    if len(columns) < len(parts):  # one name in two spellings
        raise Unsuited
    return Table(need("numpy").frombuffer(times, "<i8"), columns)
