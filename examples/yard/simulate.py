"""Plays four cameras and the gate's sensor against $SLUICE_URL, and then calls the pipeline."""

import numpy
import sluice
from numpy.typing import NDArray

CAMERAS = "north", "east", "south", "west"


def frame(x: int | None = None) -> NDArray[numpy.float32]:
    """Temperatures in °C, with a person in column x."""
    celsius = numpy.full((24, 32), 12, numpy.float32)
    if x is not None:
        celsius[10, x] = 34
    return celsius


def main() -> None:
    client = sluice.Client(timeout=60)
    for step, gate in enumerate(["open", "open", "locked", "locked"]):
        people = {"north": 3 * step, "east": 20}  # one walks, and one stands
        frames = [client.put("yard/cams/" + name, frame(people.get(name))) for name in CAMERAS]
        client.put("yard/sensors/gate", gate, event_time=frames[0].event_time)  # it arrives after the frames
    print(client.call("yard/cams/north", frame(12), result="yard/verdicts/").decode())


if __name__ == "__main__":
    main()
