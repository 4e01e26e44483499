"""Reads WAV files. The module wave of the standard library knows neither floats nor the extensible format."""

from __future__ import annotations

import struct
from typing import Any, NamedTuple

from .._values import need

PCM, FLOAT, EXTENSIBLE = 1, 3, 0xFFFE
UNKNOWN_SIZE_MIN = 0x7FFF0000  # a program that writes to a pipe gives 0, or a size near 2 or 4 GiB


class Layout(NamedTuple):
    kind: int
    channels: int
    rate: int
    width: int
    """The bytes of one number."""
    data: memoryview


def is_wav(data: bytes | memoryview) -> bool:
    return data[:4] == b"RIFF" and data[8:12] == b"WAVE"


def layout(data: bytes | memoryview) -> Layout:
    rest, description = memoryview(data)[12:], b""
    while len(rest) >= 8 and rest[:4] != b"data":
        size = int.from_bytes(rest[4:8], "little")
        if rest[:4] == b"fmt ":
            description = bytes(rest[8:8 + size][:26])
        rest = rest[8 + size + size % 2:]
    if len(rest) < 8 or len(description) < 16:
        raise ValueError("the WAV file lacks its format or its data")
    kind, channels, rate, _, stride, bits = struct.unpack_from("<HHIIHH", description)
    kind, width = int.from_bytes(description[24:], "little") if kind == EXTENSIBLE else kind, (bits + 7) // 8
    if width not in {PCM: (1, 2, 3, 4), FLOAT: (4, 8)}.get(kind, ()):
        raise ValueError(f"the WAV file has the encoding {kind} with {bits} bits; convert it to PCM of up to 32 bits, or to floats")
    if rate == 0 or channels == 0 or stride != channels * width:
        raise ValueError(f"the WAV header is invalid: {channels} channels of {bits} bits in {stride} bytes, at {rate} Hz")
    size, rest = int.from_bytes(rest[4:8], "little"), rest[8:]
    if len(rest) < size < UNKNOWN_SIZE_MIN:
        raise ValueError(f"the WAV file is cut off: it has {len(rest)} of {size} bytes of samples")
    rest = rest[:size or None]
    return Layout(kind, channels, rate, width, rest[:len(rest) - len(rest) % stride])


def samples(data: bytes | memoryview) -> Any:
    """Floats that hold each sample exactly, with PCM scaled to -1 to 1. Several channels are columns."""
    numpy, (kind, channels, _, width, body) = need("numpy"), layout(data)
    if kind == FLOAT:
        array = numpy.frombuffer(body, f"<f{width}")
    else:
        words = numpy.zeros((len(body) // width, 4), "uint8")
        words[:, 4 - width:] = numpy.frombuffer(body, "uint8").reshape(-1, width)
        if width == 1:  # only these are unsigned
            words[:, 3] ^= 0x80
        array = words.view("<i4")[:, 0].astype("float64" if width == 4 else "float32")
        array *= 2.0**-31
    return array if channels == 1 else array.reshape(-1, channels)
