"""The history of a key as an array whose first axis is time."""

from __future__ import annotations

import contextlib
import copy
import itertools
import operator
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from datetime import tzinfo
from typing import TYPE_CHECKING, Any, overload

from . import _columns, _time
from ._calendar import Steps, find_zone
from ._cast import Cast
from ._columns import ABSENT, Member, Table
from ._errors import NotFound, add_note
from ._frames import Frames, Identity, identity, numeric, own_copy
from ._objects import Object
from ._pickle import Portable
from ._resample import Resampler
from ._rows import History, Packed, Rows
from ._source import Cut, Scan, Source, Unsuited
from ._timeline import Selection, Span, Timeline, check_slice, cut_down
from ._values import need

if TYPE_CHECKING:
    from numpy.typing import NDArray

    from .signals._join import Signal

CACHE_BYTES = 256 << 20
ITERATION_ROWS = 16384  # of numbers that are read at once
PAGE_ROWS = 4096  # of other values, whose metadata an iteration holds at a time


def create(source: Source, key: str, *, clock: str = "event", at: _time.Time | None = None, dtype: Any = None,
           shape: Sequence[int] | None = None, decode: Callable[[Object], Any] | None = None,
           cache_bytes: int = CACHE_BYTES) -> Tensor:
    if decode is not None and shape is not None:
        raise TypeError("a tensor takes either decode or shape")
    numpy = need("numpy")
    dtype = None if dtype is None else numpy.dtype(dtype)
    frames = Frames(Timeline(source, key, _time.check_clock(clock)), dtype, shape, decode, cache_bytes)
    return Tensor(frames, None if at is None else Cut(source, key, at), dtype)


