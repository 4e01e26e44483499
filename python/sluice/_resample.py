"""Statistics of a tensor for each step of time."""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
import math
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _counter, _errors, _states
from ._calendar import Steps
from ._columns import FLOAT, MISSING, OBJECT, Column, Member, Table
from ._frames import Frames, Identity, identity
from ._objects import Object
from ._rows import Packed, Rows
from ._source import Cut, Scan, Unsuited, time_of
from ._time import LATEST
from ._timeline import Span
from ._values import JSON, need

if TYPE_CHECKING:
    from ._tensor import Tensor

# struct sluice_step
STEP = [(name, "<i8") for name in ("start", "count", "skipped")] + [(name, "<f8") for name in ("min", "max", "sum", "mean", "first", "last")]
TALLY = [("increase", "<f8"), ("resets", "<u4"), ("glitches", "<u4"), ("unconfirmed", "<u4"), ("reserved", "<u4")]  # struct counter_tally
COUNTER_STEP = STEP + TALLY
STATES = "states"  # in place of a rule for resets
TOTALS = ("count", "skipped", "sum", "seconds", *dict(TALLY))  # which are 0 in an empty step
LOOKBACK_ROWS = (4, 128, _counter.LOOKBACK_ROWS + 1)


class _Summary(NamedTuple):
    cut: int
    starts: Any
    """Of each step from the first to the last that has values."""
    members: dict[str | None, Any]
    """The steps that have values."""

    def column(self, member: str | None, statistic: str) -> Any:
        steps = self.members[member]
        values = need("numpy").full(len(self.starts), 0 if statistic in TOTALS else math.nan, steps[statistic].dtype)
        values[self.starts.searchsorted(steps["start"])] = steps[statistic]
        return values


