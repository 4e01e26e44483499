"""A history that the gateway sends as columns, as batches of rows. openapi.yaml describes them at /v1/history."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator
from typing import Any

from .. import _columns
from .._columns import FLOAT, INTEGER, MISSING, OBJECT, OTHER, SIZES, Column, Table
from .._source import Unsuited
from .._values import need
from ._batches import SUPERSEDED, cells_of, from_versions
from ._stream import Batch
from ._types import TIME, Texts

DELETED, LATE = 1, 2


def _labels(labeled: list[dict[str, Any]], rows: int) -> tuple[Any, Any]:
    """Which rows are superseded, and the labels of each as JSON."""
    numpy = need("numpy")
    superseded = numpy.zeros(rows, bool)
    if not labeled:
        return superseded, Texts(numpy.arange(0, 2 * rows + 1, 2, "int64"), b"{}" * rows)
    texts = ["{}"] * rows
    for each in labeled:
        superseded[each["row"]], texts[each["row"]] = SUPERSEDED in each["labels"], json.dumps(each["labels"])
    return superseded, texts


def _read(page: memoryview) -> tuple[dict[str, Any], Table]:
    numpy = need("numpy")
    rows, labels_size = SIZES.unpack_from(page)
    numbers = numpy.frombuffer(page, "<i8", 3 * rows + 1, SIZES.size)
    keys_at = SIZES.size + numbers.nbytes + rows
    flags, labels_at = numpy.frombuffer(page, "u1", rows, keys_at - rows), keys_at + int(numbers[-1])
    superseded, labels = _labels(json.loads(bytes(page[labels_at:labels_at + labels_size])), rows)
    table = _columns.parse([page[(labels_at + labels_size + 7) & ~7:]])
    return {"key": Texts(numbers[2 * rows:], bytes(page[keys_at:labels_at])), "version": numbers[:rows], "time": table.times.view(TIME),
            "event_time": numbers[rows:2 * rows].view(TIME), "deleted": flags & DELETED != 0, "late": flags & LATE != 0, "superseded": superseded,
            "labels": labels}, table


def _value_columns(table: Table) -> dict[str, Column]:
    """In the order in which they first appear. Values that are no objects have the column `value`."""
    own, columns = table.columns[None], table.members()
    kinds = own.kinds * (own.kinds != OBJECT)
    if own.others is not None:
        kinds[(kinds == OTHER) & need("numpy").equal(own.others, None)] = MISSING
    if kinds.any() and columns.setdefault("value", bare := own._replace(kinds=kinds)) is not bare:
        raise Unsuited
    return dict(sorted(columns.items(), key=lambda each: (each[1].kinds != MISSING).argmax()))


def from_pages(pages: Iterable[memoryview]) -> Iterator[Batch]:
    """The same cells as from_versions gives. It can raise Unsuited at any batch."""
    blended: set[str] = set()  # their integers have become floats, which shows if the column turns out to be text
    not_numbers: set[str] = set()
    for page in pages:
        metadata, table = _read(page)
        columns = _value_columns(table)
        for name, column in columns.items():
            if column.others is not None and not {*map(type, column.others)} <= {float, type(None)}:
                not_numbers.add(name)
            elif column.others is None and (column.kinds == INTEGER).any() and (column.kinds == FLOAT).any():
                blended.add(name)
        if blended & not_numbers:
            raise Unsuited
        if len(table.times):
            yield Batch(metadata, {name: cells_of(column) for name, column in columns.items()})
    yield from from_versions(())
