"""Weighs a cow by her picture, and joins it with her record as that was when the picture was taken.

Config: "from" and "to", as of the other stages; "herd", where the records are: {"name":"Berta","kg":640}; "tag", the width of the tags' black square in metres;
"density", kilograms for a cubic metre of mean depth, squared, times length, which is what a weigh tape goes by too."""

import json

from sluice_lambda import config, on_prefix

FROM, TO, HERD, TAG, DENSITY = (config()[name] for name in ("from", "to", "herd", "tag", "density"))


@on_prefix(FROM)
def weigh(event, context):
    if event.deleted:
        return
    seen = json.loads(bytes(event.value))
    if seen["cow"] is not None:
        metre = seen["tag"] / TAG  # in pixels
        length, area = seen["box"]["width"] / metre, seen["area"] / metre ** 2
        seen["kg"] = round(DENSITY * (area / length) ** 2 * length)
        record = context.get(f"{HERD}{seen['cow']}")
        if record:
            seen["record"] = json.loads(bytes(record.value))
    context.put(TO + event.key.removeprefix(FROM), json.dumps(seen), "application/json")
