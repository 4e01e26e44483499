"""Joins a tensor's blocks into one signal.

1. All samples lie on one grid, which starts with the first block.
2. A block follows the one before it directly, if that puts it within the tolerance of its event time. Otherwise it lies at
   its event time. Jitter therefore makes no gaps, and a clock's drift cannot add up.
3. Blocks that touch or overlap form a segment."""

from __future__ import annotations

import dataclasses
import itertools
import math
import re
from collections.abc import Iterator
from typing import TYPE_CHECKING, Any, NamedTuple

from .. import _errors, _time, _values
from .._columns import ABSENT
from .._objects import Object
from .._source import is_reading
from .._timeline import Span
from .._values import need
from . import _wav

if TYPE_CHECKING:
    from numpy.typing import NDArray

    from .._tensor import Tensor

RATE_MIN, RATE_MAX = 1e-9, 1e12
TOLERANCE = 0.1  # of a block's duration
FILLED_MAX = 1 << 28  # numbers in the gaps of one array


class Segment(NamedTuple):
    """Samples without a gap."""

    start: Any
    """The time of the first sample, as datetime64[ns] in UTC."""
    samples: NDArray[Any]


class _Block(NamedTuple):
    position: int
    """Of its first sample, on the grid."""
    samples: NDArray[Any]

    @property
    def end(self) -> int:
        return self.position + len(self.samples)


@dataclasses.dataclass(frozen=True, repr=False, eq=False)
class Signal:
    """Samples at a fixed rate, with gaps. `Tensor.signal` makes one."""

    key: str
    rate: float
    """Samples a second. NaN if there was no block to tell it."""
    _origin_ns: int
    _parts: list[_Block]

    def __repr__(self) -> str:
        return f"<Signal of {self.key}, {sum(len(part.samples) for part in self._parts)} samples at {self.rate:g} Hz, {len(self.gaps)} gaps>"

    def _time(self, positions: Any) -> Any:
        numpy = need("numpy")
        return numpy.datetime64(self._origin_ns, "ns") + numpy.rint(positions * (_time.SECOND / self.rate)).astype("timedelta64[ns]")

    def _positions(self) -> range:
        positions = range(self._parts[0].position, self._parts[-1].end) if self._parts else range(0)
        missing = sum((after.position - before.end) * after.samples[0].size for before, after in itertools.pairwise(self._parts))
        if missing > FILLED_MAX:
            raise ValueError(f"the gaps of {self.key} would take {missing:,} numbers, and the limit is {FILLED_MAX:,}; use .segments")
        return positions

    @property
    def segments(self) -> list[Segment]:
        """The parts between the gaps, in order."""
        return [Segment(self._time(part.position), part.samples) for part in self._parts]

    @property
    def gaps(self) -> list[tuple[Any, Any]]:
        """For each gap, the times of the first missing sample and of the next sample that exists."""
        return [(self._time(before.end), self._time(after.position)) for before, after in itertools.pairwise(self._parts)]

    @property
    def times(self) -> NDArray[Any]:
        """The time of each row of `numpy()`, as datetime64[ns] in UTC."""
        positions = self._positions()
        times: NDArray[Any] = self._time(need("numpy").arange(positions.start, positions.stop))
        return times

    def numpy(self, *, fill: Any = None) -> NDArray[Any]:
        """A new array from the first sample to the last. Gaps get `fill`. By default they get NaN, and integers become floats."""
        numpy, positions = need("numpy"), self._positions()
        like = self._parts[0].samples if self._parts else numpy.empty(0)
        dtype = like.dtype if like.dtype.kind in "fc" else numpy.dtype(float) if fill is None else numpy.result_type(like.dtype, fill)
        array: NDArray[Any] = numpy.full((len(positions), *like.shape[1:]), math.nan if fill is None else fill, dtype)
        for part in self._parts:
            array[part.position - positions.start:part.end - positions.start] = part.samples
        return array

    def __array__(self, dtype: Any = None, copy: bool | None = None) -> NDArray[Any]:
        return self.numpy() if dtype is None else self.numpy().astype(dtype)

    def pandas(self) -> Any:
        """Indexed by time: a Series, or a DataFrame with a column for each channel."""
        pandas, array = need("pandas"), self.numpy()
        index = pandas.DatetimeIndex(self.times, name="time").tz_localize("UTC")
        return pandas.Series(array, index, name=self.key) if array.ndim == 1 else pandas.DataFrame(array, index)


def _checked_rate(given: Any, place: str) -> float:
    try:
        if RATE_MIN <= (rate := float(given)) <= RATE_MAX:
            return rate
    except (TypeError, ValueError):
        pass
    raise ValueError(f"{place} must be a number of samples a second from 1e-9 to 1e12, not {given!r}")


