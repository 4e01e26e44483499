"""Images keep their orientation and their pixel type."""

import io
import struct
import zlib

import numpy
import pytest
import sluice
from harness import BUILD
from PIL import Image, ImageOps
from waiting import wait_for

ORIENTATIONS = range(1, 9)


def photo(orientation, kind="JPEG", endian=">"):
    """Four quadrants of different brightness."""
    exif, file = Image.Exif(), io.BytesIO()
    exif[0x0112], exif.endian = orientation, endian
    Image.fromarray(numpy.array([[0, 80], [160, 240]], "u1").repeat(32, 0).repeat(64, 1)).save(file, kind, exif=exif)
    return file.getvalue()


def looks(image):
    return image.width / image.height, (numpy.array(image.convert("L").resize((2, 2), Image.NEAREST)) / 80).round().tolist()


def shown(data):
    return looks(ImageOps.exif_transpose(Image.open(io.BytesIO(data))))


@pytest.fixture
def client(store):
    with sluice.Client(store.url) as connected:
        yield connected


@pytest.mark.parametrize("orientation", ORIENTATIONS)
def test_a_photo_stays_upright(client, key, orientation):
    data = photo(orientation)
    client.put(key, data, "image/jpeg")
    found = client.get(key)
    assert looks(found.decode()) == shown(data) and found.decode().format == "JPEG"
    for value in found.decode(), found.decode(numpy.ndarray), Image.open(io.BytesIO(data)), sluice.decode(photo(orientation, "PNG"), Image.Image):
        for content_type in "image/jpeg", "image/png", "image/bmp":
            assert shown(sluice.encode(value, content_type)[0]) == shown(data)


def test_thumbnails_are_upright(client, key):
    client.put_lambda(BUILD / "lambdas/thumbnail.so", name=key, config={"watch": f"{key}/**", "into": "small", "width": 32})
    photos = [photo(each, endian="<>"[each % 2]) for each in (*ORIENTATIONS, 9)]
    for number, data in enumerate(photos):
        client.put(f"{key}/{number}", data, "image/jpeg")
    wait_for(lambda: len(client.list(f"small/{key}/")) == len(photos))
    for number, data in enumerate(photos):
        small = client.get(f"small/{key}/{number}")
        assert shown(small.value) == shown(data) and small.decode().width == 32
    client.request("DELETE", f"/v1/lambdas/{key}")


@pytest.mark.parametrize(("dtype", "content_type"), [("u2", "image/png"), ("u2", "image/tiff"), (">u2", "image/tiff"), ("i4", "image/tiff"),
                                                     ("f4", "image/tiff"), ("?", "image/png")])
def test_pixels_keep_their_type(client, key, dtype, content_type):
    pixels = numpy.array([[0, 255, 256], [1000.5, 40000, 65535]]).astype(dtype)
    client.put(key, pixels, content_type)
    client.put(key, client.get(key).decode(numpy.ndarray), content_type)
    client.put(key, client.get(key).decode())
    again = client.get(key).decode(numpy.ndarray)
    assert again.dtype == pixels.dtype and (again == pixels).all()


def test_bits_are_not_dropped_silently():
    with pytest.raises(ValueError, match="only 8-bit"):
        sluice.encode(numpy.full((2, 2), 1000, "u2"), "image/webp")
    chunks = b"IHDR" + struct.pack(">II5B", 1, 1, 16, 2, 0, 0, 0), b"IDAT" + zlib.compress(bytes(7)), b"IEND"
    color = b"\x89PNG\r\n\x1a\n" + b"".join(struct.pack(">I", len(each) - 4) + each + struct.pack(">I", zlib.crc32(each)) for each in chunks)
    with pytest.warns(UserWarning, match="16-bit color"):
        sluice.decode(color, Image.Image)
