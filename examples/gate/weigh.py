"""Joins each reading of the scale with the cameras' frames of that instant."""

from sluice_lambda import Context, Object, on_key

CAMERAS = "gate/cams/"
FRAME_AGE_MAX_NS = 2 * 10**9  # an older frame shows another vehicle


@on_key("gate/devices/scale")
def weigh(reading: Object, context: Context) -> None:
    kg, time = reading.decode(dict)["kg"], reading.object_time_ns
    frames = {frame.key: frame.version for frame in context.list(CAMERAS, event_time=time) if time - frame.object_time_ns <= FRAME_AGE_MAX_NS}
    if kg > 0:
        context.put("gate/weighings", {"kg": kg, "frames": frames}, event_time=time)
