"""Marks of alerts as training labels."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from . import _time

if TYPE_CHECKING:
    import numpy.typing


def marks_at(alerts: Iterable[Mapping[str, Any]], times: Iterable[Any]) -> numpy.typing.NDArray[numpy.float64]:
    import numpy

    times = times if hasattr(times, "__len__") else list(times)
    instants = numpy.asarray(times)
    if instants.dtype.kind == "M":
        instants = instants.astype("datetime64[ns]").astype(numpy.int64)
    else:
        instants = numpy.array([_time.time_ns(each, "event") for each in times], numpy.int64)
    order = numpy.argsort(instants, kind="stable")
    ordered = instants[order]
    marks = numpy.full(len(instants), numpy.nan)
    # Where a retracted alert overlaps a present one, the present one has the last word.
    for alert in sorted(alerts, key=lambda each: each["state"] != "retracted"):
        if "verdict" in alert:
            start = int(alert["start_ns"])
            end = max(int(alert.get("end_ns", 2**63 - 1)), start + 1)
            first, last = numpy.searchsorted(ordered, [start, end])
            marks[order[first:last]] = alert["verdict"]
    return marks
