"""Tensors and histories as batches of rows."""

from __future__ import annotations

import contextlib
import dataclasses
import itertools
import json
import operator
import sys
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING, Any

from .. import _columns, _errors, _values
from .._columns import ABSENT, ARRAY, FLOAT, INTEGER, MISSING, OBJECT, OTHER, Column, Table
from .._frames import Frames
from .._objects import Object
from .._rows import Rows
from .._source import Unsuited, portions
from .._timeline import Span
from .._values import need
from ._stream import Batch, export
from ._types import TIME, Sample, Survey, members, plain

if TYPE_CHECKING:
    from .._tensor import Tensor

COLUMN_ROWS = 65536  # in a batch of arrays
OBJECT_ROWS, OBJECT_BYTES = 4096, 4 << 20  # in a batch of Python objects
VERSION_BYTES = 512 << 10  # of a batch's values before they are parsed
SAMPLE_BYTES = 4 << 20  # of a key's oldest columns, which decide the types of its slices
SUPERSEDED = "sluice/superseded"

_parse_json = json.JSONDecoder().raw_decode

Parts = Iterable[tuple[Any, list[dict[str, Any]]]]
"""For each batch, its times and the columns of each tensor."""


def _times(times: Any) -> Any:
    return need("numpy").array(times, "int64").view(TIME)


def _named(tensors: Iterable[str], parts: Iterable[dict[str, Any]]) -> dict[str, Any]:
    """The columns of aligned tensors are `name` or `name.member`. A single tensor has an empty name."""
    columns = [(member if not name else name if member == "value" else f"{name}.{member}", cells)
               for name, part in zip(tensors, parts, strict=True) for member, cells in part.items()]
    if len(dict(columns)) < len(columns):
        raise ValueError("two columns have the same name; give the tensors names without dots")
    return dict(columns)


# From the store's columns.

def cells_of(column: Column) -> Any:
    numpy, whole = need("numpy"), column.kinds == INTEGER
    if column.others is None:
        missing = column.kinds == MISSING
        return numpy.ma.array(column.numbers if (column.kinds == FLOAT).any() else numpy.where(whole, column.numbers, 0).astype("int64"), mask=missing)
    cells = numpy.where(column.kinds == FLOAT, column.numbers, column.others)
    cells[whole] = column.numbers[whole].astype("int64")
    return cells.tolist()


def _table_cells(table: Table, dtype: Any) -> dict[str, Any]:
    own = table.columns[None]
    if not own.kinds.any():
        return {}
    if table.has_only(OBJECT):
        return {name: cells_of(column) for name, column in table.members().items()}
    if dtype is None and own.kinds.max() == OTHER:
        cells = need("numpy").where((own.kinds == INTEGER) | (own.kinds == FLOAT), own.numbers, own.others).tolist()
        return {"value": cells} if any(each is not None for each in cells) else {}
    array, empty = table.array(dtype)
    if not table.has_only(ARRAY):
        return {"value": need("numpy").ma.array(array, mask=empty)}
    return {"value": [None if void else each for each, void in zip(array, empty, strict=True)] if empty.any() else array}


def _is_unread_span(tensor: Tensor) -> bool:
    return isinstance(tensor._axis, Span) and tensor._known is None


def _parts(rows: Rows, size: int) -> Iterator[Rows]:
    positions = range(len(rows.times))
    return (rows.pick(positions[start:start + size]) for start in positions[::size])


def _tables(tensor: Tensor) -> Iterator[Table]:
    if not _is_unread_span(tensor):
        return map(tensor._table, _parts(tensor._rows(), COLUMN_ROWS))
    scan = tensor._scan(tensor._own_cut())
    return (_columns.parse([page]).without_deletions() for page in (() if scan.is_empty else tensor._timeline.source.scan(scan)))


def _combine(tensors: dict[str, Tensor], unsampled: list[str], batches: Parts) -> Iterator[Batch]:
    """A tensor without any value still gets its column, so that a query over it binds."""
    without = unsampled
    for times, parts in batches:
        without = [name for name, part in zip(tensors, parts, strict=True) if name in without and not part]
        if len(times):
            yield Batch({"time": _times(times)}, _named(tensors, parts))
    yield Batch({"time": _times([])}, {name or "value": [] for name in without})