class Tensor(Portable):
    """Index it with times: `cam[t]`, `cam[t, y, x]`, `cam[t0:t1]`, `cam[t0:t1:step]`. `Client.tensor` makes one."""

    _time_zone = "UTC"  # in which pandas and Arrow show its times

    def __init__(self, frames: Frames, cut: Cut | None, dtype: Any) -> None:
        self._frames, self._timeline, self._dtype = frames, frames.timeline, dtype
        self._cut = cut  # None: live, so each use takes a new one
        # The rows are all versions in a span, which the store can search, or else what a plan selects.
        self._axis: Span | Callable[[Cut], Rows] = Span()
        self._known: Rows | None = None
        self._steps: tuple[Callable[[Any], Any], ...] = ()

    @property
    def key(self) -> str:
        return self._timeline.key

    def __repr__(self) -> str:
        rows = "" if self._known is None else f", {len(self._known.times)} rows"
        return f"<Tensor of {self.key} by {self._timeline.clock} time{rows}>"

    # The time axis.

    def _own_cut(self) -> Cut:
        return self._cut or Cut(self._timeline.source, self.key, None)

    def _view(self, axis: Span | Callable[[Cut], Rows], cut: Cut | None = None) -> Tensor:
        view = copy.copy(self)
        view._axis, view._cut, view._known = axis, cut or self._own_cut(), None
        return view

    def _plan(self) -> Callable[[Cut], Rows]:
        if isinstance(self._axis, Span):
            return Selection(self._timeline, self._axis)
        return self._axis

    def _rows(self, cut: Cut | None = None) -> Rows:
        cut = cut or self._own_cut()
        if cut is self._cut and self._known is not None:
            return self._known
        rows = self._plan()(cut)
        if cut is self._cut:
            self._known = rows
        return rows

    def _as_of(self, times: Sequence[int], cut: Cut, *, latest: bool = False) -> Rows:
        """`latest` saves the request for a cut where a single read follows."""
        timeline, axis = self._timeline, self._axis
        if isinstance(axis, Span):
            start, end = axis.bounds(timeline.clock, cut)
            limit = _time.LATEST if latest else cut()
            found = timeline.on_grid(times, limit) if isinstance(times, range) else timeline.at(times, limit)
        else:
            start, end, found = None, None, self._rows(cut).as_of(times)
        return found.within(start or 0, _time.LATEST if end is None else end)

    def _slice(self, index: slice) -> Tensor:
        timeline, axis = self._timeline, self._axis
        step_ns, stride = check_slice(index, timeline.clock)
        if not isinstance(axis, Span):
            return self._view(lambda cut: cut_down(self._rows(cut), *Span().within(index).bounds(timeline.clock, cut), step_ns, stride))
        span = axis.within(index)
        return self._view(span if (step_ns, stride) == (None, 1) else Selection(timeline, span, step_ns, stride))

    @overload
    def __getitem__(self, index: slice) -> Tensor: ...
    @overload
    def __getitem__(self, index: object) -> Any: ...
    def __getitem__(self, index: Any) -> Any:
        """A slice of times gives a lazy tensor, one time its frame, and a name that member of JSON objects."""
        first, *rest = index if isinstance(index, tuple) and index else (index,)
        if first is Ellipsis:
            first, rest = slice(None), [Ellipsis, *rest]
        if isinstance(first, str) and not _time.is_text(first):
            return self._then(*_selectors([first, *rest], self._dtype))
        self._timeline.refuse_positions(*((first.start, first.stop) if isinstance(first, slice) else (first,)))
        selected = self._then(*_selectors(rest, self._dtype)) if rest else self
        if isinstance(first, slice):
            return selected._slice(first)
        cut = self._own_cut()
        time = _time.time_ns(first, self._timeline.clock, cut)
        return selected._frame(self._as_of([time], cut, latest=self._cut is None), 0)

    def at(self, times: Iterable[_time.Time], *, tolerance: _time.Duration | None = None) -> Tensor:
        """A row for each time, with the frame as of then unless it is older than `tolerance`."""
        given, tolerance_ns, clock = list(times), _time.tolerance_ns(tolerance), self._timeline.clock
        self._timeline.refuse_positions(*given)
        return self._view(lambda cut: self._as_of([_time.time_ns(each, clock, cut) for each in given], cut).fresh(clock, tolerance_ns))

    def resample(self, step: _time.Duration | str, *, origin: _time.Time | None = None, time_zone: str | tzinfo | None = None) -> Resampler:
        """Groups the rows by steps such as "1h", "1d", "1w", "3mo" or "1y", or by shifts such as "06:00,14:00,22:00", on the clocks of `time_zone`.

        A step starts at `origin`."""
        return Resampler(self, Steps(step, origin, time_zone))

    @property
    def iloc(self) -> Positions:
        """Rows by position: `iloc[-1]` is a frame and `iloc[:10]` a tensor."""
        return Positions(self)

    def __len__(self) -> int:
        return len(self._rows().times)

    @property
    def times(self) -> NDArray[Any]:
        """The rows' times as datetime64[ns], in UTC."""
        return _datetimes(self._rows())

    @property
    def versions(self) -> list[Object | None]:
        """The metadata of the version that each row shows."""
        return list(self._rows().versions)

    @property
    def present(self) -> NDArray[Any]:
        """Whether each row has a value."""
        mask: NDArray[Any] = self._rows().present()
        return mask

    # The values.

    def _then(self, *steps: Callable[[Any], Any]) -> Tensor:
        view = copy.copy(self)
        view._steps += steps
        return view

    def map(self, function: Callable[[Any], Any]) -> Tensor:
        """Applies a function to each frame when it is read."""
        view = self._then(lambda frame: function(own_copy(numeric(frame, self._dtype))))
        view._dtype = None
        return view

    def astype(self, types: Mapping[str, type]) -> Tensor:
        """States the columns and their types, so that all slices agree also after `.map` or `decode=`: `astype({"mm": float})`.

        Each frame becomes a dict with these members. A frame that is no dict is the column "value". One that does not fit raises ValueError."""
        return self._then(Cast(types))

    def _cast(self) -> Cast | None:
        last = self._steps[-1] if self._steps else None
        return last if isinstance(last, Cast) else None

    def _member(self) -> str:
        if self._frames._decode is not None:
            raise Unsuited
        return _columns.pointer(self._steps)

    def _scan(self, cut: Cut) -> Scan:
        if not isinstance(self._axis, Span):
            raise Unsuited
        return Scan(self.key, self._timeline.clock, *self._axis.bounds(self._timeline.clock, cut), cut(), self._member())

    def _table(self, rows: Rows | None = None) -> Table:
        """The values as columns. If the rows are not known yet, one scan finds both."""
        member, source = self._member(), self._timeline.source
        if rows is None and self._known is None and isinstance(self._axis, Span):
            scan = self._scan(self._own_cut())
            table = _columns.read(source, scan).without_deletions()
            self._known = Packed.of(History(source, scan), table.times) if self._cut else None
            return table
        if not isinstance(rows := rows or self._rows(), Packed):
            raise Unsuited
        return rows.versions.table(member, rows.times)

    def _finish(self, frame: Any, version: Object) -> Any:
        try:
            for step in self._steps:
                if (frame := step(frame)) is ABSENT:
                    return frame
            return numeric(frame, self._dtype)
        except Exception as error:
            add_note(error, f"in {version.key} version {version.version}")
            raise

    def _frame(self, rows: Rows, position: int) -> Any:
        version = rows.versions[position]
        if version is None:
            raise NotFound(f"{self.key} has no value at {_time.to_text(rows.times[position])}")
        return own_copy(self._finish(self._frames.single(version), version))

    def _iterate(self, rows: Rows, iteration: dict[int, Object]) -> Iterator[Any]:
        positions = range(len(rows.times))
        with contextlib.suppress(Unsuited):
            while positions and isinstance(rows, Packed):
                part = rows.pick(positions[:ITERATION_ROWS])
                table = self._table(part)
                array, empty = table.array(self._dtype)
                absent = part.present() & (table.columns[None].kinds == _columns.MISSING)
                yield from (ABSENT if lacks else None if void else frame for frame, void, lacks in zip(array, empty, absent, strict=True))
                positions = positions[ITERATION_ROWS:]
        yield from self._decode_each(rows.pick(positions) if positions.start else rows, iteration)

    def _decode_each(self, rows: Rows, iteration: dict[int, Object]) -> Iterator[Any]:
        frames = self._frames.each([each for each in rows.versions if each is not None], iteration)
        for version in rows.versions:
            yield None if version is None else own_copy(self._finish(next(frames), version))

    def __iter__(self) -> Iterator[Any]:
        plan = self._plan()
        if self._known is not None or not isinstance(plan, Selection):
            return self._iterate(self._rows(), {})
        pages = plan.pages(self._own_cut(), PAGE_ROWS)
        first = next(pages)
        if self._cut is not None and len(first.times) != PAGE_ROWS:  # it is the only page
            self._known = first
        iteration: dict[int, Object] = {}
        return (frame for rows in itertools.chain([first], pages) for frame in self._iterate(rows, iteration))

    @property
    def shape(self) -> tuple[int, ...]:
        """Reads one frame."""
        rows = self._rows()
        first = next((i for i, each in enumerate(rows.versions) if each is not None), None)
        return (len(rows.times), *(() if first is None else need("numpy").shape(self._frame(rows, first))))

    def numpy(self, *, fill: Any = None, progress: Callable[[int, int], object] | None = None) -> NDArray[Any]:
        """All rows as a new array. Rows without a value get `fill`, which for floats is NaN by default."""
        with contextlib.suppress(Unsuited):
            table = self._table()
            if table.has_only(_columns.OBJECT):
                raise _not_numeric(self.key)
            array, empty = table.array(self._dtype)
            if progress and len(array):
                progress(len(array), len(array))
            return _filled(array, empty.nonzero()[0], fill, self.key, table.times)
        rows, frames = self._rows(), self._frames
        stack = _Stack(rows, progress)
        cached, missing = frames.split(rows.versions)
        for name, frame in cached.items():
            stack.add(name, self._finish(frame, stack.version(name)))
        for found in frames.timeline.source.load(missing):
            # One large read must not displace everything else, only to displace its own start as well.
            keep = max(found.size * len(missing), stack.size) <= frames.cache_bytes // 4
            stack.add(identity(found), self._finish(frames.decode(found, keep=keep), found))
        return stack.finish(self.key, fill, self._dtype)

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> NDArray[Any]:
        array = self.numpy()
        return array if dtype is None else array.astype(dtype, copy=False)

    def torch(self, *, fill: Any = None) -> Any:
        """The same as `numpy`, as a torch tensor."""
        torch, array = need("torch"), self.numpy(fill=fill)
        return torch.from_numpy(array.astype(array.dtype.newbyteorder("="), copy=False))

    def dask(self, *, chunks: int | None = None, fill: Any = None) -> Any:
        """The same as `numpy`, as a lazy Dask array on one cut. `chunks` is the number of rows that a task reads."""
        from . import _dask

        return _dask.array(self, chunks, fill)

    def signal(self, *, rate: float | None = None, tolerance: _time.Duration | None = None) -> Signal:
        """Joins blocks of samples by their event times, which may be off by `tolerance`. `rate` overrides the stored one."""
        from .signals import _join

        return _join.join(self, rate, tolerance)

    def __arrow_c_stream__(self, requested_schema: object = None) -> object:
        """For DuckDB, Polars and PyArrow. The columns are `time`, and the members of JSON objects or else `value`."""
        from .arrow import _batches

        return _batches.export_tensors(self, self, {"": self[:] if self._cut is None else self})

    def pandas(self) -> Any:
        """Indexed by time. JSON objects and vectors give a DataFrame, and other frames a Series."""
        result = self._with_types_of_key(self._pandas())
        try:
            return result if self._time_zone == "UTC" else result.tz_convert(self._time_zone)
        except KeyError:  # pandas looks names up in pytz, which can lack some of the system's zones
            return result.tz_convert(find_zone(self._time_zone))

    def _with_types_of_key(self, frame: Any) -> Any:
        """Whole numbers are floats if their member has fractions outside this slice. A lambda's run does not pay for that read."""
        whole = [name for name, dtype in frame.dtypes.items() if dtype == "int64" and isinstance(name, str)] if frame.ndim == 2 else []
        if not whole or not self._timeline.source.remote:
            return frame
        from .arrow import _batches

        samples = _batches.sample_of(self)
        return frame.astype({name: float for name in whole if name in samples and samples[name].widens(frame[name].to_numpy())})

    def _pandas(self) -> Any:
        with contextlib.suppress(Unsuited):
            return self._table().pandas(self.key, self._dtype)
        pandas, rows = need("pandas"), self._rows()
        index = pandas.DatetimeIndex(_datetimes(rows), name="time").tz_localize("UTC")
        frames = [each[()] if getattr(each, "ndim", None) == 0 else None if each is ABSENT else each for each in self._decode_each(rows, {})]
        if cast := self._cast():
            return cast.pandas(frames, index)
        given = [each for each in frames if each is not None]
        if given and all(isinstance(each, dict) for each in given):
            return pandas.DataFrame([each or {} for each in frames], index)
        if given and all(getattr(each, "ndim", None) == 1 for each in given):
            return pandas.DataFrame([[] if each is None else list(each) for each in frames], index)
        column = need("numpy").empty(len(frames), object)
        for i, each in enumerate(frames):
            column[i] = float("nan") if each is None else each
        return pandas.Series(column, index, name=self.key).infer_objects()


