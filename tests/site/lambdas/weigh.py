"""The stage before the windows. Its results keep the event time of their origin."""

from sluice_lambda import on_prefix


@on_prefix("farm/scales/k")
def weigh(event, context):
    context.put("weights/" + event.key, event.value)
