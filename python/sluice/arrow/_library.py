"""The little that is needed from an Arrow library, for PyArrow and for nanoarrow."""

from __future__ import annotations

import contextlib
import ctypes
import importlib
import itertools
from collections.abc import Iterable, Iterator
from typing import Any, NamedTuple

SLICE_ROWS = 4096  # that become Python objects at a time


class Field(NamedTuple):
    name: str
    unit: str | None = None
    """Only a timestamp has one."""
    time_zone: str | None = None


class PyArrow:
    def __init__(self) -> None:
        self.types = importlib.import_module("pyarrow")
        self.fixed_list = self.types.list_

    def array(self, kind: Any, length: int, buffers: list[Any], children: list[Any]) -> Any:
        wrapped = [None if each is None else self.types.py_buffer(each) for each in buffers]
        return self.types.Array.from_buffers(kind, length, wrapped, children=children or None)

    def write(self, path: str, kind: Any, batches: Iterable[Any]) -> None:
        with self.types.OSFile(path, "wb") as file, self.types.ipc.new_stream(file, self.types.schema(list(kind))) as writer:
            for batch in batches:
                writer.write_batch(self.types.RecordBatch.from_struct_array(batch))

    def open(self, path: str) -> Any:
        return self.types.ipc.open_stream(self.types.OSFile(path))

    def read(self, source: Any) -> tuple[list[Field], Any]:
        stream, is_time = self.types.RecordBatchReader.from_stream(source), self.types.types.is_timestamp
        return [Field(each.name, each.type.unit, each.type.tz) if is_time(each.type) else Field(each.name) for each in stream.schema], stream

    def cells(self, batch: Any, index: int, *, integers: bool) -> Iterator[Any]:
        column = batch.column(index).view("int64") if integers else batch.column(index)
        return itertools.chain.from_iterable(column.slice(start, SLICE_ROWS).to_pylist() for start in range(0, len(column), SLICE_ROWS))


class NanoArrow:
    def __init__(self) -> None:
        self.types, self._ipc = importlib.import_module("nanoarrow"), importlib.import_module("nanoarrow.ipc")
        self.fixed_list = self.types.fixed_size_list

    def array(self, kind: Any, length: int, buffers: list[Any], children: list[Any]) -> Any:
        return self.types.c_array_from_buffers(kind, length, buffers, children=children)

    def write(self, path: str, kind: Any, batches: Iterable[Any]) -> None:
        with self._ipc.StreamWriter.from_path(path) as writer:
            for batch in batches:
                writer.write_stream(batch)

    def open(self, path: str) -> Any:
        return self._ipc.InputStream.from_path(path)

    def read(self, source: Any) -> tuple[list[Field], Any]:
        stream, kinds = self.types.c_array_stream(source), self.types.Type
        schema = self.types.Schema(stream.get_schema())
        if schema.type != kinds.STRUCT:
            raise ValueError("the stream has a single array; give a table with a column of times")
        units = {"SECOND": "s", "MILLI": "ms", "MICRO": "us", "NANO": "ns"}
        return [Field(each.name, units[each.unit.name], each.timezone) if each.type == kinds.TIMESTAMP else Field(each.name) for each in schema.fields], stream

    def _with_plain_nulls(self, array: Any) -> Any:
        """Polars gives an array of the null type a buffer, which nanoarrow refuses, also inside lists and structs."""
        given, kind, end = list(array.children), array.schema.format.partition(":")[0], array.offset + len(array)
        if kind == "n":
            return self.types.c_array_from_buffers(array.schema, len(array), [])
        children = [*map(self._with_plain_nulls, given)]
        if children == given or kind not in ("+s", "+w", "+L"):
            return array
        sizes = (end + 7) // 8, 8 * (end + 1)  # of the validity and, in a large list, the offsets
        buffers = [ctypes.string_at(address, size) if address else None for address, size in zip(array.buffers, sizes, strict=False)]
        return self.types.c_array_from_buffers(array.schema, len(array), buffers, offset=array.offset, children=children)

    def cells(self, batch: Any, index: int, *, integers: bool) -> Iterator[Any]:
        column = self._with_plain_nulls(batch.child(index))
        if integers:
            buffers = [each if each.size_bytes else None for each in column.view().buffers]
            column = self.types.c_array_from_buffers(self.types.int64(), len(column), buffers, offset=column.offset)
        return itertools.islice(self.types.Array(column).iter_py(), batch.offset, batch.offset + len(batch))


Library = PyArrow | NanoArrow


def installed() -> Library:
    """An older PyArrow cannot import streams, and nanoarrow 0.7 aborts on some tables of Polars."""
    minimums: dict[type[Library], list[int]] = {PyArrow: [15], NanoArrow: [0, 10]}
    for kind, minimum in minimums.items():
        with contextlib.suppress(ImportError):
            library = kind()
            if [*map(int, library.types.__version__.split(".")[:2])] >= minimum:
                return library
    raise ModuleNotFoundError("Arrow streams need at least nanoarrow 0.10 or PyArrow 15: pip install --upgrade nanoarrow", name="nanoarrow")