class Positions:
    """See `Tensor.iloc`."""

    def __init__(self, tensor: Tensor) -> None:
        self._tensor = tensor

    def __len__(self) -> int:
        return len(self._tensor)

    @overload
    def __getitem__(self, index: slice) -> Tensor: ...
    @overload
    def __getitem__(self, index: int) -> Any: ...
    def __getitem__(self, index: Any) -> Any:
        tensor = self._tensor
        if not isinstance(index, slice):
            rows = tensor._rows()
            if not -len(rows.times) <= operator.index(index) < len(rows.times):
                raise IndexError(f"row {index} is outside a tensor of {len(rows.times)} rows")
            return tensor._frame(rows, index)

        def plan(cut: Cut) -> Rows:
            rows = tensor._rows(cut)
            return rows.pick(range(len(rows.times))[index])

        return tensor._view(plan)


def _datetimes(rows: Rows) -> NDArray[Any]:
    times: NDArray[Any] = need("numpy").array(rows.times, "int64").view("datetime64[ns]")
    return times


def _selectors(indexes: list[Any], dtype: Any) -> list[Callable[[Any], Any]]:
    """Leading names select members of JSON objects or fields of records; the rest is one NumPy index."""
    names = next((i for i, each in enumerate(indexes) if not isinstance(each, str)), len(indexes))
    steps: list[Callable[[Any], Any]] = [Member(name) for name in indexes[:names]]
    if rest := tuple(indexes[names:]):
        steps.append(lambda frame: need("numpy").asarray(numeric(frame, dtype))[rest])
    return steps


