"""Cuts each animal out of its frame, and lists them for the stage that decides."""

import sluice
from sluice_lambda import Context, Object, on_prefix


@on_prefix("dairy/boxes/")
def crop(event: Object, context: Context) -> None:
    camera = event.key.removeprefix("dairy/boxes/")
    frame = context.get("dairy/frames/" + camera)
    if frame is None:
        raise LookupError(f"{event.key} has no frame")
    picture = sluice.decode(frame)
    found = {f"{camera}/{number}": detection for number, detection in enumerate(sluice.decode(event))}
    context.put("dairy/animals/found/" + camera, *sluice.encode(found))
    for name, detection in found.items():
        context.put("dairy/crops/" + name, *sluice.encode(picture.crop(detection["box"])))