def _from_columns(tensors: dict[str, Tensor]) -> Parts:
    """Of one tensor, or of several with the same times. It can raise Unsuited at any batch."""
    return ((tables[0].times, [_table_cells(table, tensor._dtype) for table, tensor in zip(tables, tensors.values(), strict=True)])
            for tables in zip(*map(_tables, tensors.values()), strict=True))


# From values that Python decodes.

def _size(cell: Any) -> int:
    if isinstance(cell, dict | list | tuple):
        return sys.getsizeof(cell) + sum(map(_size, cell.values() if isinstance(cell, dict) else cell))
    return getattr(cell, "nbytes", None) or sys.getsizeof(cell)


def _portions(rows: Iterable[tuple[Any, ...]]) -> Iterator[list[list[Any]]]:
    """Batches of rows, each as a list of columns."""
    portion, size = [], 0
    for row in itertools.chain(rows, [None]):
        if row is not None:
            portion.append(row)
            size += _size(row)
        if portion and (row is None or len(portion) == OBJECT_ROWS or size >= OBJECT_BYTES):
            yield [*map(list, zip(*portion, strict=True))]
            portion, size = [], 0


def _value_cells(values: list[Any]) -> dict[str, Any]:
    return members([each if each is None or isinstance(each, dict) else {"value": each} for each in values])


def _frames(tensor: Tensor) -> Iterator[tuple[int, Any]]:
    timeline, cut, axis = tensor._timeline, tensor._own_cut(), tensor._axis
    if isinstance(axis, Span) and _is_unread_span(tensor):
        pages = timeline.listed(*axis.bounds(timeline.clock, cut), cut(), 1, OBJECT_ROWS)
    else:
        pages = _parts(tensor._rows(), OBJECT_ROWS)
    reader = tensor._then()
    reader._frames = tensor._frames.fresh()
    reader._frames.cache_bytes = 0  # each frame is needed once
    iteration: dict[int, Object] = {}
    for rows in pages:
        yield from zip(rows.times, (None if each is ABSENT else plain(each) for each in reader._decode_each(rows, iteration)), strict=True)


def _from_frames(tensors: dict[str, Tensor]) -> Parts:
    rows = ((pairs[0][0], *(frame for _, frame in pairs)) for pairs in zip(*map(_frames, tensors.values()), strict=True))
    return ((times, [*map(_value_cells, frames)]) for times, *frames in _portions(rows))


# The types of a key.

def _survey(tensor: Tensor, cells: Callable[[Table], dict[str, Any]], size_max: int) -> tuple[dict[str, Sample], bool]:
    """The columns of a whole key's oldest rows, and whether it has further rows."""
    surveys: dict[str, Survey] = {}
    rows = size = 0
    for page in tensor._timeline.source.scan(tensor._scan(tensor._own_cut())):
        table = _columns.parse([page]).without_deletions()
        for name, each in cells(table).items():
            surveys.setdefault(name, Survey()).add(each)
        rows, size = rows + len(table.times), size + len(page)
        if size >= size_max:
            break
    return {name: Sample(survey, rows) for name, survey in surveys.items()}, size >= size_max


def _any_cells(table: Table, dtype: Any) -> dict[str, Any]:
    """Also of vectors that differ in length."""
    try:
        return _table_cells(table, dtype)
    except Unsuited:
        if not table.has_only(ARRAY):
            raise
    elements = zip(*(column.floats()[0] for column in table.members().values()), strict=True)
    lengths = sum(column.kinds != MISSING for column in table.members().values())
    return {"value": [need("numpy").array(row[:length], dtype) for row, length in zip(elements, lengths, strict=True)]} if table.members() else {}


def sample_of(tensor: Tensor) -> dict[str, Sample]:
    """Empty for a whole key, which needs none, and for values that do not travel as columns. A user's function never runs outside its slice."""
    if cast := tensor._cast():
        return {name: Sample.of(kind()) for name, kind in cast.types.items()}
    if type(tensor._frames) is not Frames or tensor._axis == Span():
        return {}
    with contextlib.suppress(Unsuited, ValueError, _errors.Gone):
        known, member = tensor._frames.samples, tensor._member()
        if member in known:
            return known[member]
        sample, is_final = _survey(tensor._view(Span()), lambda table: _any_cells(table, tensor._dtype), SAMPLE_BYTES)
        if is_final:
            known[member] = sample
        return sample
    return {}


