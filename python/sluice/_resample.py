"""Statistics of a tensor for each step of time."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import math
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any, NamedTuple

from . import _errors
from ._calendar import Steps
from ._columns import FLOAT, MISSING, OBJECT, Column, Member, Table
from ._frames import Frames, Identity, identity
from ._objects import Object
from ._rows import Packed, Rows
from ._source import Cut, Scan, Unsuited
from ._timeline import Span
from ._values import JSON, need

if TYPE_CHECKING:
    from ._tensor import Tensor

# struct sluice_step
STEP = [(name, "<i8") for name in ("start", "count", "skipped")] + [(name, "<f8") for name in ("min", "max", "sum", "mean", "first", "last")]
COUNTER_STEP = [*STEP, ("increase", "<f8")]
TOTALS = ("count", "skipped", "sum", "increase")  # which are 0 in an empty step
LOOKBACK_ROWS = (1, 32, 1024)


class _Summary(NamedTuple):
    cut: int
    starts: Any
    """Of each step from the first to the last that has values."""
    members: dict[str | None, Any]
    """The steps that have values."""
    has_increase: bool

    def column(self, member: str | None, statistic: str) -> Any:
        steps = self.members[member]
        values = need("numpy").full(len(self.starts), 0 if statistic in TOTALS else math.nan, steps[statistic].dtype)
        values[self.starts.searchsorted(steps["start"])] = steps[statistic]
        return values


class Resampler:
    """`Tensor.resample` makes one. Each statistic is a lazy tensor, and all but `increase` share one scan."""

    def __init__(self, tensor: Tensor, division: Steps) -> None:
        self._tensor = tensor[:] if tensor._cut is None else tensor
        self._division = division
        self._known: _Summary | None = None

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

    def increase(self) -> Tensor:
        """How much a counter has risen since the last number before the step, even one before a slice of times. A fall is a reset to 0."""
        return self._statistic("increase")

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """For DuckDB, Polars and PyArrow. The columns are `time` and the statistics but `increase`; for whole objects, `member.statistic`."""
        from .arrow import _batches, _stream

        summary = self._summary(self._tensor._own_cut(), increase=False)
        columns = {name if member is None else f"{member}.{name}": summary.column(member, name) for member in summary.members for name, _ in STEP[1:]}
        return _stream.export(self, lambda: _batches.from_arrays(summary.starts, columns), time_zone=self._division.time_zone)

    def _statistic(self, name: str) -> Tensor:
        tensor = self._tensor
        result = type(tensor)(_Computed(tensor._timeline, None, None, None, 0), tensor._cut, None)._view(_Plan(self, name))
        result._time_zone = self._division.time_zone
        return result

    def _in_store(self, cut: Cut, increase: bool) -> _Summary:
        if self._tensor._dtype is not None:  # raw bytes could look like digits
            raise Unsuited
        numpy, division = need("numpy"), self._division
        scan = self._tensor._scan(cut)._replace(step_ns=division.ns, origin_ns=division.origin_ns, calendar_step=division.calendar_step,
                                                time_zone=division.time_zone, increase=increase)
        steps = numpy.frombuffer(b"" if scan.is_empty else b"".join(self._tensor._timeline.source.scan(scan)), COUNTER_STEP if increase else STEP)
        if len(steps) and not steps["count"].any():  # perhaps whole objects, or a format that only Python decodes
            raise Unsuited
        rows = self._tensor._known if cut is self._tensor._cut else None
        if rows is not None and (steps["count"] + steps["skipped"]).sum() < len(rows.times):  # reading the rows says which are gone
            raise Unsuited
        starts = division.starts(steps["start"])
        if division.calendar_step and not numpy.isin(steps["start"], starts).all():  # the gateway has another release of tzdata
            raise Unsuited
        return _Summary(cut(), starts, {None: steps}, increase)

    def _in_python(self, cut: Cut, increase: bool) -> _Summary:
        tensor = self._tensor if cut is self._tensor._cut else self._tensor._view(self._tensor._axis, cut)
        columns, present = _numbers(tensor), tensor.present
        times = tensor.times.view("int64")[present]
        order = times.argsort(kind="stable")
        starts = self._division.starts(times[order])
        of_rows = starts[starts.searchsorted(times[order], "right") - 1]
        before = _numbers_before(tensor, cut, set(columns)) if increase and len(times) else {}
        members = {name: self._summarize(of_rows, values[present][order], before.get(name)) for name, values in columns.items()}
        return _Summary(cut(), starts, members, increase)

    def _summarize(self, starts: Any, values: Any, previous: float | None) -> Any:
        numpy = need("numpy")
        distinct, totals = numpy.unique(starts, return_counts=True)
        steps, good = numpy.zeros(len(distinct), COUNTER_STEP), numpy.isfinite(values)
        filled, firsts, counts = numpy.unique(starts[good], return_index=True, return_counts=True)
        places, values = distinct.searchsorted(filled), values[good]
        sums, rises = numpy.add.reduceat(values, firsts), numpy.diff(values, prepend=values[:1] if previous is None else previous)
        for name, result in {"count": counts, "sum": sums, "mean": sums / counts, "first": values[firsts], "last": values[firsts + counts - 1],
                             "increase": numpy.add.reduceat(numpy.where(rises < 0, values, rises), firsts),
                             "min": numpy.minimum.reduceat(values, firsts), "max": numpy.maximum.reduceat(values, firsts)}.items():
            steps[name] = 0 if name in TOTALS else math.nan
            steps[name][places] = result
        steps["start"], steps["skipped"] = distinct, totals - steps["count"]
        return steps

    def _summary(self, cut: Cut, *, increase: bool) -> _Summary:
        known = self._known
        if known is None or known.cut != cut() or (increase and not known.has_increase):
            try:
                known = self._in_store(cut, increase)
            except Unsuited:
                known = self._in_python(cut, increase)
            self._known = known
            self._warn_if_imported(known)
        return known

    def _warn_if_imported(self, summary: _Summary) -> None:
        """The oldest reading was then taken before the steps in which it was committed. An import can cross the border of two."""
        timeline = self._tensor._timeline
        if timeline.clock != "commit" or not timeline.source.remote or not 0 < len(summary.starts) <= 2:
            return
        with contextlib.suppress(_errors.Error):
            oldest = next(timeline.source.history(timeline.key, "event", None, None, limit=1), None)
            if oldest is not None and oldest.object_time_ns < summary.starts[0] <= oldest.time_ns:
                _errors.warn(f'{timeline.key}: these steps show when the readings were stored; for when they were taken, give the tensor clock="event"')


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


def _numbers_before(tensor: Tensor, cut: Cut, names: set[str | None]) -> dict[str | None, float]:
    """The last number of each column before a slice of times. It reads ever more rows until it has them all."""
    numpy, timeline = need("numpy"), tensor._timeline
    start = tensor._axis.bounds(timeline.clock, cut)[0] if isinstance(tensor._axis, Span) else None
    if start is None or start <= 1:
        return {}

    def since(*starts: str) -> dict[str | None, float]:
        columns = _numbers(tensor._view(Span(starts, (f"{start}ns",)), cut))
        return {name: last for name, values in columns.items() for last in values[numpy.isfinite(values)][-1:]}

    with contextlib.suppress(_errors.Gone):
        for limit in LOOKBACK_ROWS:
            versions = list(timeline.source.history(timeline.key, timeline.clock, None, start - 1, descending=True, limit=limit))
            if len(versions) < limit:
                break
            found = since(f"{versions[-1].time_ns if timeline.clock == 'commit' else versions[-1].object_time_ns}ns")
            if names <= found.keys():
                return found
    with contextlib.suppress(_errors.Gone):
        return since()
    return {}


@dataclasses.dataclass(frozen=True)
class _Plan:
    resampler: Resampler
    statistic: str

    def __call__(self, cut: Cut) -> Rows:
        """A row for each step from the first to the last that has values."""
        numpy, timeline = need("numpy"), self.resampler._tensor._timeline
        summary = self.resampler._summary(cut, increase=self.statistic == "increase")
        times, members = summary.starts, summary.members
        columns: dict[Any, Column] = {None: Column(numpy.full(len(times), math.nan), numpy.full(len(times), OBJECT, "u1"))}
        for name in members:
            values = summary.column(name, self.statistic).astype(float)
            columns[name] = Column(values, numpy.where(numpy.isnan(values), MISSING, FLOAT).astype("u1"))
        if self.statistic not in ("count", "skipped") and (skipped := sum(int(each["skipped"].sum()) for each in members.values())):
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
