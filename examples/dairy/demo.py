"""Finds and recognizes the animals in camera frames, and decides from their health records whether to milk them."""

import argparse
import itertools
from dataclasses import replace
from pathlib import Path

import sluice
from detect.detector import CLASSES, Detector
from kit import footage, models, running
from PIL import Image
from sluice.testing import Store

from dairy import pasture, picture
from dairy.decide.herd import match
from dairy.decide.rules import Health
from dairy.identify.embedder import Embedder

HERE = Path(__file__).resolve().parent
CAMERA, DECISIONS = "dairy/frames/gate", "dairy/decisions/gate"
FRAMES_CHECKED, FRAMES_DRAWN = 6, 12
HEALTH = {"Dora": Health(40.1)}


def arguments(words: list[str] | None = None) -> argparse.Namespace:
    parser = running.parser("dairy", __doc__, every=1, frames=12)
    parser.add_argument("--footage", type=Path, metavar="PATH", help="a folder of pictures, or a video")
    parser.add_argument("--herd", type=Path, metavar="FOLDER", help="a portrait of each animal, as NAME.jpg")
    parser.add_argument("--embedders", nargs=2, default=["timm/resnet18.a1_in1k", "facebook/dinov2-small"], metavar="MODEL",
                        help="the models before and after the swap")
    return parser.parse_args(words)


def first_animals(frames: list[Image.Image], detector: Detector) -> dict[str, Image.Image]:
    """Portraits from the first frame that has animals."""
    for frame in frames:
        if found := detector.find(frame, [label for label in CLASSES if label != "person"], 0.8):
            return {f"{each.label}-{number}": frame.crop(each.box) for number, each in enumerate(found, 1)}
    raise ValueError("the detector finds no animal in these frames")


def play(store: Store, frames: list[Image.Image], patient: str, new_model: Path) -> list[sluice.Object]:
    """Puts frames faster than the pipeline handles them. Halfway, a health record and a model change."""
    half = (len(frames) + 1) // 2
    written = [store.put(CAMERA, frame, "image/jpeg") for frame in frames[:half]]
    running.result(store, DECISIONS, 1)
    record = store.get("dairy/health/" + patient)
    store.put(record.key, replace(record.decode(Health), treatment="penicillin"), if_match=record)
    swap = store.put("models/embedder.onnx", new_model)
    print(f"\nAfter frame {half}, the vet gives {patient} penicillin, and the embedder is replaced.")
    print(f"Frames still in the pipeline at the swap: {half - store.head(DECISIONS, at=swap).version}\n")
    return written + [store.put(CAMERA, frame, "image/jpeg") for frame in frames[half:]]


def decisions_for(store: Store, frame: sluice.Object) -> sluice.Object:
    """A frame with few animals can overtake an earlier one. Its decisions have the frame's event time."""
    versions = (running.result(store, DECISIONS, version) for version in itertools.count(1))
    return next(each for each in versions if each.object_time_ns == frame.object_time_ns)


def report(store: Store, frame: sluice.Object, patient: str, embedders: list[str]) -> tuple[str, Image.Image]:
    """Waits for a frame's decisions, prints them, and draws them."""
    decisions = decisions_for(store, frame)
    seen = decisions.decode()
    caption = f"Frame {frame.version}, {embedders[seen['model'] - 1] if seen['model'] else 'no animal compared'}"
    if frame.time_ns < store.head("dairy/health/" + patient).time_ns < decisions.time_ns:
        caption += ", decided after the vet wrote"
    print(caption)
    for animal in seen["animals"]:
        identity = f"{animal['name']} {animal['similarity']:.2f}" if animal["name"] else "?"
        print(f"  {animal['label']} {animal['score']:.2f}  {identity:<12}  {picture.verdict(animal)}")
    return caption, picture.annotate(store.get(CAMERA, version=frame.version).decode(), seen["animals"])


def check(store: Store, frames: list[sluice.Object], detector: Detector, files: list[Path]) -> None:
    """Runs the networks in this process, each frame with the embedder that the store had at its time."""
    config = {stage: store.get_lambda("dairy." + stage)["config"] for stage in ("detect", "decide")}
    embedders = {version: Embedder(file.read_bytes()) for version, file in enumerate(files, 1)}
    portraits = {row.key.removeprefix("dairy/portraits/"): row.data for row in store.query("dairy/portraits/")}
    herds = {version: {name: embedder.embed(each) for name, each in portraits.items()} for version, embedder in embedders.items()}
    for frame in frames:
        version = store.head("models/embedder.onnx", at=frame).version
        image = store.get(CAMERA, version=frame.version).decode()
        found = running.detect_directly(store, detector, config["detect"], frame)
        embeddings = [embedders[version].embed(image.crop(each.box)) for each in found]
        direct = match([{name: float(each @ portrait) for name, portrait in herds[version].items()} for each in embeddings],
                       config["decide"]["similarity_min"])
        seen = decisions_for(store, frame).decode()
        written = [{"name": each["name"], "similarity": each["similarity"]} for each in seen["animals"]]
        running.expect_equal(f"the model and the animals of frame {frame.version}", (seen["model"], written), (version if found else None, direct))
    print(f"Direct runs of the networks give the same boxes, scores and similarities ({len(frames)} frames).")


def run(store: Store, options: argparse.Namespace) -> None:
    if options.footage:
        frames = [frame for _, frame in footage.read(options.footage, options.every, options.frames)]
    else:
        frames = [pasture.frame(scene) for scene in pasture.SCENES[:options.frames]]
    detector_file, embedder_files = models.onnx(options.detector), [models.onnx(each) for each in options.embedders]
    detector = Detector(detector_file.read_bytes())
    if options.herd:
        portraits = {path.stem: footage.read_picture(path) for path in footage.pictures_in(options.herd)}
    else:
        portraits = first_animals(frames, detector) if options.footage else pasture.portraits()

    print(f"Applying {HERE / 'site.yaml'}")
    store.cli("apply", HERE / "site.yaml", f"--var=detector={detector_file.resolve()}", f"--var=embedder={embedder_files[0].resolve()}")
    for name, portrait in portraits.items():
        store.put("dairy/portraits/" + name, portrait, "image/jpeg")
        store.put("dairy/health/" + name, HEALTH.get(name, Health(38.6)))

    patient = next(iter(portraits))
    written = play(store, frames, patient, embedder_files[1])
    panels = [report(store, frame, patient, options.embedders) for frame in written]
    print("\n" + store.cli("graph", "show", "dairy"))
    check(store, running.spread(written, FRAMES_CHECKED), detector, embedder_files)

    note = "Re-identification is only illustrative, and the health records are made up."
    picture.sheet(running.spread(panels, FRAMES_DRAWN), note if options.footage else f"{note} {pasture.CREDITS}").save(options.output)
    print(f"{note} See {HERE / 'README.md'}.\nThe annotated picture is {options.output}")


if __name__ == "__main__":
    running.main(run, arguments())