def _stored_rate(found: Object) -> float:
    if _wav.is_wav(data := _values.content(found)):
        return float(_wav.layout(data).rate)
    parameter = re.search(r";\s*rate\s*=([^;]*)", found.content_type, re.IGNORECASE)
    if parameter is None:
        raise ValueError(f'{found} has no rate; pass rate=, or store blocks with a type such as "application/x-npy; rate=25600"')
    return _checked_rate(parameter[1].strip(' \t"'), f"the rate of {found}")


def _versions(tensor: Tensor) -> tuple[list[Object], int | None, int | None]:
    """The blocks, and the inclusive bounds to which a slice by event time cuts them. It includes the block that reaches into it."""
    cut, timeline = tensor._own_cut(), tensor._timeline
    versions = [each for each in tensor._rows(cut).versions if each is not None]
    if timeline.clock != "event" or not isinstance(tensor._axis, Span):
        return versions, None, None
    start, end = tensor._axis.bounds("event", cut)
    earlier = None if start is None else timeline.edge(start - 1, cut(), last=True)
    return [earlier, *versions] if earlier is not None and is_reading(earlier) else versions, start, end


def _read(tensor: Tensor, versions: list[Object], rate: float | None, start: int | None) -> Iterator[tuple[Object, float, NDArray[Any]]]:
    """Each block's metadata, rate and samples."""
    for found in tensor._timeline.source.load(sorted({each.version: each for each in versions}.values(), key=lambda each: each.version)):
        frame = tensor._frames.decode(found, keep=False)
        selected = tensor._finish(frame, found)
        if selected is None or selected is ABSENT:
            continue
        samples = need("numpy").asarray(selected)
        if samples.ndim not in (1, 2) or samples.dtype.kind not in "biufc":
            raise ValueError(f"{found} is no block of samples: expected numbers with the shape (samples,) or (samples, channels), "
                             f"found {samples.dtype} with the shape {samples.shape}")
        if rate is None and not isinstance(frame, dict) and len(samples) not in need("numpy").shape(frame):
            raise ValueError(f"an index or .map has changed the length of {found}, so its rate may be wrong; pass rate=")
        own_rate = rate or _stored_rate(found)
        if len(samples) and (start is None or (start - found.object_time_ns) * own_rate / _time.SECOND < len(samples)):
            yield dataclasses.replace(found, value=None), own_rate, samples


def _merge(blocks: list[_Block]) -> _Block:
    """Of blocks that overlap, the later one counts."""
    numpy, start = need("numpy"), min(each.position for each in blocks)
    dtype = numpy.result_type(*{each.samples.dtype for each in blocks})
    merged = numpy.empty((max(each.end for each in blocks) - start, *blocks[0].samples.shape[1:]), dtype)
    for each in blocks:
        merged[each.position - start:each.end - start] = each.samples
    return _Block(start, merged)


def join(tensor: Tensor, given_rate: float | None, tolerance: _time.Duration | None) -> Signal:
    given_rate, tolerance_ns = None if given_rate is None else _checked_rate(given_rate, "rate"), _time.tolerance_ns(tolerance)
    versions, start, end = _versions(tensor)
    # A block that was sent again has the same event time, and replaces the first.
    blocks = sorted({block[0].object_time_ns: block for block in _read(tensor, versions, given_rate, start)}.items())
    if not blocks:
        return Signal(tensor.key, given_rate or math.nan, 0, [])
    origin_ns, (first, rate, like) = blocks[0]
    groups: list[list[_Block]] = []
    following = reached = overlap = 0
    for time, (found, own_rate, samples) in blocks:
        if (own_rate, samples.shape[1:]) != (rate, like.shape[1:]):
            raise ValueError(f"{found} has the shape {samples.shape} at {own_rate:g} Hz, but {first} has the shape {like.shape} at "
                             f"{rate:g} Hz; join the times before and after {_time.to_text(time)} separately")
        stated = round((time - origin_ns) * rate / _time.SECOND)
        allowed = len(samples) * TOLERANCE if tolerance_ns is None else tolerance_ns * rate / _time.SECOND
        block = _Block(following if abs(stated - following) <= allowed else stated, samples)
        if not groups or block.position > reached:
            groups.append([])
        groups[-1].append(block)
        overlap += max(0, min(reached, block.end) - block.position)
        following, reached = block.end, max(reached, block.end)
    if overlap:
        _errors.warn(f"blocks of {tensor.key} overlap, so later ones replace {overlap:,} samples; check their rate and event times, "
                     "or pass a larger tolerance=", "overlap")

    def first_from(time: int) -> int:
        return math.ceil((time - origin_ns - 0.5) * rate / _time.SECOND)  # the times of samples are rounded to nanoseconds

    low, high = 0 if start is None else first_from(start), reached if end is None else first_from(end + 1)
    parts = (_Block(max(low, part.position), part.samples[max(0, low - part.position):max(0, high - part.position)]) for part in map(_merge, groups))
    return Signal(tensor.key, rate, origin_ns, [part for part in parts if len(part.samples)])
