"""Queries in the manner of LINQ."""

from __future__ import annotations

import dataclasses
import functools
import itertools
from collections.abc import Callable, Hashable, Iterable, Iterator
from typing import Any, Generic, TypeVar, overload

from . import _time, _values
from ._objects import Object, Timestamped
from ._pickle import Portable
from ._source import Cut, Source, portions

T = TypeVar("T")
U = TypeVar("U")
R = TypeVar("R")
K = TypeVar("K", bound=Hashable)
# Values that are fetched together with the one that is used.
READ_AHEAD_BYTES, READ_AHEAD_COUNT = 256 << 10, 256


class Row(Timestamped, Generic[T]):
    """An object of a query. Its value is fetched on first use."""

    def __init__(self, found: Object, fetch: Callable[[], bytes | None], kind: Any) -> None:
        self.key, self.version, self.size, self.content_type = found.key, found.version, found.size, found.content_type
        self.time_ns, self.object_time_ns = found.time_ns, found.object_time_ns
        self.deleted, self.content_encoding = found.deleted, found.content_encoding
        self._fetch, self._kind = fetch, kind

    @property
    def value(self) -> bytes:
        return self._fetch() or b""

    @functools.cached_property
    def data(self) -> T:
        """The value, decoded as the query's kind or else by its content type."""
        self._fetch()  # outside decode, which reports every failure as one of the value
        return _values.decode(self, self._kind)  # type: ignore[no-any-return]

    def __repr__(self) -> str:
        return f"<{self.key} version {self.version}, {self.size} bytes>"


class _Portion:
    def __init__(self, source: Source, objects: list[Object], at: int) -> None:
        self._source, self._objects, self._at = source, objects, at
        self._values: dict[str, bytes | None] = {}

    def value(self, index: int) -> bytes | None:
        key = self._objects[index].key
        if key not in self._values:
            wanted = [each for each in self._objects[index:] if each.key not in self._values]
            self._values.update((each.key, each.value) for each in self._source.fetch(wanted, self._at))
        return self._values[key]


class _Local:
    """The plan of a query of local data."""

    def __init__(self, items: Iterable[Any]) -> None:
        self._items = items

    def __call__(self, cut: Cut | None) -> Iterable[Any]:
        if isinstance(self._items, Iterator):
            self._items = list(self._items)
        return self._items

    def __reduce__(self) -> tuple[Any, ...]:
        return _Local, (list(self(None)),)


def create(source: Source, prefix: str = "", kind: Any = None, *, at: _time.Time | None = None,
           event_time: _time.Time | None = None) -> Query[Row[Any]]:
    if at is not None and event_time is not None:
        raise TypeError("a query takes either at or event_time")
    if event_time is not None:
        _time.definite_ns(event_time, lambda: 0)

    def rows(cut: Cut | None) -> Iterator[Row[Any]]:
        assert cut is not None
        if event_time is None:
            listed = source.listing(prefix, "commit", cut())
        else:
            listed = source.listing(prefix, "event", max(1, _time.time_ns(event_time, "event", cut)))
        for objects in portions(listed, READ_AHEAD_BYTES, READ_AHEAD_COUNT if source.remote else 1):
            portion = _Portion(source, objects, cut())
            for i, each in enumerate(objects):
                yield Row(each, functools.partial(portion.value, i), kind)

    return Query._of(rows, Cut(source, prefix, at))


