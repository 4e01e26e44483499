"""Gives each person a number, and a key whose history is that person's path."""

import sluice
from sluice_lambda import Context, Object, on_prefix
from tracker import Tracker


@on_prefix("people/boxes/")
def track(event: Object, context: Context) -> None:
    camera, found = event.key.removeprefix("people/boxes/"), sluice.decode(event)
    saved = context.state.get(camera)
    tracker = sluice.decode(saved, Tracker) if saved else Tracker()
    tracks = tracker.update(event.object_time_ns, [each["box"] for each in found])
    context.state.put(camera, sluice.encode(tracker)[0])

    # With the origin's cut, these writes get the event time of the frame.
    for each in tracks:
        context.put(f"people/positions/{camera}/{each.number}", *sluice.encode([each.x, each.y]))
    seen = [detection | {"person": each.number} for detection, each in zip(found, tracks, strict=True)]
    context.put("people/seen/" + camera, *sluice.encode(seen))
