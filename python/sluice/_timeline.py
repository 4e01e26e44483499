"""A tensor's time axis: which version each of its rows shows. No values are read here."""

from __future__ import annotations

import bisect
import contextlib
import dataclasses
import itertools
from collections.abc import Iterator, Sequence
from typing import Any

from . import _time
from ._objects import Object
from ._rows import Rows as Rows
from ._rows import packed
from ._source import BACKDATED, Cut, Scan, Source, Unsuited, is_reading, time_of
from ._time import Clock
from .video import _groups

ROWS_MAX = 10_000_000
STRIDE_MAX = 999_999  # a larger whole number is probably meant as nanoseconds
SEEKS_MAX = 8  # up to this many times are looked up one by one
RUN_SEEKS_MAX = 1024  # the same for a grid in a lambda, whose queries are cheap and whose scans read whole pages
GRID_DENSITY = 32  # up to this many versions for each instant of a grid, a scan of all is cheaper than a query for each instant


@dataclasses.dataclass(frozen=True)
class Span:
    """The times from the latest of `starts` up to, but not including, the earliest of `stops`."""

    starts: tuple[_time.Time, ...] = ()
    stops: tuple[_time.Time, ...] = ()

    def within(self, index: slice) -> Span:
        return Span(self.starts + (index.start,) * (index.start is not None), self.stops + (index.stop,) * (index.stop is not None))

    def bounds(self, clock: Clock, cut: Cut) -> tuple[int | None, int | None]:
        """Both inclusive."""
        return (max((_time.time_ns(each, clock, cut) for each in self.starts), default=None),
                min((_time.time_ns(each, clock, cut) - 1 for each in self.stops), default=None))


def check_slice(index: slice, clock: Clock) -> tuple[int | None, int]:
    """Returns the step in nanoseconds, and the stride in rows."""
    for bound in index.start, index.stop:
        if bound is not None:
            _time.time_ns(bound, clock, lambda: 0)
    step: Any = 1 if index.step is None else index.step
    if _time.is_duration(step):
        if (step_ns := _time.duration_ns(step, "step")) > 0:
            return step_ns, 1
    elif hasattr(step, "__index__") and 1 <= step <= STRIDE_MAX:
        return None, int(step)
    raise ValueError(f"a step must be a positive timedelta, or a number of rows from 1 to {STRIDE_MAX:,}, not {step!r}")