class Query(Portable, Generic[T]):
    """A lazy sequence that can be evaluated many times, always at the same commit timestamp."""

    _plan: Callable[[Cut | None], Iterable[T]]
    _cut: Cut | None

    def __init__(self, items: Iterable[T]) -> None:
        """Queries local data. An iterator is read to its end on first use."""
        self._plan, self._cut = _Local(items), None

    @staticmethod
    def _of(plan: Callable[[Cut | None], Iterable[U]], cut: Cut | None) -> Query[U]:
        query: Query[U] = Query(())
        query._plan, query._cut = plan, cut
        return query

    def _then(self, step: Callable[[Iterable[T]], Iterable[U]]) -> Query[U]:
        return self._of(lambda cut: step(self._plan(cut)), self._cut)

    def __iter__(self) -> Iterator[T]:
        return iter(self._plan(self._cut))

    def __bool__(self) -> bool:
        """Whether it has an item, as for a list."""
        return self.any()

    @property
    def at_ns(self) -> int | None:
        """The commit timestamp that the query reads at, or None for local data."""
        return self._cut() if self._cut else None

    def where(self, predicate: Callable[[T], object]) -> Query[T]:
        return self._then(lambda items: (each for each in items if predicate(each)))

    def select(self, function: Callable[[T], U]) -> Query[U]:
        return self._then(lambda items: (function(each) for each in items))

    def take(self, count: int) -> Query[T]:
        return self._then(lambda items: itertools.islice(items, count))

    def skip(self, count: int) -> Query[T]:
        return self._then(lambda items: itertools.islice(items, count, None))

    def distinct(self, key: Callable[[T], Hashable] = lambda each: each) -> Query[T]:
        """The first item for each key."""
        return self._then(lambda items: [group[0] for group in _grouped(items, key).values()])

    def order_by(self, key: Callable[[T], Any], *, descending: bool = False) -> Query[T]:
        """A stable sort. To sort by several criteria, return a tuple."""
        return self._then(lambda items: sorted(items, key=key, reverse=descending))

    def group_by(self, key: Callable[[T], K]) -> Query[Group[K, T]]:
        """Groups in order of their first items."""
        return self._then(lambda items: [Group(name, group) for name, group in _grouped(items, key).items()])

    @overload
    def join(self, other: Iterable[U], key: Callable[[T], Hashable], other_key: Callable[[U], Hashable]) -> Query[tuple[T, U]]: ...
    @overload
    def join(self, other: Iterable[U], key: Callable[[T], Hashable], other_key: Callable[[U], Hashable],
             result: Callable[[T, U], R]) -> Query[R]: ...
    def join(self, other: Iterable[U], key: Callable[[T], Hashable], other_key: Callable[[U], Hashable],
             result: Callable[[T, U], Any] = lambda left, right: (left, right)) -> Query[Any]:
        """An inner join, in the order of this query. `other` reads at this query's timestamp unless it has an `at`."""
        inner = other if isinstance(other, Query) else Query(other)

        def pairs(cut: Cut | None) -> Iterator[Any]:
            matches = _grouped(inner._plan(inner._cut and inner._cut.adopt(cut)), other_key)
            for left in self._plan(cut):
                for right in matches.get(key(left), ()):
                    yield result(left, right)

        return self._of(pairs, self._cut or inner._cut)

    def _values(self, function: Callable[[T], Any] | None) -> Iterator[Any]:
        return iter(self if function is None else self.select(function))

    def to_list(self) -> list[T]:
        return list(self)

    def first(self) -> T | None:
        return next(iter(self), None)

    def count(self, predicate: Callable[[T], object] | None = None) -> int:
        return sum(1 for _ in (self if predicate is None else self.where(predicate)))

    def any(self, predicate: Callable[[T], object] = lambda each: True) -> bool:
        return any(self._values(predicate))

    def all(self, predicate: Callable[[T], object]) -> bool:
        return all(self._values(predicate))

    def sum(self, function: Callable[[T], Any] | None = None) -> Any:
        return sum(self._values(function))

    def average(self, function: Callable[[T], Any] | None = None) -> Any:
        """None if the query is empty, as with `min` and `max`."""
        total, count = 0.0, 0
        for value in self._values(function):
            total, count = total + value, count + 1
        return total / count if count else None

    def min(self, function: Callable[[T], Any] | None = None) -> Any:
        return min(self._values(function), default=None)

    def max(self, function: Callable[[T], Any] | None = None) -> Any:
        return max(self._values(function), default=None)

    def fold(self, initial: U, function: Callable[[U, T], U]) -> U:
        return functools.reduce(function, self, initial)

    def pandas(self) -> Any:
        """A DataFrame with a row for each item. Objects are indexed by key, with their data as columns."""
        items: list[Any] = self.to_list()
        keys = [each.key for each in items] if items and all(isinstance(each, Row) for each in items) else None
        data = [each.data for each in items] if keys else items
        return _values.need("pandas").DataFrame([dataclasses.asdict(each) if dataclasses.is_dataclass(each) else each for each in data], keys)


class Group(Query[T], Generic[K, T]):
    """The items that have the same `key`."""

    def __init__(self, key: K, items: list[T]) -> None:
        super().__init__(items)
        self.key = key


def _grouped(items: Iterable[T], key: Callable[[T], K]) -> dict[K, list[T]]:
    groups: dict[K, list[T]] = {}
    for each in items:
        groups.setdefault(key(each), []).append(each)
    return groups