def _not_numeric(what: object) -> TypeError:
    return TypeError(f'{what} is not numeric; select a member with tensor["name"], or use .map, .pandas() or iteration')


def _filled(array: NDArray[Any], empty: Sequence[int], fill: Any, key: str, times: Sequence[int]) -> NDArray[Any]:
    if len(empty):
        if fill is None and array.dtype.kind not in "fc":
            raise ValueError(f"{key} has no value at {_time.to_text(int(times[empty[0]]))}, and {array.dtype} has no NaN; pass fill=")
        array[empty] = float("nan") if fill is None else fill
    return array


class _Stack:
    """Builds the array of `Tensor.numpy` from frames that arrive in any order."""

    def __init__(self, rows: Rows, progress: Callable[[int, int], object] | None) -> None:
        self._numpy, self._rows, self._progress = need("numpy"), rows, progress
        self._places: dict[Identity | None, list[int]] = {None: []}
        for i, each in enumerate(rows.versions):
            self._places.setdefault(identity(each) if each else None, []).append(i)
        self._array: Any = None
        self._done = len(self._places[None])
        self.size = 0

    def version(self, name: Identity) -> Object:
        found = self._rows.versions[self._places[name][0]]
        assert found is not None
        return found

    def add(self, name: Identity, frame: Any) -> None:
        if frame is None or frame is ABSENT:  # JSON's null, or a missing member
            self._places[None] += self._places[name]
            return
        frame = self._numpy.asarray(frame)
        if frame.dtype.kind in "OU":
            raise _not_numeric(self.version(name))
        if self._array is None:
            self._array = self._numpy.empty((len(self._rows.times), *frame.shape), frame.dtype)
            self.size = self._array.nbytes
        if frame.shape != self._array.shape[1:] or frame.dtype != self._array.dtype:
            raise ValueError(f"{self.version(name)} is {frame.dtype} with the shape {frame.shape}, but other rows are "
                             f"{self._array.dtype} with the shape {self._array.shape[1:]}; use .map or iteration")
        for place in self._places[name]:
            self._array[place] = frame
        self._done += len(self._places[name])
        if self._progress:
            self._progress(self._done, len(self._rows.times))

    def finish(self, key: str, fill: Any, dtype: Any) -> NDArray[Any]:
        array: NDArray[Any] = self._numpy.empty(len(self._rows.times), dtype) if self._array is None else self._array
        return _filled(array, self._places[None], fill, key, self._rows.times)
