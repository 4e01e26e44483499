"""Statistics of a tensor for each step of time."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import math
from collections.abc import Iterable, Iterator, Sequence
from typing import TYPE_CHECKING, Any

from . import _errors, _time
from ._columns import FLOAT, MISSING, OBJECT, Column, Member, Table
from ._frames import Frames, Identity, identity
from ._objects import Object
from ._rows import Packed, Rows
from ._source import Cut, Scan, Unsuited
from ._timeline import grid
from ._values import JSON, need

if TYPE_CHECKING:
    from ._tensor import Tensor

# struct sluice_step
STEP = [(name, "<i8") for name in ("start", "count", "skipped")] + [(name, "<f8") for name in ("min", "max", "sum", "mean", "first", "last")]
TOTALS = ("count", "skipped", "sum")  # which are 0 in an empty step


class Resampler:
    """`Tensor.resample` makes one. Each statistic is a lazy tensor, and all of them share one scan."""

    def __init__(self, tensor: Tensor, step: _time.Duration, origin: _time.Time | None) -> None:
        self._tensor = tensor[:] if tensor._cut is None else tensor
        self._step = _time.duration_ns(step, "step")
        if not 0 < self._step <= _time.LATEST:
            raise ValueError(f"a step must be positive and at most 292 years, not {step!r}")
        self._origin = 0 if origin is None else _time.time_ns(origin, "event") % self._step
        self._known: tuple[int, dict[str | None, Any]] | None = None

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

    def _statistic(self, name: str) -> Tensor:
        tensor = self._tensor
        return type(tensor)(_Computed(tensor._timeline, None, None, None, 0), tensor._cut, None)._view(_Plan(self, name))

    def _in_store(self, cut: Cut) -> Any:
        if self._tensor._dtype is not None:  # raw bytes could look like digits
            raise Unsuited
        scan = self._tensor._scan(cut)._replace(step_ns=self._step, origin_ns=self._origin)
        steps = need("numpy").frombuffer(b"" if scan.is_empty else b"".join(self._tensor._timeline.source.scan(scan)), STEP)
        if len(steps) and not steps["count"].any():  # perhaps whole objects, or a format that only Python decodes
            raise Unsuited
        rows = self._tensor._known if cut is self._tensor._cut else None
        if rows is not None and (steps["count"] + steps["skipped"]).sum() < len(rows.times):  # reading the rows says which are gone
            raise Unsuited
        return steps

    def _summarize(self, times: Any, values: Any) -> Any:
        numpy, order = need("numpy"), times.argsort(kind="stable")
        starts, values = (times - (times - self._origin) % self._step)[order], values[order]
        distinct, totals = numpy.unique(starts, return_counts=True)
        steps, good = numpy.zeros(len(distinct), STEP), numpy.isfinite(values)
        filled, firsts, counts = numpy.unique(starts[good], return_index=True, return_counts=True)
        places, values = distinct.searchsorted(filled), values[good]
        sums = numpy.add.reduceat(values, firsts)
        for name, result in {"count": counts, "sum": sums, "mean": sums / counts, "first": values[firsts], "last": values[firsts + counts - 1],
                             "min": numpy.minimum.reduceat(values, firsts), "max": numpy.maximum.reduceat(values, firsts)}.items():
            steps[name] = 0 if name in TOTALS else math.nan
            steps[name][places] = result
        steps["start"], steps["skipped"] = distinct, totals - steps["count"]
        return steps

    def _steps(self, cut: Cut) -> dict[str | None, Any]:
        """The steps that have values, by member."""
        known = self._known
        if known is None or known[0] != cut():
            try:
                known = cut(), {None: self._in_store(cut)}
            except Unsuited:
                tensor = self._tensor if cut is self._tensor._cut else self._tensor._view(self._tensor._axis, cut)
                columns, present = _numbers(tensor), tensor.present
                times = tensor.times.view("int64")[present]
                known = cut(), {name: self._summarize(times, values[present]) for name, values in columns.items()}
            self._known = known
        return known[1]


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


@dataclasses.dataclass(frozen=True)
class _Plan:
    resampler: Resampler
    statistic: str

    def __call__(self, cut: Cut) -> Rows:
        """A row for each step from the first to the last that has values."""
        numpy, timeline, step = need("numpy"), self.resampler._tensor._timeline, self.resampler._step
        members = self.resampler._steps(cut)
        starts = next(iter(members.values()))["start"]
        span = grid(int(starts[0]), int(starts[-1]), step) if len(starts) else range(0)
        times = numpy.arange(len(span)) * step + span.start
        columns: dict[Any, Column] = {None: Column(numpy.full(len(span), math.nan), numpy.full(len(span), OBJECT, "u1"))}
        for name, steps in members.items():
            values = numpy.full(len(span), 0.0 if self.statistic in TOTALS else math.nan)
            values[(starts - span.start) // step] = steps[self.statistic]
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