class Resampler:
    """`Tensor.resample` makes one. Each statistic is a lazy tensor, and they share one scan; those of a counter share another."""

    def __init__(self, tensor: Tensor, division: Steps) -> None:
        self._tensor = tensor[:] if tensor._cut is None else tensor
        self._division = division
        self._known: dict[str, _Summary] = {}  # by the rule for resets, which is empty without increases

    def count(self) -> Tensor:
        """How many values are numbers."""
        return self._statistic("count")

    def skipped(self) -> Tensor:
        """How many values are not numbers."""
        return self._statistic("skipped")

    def min(self) -> Tensor:
        return self._statistic("min")

    def max(self) -> Tensor:
        return self._statistic("max")

    def sum(self) -> Tensor:
        return self._statistic("sum")

    def mean(self) -> Tensor:
        return self._statistic("mean")

    def first(self) -> Tensor:
        return self._statistic("first")

    def last(self) -> Tensor:
        return self._statistic("last")

    def increase(self, *, resets: str = "auto") -> Tensor:
        """How much a counter has risen in each step, since the last number before it. A reading at midnight ends the day before.

        `resets` says which falls are resets to 0: "auto" ignores glitches, "always" takes all, and "never" suits a meter that can run backward."""
        if resets not in _counter.RESETS:
            raise ValueError(f'resets must be "auto", "always" or "never", not {resets!r}')
        return self._statistic("increase", resets)

    def resets(self) -> Tensor:
        """How often `increase()` has seen the counter start again at 0."""
        return self._statistic("resets", "auto")

    def glitches(self) -> Tensor:
        """How often `increase()` has seen a small dip, or a jump from which the counter came back."""
        return self._statistic("glitches", "auto")

    def unconfirmed(self) -> Tensor:
        """1 for a step whose last number may be a glitch, while the key has no later one. Its `increase()` can still change."""
        return self._statistic("unconfirmed", "auto")

    def states(self) -> Tensor:
        """The seconds in each state, as a member for each. A state lasts until the next reading, and the last one until the slice ends or now."""
        return self._statistic("seconds", STATES)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """For DuckDB, Polars and PyArrow. The columns are `time` and the statistics but a counter's; for whole objects, `member.statistic`."""
        from .arrow import _batches, _stream

        summary = self._summary(self._tensor._own_cut(), "")
        columns = {name if member is None else f"{member}.{name}": summary.column(member, name) for member in summary.members for name, _ in STEP[1:]}
        return _stream.export(self, lambda: _batches.from_arrays(summary.starts, columns), time_zone=self._division.time_zone)

    def _statistic(self, name: str, resets: str = "") -> Tensor:
        tensor = self._tensor
        result = type(tensor)(_Computed(tensor._timeline, None, None, None, 0), tensor._cut, None)._view(_Plan(self, name, resets))
        result._time_zone = self._division.time_zone
        return result

    def _scan(self, cut: Cut) -> Scan:
        if self._tensor._dtype is not None:  # raw bytes could look like digits
            raise Unsuited
        division = self._division
        return self._tensor._scan(cut)._replace(step_ns=division.ns, origin_ns=division.origin_ns, calendar_step=division.calendar_step,
                                                time_zone=division.time_zone)

    def _starts(self, found: Any) -> Any:
        """With the empty steps between those that the store has found."""
        starts = self._division.starts(found)
        if self._division.calendar_step and not need("numpy").isin(found, starts).all():  # the gateway has another release of tzdata
            raise Unsuited
        return starts

    def _states_in_store(self, cut: Cut) -> _Summary:
        scan = self._scan(cut)
        if scan.is_empty:
            raise Unsuited
        scan = scan._replace(states=True, end=scan.end and min(scan.end + 1, LATEST))  # a state also lasts through the last nanosecond
        found = need("numpy").frombuffer(b"".join(self._tensor._timeline.source.scan(scan)), _states.STATE_TIME)
        if not len(found):  # perhaps a format that only Python decodes
            raise Unsuited
        return _Summary(cut(), self._starts(found["start"]), _states.by_state(found))

    def _in_store(self, cut: Cut, resets: str) -> _Summary:
        if resets == STATES:
            return self._states_in_store(cut)
        numpy, scan = need("numpy"), self._scan(cut)._replace(resets=resets)
        steps = numpy.frombuffer(b"" if scan.is_empty else b"".join(self._tensor._timeline.source.scan(scan)), COUNTER_STEP if resets else STEP)
        if len(steps) and not steps["count"].any():  # perhaps whole objects, or a format that only Python decodes
            raise Unsuited
        rows = self._tensor._known if cut is self._tensor._cut else None
        if rows is not None and (steps["count"] + steps["skipped"]).sum() < len(rows.times):  # reading the rows says which are gone
            raise Unsuited
        return _Summary(cut(), self._starts(steps["start"]), {None: steps})

    def _in_python(self, cut: Cut, resets: str) -> _Summary:
        numpy = need("numpy")
        tensor = self._tensor if cut is self._tensor._cut else self._tensor._view(self._tensor._axis, cut)
        if resets == STATES:
            found = _states.from_rows(tensor, cut, self._division)
            return _Summary(cut(), self._division.starts(found["start"]), _states.by_state(found))
        columns, present = _numbers(tensor), tensor.present
        times = tensor.times.view("int64")[present]
        order = times.argsort(kind="stable")
        times, columns = times[order], {name: values[present][order] for name, values in columns.items()}
        tallies = self._tallies(tensor, times, columns, resets) if resets else {}
        ends = numpy.concatenate([times[:1], times[-1:], *(when for when, _ in tallies.values())])
        starts = self._division.starts(numpy.sort(ends))
        members = {name: _summarize(starts, times, values) for name, values in columns.items()}
        for name, (when, added) in tallies.items():
            for statistic, values in added.items():
                members[name][statistic] = numpy.bincount(starts.searchsorted(when, "right") - 1, values, len(starts))
        return _Summary(cut(), starts, members)

    def _is_border(self, time: int) -> bool:
        return bool(self._division.starts([time])[0] == time)

    def _tallies(self, tensor: Tensor, times: Any, columns: dict[str | None, Any], resets: str) -> dict[str | None, tuple[Any, dict[str, Any]]]:
        """For each column, the times at which its numbers add something, and what they add. That is 1 ns before a reading."""
        numpy, cut = need("numpy"), tensor._own_cut()
        start, end = tensor._axis.bounds(tensor._timeline.clock, cut) if isinstance(tensor._axis, Span) else (None, None)
        last = end if end is not None and (start or 1) <= end < LATEST else None
        after = {} if last is None else _numbers_between(tensor, cut, last + 1, last + 1)
        if after and not len(times):
            columns.clear()
            columns |= {name: numpy.zeros(0) for name in after}
        before = _numbers_before(tensor, cut, set(columns), resets) if len(times) or after else {}
        when = numpy.maximum(times - 1, numpy.append(0, times)[:-1])  # a second reading at a border is in the new step
        inside = when >= start if start and self._is_border(start) else numpy.ones(len(times), bool)
        ends_step = bool(after) and last is not None and self._is_border(last + 1)
        ahead = functools.cache(_numbers_ahead)
        result = {}
        for name, values in columns.items():
            good, earlier, later = numpy.isfinite(values), before.get(name, ()), after.get(name, ())
            first_later = numpy.isfinite(later).nonzero()[0] == 0
            later = numpy.compress(numpy.isfinite(later), later)
            numbers = numpy.concatenate([earlier, values[good], later])
            judged = _counter.judge(numbers, resets)
            if judged["unconfirmed"].any() and last is not None:
                judged = _counter.judge(numpy.append(numbers, ahead(tensor, cut, last + 2, frozenset(columns)).get(name, ())), resets)
            added = {statistic: each[len(earlier):len(numbers)] for statistic, each in judged.items()}
            kept = numpy.append(inside[good], first_later & ends_step) & numpy.any([*added.values()], 0)
            result[name] = numpy.append(when[good], numpy.full(len(later), end or 0))[kept], {statistic: each[kept] for statistic, each in added.items()}
        return result

    def _summary(self, cut: Cut, resets: str) -> _Summary:
        known = self._known.get(resets)
        if known is None or known.cut != cut():
            try:
                known = self._in_store(cut, resets)
            except Unsuited:
                known = self._in_python(cut, resets)
            self._known[resets] = known
        return known


