"""Gives the features of each block a probability that the bearing is damaged."""

import json
import math

from sluice_lambda import Context, Load, Object, on_prefix, resource


@resource("models/bearing.json")
def model(stored: Load) -> dict[str, float]:
    return dict(json.loads(bytes(stored.value)))


@on_prefix("features/")
def score(features: Object, context: Context) -> None:
    weights = model.get(context)
    logit = weights["bias"] + sum(weights[name] * value for name, value in features.decode(dict).items())
    context.put("scores/" + features.key.removeprefix("features/"), {"score": round(0.5 + math.tanh(logit / 2) / 2, 3)})
