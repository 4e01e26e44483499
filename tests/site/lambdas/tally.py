"""Counts each sensor's readings in state. The listing crosses pools of every kind and policy."""

from sluice_lambda import on_prefix


@on_prefix("farm/readings/k")
def tally(event, context):
    if event.version % 5 == 0:
        context.allow_partial_reads()  # a crash empties the volatile pools
        assert event.key in [each.key for each in context.list("farm/")]
    count = int(context.state.get(event.key, b"0")) + 1
    context.state.put(event.key, str(count))
    context.put("tally/" + event.key, f"{count} {event.version}")
