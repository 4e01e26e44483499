"""Joins each animal with its health record, and decides whether to milk it or hold it for the vet."""

import sluice
from rules import Health, reason_to_hold
from sluice_lambda import Context, Object, on_prefix


@on_prefix("dairy/animals/")
def decide(event: Object, context: Context) -> None:
    if event.deleted:
        return
    seen = sluice.decode(event)
    for animal in seen["animals"]:
        # The graph's cut is the origin, so this is the record as of the frame, whatever the vet has written since.
        record = context.get("dairy/health/" + animal["name"]) if animal["name"] else None
        reason = reason_to_hold(animal["name"], sluice.decode(record, Health) if record else None)
        animal |= {"action": "hold" if reason else "milk", "reason": reason}
        context.count(animal["action"])
    context.put("dairy/decisions/" + event.key.removeprefix("dairy/animals/"), *sluice.encode(seen))