def _summarize(starts: Any, times: Any, values: Any) -> Any:
    """A step for each start, without a counter's statistics."""
    numpy = need("numpy")
    steps, good, of_rows = numpy.zeros(len(starts), COUNTER_STEP), numpy.isfinite(values), starts.searchsorted(times, "right") - 1
    places, firsts, counts = numpy.unique(of_rows[good], return_index=True, return_counts=True)
    values = values[good]
    sums = numpy.add.reduceat(values, firsts)
    for name, result in {"count": counts, "sum": sums, "mean": sums / counts, "first": values[firsts], "last": values[firsts + counts - 1],
                         "min": numpy.minimum.reduceat(values, firsts), "max": numpy.maximum.reduceat(values, firsts)}.items():
        steps[name] = 0 if name in TOTALS else math.nan
        steps[name][places] = result
    steps["start"], steps["skipped"] = starts, numpy.bincount(of_rows[~good], minlength=len(starts))
    return steps


def _number(frame: Any, booleans: bool = False) -> float:
    kind = frame.dtype.kind if hasattr(frame, "dtype") else {int: "i", float: "f", bool: "b"}.get(type(frame), "O")
    return float(frame) if kind in "fiu" or (booleans and kind == "b") else math.nan


def _numbers(tensor: Tensor) -> dict[str | None, Any]:
    """A float for each row: of each member that has numbers, or else of the value itself."""
    numpy = need("numpy")
    columns: dict[Any, Any] = {}
    with contextlib.suppress(Unsuited):
        found = tensor._table().columns
        if not any(isinstance(name, int) for name in found):
            columns = {name: column.numbers if column.others is None else numpy.fmax(column.numbers, [*map(_number, column.others)])
                       for name, column in found.items()}
    if not columns:
        columns[None] = numpy.full(len(tensor), math.nan)
        computed = not all(isinstance(step, Member) for step in tensor._steps)  # a condition counts as 0 or 1, but a stored `true` does not
        for row, frame in enumerate(tensor):
            if getattr(frame, "size", 1) != 1:
                raise TypeError(f"resample takes numbers, but {tensor.key} has the shape {frame.shape}; select one with an index or with .map")
            for name, value in frame.items() if isinstance(frame, dict) else [(None, frame)]:
                if name not in columns:
                    columns[name] = numpy.full(len(tensor), math.nan)
                columns[name][row] = _number(value, computed)
    filled = {name: values for name, values in columns.items() if numpy.isfinite(values).any()}
    return filled if filled and None not in filled else {None: columns[None]}


def _last_numbers(tensor: Tensor) -> dict[str | None, Any]:
    """Of each column that has any: the last number, and those in the rows that a node's lookback reaches from it."""
    numpy, found = need("numpy"), {}
    for name, values in _numbers(tensor).items():
        if len(places := numpy.isfinite(values).nonzero()[0]):
            found[name] = values[places[places >= places[-1] - _counter.LOOKBACK_ROWS]]
    return found


def _numbers_between(tensor: Tensor, cut: Cut, first: int, last: int) -> dict[str | None, Any]:
    """The columns that have numbers between these times of the key, inclusive."""
    with contextlib.suppress(_errors.Gone):
        found = _numbers(tensor._view(Span((f"{first}ns",), (f"{last + 1}ns",) if last < LATEST else ()), cut))
        return {name: values for name, values in found.items() if need("numpy").isfinite(values).any()}
    return {}


