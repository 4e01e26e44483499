"""Says what is to be done with the cow in the stall: milk her, or hold her for the vet, and why.

Config: "from" and "to", as of the other stages; "treatments", where the vet writes for which cows the milk is withheld: {"drug":"…","withhold":true};
"loss", the share of her usual weight that a cow may lose."""

import json

from sluice_lambda import config, on_prefix

FROM, TO, TREATMENTS, LOSS = (config()[name] for name in ("from", "to", "treatments", "loss"))


def reason_to_hold(seen, context):
    if seen["cow"] is None:
        return "her tag can't be read"
    if "record" not in seen:
        return "she has no record"
    # The graph has "cut": "origin", so this is the record as of the frame, whatever the vet has written since.
    treatment = context.get(f"{TREATMENTS}{seen['cow']}")
    if treatment and json.loads(bytes(treatment.value))["withhold"]:
        return "her milk is withheld"
    if seen["kg"] < (1 - LOSS) * seen["record"]["kg"]:
        return "she has lost weight"
    return None


@on_prefix(FROM)
def decide(event, context):
    if event.deleted:
        return
    seen = json.loads(bytes(event.value))
    why = reason_to_hold(seen, context)
    context.count("hold" if why else "milk")
    decision = {"decision": "hold" if why else "milk", "why": why, "cow": seen["cow"], "kg": seen.get("kg"), "frame": seen["frame"]}
    context.put(TO + event.key.removeprefix(FROM), json.dumps(decision), "application/json")
