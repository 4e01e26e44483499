"""Values and times, converted without a store."""

import enum
import gzip
import io
import random
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta, timezone
from typing import Literal

import numpy
import PIL.Image
import pytest
import sluice
from numpy.typing import NDArray
from sluice import _time

NOON = 1_777_636_800_000_000_000  # 2026-05-01T12:00:00Z


def stored(data, content_type, **more):
    return sluice.Object("k", 3, NOON, NOON, len(data), content_type, data, **more)


def round_trip(value, kind=None, content_type=None):
    return stored(*sluice.encode(value, content_type)).decode(kind)


class Breed(enum.Enum):
    JERSEY = "jersey"


@dataclass(frozen=True)
class Collar:
    battery: int
    position: tuple[float, float]


@dataclass
class Cow:
    name: str
    breed: Breed
    born: date
    seen: datetime
    milking: timedelta
    collars: list[Collar]
    calves: dict[int, "Collar | None"]
    tags: set[str]
    photo: bytes
    side: Literal["left", "right"] = "left"
    visits: int = field(default=0, init=False)


@pytest.mark.parametrize("value", [b"", b"\0\xff", "", "Kühe 🐄", {"a": [1, 2.5, None]}, [], 38.5, 2**70, True, None])
def test_plain_values(value):
    assert round_trip(value) == value and type(round_trip(value)) is type(value)


def test_dataclasses():
    cow = Cow("Berta", Breed.JERSEY, date(2020, 2, 29), datetime.now(UTC), timedelta(minutes=7.5), [Collar(71, (1.5, 2.0))],
              {1: None, 2: Collar(3, (0.0, 0.0))}, {"a", "b"}, b"\xff\0")
    cow.visits = 4
    assert round_trip(cow, Cow) == cow

    @dataclass
    class Face:
        embedding: NDArray[numpy.float32]

    again = round_trip(Face(numpy.array([0.1, 2], "f4")), Face).embedding
    assert again.dtype == "f4" and again.tolist() == numpy.array([0.1, 2], "f4").tolist()


@pytest.mark.parametrize(("data", "message"), [
    ({"position": [1, 2]}, "Collar.battery is missing"),
    ({"battery": "71", "position": [1, 2]}, "Collar.battery must be a whole number, not '71'"),
    ({"battery": 1.5, "position": [1, 2]}, "must be a whole number"),
    ({"battery": True, "position": [1, 2]}, "must be a whole number"),
    ({"battery": 1, "position": [1]}, "Collar.position must have 2 items"),
    ({"battery": 1, "position": [1, None]}, r"Collar.position\[1\] must be a number"),
    ([], "must be a JSON object"),
])
def test_a_dataclass_that_does_not_fit_names_the_member(data, message):
    with pytest.raises(ValueError, match=f"k version 3 .*{message}"):
        round_trip(data, Collar)


@pytest.mark.parametrize("array", [
    numpy.arange(24, dtype=">i2").reshape(2, 3, 4), numpy.arange(6.0).reshape(2, 3).T, numpy.arange(9)[::2], numpy.zeros((0, 3)),
    numpy.array(7), numpy.array([(1, 2.5)], [("a", "u1"), ("b", "f4")]), numpy.array([(1,)], [("牛", "u1")]), numpy.array(["2026-05-01"], "M8[D]"),
], ids=lambda array: str(array.shape))
@pytest.mark.filterwarnings("ignore:Stored array in format")
def test_arrays(array):
    again = round_trip(array)
    assert again.dtype == array.dtype and again.shape == array.shape and (again == array).all() and again.flags.writeable


def test_images():
    pixels = numpy.random.default_rng(1).integers(0, 256, (6, 8, 3), "u1")
    assert (numpy.array(round_trip(PIL.Image.fromarray(pixels))) == pixels).all()
    assert (round_trip(pixels, numpy.ndarray, "image/png") == pixels).all()
    assert round_trip(pixels, PIL.Image.Image, "image/jpeg").format == "JPEG"
    assert round_trip(PIL.Image.fromarray(pixels).quantize(4), numpy.ndarray).shape == (6, 8, 3)


def test_arrays_that_are_not_plain_pixels():
    file = sluice.encode(numpy.zeros((6, 8), "u1"), "image/jpeg")[0]
    assert sluice.encode(numpy.frombuffer(file, "u1"), "image/jpeg")[0] == file  # what cv2.imencode returns
    assert round_trip(numpy.full((6, 8, 1), 7, "u1"), numpy.ndarray, "image/png").tolist() == [[7] * 8] * 6
    for shape, dtype, message in [((6, 8, 3), "f4", "float32 with the shape"), ((3, 6, 8), "u1", "height, width, channels"),
                                  ((6, 8), "i4", "32-bit"), ((6, 8), "f4", "cannot store this image")]:
        with pytest.raises(ValueError, match=message):
            sluice.encode(numpy.zeros(shape, dtype), "image/png")
    with pytest.raises(TypeError, match="format it as text"):
        sluice.encode(numpy.zeros(2), "text/csv")


