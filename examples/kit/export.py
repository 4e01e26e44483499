"""Exports DETR, or an image encoder of timm or transformers, to ONNX.

Each export takes one RGB picture as uint8 [height, width, 3] and includes the network's own normalization. Lambdas
therefore need no code that is specific to one network."""

import json
import os
import warnings
from pathlib import Path
from typing import Any

import numpy
import onnxruntime
import timm
import torch
import transformers

IMAGENET_MEAN, IMAGENET_DEVIATION = (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)


def normalize(picture: torch.Tensor) -> torch.Tensor:
    scaled = (picture.float() / 255 - torch.tensor(IMAGENET_MEAN)) / torch.tensor(IMAGENET_DEVIATION)
    return scaled.permute(2, 0, 1)[None]


class Detector(torch.nn.Module):
    """For each candidate: the probability of each COCO class, and centre x, centre y, width and height from 0 to 1."""

    outputs = ["probabilities", "boxes"]
    free_axes = {"picture": {0: "height", 1: "width"}}
    example_shape, other_shape = (160, 192, 3), (250, 130, 3)

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.network = transformers.DetrForObjectDetection.from_pretrained(folder, use_pretrained_backbone=False)

    def forward(self, picture: torch.Tensor) -> tuple[torch.Tensor, ...]:
        result = self.network(normalize(picture))
        return result.logits[0].softmax(-1), result.pred_boxes[0]


class Embedder(torch.nn.Module):
    """A vector of unit length."""

    outputs = ["embedding"]
    free_axes: dict[str, Any] = {}
    example_shape = other_shape = (224, 224, 3)

    def __init__(self, folder: Path, config: dict[str, Any]) -> None:
        super().__init__()
        if "architecture" in config:
            self.network = timm.create_model(config["architecture"], checkpoint_path=str(folder / "model.safetensors"))
            self.network.reset_classifier(0)
        else:
            self.network = transformers.AutoModel.from_pretrained(folder)

    def forward(self, picture: torch.Tensor) -> tuple[torch.Tensor, ...]:
        result = self.network(normalize(picture))
        vector = getattr(result, "pooler_output", result).flatten()
        return (vector / vector.norm(),)


def export(folder: Path, output: Path) -> None:
    transformers.logging.set_verbosity_error()
    config = json.loads((folder / "config.json").read_text())
    network: Any = Detector(folder) if config.get("model_type") == "detr" else Embedder(folder, config)
    network.eval()

    random = numpy.random.default_rng(0)
    example, other = (random.integers(0, 256, shape, numpy.uint8) for shape in (network.example_shape, network.other_shape))
    unchecked = output.with_suffix(f".{os.getpid()}")
    with torch.no_grad(), warnings.catch_warnings(action="ignore"):
        torch.onnx.export(network, torch.from_numpy(example), str(unchecked), input_names=["picture"],
                          output_names=network.outputs, dynamic_axes=network.free_axes, opset_version=14)
        expected = network(torch.from_numpy(other))
    # The exporter traces one example, so compare the result with the original network on another.
    actual = onnxruntime.InferenceSession(unchecked).run(None, {"picture": other})
    for ours, theirs in zip(actual, expected, strict=True):
        numpy.testing.assert_allclose(ours, theirs.numpy(), atol=1e-3, err_msg=f"the export of {folder} differs from it")
    unchecked.rename(output)
