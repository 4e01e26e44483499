"""What both demos do with their store."""

import argparse
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, TypeVar

import sluice
from detect.detector import Detection, Detector
from sluice.testing import Store

from kit.agreement import agree

T = TypeVar("T")
PATIENCE_SECONDS = 300


class Mismatch(Exception):
    """A lambda's result is not the one computed outside the store."""


def parser(name: str, description: str | None, *, every: float, frames: int, nodes: int = 1) -> argparse.ArgumentParser:
    result = argparse.ArgumentParser(f'make demo-{name} ARGS="…"', description=description,
                                     formatter_class=argparse.ArgumentDefaultsHelpFormatter)
    result.add_argument("--every", type=float, default=every, metavar="SECONDS", help="the time between the footage's frames")
    result.add_argument("--frames", type=int, default=frames, metavar="N", help="the most frames to take from it")
    result.add_argument("--output", type=Path, default=Path(f"{name}.png"), metavar="FILE", help="the picture to draw")
    result.add_argument("--detector", default="facebook/detr-resnet-50", metavar="MODEL", help="a hub name or a folder")
    result.add_argument("--nodes", type=int, default=nodes, metavar="N", help="the nodes of the store that the demo starts")
    return result


def result(store: Store, key: str, version: int) -> sluice.Object:
    """Waits for one version of a key."""
    store.wait_for(key, version=version, timeout=PATIENCE_SECONDS)
    return store.get(key, version=version)


def spread(items: Sequence[T], count: int) -> list[T]:
    """Up to `count` items, evenly from the first to the last."""
    return [items[index] for index in sorted({step * (len(items) - 1) // (count - 1) for step in range(count)})]


def expect_equal(what: str, in_lambda: object, direct: object, tolerance: float = 1e-5) -> None:
    if not agree(in_lambda, direct, tolerance):
        raise Mismatch(f"{what}: the lambda wrote {in_lambda}, but a direct run gives {direct}")


def detect_directly(store: Store, detector: Detector, config: dict[str, Any], frame: sluice.Object) -> list[Detection]:
    """Runs the detector in this process. Every box and score must agree with the lambda's."""
    found = detector.find(store.get(frame.key, version=frame.version).decode(), config["labels"], config["score_min"])
    written = store.get(config["to"] + frame.key.removeprefix(config["from"]), version=frame.version).decode(list[Detection])
    expect_equal(f"the scores of frame {frame.version}", [(each.label, each.score) for each in written], [(each.label, each.score) for each in found])
    expect_equal(f"the boxes of frame {frame.version}", [each.box for each in written], [each.box for each in found], tolerance=0.01)
    return found


def main(run: Callable[[Store, argparse.Namespace], None], options: argparse.Namespace) -> None:
    try:
        if options.every <= 0 or options.frames < 1 or options.nodes < 1:
            raise ValueError("--every, --frames and --nodes must be positive")
        if options.output.suffix.lower() not in (".png", ".jpg", ".jpeg") or not options.output.parent.is_dir():
            raise ValueError(f"--output must be a .png or .jpg file in a folder that exists, not {options.output}")
        with Store(nodes=options.nodes) as store:
            run(store, options)
    except (AssertionError, Mismatch, OSError, RuntimeError, ValueError, sluice.Error) as error:
        sys.exit(f"demo: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
