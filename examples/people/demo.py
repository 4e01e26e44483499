"""Tracks the people in a video, and fits their trajectories from time tensors."""

import argparse
from datetime import UTC, datetime, timedelta
from pathlib import Path

from detect.detector import Detector
from kit import footage, models, running
from sluice.testing import Store

from people import picture
from people.fit.trajectory import Trajectory, fit

HERE = Path(__file__).resolve().parent
VIDEO = Path("/usr/share/doc/opencv-doc/examples/data/vtest.avi")
CAMERA = "people/frames/square"
START = datetime(2000, 1, 1, tzinfo=UTC)  # the event time of the first frame
FRAMES_CHECKED, POSITIONS_MIN = 3, 4


def arguments(words: list[str] | None = None) -> argparse.Namespace:
    parser = running.parser("people", __doc__, every=0.4, frames=20)
    parser.set_defaults(footage=VIDEO)
    return parser.parse_args(words)


def read_person(store: Store, number: int) -> picture.Person:
    """A person's last trajectory and its positions. The same fit in this process must give the lambda's result."""
    path = store.tensor(f"people/positions/square/{number}", clock="event")
    trajectory = running.result(store, f"people/trajectories/square/{number}", len(path)).decode(Trajectory)
    fitted = path.iloc[-trajectory.positions:]
    running.expect_equal(f"the trajectory of person {number}", trajectory, fit(fitted.times, fitted.numpy()))
    return fitted.numpy(), trajectory


def run(store: Store, options: argparse.Namespace) -> None:
    frames = footage.read(options.footage, options.every, options.frames)
    if len({frame.size for _, frame in frames}) > 1:
        raise ValueError(f"the pictures in {options.footage} differ in size, so they are not from one fixed camera")
    model = models.onnx(options.detector)
    store.put("models/detector.onnx", model)
    config = running.deploy(store, HERE / "people.json", HERE.parent / "detect", HERE / "track", HERE / "fit")

    written = [store.put(CAMERA, frame, "image/jpeg", event_time=START + timedelta(seconds=seconds)) for seconds, frame in frames]
    numbers = set()
    print()
    for frame in written:
        seen = running.result(store, "people/seen/square", frame.version)
        present = sorted(each["person"] for each in seen.decode())
        numbers.update(present)
        print(f"{(seen.event_time - START).total_seconds():5.1f} s  people:", *present)

    people = {number: read_person(store, number) for number in sorted(numbers)}
    print("\nPERSON  POSITIONS  SECONDS  ERROR (PIXELS)")
    for number, (_, trajectory) in people.items():
        print(f"{number:6}  {trajectory.positions:9}  {trajectory.seconds:7.1f}  {trajectory.error:14.1f}")
    print("\n" + store.cli("graph", "show", "people"))

    detector, checked = Detector(model.read_bytes()), running.spread(written, FRAMES_CHECKED)
    for frame in checked:
        running.detect_directly(store, detector, config["detect"], frame)
    print(f"Direct runs give exactly the same boxes and scores ({len(checked)} frames) and trajectories ({len(people)} people).")

    drawn = {number: person for number, person in people.items() if person[1].positions >= POSITIONS_MIN}
    caption = (f"{options.footage.name} at {frames[-1][0]:.1f} s. Dots: detected feet. Lines: fitted trajectories. "
               f"Tracks of fewer than {POSITIONS_MIN} positions are left out.")
    last_boxes = {each["person"]: each["box"] for each in seen.decode()}
    picture.tracks(frames[-1][1], drawn, last_boxes, caption).save(options.output)
    print(f"The picture of the tracks is {options.output}")


if __name__ == "__main__":
    running.main(run, arguments())
