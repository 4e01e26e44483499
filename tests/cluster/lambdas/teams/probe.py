"""The same as probe.c."""

from sluice_lambda import on_prefix, resource


@resource()
def model(loaded):
    return bytes(loaded.value)


@on_prefix("a/in/py/")
def handle(event, context):
    name, key = bytes(event.value).decode().split(" ")
    now = event.time_ns
    calls = {
        "get": lambda: context.get(key),
        "get_version": lambda: context.get(key, version=1),
        "get_at": lambda: context.get(key, at=now),
        "history": lambda: context.history(key, 10),
        "snapshot": lambda: context.snapshot(["a/data/x", key]),
        "nearest": lambda: context.nearest(key, now, now),
        "event_time": lambda: context.get(key, event_time=now),
        "range": lambda: list(context.range(key)),
        "resource": lambda: model.get(context, key),
        "list": lambda: context.list(key),
        "prefix_range": lambda: list(context.range(prefix=key)),
        "put": lambda: context.put(key, b"new"),
        "patch": lambda: context.patch(key, b"+", "append"),
        "remove": lambda: context.remove(key),
        "trigger": lambda: context.trigger(key, b"new"),
        "state": lambda: context.state.put(key, b"new"),
    }
    try:
        calls[name]()
        word = b"ok"
    except PermissionError:
        word = b"denied"
    context.put("a/out/" + event.key.removeprefix("a/in/"), word)