def export_tensors(owner: object, axis: Tensor, tensors: dict[str, Tensor]) -> object:
    samples: dict[str, dict[str, Sample]] = {}

    def sample() -> dict[str, Sample]:
        samples.update({name: sample_of(tensor) for name, tensor in tensors.items()})
        return _named(samples, samples.values())

    def unsampled() -> list[str]:
        return [name for name in tensors if not samples[name]]

    return export(owner, lambda: _combine(tensors, unsampled(), _from_columns(tensors)), lambda: _combine(tensors, unsampled(), _from_frames(tensors)),
                  sample=sample, live=axis._cut is None, time_zone=axis._time_zone)


# Histories and aggregates.

def _inflated(found: Object) -> Object:
    if found.value is None or not found.content_encoding:
        return found
    value = bytes(_values.content(found))
    return dataclasses.replace(found, value=value, size=len(value), content_encoding=None)


def _value(found: Object) -> Any:
    """JSON, else text, else bytes."""
    if found.value is None:
        return None
    if found.content_type == _values.JSON:
        try:  # most values need no search for a charset or for white space
            text = found.value.decode()
            parsed, end = _parse_json(text)
            if end == len(text):
                return parsed
        except (ValueError, RecursionError):
            pass
    value: Any = found.value
    media = _values.media_type(found.content_type)
    if _values.is_json(media) or media.startswith("text/"):
        with contextlib.suppress(ValueError, LookupError, RecursionError):
            value = _values.text(value, found.content_type)
            value = json.loads(value)
    return value


def sample_of_versions(keys: list[Tensor]) -> dict[str, Sample]:
    """The columns of all these keys together. Unlike a tensor, a history keeps bare integers."""
    def cells(table: Table) -> dict[str, Any]:
        own = table.columns[None]
        return {"value": cells_of(own)} if MISSING < own.kinds.max(initial=MISSING) <= OTHER else _table_cells(table, None) if table.has_only(OBJECT) else {}

    samples: dict[str, Sample] = {}
    for whole in keys:
        with contextlib.suppress(Unsuited, ValueError, _errors.Gone):
            for name, each in _survey(whole, cells, SAMPLE_BYTES // len(keys))[0].items():
                samples[name] = samples[name].joined(each) if name in samples else each
    return samples if len(samples) <= _columns.MEMBERS_MAX else {}


def from_versions(versions: Iterable[Object]) -> Iterator[Batch]:
    numpy = need("numpy")
    dtypes = {"key": None, "version": "int64", "time": TIME, "event_time": TIME, "deleted": "bool", "late": "bool", "superseded": "bool", "labels": None}
    empty = True
    for portion in portions(map(_inflated, versions), VERSION_BYTES, OBJECT_ROWS):
        empty = False
        columns = [[*map(operator.attrgetter(name), portion)] for name in ("key", "version", "time_ns", "object_time_ns", "deleted", "late")]
        columns += [[SUPERSEDED in each.labels for each in portion], [json.dumps(each.labels) if each.labels else "{}" for each in portion]]
        yield Batch({name: numpy.array(cells, dtype) if dtype else cells for (name, dtype), cells in zip(dtypes.items(), columns, strict=True)},
                    _value_cells([*map(_value, portion)]))
    if empty:
        yield Batch({name: numpy.zeros(0, dtype or str) for name, dtype in dtypes.items()}, {})


def from_arrays(times: Any, columns: dict[str, Any]) -> Iterator[Batch]:
    """NaN becomes null."""
    numpy = need("numpy")
    for start in range(0, len(times) or 1, COLUMN_ROWS):
        part = slice(start, start + COLUMN_ROWS)
        yield Batch({"time": _times(times[part])}, {name: numpy.ma.array(cells[part], mask=numpy.isnan(cells[part])) for name, cells in columns.items()})
