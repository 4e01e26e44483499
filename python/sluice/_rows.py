"""The rows of a tensor: their times, and which version each shows."""

from __future__ import annotations

import array
import bisect
import dataclasses
import math
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple, Protocol, TypeVar

from . import _columns, _time
from ._columns import Table
from ._errors import Gone
from ._objects import Object
from ._source import Scan, Source, time_of
from ._time import Clock
from ._values import need

T = TypeVar("T")
METADATA_ROWS = 2048  # whose versions are fetched together
PICKED_ROW_BYTES_MAX = 1024  # for larger values, it is cheaper to fetch only the selected ones


class Rows(NamedTuple):
    times: Sequence[int]
    versions: Sequence[Object | None]
    """None where the key has no value."""

    def pick(self, positions: Sequence[int]) -> Rows:
        return Rows([self.times[i] for i in positions], [self.versions[i] for i in positions])

    def as_of(self, times: Sequence[int]) -> Rows:
        """For each time, the row with the latest time up to it."""
        order = sorted(range(len(self.times)), key=self.times.__getitem__)
        known = [self.times[i] for i in order]
        ends = (bisect.bisect_right(known, time) for time in times)
        return Rows(times, [self.versions[order[end - 1]] if end else None for end in ends])

    def fresh(self, clock: Clock, tolerance_ns: int | None) -> Rows:
        """Empties the rows whose versions are older than the tolerance."""
        if tolerance_ns is None:
            return self
        return Rows(self.times, [each if each and time - time_of(each, clock) <= tolerance_ns else None
                                 for time, each in zip(self.times, self.versions, strict=True)])

    def within(self, low: int, high: int) -> Rows:
        """Empties the rows outside these times."""
        return Rows(self.times, [each if low <= time <= high else None for time, each in zip(self.times, self.versions, strict=True)])

    def present(self) -> Any:
        return need("numpy").array([each is not None for each in self.versions], bool)


class Origin(Protocol):
    """Where packed rows come from. Both methods cover at least the given times, in order and without deletions."""

    @property
    def scan(self) -> Scan: ...
    def table(self, low: int, high: int, member: str, row_bytes_max: float) -> Table: ...
    def versions(self, low: int, high: int) -> list[Object]: ...


@dataclasses.dataclass(frozen=True)
class History:
    source: Source
    scan: Scan

    def _from(self, low: int, read: Callable[[int | None], T]) -> T:
        """The store refuses a start that retention may have passed, even if that version remains."""
        try:
            return read(low)
        except LookupError:
            return read(None)

    def table(self, low: int, high: int, member: str, row_bytes_max: float) -> Table:
        scan = self.scan._replace(end=high, member=member, times_only=False)
        return self._from(low, lambda start: _columns.read(self.source, scan._replace(start=start), row_bytes_max)).without_deletions()

    def versions(self, low: int, high: int) -> list[Object]:
        found = self._from(low, lambda start: list(self.source.as_known(self.scan.cut).history(self.scan.key, self.scan.clock, start, high)))
        horizon = self.source.horizon(self.scan.clock, self.scan.cut)
        return [each for each in found if each.time_ns <= horizon and not each.deleted]


