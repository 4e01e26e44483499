"""Finds the Arrow type that holds all of a column's cells, and converts them.

Cells come in batches. A batch is a list, in which None is a null, a NumPy array, which may be masked, or Texts."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator
from typing import Any, NamedTuple

from .. import _json
from .._columns import MEMBERS_MAX
from .._values import need
from ._library import Library

DEPTH_MAX = 32  # deeper values are JSON text, because Arrow's readers limit the nesting
EXACT_MAX = 2**53  # of integers as floats
TIME = "datetime64[ns]"
KINDS: dict[type, str] = {bool: "bool", int: "int64", float: "float64", str: "text", bytes: "bytes", dict: "struct", list: "list", tuple: "list"}


class Type(NamedTuple):
    kind: str
    """One of KINDS, or the name of a NumPy type."""
    children: tuple[tuple[str, Type], ...] = ()
    size: int = 0
    """Of a list, if it is fixed."""


class Texts:
    """A batch of text without nulls, in Arrow's own layout."""

    def __init__(self, offsets: Any, data: bytes) -> None:
        self.offsets, self.data = offsets, data


def plain(value: Any) -> Any:
    """Makes a cell of any frame."""
    if value is None or type(value) in (bool, int, float, str, bytes):
        return value
    if isinstance(value, dict):
        return {str(name): plain(each) for name, each in value.items()}
    if isinstance(value, list | tuple):
        return [*map(plain, value)]
    if isinstance(value, bytearray | memoryview):
        return bytes(value)
    numpy = need("numpy")
    if isinstance(value, numpy.ndarray | numpy.generic):
        if value.dtype.names:
            return {name: plain(value[name]) for name in value.dtype.names}  # type: ignore[index]
        if value.dtype.kind in "Mm":
            return value.astype(str).tolist()
        if value.ndim and value.dtype.kind in "biuf" and not hasattr(value, "mask"):
            return numpy.asarray(value)
    return plain(_json.simplify(value))


def _as_list(cells: Any) -> list[Any]:
    return cells if isinstance(cells, list) else list(cells) if cells.ndim > 1 else cells.tolist()


def _items(lists: Any) -> Any:
    """The items of all these lists or arrays, as one batch."""
    if not isinstance(lists, list):
        return lists.reshape(len(lists) * lists.shape[1], *lists.shape[2:])
    given = [each for each in lists if each is not None]
    if not any(isinstance(each, list) for each in given) and len({(each.dtype, each.shape[1:]) for each in given}) == 1:
        return need("numpy").concatenate(given)
    return [*itertools.chain.from_iterable(map(_as_list, given))]


def check_width(names: Any) -> None:
    if len(names) > MEMBERS_MAX:
        raise ValueError(f'the values have over {MEMBERS_MAX:,} distinct members; select some with tensor["name"] or .map')


def members(objects: list[Any]) -> dict[str, list[Any]]:
    """A batch for each member of these dicts or Nones."""
    names: dict[str, None] = dict.fromkeys(itertools.chain.from_iterable(filter(None, objects)))
    check_width(names)
    return {name: [each.get(name) if each else None for each in objects] for name in names}


class Survey:
    """What a column's cells have been so far."""

    def __init__(self, depth: int = 0) -> None:
        self._depth = depth
        self._kinds: set[str] = set()
        self._low = self._high = 0  # of integers
        self._children: dict[str, Survey] = {}
        self._sizes: set[int] = set()  # of arrays
        self._arrays = self._items = 0

    def _add_child(self, name: str, cells: Any) -> None:
        if self._depth < DEPTH_MAX:
            self._children.setdefault(name, Survey(self._depth + 1)).add(cells)
            check_width(self._children)

    def _add_lists(self, lists: Any, arrays: int, sizes: set[int]) -> None:
        items = _items(lists)
        self._kinds.add("list")
        self._sizes |= sizes
        self._arrays, self._items = self._arrays + arrays, self._items + len(items)
        self._add_child("item", items)

    def add(self, cells: Any) -> None:
        if isinstance(cells, list):
            self._add_objects(cells)
        elif isinstance(cells, Texts):
            self._kinds.add("text")
        elif cells.ndim > 1:
            self._add_lists(cells, len(cells), {cells.shape[1]})
        elif not need("numpy").ma.getmask(cells).all() or not len(cells):
            self._kinds.add("text" if cells.dtype.kind == "U" else cells.dtype.name.replace("float16", "float32"))
            if cells.dtype.kind in "iu" and len(cells):
                self._low, self._high = min(self._low, int(cells.min())), max(self._high, int(cells.max()))

    def _add_objects(self, cells: list[Any]) -> None:
        kinds = {KINDS.get(each, "list") for each in {*map(type, cells)} - {type(None)}}
        self._kinds |= kinds
        if "int64" in kinds:
            integers = [each for each in cells if type(each) is int]
            self._low, self._high = min(self._low, *integers), max(self._high, *integers)
        if kinds == {"struct"}:
            for name, batch in members(cells).items():
                self._add_child(name, batch)
        if kinds == {"list"}:
            sizes = [len(each) for each in cells if hasattr(each, "ndim")]
            self._add_lists(cells, len(sizes), {*sizes})

    def joined(self, other: Survey) -> Survey:
        """A survey of the cells of both."""
        both = Survey(self._depth)
        both._kinds, both._sizes = self._kinds | other._kinds, self._sizes | other._sizes
        both._low, both._high = min(self._low, other._low), max(self._high, other._high)
        both._arrays, both._items = self._arrays + other._arrays, self._items + other._items
        both._children = {name: self._children.get(name, Survey()).joined(other._children.get(name, Survey())) for name in self._children | other._children}
        return both

    def _common_kind(self) -> str | None:
        kinds = self._kinds or {"float64"}
        if len(kinds) == 1 and kinds != {"int64"}:
            return next(iter(kinds))
        if all("int" in each for each in kinds):
            return "int64" if -2**63 <= self._low <= self._high < 2**63 else "uint64" if 0 <= self._low <= self._high < 2**64 else None
        return "float64" if all("int" in each or "float" in each for each in kinds) and max(-self._low, self._high) <= EXACT_MAX else None

    def mixed(self, name: str) -> Iterator[str]:
        """Describes the columns that no single type fits."""
        if self._common_kind() is None:
            yield f"{name} ({', '.join(sorted(self._kinds))}{'; with integers beyond 2**53' * (max(-self._low, self._high) > EXACT_MAX)})"
        else:
            for member, child in self._children.items():
                yield from child.mixed(f"{name}.{member}")

    def type(self, rows: int) -> Type:
        kind = self._common_kind() or ("bytes" if "bytes" in self._kinds else "text")
        if kind not in ("list", "struct"):
            return Type(kind)
        if not self._children:  # Parquet has no empty structs
            return Type("text")
        children = tuple((name, child.type(self._items if kind == "list" else rows)) for name, child in sorted(self._children.items()))
        return Type(kind, children, min(self._sizes) if len(self._sizes) == 1 and self._arrays == rows else 0)


