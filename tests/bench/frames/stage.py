"""One stage as a Python lambda. The benchmark uploads it behind the text of frame.py."""
# ruff: noqa: F821

from sluice_lambda import config, on_key

SOURCE, TARGET, WORK = config()["stage"]
ages = Ages()


@on_key(SOURCE)
def stage(event, context):
    now_ns = time.monotonic_ns()
    if WORK == "record":
        if (result := ages.note(now_ns, event.value)) is not None:
            context.put(TARGET, result)
    elif WORK == "change":
        output = context.buffer(event.size)
        change(event.value, output)
        context.put(TARGET, output)
    else:
        context.put(TARGET, event.value)
