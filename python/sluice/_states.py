"""The time in each state, from a tensor's rows. core/base/state_name.c names states in the same way."""

from __future__ import annotations

import contextlib
import math
from typing import TYPE_CHECKING, Any

from . import _errors
from ._calendar import Steps
from ._columns import ABSENT
from ._objects import Object
from ._source import Cut, time_of
from ._time import LATEST
from ._timeline import Span
from ._values import need

if TYPE_CHECKING:
    from ._tensor import Tensor

NAME_BYTES_MAX = 127
STATE_TIME = [("start", "<i8"), ("duration", "<i8"), ("state", f"S{NAME_BYTES_MAX + 1}")]  # struct sluice_state_time
LOOKBACK_ROWS = (4, 128, 4096, None)


def _name(frame: Any) -> str | None:
    """None: the previous state lasts. Empty: the state is unknown."""
    if frame is ABSENT:
        return None
    if getattr(frame, "ndim", None) == 0:
        frame = frame.item()
    if frame is None or (isinstance(frame, float) and math.isnan(frame)):
        return ""
    if isinstance(frame, (int, float)):
        return str(int(frame) if isinstance(frame, float) and frame.is_integer() else frame).lower()
    with contextlib.suppress(UnicodeError):
        text = frame.decode().strip() if isinstance(frame, bytes) else frame
        if isinstance(text, str) and "\0" not in text:
            return text.encode()[:NAME_BYTES_MAX].decode(errors="ignore")
    return None


def _changes(tensor: Tensor, cut: Cut) -> list[tuple[int, str]]:
    timeline, axis = tensor._timeline, tensor._axis
    names = zip(tensor.times.view("int64").tolist(), tensor.present, map(_name, tensor), strict=True)
    changes = [(time, name) for time, present, name in names if present and name is not None]
    if isinstance(axis, Span):
        start, end = axis.bounds(timeline.clock, cut)
        if end is None or end >= (start or 1):
            versions = timeline.source.history(timeline.key, timeline.clock, start or None, end)
            changes += [(time_of(each, timeline.clock), "") for each in versions if each.deleted and each.time_ns <= cut()]
    return sorted(changes, key=lambda change: change[0])


def _state_before(tensor: Tensor, cut: Cut, start: int) -> str:
    """It reads ever more rows until one has a state."""
    timeline = tensor._timeline
    for limit in LOOKBACK_ROWS:
        versions: list[Object] = []
        with contextlib.suppress(_errors.Gone):
            versions.extend(timeline.source.history(timeline.key, timeline.clock, None, start - 1, descending=True, limit=limit))
        is_all = limit is None or len(versions) < limit
        since = () if is_all else (f"{time_of(versions[-1], timeline.clock)}ns",)
        with contextlib.suppress(_errors.Gone):
            if versions and (changes := _changes(tensor._view(Span(since, (f"{start}ns",)), cut), cut)):
                return changes[-1][1]
        if is_all:
            break
    return ""


def from_rows(tensor: Tensor, cut: Cut, division: Steps) -> Any:
    """An array of STATE_TIME, in the order of time. A state can occur several times in a step."""
    numpy, changes = need("numpy"), _changes(tensor, cut)
    last = end = changes[-1][0] if changes else 0
    if isinstance(tensor._axis, Span):
        start, bound = tensor._axis.bounds(tensor._timeline.clock, cut)
        end = max(last, min(cut(), LATEST if bound is None else bound + 1))
        if start is not None and 1 < start < end:
            changes.insert(0, (start, _state_before(tensor, cut, start)))
    if not changes:
        return numpy.zeros(0, STATE_TIME)
    times, names = numpy.array([time for time, _ in changes], "int64"), numpy.array([name.encode() for _, name in changes])
    starts = division.starts([times[0], end])
    borders = numpy.unique(numpy.concatenate([times, starts[1:], [end]]))
    found = numpy.zeros(len(borders) - 1, STATE_TIME)
    found["start"], found["duration"] = starts[starts.searchsorted(borders[:-1], "right") - 1], numpy.diff(borders)
    found["state"] = names[times.searchsorted(borders[:-1], "right") - 1]
    return found[found["state"] != b""]


def by_state(found: Any) -> dict[str | None, Any]:
    """For each state, the starts of the steps that have it, and its seconds in them."""
    numpy, result = need("numpy"), {}
    for state in numpy.unique(found["state"]):
        rows = found[found["state"] == state]
        starts, firsts = numpy.unique(rows["start"], return_index=True)
        result[state.decode()] = numpy.rec.fromarrays([starts, numpy.add.reduceat(rows["duration"], firsts) / 1e9], names="start,seconds")
    return result or {None: numpy.zeros(0, [("start", "<i8"), ("seconds", "<f8")])}