class Sample(NamedTuple):
    """A column in its key's oldest rows. All slices of the key take their type from it, so that their files fit together."""

    survey: Survey
    rows: int

    @staticmethod
    def of(cell: Any) -> Sample:
        survey = Survey()
        survey.add([cell])
        return Sample(survey, 1)

    def joined(self, other: Sample) -> Sample:
        return Sample(self.survey.joined(other.survey), self.rows + other.rows)

    def type(self, own: Survey, rows: int) -> Type:
        """For a slice. Its numbers do not become text because of a value outside it."""
        both = self.survey.joined(own)
        return own.type(rows) if own._kinds and any(both.mixed("")) else both.type(self.rows + rows)

    def widens(self, integers: Any) -> bool:
        """Whether these become floats."""
        own = Survey()
        own.add(integers)
        return self.type(own, len(integers)).kind == "float64"


def _encode(cell: Any) -> bytes:
    if cell is None or isinstance(cell, bytes):
        return cell or b""
    return (cell if isinstance(cell, str) else json.dumps(cell, default=_json.simplify, ensure_ascii=False, separators=(",", ":"))).encode()


class Builder(NamedTuple):
    library: Library
    time_zone: str

    def schema(self, of: Type) -> Any:
        types, children = self.library.types, {name: self.schema(child) for name, child in of.children}
        if of.kind == "struct":
            return types.struct(children)
        if of.kind == "list":
            return self.library.fixed_list(children["item"], of.size) if of.size else types.large_list(children["item"])
        if of.kind == TIME:
            return types.timestamp("ns", self.time_zone)
        return getattr(types, {"text": "large_string", "bytes": "large_binary", "bool": "bool_"}.get(of.kind, of.kind))()

    def array(self, of: Type, cells: Any) -> Any:
        numpy = need("numpy")
        if isinstance(cells, Texts):
            return self.library.array(self.schema(of), len(cells.offsets) - 1, [None, cells.offsets, cells.data], [])
        if of.kind in ("text", "bytes", "struct") or (of.kind == "list" and getattr(cells, "ndim", 0) == 1):
            cells = _as_list(cells)
        nulls = numpy.array([each is None for each in cells], bool) if isinstance(cells, list) else numpy.ma.getmask(cells)
        buffers, children = [numpy.packbits(~nulls, bitorder="little") if nulls.any() else None], []
        if of.kind == "struct":
            children = [self.array(child, [each.get(name) if each else None for each in cells]) for name, child in of.children]
        elif of.kind == "list":
            children = [self.array(of.children[0][1], _items(cells))]
            if not of.size:
                buffers.append(numpy.cumsum([0, *(0 if each is None else len(each) for each in cells)], dtype="int64"))
        elif of.kind in ("text", "bytes"):
            encoded = [*map(_encode, cells)]
            buffers += [numpy.cumsum([0, *map(len, encoded)], dtype="int64"), b"".join(encoded)]
        else:
            filled = [0 if each is None else each for each in cells] if isinstance(cells, list) else numpy.ma.filled(cells, 0)
            data = numpy.ascontiguousarray(filled, of.kind)
            buffers.append(numpy.packbits(data, bitorder="little") if of.kind == "bool" else data.view("u1"))
        return self.library.array(self.schema(of), len(cells), buffers, children)