def _numbers_ahead(tensor: Tensor, cut: Cut, start: int, names: frozenset[str | None]) -> dict[str | None, Any]:
    """The first number of each column from this time on. It reads ever more rows until it has them."""
    timeline, found = tensor._timeline, {}
    with contextlib.suppress(_errors.Gone):
        for limit in LOOKBACK_ROWS if start <= LATEST else ():
            versions = list(timeline.source.history(timeline.key, timeline.clock, start, None, limit=limit))
            if versions:
                found = _numbers_between(tensor, cut, start, time_of(versions[-1], timeline.clock))
            if len(versions) < limit or names <= found.keys():
                break
    return {name: values[need("numpy").isfinite(values)][0] for name, values in found.items()}


def _numbers_before(tensor: Tensor, cut: Cut, names: set[str | None], resets: str) -> dict[str | None, Any]:
    """The last numbers of each column before a slice of times. It reads ever more rows until it has enough."""
    timeline = tensor._timeline
    start = tensor._axis.bounds(timeline.clock, cut)[0] if isinstance(tensor._axis, Span) else None
    if start is None or start <= 1:
        return {}

    def since(*starts: str) -> dict[str | None, Any]:
        return _last_numbers(tensor._view(Span(starts, (f"{start}ns",)), cut))

    with contextlib.suppress(_errors.Gone):
        for limit in LOOKBACK_ROWS:
            versions = list(timeline.source.history(timeline.key, timeline.clock, None, start - 1, descending=True, limit=limit))
            if len(versions) < limit:
                break
            found = since(f"{versions[-1].time_ns if timeline.clock == 'commit' else versions[-1].object_time_ns}ns")
            if all(name in found and (limit == LOOKBACK_ROWS[-1] or _counter.is_enough(found[name], resets)) for name in names):
                return found
    with contextlib.suppress(_errors.Gone):
        return since()
    return {}


@dataclasses.dataclass(frozen=True)
class _Plan:
    resampler: Resampler
    statistic: str
    resets: str = ""

    def __call__(self, cut: Cut) -> Rows:
        """A row for each step from the first to the last that has values."""
        numpy, timeline = need("numpy"), self.resampler._tensor._timeline
        summary = self.resampler._summary(cut, self.resets)
        times, members = summary.starts, summary.members
        columns: dict[Any, Column] = {None: Column(numpy.full(len(times), math.nan), numpy.full(len(times), OBJECT, "u1"))}
        for name in members:
            values = summary.column(name, self.statistic).astype(float)
            columns[name] = Column(values, numpy.where(numpy.isnan(values), MISSING, FLOAT).astype("u1"))
        if self.statistic not in ("count", "skipped", "seconds") and (skipped := sum(int(each["skipped"].sum()) for each in members.values())):
            _errors.warn(f"{timeline.key}: resample skipped values that are missing or not numbers ({skipped:,}); see its .skipped()")
        return Packed.of(_Result(Scan(timeline.key, timeline.clock, None, None, cut()), Table(times, columns)), times, columns[None].kinds != MISSING)


@dataclasses.dataclass(frozen=True)
class _Result:
    """The origin of a statistic's rows."""

    scan: Scan
    steps: Table

    def table(self, low: int, high: int, member: str, row_bytes_max: float) -> Table:
        if member:
            raise Unsuited
        return self.steps

    def _version(self, row: int) -> Object:
        numbers = {name: float(column.numbers[row]) for name, column in self.steps.columns.items()}
        own, time = numbers.pop(None), int(self.steps.times[row])
        value = json.dumps(numbers or own).encode()
        return Object(self.scan.key, 0, time, time, len(value), JSON, value)

    def versions(self, low: int, high: int) -> list[Object]:
        return [*map(self._version, range(self.steps.times.searchsorted(low), self.steps.times.searchsorted(high, "right")))]


class _Computed(Frames):
    """Its versions come with their values."""

    def single(self, version: Object) -> Any:
        return version.decode()

    def each(self, versions: Sequence[Object], by_number: dict[int, Object]) -> Iterator[Any]:
        return map(self.single, versions)

    def split(self, versions: Iterable[Object | None]) -> tuple[dict[Identity, Any], list[Object]]:
        return {identity(each): self.single(each) for each in versions if each is not None}, []
