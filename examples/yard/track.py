"""Follows the warmest spot of each thermal camera."""

import math
from typing import NamedTuple

import numpy
from sluice_lambda import Context, Object, config, on_prefix

WARM_CELSIUS = config().get("warm_celsius", 30)


class Spot(NamedTuple):
    x: int
    y: int


last: dict[str, Spot | None] = {}  # by camera


def find(frame: Object | None) -> Spot | None:
    if frame is None:
        return None
    celsius = frame.decode(numpy.ndarray)
    y, x = numpy.unravel_index(celsius.argmax(), celsius.shape)
    return Spot(int(x), int(y)) if celsius[y, x] >= WARM_CELSIUS else None


@on_prefix("yard/cams/")
def track(frame: Object, context: Context) -> None:
    spot = find(frame)
    if frame.arrived or frame.attempt > 1:  # this process may have missed a frame, or seen this one already
        try:
            last[frame.key] = find(context.get(frame.key, at=frame.time_ns - 1))
        except (LookupError, ValueError):  # that frame has expired, or is not a picture
            last[frame.key] = None
    before, last[frame.key] = last.get(frame.key), spot
    moved = math.dist(before, spot) if before and spot else 0
    boxes = [{"box": [spot.x - 1, spot.y - 1, spot.x + 2, spot.y + 2], "label": "warm"}] if spot else []  # for the console
    context.put("yard/tracks/" + frame.key.removeprefix("yard/cams/"), {"spot": spot, "moved": moved, "detections": boxes},
                event_time=frame.event_time, labels={"frame": frame.key})
