"""A check and two edits of H.265 headers for which FFmpeg has no option. None changes a picture."""

from __future__ import annotations

import re
from collections.abc import Iterator

_PARAMETER_SET = re.compile(b"\0\0\1([\x40\x42\x44].*?)(?=\0\0[\0\1]|\\Z)", re.DOTALL)
_SEQUENCE_PARAMETERS = re.compile(b"\0\0\1\x42\1(.{1,4096}?)(?=\0\0[\0\1])", re.DOTALL)
_PROFILE_BITS, _LEVEL_BITS = 88, 8


class _Bits:
    """Raises ValueError at the end of the data."""

    def __init__(self, data: bytes) -> None:
        self.text, self.at = "".join(f"{byte:08b}" for byte in data), 0

    def fixed(self, count: int) -> int:
        self.at += count
        if self.at > len(self.text):
            raise ValueError("truncated")
        return int(self.text[self.at - count:self.at] or "0", 2)

    def golomb(self) -> int:
        return self.fixed(2 * (self.text.index("1", self.at) - self.at) + 1) - 1

    def skip_golombs(self, count: int) -> None:
        for _ in range(count):
            self.golomb()


def _without_reordering(escaped: bytes) -> bytes:
    """Sets sps_max_num_reorder_pics to 0 in a sequence parameter set."""
    bits = _Bits(escaped.replace(b"\0\0\3", b"\0\0"))
    sublayers = bits.fixed(8) >> 1 & 7
    bits.fixed(_PROFILE_BITS + _LEVEL_BITS)
    if sublayers:
        sizes = [bits.fixed(1) * _PROFILE_BITS + bits.fixed(1) * _LEVEL_BITS for _ in range(8)]
        bits.fixed(sum(sizes[:sublayers]))
    bits.golomb()  # the set's ID
    if bits.golomb() == 3:  # the chroma format 4:4:4 has one more flag
        bits.fixed(1)
    bits.skip_golombs(2)  # width and height
    bits.skip_golombs(4 * bits.fixed(1))  # cropping
    bits.skip_golombs(3)  # bit depths, and the size of picture numbers
    for _ in range(1 + sublayers * bits.fixed(1)):
        bits.golomb()  # the buffer size
        start = bits.at
        bits.golomb()
        bits.text, bits.at = bits.text[:start] + "1" + bits.text[bits.at:], start + 1
        bits.golomb()  # the latency
    text = bits.text.rstrip("0")
    data = bytes(int(text[i:i + 8].ljust(8, "0"), 2) for i in range(0, len(text), 8))
    return re.sub(b"\0\0(?=[\0-\3])", b"\0\0\3", data)


def in_decode_order(frame: bytes) -> bytes:
    """Makes a decoder return each picture at once. A malformed header is left for the decoder to report."""
    try:
        return _SEQUENCE_PARAMETERS.sub(lambda found: found[0][:5] + _without_reordering(found[1]), frame)
    except ValueError:
        return frame


def after_gap(key_frame: bytes) -> bytes:
    """Marks the key frame of an open group (CRA) as a broken link (BLA), at which a player forgets earlier pictures."""
    return key_frame.replace(b"\0\0\1\x2a\1", b"\0\0\1\x20\1")


class SetsChanged(Exception):
    """A frame has a parameter set that the first frame lacks."""


def with_constant_sets(frames: Iterator[bytes]) -> Iterator[bytes]:
    first: set[bytes] = set()
    for frame in frames:
        sets = set(_PARAMETER_SET.findall(frame))
        if not sets <= (first := first or sets):
            raise SetsChanged
        yield frame
