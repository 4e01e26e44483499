"""Writes the boxes of the people or animals in each frame."""

import sluice
from detector import Detector
from sluice_lambda import Context, Load, Object, config, on_prefix, resource

FROM, TO, LABELS, SCORE_MIN = (config()[name] for name in ("from", "to", "labels", "score_min"))


@resource("models/detector.onnx")
def detector(model: Load) -> Detector:
    return Detector(bytes(model.value), model.threads)


@on_prefix(FROM)
def detect(frame: Object, context: Context) -> None:
    found = detector.get(context).find(sluice.decode(frame), LABELS, SCORE_MIN)
    context.put(TO + frame.key.removeprefix(FROM), *sluice.encode(found), event_time=frame.object_time_ns, labels={"frame": frame.key})
