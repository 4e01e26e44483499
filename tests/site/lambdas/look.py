"""Writes one small result for each frame."""

from sluice_lambda import on_prefix


@on_prefix("farm/evidence/k")
def look(event, context):
    context.put("seen", event.key)