def grid(start: int | None, end: int | None, step_ns: int) -> range:
    if start is None or end is None:
        return range(0)
    if (count := (end - start) // step_ns + 1) > ROWS_MAX:
        raise ValueError(f"this step gives {count:,} rows; the limit is {ROWS_MAX:,}")
    return range(start, end + 1, step_ns)


def cut_down(rows: Rows, start: int | None, end: int | None, step_ns: int | None, stride: int) -> Rows:
    """Slices rows that are already known."""
    if step_ns is not None and rows.times:
        return rows.as_of(grid(min(rows.times) if start is None else start, max(rows.times) if end is None else end, step_ns))
    low, high = start or 0, _time.LATEST if end is None else end
    return rows.pick([i for i, time in enumerate(rows.times) if low <= time <= high][::stride])


@dataclasses.dataclass(frozen=True)
class Timeline:
    """The versions of one key on one clock. Nothing that was committed after `cut` counts."""

    source: Source
    key: str
    clock: Clock

    def _rows(self, versions: Sequence[Object]) -> Rows:
        return Rows([time_of(each, self.clock) for each in versions], [None if each.deleted else each for each in versions])

    def _as_of(self, versions: Sequence[Object], times: Sequence[int]) -> Rows:
        """By commit timestamp, an imported row or a withdrawal stands for the value that the key had then."""
        if self.clock != "commit" or not any(BACKDATED in each.labels for each in versions):
            return self._rows(versions).as_of(times)
        committed = [each.time_ns for each in versions]
        shown = [None if each.deleted else each for each in versions]
        for index in {bisect.bisect_right(committed, time) - 1 for time in times} - {-1}:
            if BACKDATED in versions[index].labels:
                current = next(iter(self.source.listing(self.key, "commit", committed[index])), None)
                shown[index] = current if current is not None and current.key == self.key else None
        return Rows(committed, shown).as_of(times)

    def _changes(self, start: int | None, end: int | None, cut: int) -> Iterator[Object]:
        cut = self.source.horizon(self.clock, cut)
        if self.clock == "commit":
            end = cut if end is None else min(end, cut)
        if end is None or end >= (start or 1):
            yield from (each for each in self.source.as_known(cut).history(self.key, self.clock, start or None, end) if each.time_ns <= cut)

    def edge(self, end: int | None, cut: int, *, last: bool) -> Object | None:
        """The first or last version up to `end`, which may be a deletion."""
        if self.clock == "commit":
            end = cut if end is None else min(end, cut)
        if end is not None and end < 1:
            return None
        cut = self.source.horizon(self.clock, cut)
        found = next(self.source.as_known(cut).history(self.key, self.clock, None, end, descending=last, limit=1), None)
        if found is None or found.time_ns <= cut:
            return found
        return next((each for each in self.source.as_known(cut).history(self.key, self.clock, None, end, descending=last) if each.time_ns <= cut), None)

    def refuse_positions(self, *indexes: Any) -> None:
        """Small numbers are valid event times, but for a key whose times are dates they are meant as row numbers."""
        small = [each for each in indexes if _time.is_small_number(each)] if self.clock == "event" else []
        if small and (first := self.edge(None, _time.LATEST, last=False)) and first.object_time_ns >= _time.COMMIT_MIN:
            raise _time.not_a_time(small[0])

    def versions(self, start: int | None, end: int | None, cut: int, stride: int, page_rows: int | None) -> Iterator[Rows]:
        """At least one page. Numbers come in one, because their rows are small."""
        try:
            rows = packed(self.source, Scan(self.key, self.clock, start, end, cut), deletions=False)
        except Unsuited:
            rows = None
        if rows is None:
            yield from self.listed(start, end, cut, stride, page_rows)
        else:
            yield rows if stride == 1 else rows.pick(range(0, len(rows.times), stride))

    def listed(self, start: int | None, end: int | None, cut: int, stride: int, page_rows: int | None) -> Iterator[Rows]:
        """The same rows with their metadata, of which it holds one page at a time."""
        shown = _groups.displayed((each for each in self._changes(start, end, cut) if is_reading(each)), from_oldest=start is None)
        chosen = itertools.islice(shown, 0, None, stride)
        yield self._rows(list(itertools.islice(chosen, page_rows)))
        while page := list(itertools.islice(chosen, page_rows)):
            yield self._rows(page)

    def _check_kept(self, time: int, cut: int) -> None:
        """Fails if retention has removed the version of that time, which would otherwise look like no value or an older one."""
        if self.clock == "event" and (shown := self.edge(time, cut, last=True)):
            time = min(shown.object_time_ns + 1, _time.LATEST)  # only a removed version after this one could replace it
        time = max(1, time if self.clock == "event" else min(time, cut))
        list(self.source.history(self.key, self.clock, time, time, limit=1))

    def _has_every_state(self, rows: Rows, before: list[Object], end: int, cut: int) -> bool:
        """A scan has backdated readings, which never were the key's value. It lacks superseded ones, which were."""
        first, last = before[0] if before else self.edge(end, cut, last=False), self.edge(end, cut, last=True)
        return first is None or last is None or (len(rows.times) == last.version - first.version + 1 and
                                                 "sluice/restated" not in [*first.labels, *last.labels] and
                                                 not self.source.has_backdated(self.key, first.time_ns, last.time_ns))

    def _scanned(self, before: list[Object], first: int, last: int, cut: int, rows_max: int = 0) -> Rows | None:
        """The rows that answer every time from `first` to `last`, if one scan can find them. `before` has the version as of `first`."""
        with contextlib.suppress(Unsuited, LookupError):
            start = time_of(before[0], self.clock) if before else first
            rows = packed(self.source, Scan(self.key, self.clock, start, last, cut), deletions=True, rows_max=rows_max)
            if self.clock == "event" or self._has_every_state(rows, before, last, cut):
                return rows
        return None

    def at(self, times: Sequence[int], cut: int) -> Rows:
        seeks = sorted(times) if len(times) <= SEEKS_MAX else [min(times)]
        found = [each for each in (self.edge(time, cut, last=True) for time in seeks) if each is not None]
        if seeks and not (self.clock == "commit" and found and found[0].time_ns <= seeks[0]):
            self._check_kept(seeks[0], cut)
        if len(times) > SEEKS_MAX:
            if (rows := self._scanned(found, seeks[0], max(times), cut)) is not None:
                return rows.as_of(times)
            found += self._changes(seeks[0] + 1, max(times), cut)
        return self._as_of(found, times)

    def on_grid(self, instants: range, cut: int, *, from_oldest: bool = False) -> Rows:
        """With `from_oldest`, the grid shows the versions that retention has left instead of failing."""
        if not instants or instants[-1] < 1:
            return Rows(instants, [None] * len(instants))
        try:
            self._check_kept(instants[0], cut)
        except LookupError:
            if not from_oldest:
                raise
            return self._as_of(list(self._changes(None, instants[-1], cut)), instants)
        if len(instants) > (SEEKS_MAX if self.source.remote else RUN_SEEKS_MAX):
            before = self.edge(instants[0], cut, last=True)
            if (rows := self._scanned([before] if before else [], instants[0], instants[-1], cut, GRID_DENSITY * len(instants))) is not None:
                return rows.as_of(instants)
        found = self.source.as_known(cut).sample(self.key, self.clock, instants)
        # By event time, a version that arrived after the cut can hide the one that the cut shows.
        return self.at(instants, cut) if any(each.time_ns > cut for each in found) else self._as_of(found, instants)

    def instants(self, start: int | None, end: int | None, step_ns: int, cut: int) -> range:
        """Without bounds, a grid runs from the first version to the cut, or to the last event time."""
        if start is None and (first := self.edge(end, cut, last=False)):
            if _groups.is_frame(first):
                first = next(_groups.displayed(self.source.history(self.key, self.clock, None, None), from_oldest=True), first)
            start = time_of(first, self.clock)
        if self.clock == "commit":
            end = cut if end is None else min(end, cut)
        elif end is None and (last := self.edge(None, cut, last=True)):
            end = last.object_time_ns
        return grid(start, end, step_ns)


@dataclasses.dataclass(frozen=True)
class Selection:
    """A slice of a timeline. Calling it gives all rows."""

    timeline: Timeline
    span: Span
    step_ns: int | None = None
    stride: int = 1

    def __call__(self, cut: Cut) -> Rows:
        return next(self.pages(cut, None))

    def pages(self, cut: Cut, page_rows: int | None) -> Iterator[Rows]:
        """At least one."""
        timeline = self.timeline
        start, end = self.span.bounds(timeline.clock, cut)
        if self.step_ns is None:
            yield from timeline.versions(start, end, cut(), self.stride, page_rows)
            return
        instants = timeline.instants(start, end, self.step_ns, cut())
        for first in range(0, len(instants) or 1, page_rows or ROWS_MAX):
            yield timeline.on_grid(instants[first:][:page_rows], cut(), from_oldest=start is None)
