"""Sleeps in place of a model on a GPU, and five times as long on the node that the frame names."""

import json
import os
import time

from sluice_lambda import Context, Object, config, on_prefix

OPTIONS = config()
NODE = int(os.environ["NODE"])


@on_prefix(OPTIONS["prefix"])
def handle(event: Object, context: Context) -> None:
    frame = json.loads(bytes(event.value[:100]))
    time.sleep(OPTIONS["seconds"] * (5 if frame["slow"] == NODE else 1))
    context.put(OPTIONS["into"] + event.key, json.dumps([event.key, frame["due"], NODE]))
