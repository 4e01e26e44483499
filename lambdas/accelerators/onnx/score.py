"""Runs the ONNX model models/scores.onnx on each float32 vector under features/, on a GPU if the lambda has one."""

import os
from typing import Any

os.environ["ORT_DISABLE_TELEMETRY"] = "1"

import numpy
import onnxruntime  # type: ignore[import-not-found]
from sluice_lambda import on_prefix, onnx_providers, resource  # type: ignore[import-not-found]


@resource("models/scores.onnx", device="cuda,cpu")
def scorer(model: Any) -> Any:
    options = onnxruntime.SessionOptions()
    options.intra_op_num_threads = model.threads
    session = onnxruntime.InferenceSession(bytes(model.value), options, providers=onnx_providers(model.device))
    print(f"version {model.version} runs on {session.get_providers()[0]}")
    return session


@on_prefix("features/")
def score(event: Any, context: Any) -> None:
    session = scorer.get(context)
    features = numpy.frombuffer(event.value, numpy.float32)[None]
    scores = session.run(None, {session.get_inputs()[0].name: features})[0]
    context.put("scores/" + event.key.removeprefix("features/"), scores)
