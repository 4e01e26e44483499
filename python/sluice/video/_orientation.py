"""How to turn a decoded picture upright. The label `video-orientation` has the numbers of Exif."""

from __future__ import annotations

import struct
from typing import Any

from .._objects import Object

Matrix = tuple[int, int, int, int]
"""With (a, b, c, d), the pixel (x, y) is shown at (ax + cy, bx + dy)."""

UPRIGHT = (1, 0, 0, 1)
_MATRICES = {"1": UPRIGHT, "2": (-1, 0, 0, 1), "3": (-1, 0, 0, -1), "4": (1, 0, 0, -1),
             "5": (0, 1, 1, 0), "6": (0, 1, -1, 0), "7": (0, -1, -1, 0), "8": (0, -1, 1, 0)}


def of(key_frame: Object) -> Matrix:
    if (matrix := _MATRICES.get(key_frame.labels.get("video-orientation", "1"))) is None:
        raise ValueError(f"{key_frame.key} version {key_frame.version} has invalid video labels: {key_frame.labels}")
    return matrix


def apply(matrix: Matrix, pixels: Any) -> Any:
    """A view of the array."""
    a, b, c, d = matrix
    return pixels[::d, ::a] if a else pixels.swapaxes(0, 1)[::b, ::c]


def for_track(matrix: Matrix, trailer: bytes) -> tuple[int, bytes]:
    """The offset of the track's matrix in the end of an MP4 file, and its new bytes. PyAV 10 cannot set it."""
    header = trailer.index(b"tkhd", trailer.rindex(b"mvhd")) - 4
    offset = header + int.from_bytes(trailer[header:header + 4], "big") - 44  # only the size follows the matrix
    width, height = struct.unpack_from(">2i", trailer, offset + 36)
    a, b, c, d = (each << 16 for each in matrix)
    return offset, struct.pack(">8i", a, b, 0, c, d, 0, (a < 0) * width + (c < 0) * height, (b < 0) * width + (d < 0) * height)
