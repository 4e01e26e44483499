"""Is slower than a flood of frames, so it has a backlog when they fill the disk."""

import time

from sluice_lambda import on_prefix


@on_prefix("flood/")
def detect(event, context):
    time.sleep(0.1)
    context.put("detected", event.key)
