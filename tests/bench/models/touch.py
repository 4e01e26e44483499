"""touch.c in Python."""

from sluice_lambda import config, on_prefix, resource


@resource("models/m")
def model(given):
    return given.value


@on_prefix(config()["prefix"])
def handle(event, context):
    if "resource/" in event.key:
        assert model.get(context)[0] == 1
    elif "get/" in event.key:
        assert context.get("models/part").value[0] == 1
