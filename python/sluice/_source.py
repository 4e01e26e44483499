"""What tensors and queries need from a store. A client and a lambda's context each provide it."""

from __future__ import annotations

import abc
import threading
from collections.abc import Generator, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from . import _time
from ._objects import Object
from ._time import Clock

BACKDATED = "sluice/backdated"


class Unsuited(Exception):
    """The values cannot travel as arrays, or the store is too old for that. The caller reads them one by one."""


class Scan(NamedTuple):
    """A request for a key's columns or, with a step, for its aggregates."""

    key: str
    clock: Clock
    start: int | None
    end: int | None
    cut: int
    member: str = ""
    times_only: bool = False
    step_ns: int = 0
    origin_ns: int = 0
    calendar_step: str = ""
    time_zone: str = "UTC"
    resets: str = ""
    """Not empty: with a counter's increases."""
    states: bool = False
    rows_max: int = 0
    """Not 0: the reader gives up after more rows than this, so a page needs only one further row."""

    @property
    def is_empty(self) -> bool:
        return self.end is not None and self.end < (self.start or 1)


class Source(abc.ABC):
    """Times are nanoseconds above 0 and bounds are inclusive. Only `load` and `fetch` return values."""

    remote: bool
    """Whether requests are slow enough to read ahead, and may come from any thread."""
    origin: object
    """Equal for sources that can share a cut."""

    @abc.abstractmethod
    def now(self, prefix: str) -> int:
        """A commit timestamp that covers every write that the caller can know of."""

    def horizon(self, clock: Clock, cut: int) -> int:
        """The last commit timestamp that a read at this cut shows."""
        return cut

    def as_known(self, cut: int) -> Source:
        """A source whose histories and samples by event time ignore the corrections after this commit timestamp."""
        return self

    @abc.abstractmethod
    def history(self, key: str, clock: Clock, start: int | None, end: int | None, *, descending: bool = False,
                limit: int | None = None) -> Iterator[Object]:
        """A key's versions, with deletions. A key that does not exist has none."""

    @abc.abstractmethod
    def sample(self, key: str, clock: Clock, instants: range) -> list[Object]:
        """The versions that are current at the instants, each once and in order."""

    @abc.abstractmethod
    def listing(self, prefix: str, clock: Clock, time: int) -> Iterator[Object]:
        """The objects below a prefix as of a time."""

    @abc.abstractmethod
    def load(self, versions: Sequence[Object]) -> Generator[Object, None, None]:
        """Distinct versions of one key, given in order of their numbers, with their values."""

    def has_backdated(self, key: str, start: int, end: int) -> bool:
        """Was a version that did not become current committed between these timestamps?"""
        return any(BACKDATED in each.labels for each in self.history(key, "commit", start, end))

    def scan(self, scan: Scan) -> Iterator[bytes | memoryview]:
        """The data of each page."""
        raise Unsuited

    def extend_deadline(self, nanoseconds: int) -> None:  # noqa: B027 - only a lambda has a deadline
        """Does not count this much time toward the run's deadline."""

    def fetch(self, objects: Sequence[Object], at: int) -> Iterable[Object]:
        """Objects of a listing with their values. Most of them were the latest versions at `at`."""
        return [loaded for each in objects for loaded in self.load([each])]


class Cut:
    """The commit timestamp at which a tensor's slice or a query reads. It is fixed on first use."""

    def __init__(self, source: Source, prefix: str, at: _time.Time | None) -> None:
        self.source, self.explicit = source, at is not None
        self._prefix, self._at = prefix, at
        self._time: int | None = None
        self._leader: Cut | None = None
        self._lock = threading.Lock()
        if at is not None:
            _time.time_ns(at, "commit", lambda: 0)  # a bad argument fails where it is given

    def __call__(self) -> int:
        with self._lock:
            if self._time is None:
                at = self._at if self._leader is None else self._leader()
                now = self.source.now(self._prefix)  # also closes the time in this prefix's shards
                self._time = now if at is None else min(now, max(_time.COMMIT_MIN, _time.time_ns(at, "commit", lambda: now)))
            return self._time

    def __reduce__(self) -> tuple[Any, ...]:
        """Fixes the time, so that all copies agree."""
        return Cut, (self.source, self._prefix, None), {"explicit": self.explicit, "_time": self()}

    def adopt(self, other: Cut | None) -> Cut:
        """The cut at which to read beside `other`: that one, unless this one was given a time of its own."""
        if other is None or other is self or self.explicit or other.source.origin is not self.source.origin:
            return self
        adopted = Cut(self.source, self._prefix, None)
        adopted._leader = other
        return adopted


def is_reading(version: Object) -> bool:
    return not version.deleted and "sluice/superseded" not in version.labels


def time_of(found: Any, clock: Clock) -> int:
    return int(found.object_time_ns if clock == "event" else found.time_ns)


def consecutive(versions: Sequence[Object]) -> Iterator[Sequence[Object]]:
    """Splits versions into runs of consecutive numbers. A history has a restatement only if it is asked for alone."""
    start = 0
    for i in range(1, len(versions) + 1):
        if i == len(versions) or versions[i].version != versions[i - 1].version + 1 or \
                "sluice/restated" in versions[i].labels or "sluice/restated" in versions[i - 1].labels:
            yield versions[start:i]
            start = i


def portions(objects: Iterable[Object], size: int, count: int) -> Iterator[list[Object]]:
    """Splits objects into lists of at most `count`, whose values have at most `size` bytes unless there is only one."""
    portion: list[Object] = []
    total = 0
    for each in objects:
        if portion and (total + each.size > size or len(portion) == count):
            yield portion
            portion, total = [], 0
        portion.append(each)
        total += each.size
    if portion:
        yield portion
