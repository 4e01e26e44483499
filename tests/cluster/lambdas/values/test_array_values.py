"""A Python lambda stores an array faithfully, or refuses it."""

import io
import json

import numpy
import PIL.Image
import pytest
from harness import Cluster
from lambda_upload import install_lambda
from reads_kit import fresh_name, put, result
from sluice import Client
from sluice.testing import run_lambda

ARRAYS = """
import ctypes, io, numpy, PIL.Image
table = numpy.arange(18, dtype="float32").reshape(3, 6)
picture = numpy.arange(48, dtype="uint8").reshape(4, 4, 3)
labels = numpy.array(["healthy", "lame"], object)
records = numpy.array([(1, 2), (3, 4), (5, 6)], [("Onset", "<i4"), ("O", ">f8")])
mixed = numpy.array([(1, "lame")], [("id", "i4"), ("label", object)])
FAITHFUL = {"empty": table[:0, :4], "row": table[:1, :4], "columns": table[:, :4], "transposed": table.T, "reversed": picture[..., ::-1],
            "column": picture[:, 0, 0], "broadcast": numpy.broadcast_to(table[0], (2, 6)), "scalar": numpy.array(1.5), "records": records[::2],
            "all-records": records, "times": numpy.arange(6).astype("datetime64[s]")[::2], "texts": numpy.array(["a", "bc"])[::-1],
            "unmasked": numpy.ma.array(table), "large": numpy.arange(200_000, dtype="float32").reshape(-1, 8)[:, :4]}
VIEWS = {"strided-view": memoryview(b"abcdef")[::2], "view": memoryview(table.T), "record-view": memoryview(records),
         "complex-view": memoryview(table * 1j)}
REFUSED = {"objects": labels, "strided-objects": labels[::-1], "object-view": memoryview(labels), "mixed": mixed, "record": mixed[0],
           "pointers": (ctypes.py_object * 1)("a"), "masked": numpy.ma.masked_less(table, 1), "strings": (ctypes.c_char_p * 1)(b"a"),
           "string-view": memoryview((ctypes.c_wchar_p * 1)("a"))}
VECTORS = {"flags": table[0] > 2, "ids": numpy.uint8([49, 50]), "quantized": numpy.int8([-1, 2]), "none": numpy.uint8([]),
           "sliver": numpy.uint8([[66], [77], [70]])}

def saved(save):
    save(file := io.BytesIO())
    return file.getvalue()

FILES = {f"image/{kind}": saved(lambda file: PIL.Image.fromarray(picture).save(file, kind)) for kind in ("bmp", "gif", "jpeg", "png", "tiff", "webp")}
FILES |= {"application/json": b' {"a": 1}', "application/x-npy": saved(lambda file: numpy.save(file, table))}
"""
SOURCE = ARRAYS + """
import json
from sluice_lambda import config, on_key
NAME = config()["name"]

class Codec:
    type = "application/x-test"
    def __init__(self, value): self.value = value
    def encode(self): return self.value

def refusal(call, *arguments):
    try:
        call(*arguments)
    except TypeError as error:
        return str(error)

@on_key(NAME + "/in")
def store(event, context):
    for name, array in (FAITHFUL | VIEWS).items():
        context.put(f"{NAME}/raw/{name}", array)
        context.put(f"{NAME}/codec/{name}", Codec(array))
        context.state.put("state", array)
        context.put(f"{NAME}/state/{name}", context.state.get("state"))
    context.put(NAME + "/npy", table.T[::2], "application/x-npy")
    context.put(NAME + "/labels", labels, "application/json")
    for name, vector in VECTORS.items():
        context.put(f"{NAME}/json/{name}", vector, "application/json")
        context.put(f"{NAME}/npy/{name}", vector, "application/x-npy")
    context.put(NAME + "/sliver", VECTORS["sliver"], "image/png")
    for kind, file in FILES.items():
        context.put(f"{NAME}/flat/{kind}", numpy.frombuffer(file, "u1"), kind)
        context.put(f"{NAME}/tall/{kind}", numpy.frombuffer(file, "u1")[:, None], kind)
    context.put(NAME + "/day", numpy.datetime64("2020-01-01"), "application/json")
    context.put(NAME + "/record", records[0], "application/json")
    context.put(NAME + "/long", refusal(context.put, "never", numpy.longdouble(1.5)))
    context.state.put("state", b"a")
    ctypes.memset(context.state.get("state"), 0, 1)
    context.put(NAME + "/undrawn", context.state.get("state"))
    calls = [context.put, context.trigger, context.state.put, lambda key, value: context.patch(key, value, "append"),
             lambda key, value: context.put(key, value, "application/octet-stream"), lambda key, value: context.put(key, Codec(value))]
    context.put(NAME + "/refusals", json.dumps({name: [refusal(call, "never", array) for call in calls] for name, array in REFUSED.items()}))
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


def check(read):
    arrays = {}
    exec(ARRAYS, arrays)
    for name, array in (arrays["FAITHFUL"] | arrays["VIEWS"]).items():
        assert [read(f"{way}/{name}") for way in ("raw", "codec", "state")] == [array.tobytes()] * 3, name
    assert numpy.array_equal(numpy.load(io.BytesIO(read("npy"))), arrays["table"].T[::2])
    assert json.loads(read("labels")) == ["healthy", "lame"]
    for name, vector in arrays["VECTORS"].items():
        assert json.loads(read(f"json/{name}")) == numpy.load(io.BytesIO(read(f"npy/{name}"))).tolist() == vector.tolist(), name
    assert numpy.array_equal(PIL.Image.open(io.BytesIO(read("sliver"))), arrays["VECTORS"]["sliver"])
    for kind, file in arrays["FILES"].items():
        assert read(f"flat/{kind}") == read(f"tall/{kind}") == file, kind
    assert [json.loads(read(name)) for name in ("day", "record")] == ["2020-01-01", [1, 2]]
    assert b"astype(float)" in read("long") and list(read("undrawn")) == [97]
    refusals = json.loads(read("refusals"))
    assert refusals.keys() == arrays["REFUSED"].keys()
    for name, messages in refusals.items():
        assert all(("array.filled" if name == "masked" else "array.tolist()") in str(each) for each in messages), (name, messages)


@pytest.mark.parametrize("isolation", [pytest.param("inprocess", marks=pytest.mark.deep), "process"])
def test_an_array_is_stored_in_c_order_or_refused(cluster, isolation):
    name = fresh_name()
    install_lambda(cluster, name, SOURCE, isolation=isolation, config={"name": name}, load_timeout_ms=60000, deadline_ms=30000)
    put(cluster.http(), f"{name}/in", b"")
    result(cluster, name, f"{name}/refusals")
    check(lambda key: cluster.http().get(f"{name}/{key}").body)


def test_a_local_run_does_the_same(cluster, tmp_path):
    (tmp_path / "arrays.py").write_text(SOURCE)
    put(cluster.http(), "local/in", b"")
    run = run_lambda(Client(cluster.url), tmp_path / "arrays.py", "local/in", config={"name": "local"})
    check(lambda key: run[f"local/{key}"].value)
