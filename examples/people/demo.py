"""Tracks the people in a video, and fits their trajectories from time tensors."""

import argparse
import os
import tempfile
from pathlib import Path

import sluice
from detect.detector import Detector
from kit import footage, models, recording, running
from sluice.testing import Store

from people import picture
from people.fit.trajectory import Trajectory, fit

HERE = Path(__file__).resolve().parent
VIDEO = Path("/usr/share/doc/opencv-doc/examples/data/vtest.avi")
STREAM, CAMERA = "people/video/square", "people/frames/square"
FRAMES_CHECKED, POSITIONS_MIN = 3, 4


def arguments(words: list[str] | None = None) -> argparse.Namespace:
    parser = running.parser("people", __doc__, every=0.4, frames=20, nodes=3)
    parser.add_argument("--footage", default=str(VIDEO), metavar="SOURCE", help="a camera's address, a video, or a folder of pictures")
    return parser.parse_args(words)


def read_person(store: Store, number: int) -> picture.Person:
    """A person's last trajectory and its positions. The same fit in this process must give the lambda's result."""
    path = store.tensor(f"people/positions/square/{number}", clock="event")
    trajectory = running.result(store, f"people/trajectories/square/{number}", len(path)).decode(Trajectory)
    fitted = path.iloc[-trajectory.positions:]
    running.expect_equal(f"the trajectory of person {number}", trajectory, fit(fitted.times, fitted.numpy()))
    return fitted.numpy(), trajectory


def film(options: argparse.Namespace, output: Path) -> Path:
    """A folder of pictures as a video."""
    frames = [frame for _, frame in footage.read(Path(options.footage), options.every, options.frames)]
    if len({frame.size for frame in frames}) > 1:
        raise ValueError(f"the pictures in {options.footage} differ in size, so they are not from one fixed camera")
    return recording.encode(output, "-f", "rawvideo", "-pix_fmt", "rgb24", "-s", f"{frames[0].width}x{frames[0].height}",
                            "-r", str(1 / options.every), "-i", "-", data=b"".join(frame.tobytes() for frame in frames))


def record(store: Store, options: argparse.Namespace) -> list[sluice.Object]:
    """The bridge stores the whole stream, and pictures for the detector at a lower rate. Returns those."""
    with tempfile.TemporaryDirectory() as folder:
        source = str(film(options, Path(folder, "film.mp4"))) if os.path.isdir(options.footage) else options.footage
        recording.record(os.environ.get("SLUICE_PROGRAM", "sluice"), store.url, source, STREAM, options.every * options.frames,
                         "--pictures", CAMERA, "--picture-rate", f"{1 / options.every:g}", "--picture-width", str(footage.LONGEST_SIDE))
    if not (written := list(store.history(CAMERA, values=False))):
        raise ValueError("the camera sent no pictures")
    return written


def run(store: Store, options: argparse.Namespace) -> None:
    if not recording.is_camera(options.footage) and not os.path.exists(options.footage):
        raise ValueError(f"{options.footage} is neither a file, a folder nor a camera's address")
    model = models.onnx(options.detector)
    print(f"Applying {HERE / 'site.yaml'}")
    store.cli("apply", HERE / "site.yaml", f"--var=detector={model.resolve()}")

    written = record(store, options)
    numbers = set()
    print()
    for frame in written:
        seen = running.result(store, "people/seen/square", frame.version)
        present = sorted(each["person"] for each in seen.decode())
        numbers.update(present)
        seconds = (seen.event_time - written[0].event_time).total_seconds()
        print(f"{seconds:5.1f} s  people:", *present)

    people = {number: read_person(store, number) for number in sorted(numbers)}
    print("\nPERSON  POSITIONS  SECONDS  ERROR (PIXELS)")
    for number, (_, trajectory) in people.items():
        print(f"{number:6}  {trajectory.positions:9}  {trajectory.seconds:7.1f}  {trajectory.error:14.1f}")
    print("\n" + store.cli("graph", "show", "people"))

    detector, checked = Detector(model.read_bytes()), running.spread(written, FRAMES_CHECKED)
    for frame in checked:
        running.detect_directly(store, detector, store.get_lambda("people.detect")["config"], frame)
    print(f"Direct runs give the same boxes and scores ({len(checked)} frames) and trajectories ({len(people)} people).")

    drawn = {number: person for number, person in people.items() if person[1].positions >= POSITIONS_MIN}
    name = "The camera" if recording.is_camera(options.footage) else Path(options.footage).name
    caption = (f"{name} at {seconds:.1f} s. Dots: detected feet. Lines: fitted trajectories. "
               f"Tracks of fewer than {POSITIONS_MIN} positions are left out.")
    last_boxes = {each["person"]: each["box"] for each in seen.decode()}
    picture.tracks(store.get(CAMERA).decode(), drawn, last_boxes, caption).save(options.output)
    print(f"The picture of the tracks is {options.output}")


if __name__ == "__main__":
    running.main(run, arguments())
