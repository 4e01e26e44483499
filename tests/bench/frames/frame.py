"""The frames of the benchmark, the same for every system.

A frame starts with three 64-bit numbers: the time at which the camera sent it, its number, and the number of frames.
"""

import struct
import time
from collections.abc import Iterator

import numpy

HEADER = struct.Struct("<QQQ")
FPS = 30


def camera(size: int, count: int) -> Iterator[bytearray]:
    """Yields one buffer `count` times at the camera's rate, stamped anew each time."""
    frame = bytearray(numpy.random.default_rng(1).bytes(size))
    began = time.monotonic()
    for number in range(count):
        time.sleep(max(0.0, began + number / FPS - time.monotonic()))
        HEADER.pack_into(frame, 0, time.monotonic_ns(), number, count)
        yield frame


def change(frame: object, into: object) -> None:
    """Writes a copy with the same header and every other byte increased by one."""
    source, target = numpy.frombuffer(frame, numpy.uint8), numpy.frombuffer(into, numpy.uint8)
    numpy.add(source, 1, out=target)
    target[: HEADER.size] = source[: HEADER.size]


class Ages:
    """What the third stage records."""

    def __init__(self) -> None:
        self.ages: list[int] = []

    def note(self, now_ns: int, frame: object) -> bytes | None:
        """After the last frame, returns all ages in nanoseconds as 64-bit numbers."""
        sent_ns, number, count = HEADER.unpack_from(frame)
        self.ages.append(now_ns - sent_ns)
        if number + 1 < count:
            return None
        ages, self.ages = self.ages, []
        return struct.pack(f"<{len(ages)}Q", *ages)