class Versions(Sequence[Object | None]):
    """Names each version by its time and by its rank among those of that time, and fetches metadata only on demand.

    The rank counts from the newest, which is 1, because retention removes the oldest first. Rank 0 is no version."""

    def __init__(self, origin: Origin, times: Any, ranks: Any, picked: bool = False) -> None:
        self.origin, self.times, self.ranks, self._picked = origin, times, ranks, picked
        self._sorted: Any = None
        self._metadata: dict[int, list[Object]] = {}

    def __reduce__(self) -> tuple[Any, ...]:
        return Versions, (self.origin, self.times, self.ranks, self._picked)

    def __len__(self) -> int:
        return len(self.times)

    def _gone(self, time: int) -> Gone:
        return Gone(f"the version of {self.origin.scan.key} at {_time.to_text(max(time, 0))} is no longer kept")

    def _fetch_around(self, time: int) -> None:
        if self._sorted is None:
            self._sorted = need("numpy").unique(self.times[self.ranks > 0])
        near = self._sorted[self._sorted.searchsorted(time) // METADATA_ROWS * METADATA_ROWS:][:METADATA_ROWS].tolist()
        found: dict[int, list[Object]] = {each: [] for each in near}
        for each in self.origin.versions(near[0], near[-1]):
            found.get(time_of(each, self.origin.scan.clock), []).append(each)
        self._metadata.update(found)

    def __getitem__(self, index: Any) -> Any:
        if isinstance(index, slice):
            return self.take(index)
        time, rank = int(self.times[index]), int(self.ranks[index])
        if rank == 0:
            return None
        if time not in self._metadata:
            self._fetch_around(time)
        if rank > len(self._metadata[time]):
            raise self._gone(time)
        return self._metadata[time][-rank]

    def take(self, positions: Any, kept: Any = True) -> Versions:
        taken = Versions(self.origin, self.times[positions], self.ranks[positions] * kept, True)
        taken._metadata = self._metadata
        return taken

    def table(self, member: str, row_times: Sequence[int]) -> Table:
        numpy, present = need("numpy"), self.ranks > 0
        times, positions = self.times[present], numpy.full(len(self), -1)
        low, high = (int(times.min()), int(times.max())) if len(times) else (1, 0)
        table = self.origin.table(low, high, member, PICKED_ROW_BYTES_MAX if self._picked else math.inf)
        positions[present] = found = table.times.searchsorted(times, "right") - self.ranks[present]
        if (lost := found < table.times.searchsorted(times)).any():
            raise self._gone(int(times[lost][0]))
        return table.take(positions, _as_array(row_times))


def _as_array(numbers: Sequence[int]) -> Any:
    numpy = need("numpy")
    if isinstance(numbers, range) and len(numbers) > 1:
        return numpy.arange(len(numbers)) * numbers.step + numbers.start
    return numpy.asarray(numbers, "int64")


def _as_sequence(times: Any) -> Sequence[int]:
    return array.array("q", times.tobytes())


class Packed(Rows):
    """Rows in arrays, without a Python object for each."""

    versions: Versions

    @staticmethod
    def of(origin: Origin, times: Any, present: Any = None) -> Packed:
        """The times are in order."""
        numpy = need("numpy")
        present = numpy.ones(len(times), bool) if present is None else present
        ranks, given = present.astype("int32"), times[present]
        if (given[1:] == given[:-1]).any():
            ranks[present] = given.searchsorted(given, "right") - numpy.arange(len(given))
        return Packed(_as_sequence(times), Versions(origin, times, ranks))

    def pick(self, positions: Sequence[int]) -> Rows:
        chosen = _as_array(positions)
        return Packed(_as_sequence(_as_array(self.times)[chosen]), self.versions.take(chosen))

    def as_of(self, times: Sequence[int]) -> Rows:
        if not self.times:
            return Rows(times, [None] * len(times))
        known = _as_array(self.times)
        order = known.argsort(kind="stable")
        ends = known[order].searchsorted(_as_array(times), "right")
        return Packed(times, self.versions.take(order[ends - 1], ends > 0))

    def fresh(self, clock: Clock, tolerance_ns: int | None) -> Rows:
        if tolerance_ns is None:
            return self
        return Packed(self.times, self.versions.take(slice(None), _as_array(self.times) - self.versions.times <= tolerance_ns))

    def within(self, low: int, high: int) -> Rows:
        times = _as_array(self.times)
        return Packed(self.times, self.versions.take(slice(None), (low <= times) & (times <= high)))

    def present(self) -> Any:
        return self.versions.ranks > 0


def packed(source: Source, scan: Scan, *, deletions: bool, rows_max: int = 0) -> Packed:
    """Reads only the times. Raises Unsuited beyond `rows_max`, unless that is 0."""
    times = _columns.read(source, scan._replace(times_only=True, rows_max=rows_max)).times
    times = times if deletions else times[times > 0]
    return Packed.of(History(source, scan), abs(times), times > 0)