def test_text_and_json_as_other_programs_write_them():
    assert stored("Kühe".encode("latin-1"), "text/plain; charset=ISO-8859-1").decode() == "Kühe"
    for encoding in "utf-8-sig", "utf-16":
        assert stored('{"a": "ü"}\r\n'.encode(encoding), "Application/JSON").decode() == {"a": "ü"}
    assert repr(stored(b'{"battery": 71.0, "position": [1, 2], "new": 0}', "application/json").decode(Collar)) == "Collar(battery=71, position=(1.0, 2.0))"
    with pytest.raises(ValueError, match="invalid JSON: .*line 1 column 4"):
        stored(b"[1,]", "application/json").decode()
    assert stored(b"38.5\n", "application/octet-stream").decode(float) == 38.5
    assert stored(gzip.compress(b"[1,") + gzip.compress(b"2]"), "application/geo+json", content_encoding="gzip").decode() == [1, 2]
    assert stored(gzip.compress(b"hi"), "text/plain;sluice-encoding=gzip").decode() == "hi"


def test_what_cannot_round_trip_is_refused():
    for value, error in (object(), TypeError), (numpy.array([{}]), TypeError), ({"a": float("nan")}, ValueError), (numpy.ma.array([1], mask=[1]), TypeError):
        with pytest.raises(error):
            sluice.encode(value)
    pickled = io.BytesIO()
    numpy.save(pickled, numpy.array([{}]), allow_pickle=True)
    with pytest.raises(ValueError, match="pickled"):
        stored(pickled.getvalue(), "application/x-npy").decode()


def test_corrupt_values_give_value_errors():
    generator = random.Random(1)
    samples = [sluice.encode(numpy.arange(4)), sluice.encode(PIL.Image.new("L", (2, 2))), (gzip.compress(b"[1]"), "application/json;sluice-encoding=gzip")]
    for data, content_type in samples:
        with pytest.raises(ValueError, match="cannot decode k version 3"):
            stored(data[:len(data) // 2], content_type).decode()
        for _ in range(300):
            changed = bytearray(data)
            changed[generator.randrange(len(data))] = generator.randrange(256)
            try:
                stored(bytes(changed), content_type).decode()
            except ValueError as error:
                assert "cannot decode" in str(error)


def test_bytes_without_a_content_type_decode_as_the_given_kind():
    @dataclass
    class Total:
        kg: float

    class Word(str):
        type = "application/x-word"
        decode = classmethod(lambda cls, data: cls(bytes(data).decode()))

    for value in Total(1.5), {"a": [1]}, 7, "[not JSON", b"\xff":
        assert sluice.decode(sluice.encode(value)[0], type(value)) == value
    assert sluice.decode(b"moo", Word) == "moo"
    assert sluice.decode(memoryview(sluice.encode(numpy.eye(2))[0]), numpy.ndarray).tolist() == [[1, 0], [0, 1]]
    assert sluice.decode(sluice.encode(PIL.Image.new("L", (3, 2)))[0], PIL.Image.Image).size == (3, 2)
    with pytest.raises(TypeError, match="say what they hold"):
        sluice.decode(b"{}")
    with pytest.raises(ValueError, match="cannot decode 2 bytes as application/json: Total.kg is missing"):
        sluice.decode(b"{}", Total)


def test_times():
    for time in (NOON, numpy.int64(NOON), "2026-05-01T12:00:00Z", "2026-05-01 14:00:00+02:00", numpy.datetime64("2026-05-01T12"),
                 datetime(2026, 5, 1, 7, tzinfo=timezone(timedelta(hours=-5))), stored(b"", ""), -timedelta(seconds=1)):
        assert _time.time_ns(time, "commit", lambda: NOON + 10**9) == NOON
    assert _time.parse(_time.to_text(NOON + 1)) == NOON + 1
    assert _time.time_ns(_time.to_datetime(NOON + 1), "commit") == NOON + 1
    assert _time.time_ns(_time.to_datetime(NOON + 1).isoformat(), "commit") == NOON + 1000
    assert _time.time_ns(_time.to_datetime(NOON) + timedelta(seconds=1), "commit") == NOON + 10**9


@pytest.mark.parametrize(("time", "message"), [
    (datetime(2026, 5, 1), "no time zone"), ("2026-05-01T12:00:00", "zone is missing"), ("01/05/2026", "not a time"), (1777636800123.5, "add the unit"),
    (1777636800, "nanoseconds since 1970"), (-1, "iloc"), (timedelta(1), "must be negative"), (numpy.datetime64("NaT"), "cannot be expressed"),
    (numpy.datetime64("3000"), "cannot be expressed"), (datetime(1960, 1, 1, tzinfo=UTC), "between 1970"), (True, "must be a datetime"),
])
def test_ambiguous_times_are_refused(time, message):
    with pytest.raises((TypeError, ValueError), match=message):
        _time.time_ns(time, "commit", lambda: NOON)
