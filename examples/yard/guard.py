"""Raises the alarm if something moves, unless the gate was open at the time of the frame."""

from sluice_lambda import Context, Object, on_prefix


@on_prefix("yard/tracks/")
def guard(track: Object, context: Context) -> None:
    reading = context.get("yard/sensors/gate", event_time=track.event_time)
    gate = reading.decode(str).strip() if reading else "unknown"
    verdict = {"gate": gate, "alarm": track.decode(dict)["moved"] > 0 and gate != "open"}
    context.put("yard/verdicts/" + track.key.removeprefix("yard/tracks/"), verdict, event_time=track.event_time)
