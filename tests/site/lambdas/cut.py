"""Writes many frames in one run."""

from sluice_lambda import on_prefix


@on_prefix("jobs/cut")
def cut(event, context):
    for number in range(int(bytes(event.value))):
        context.put(f"frames/{number}", bytes(100_000))
