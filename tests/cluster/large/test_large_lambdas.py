"""A large object is a resource to a lambda, and never an empty value."""

import zlib

import large_kit
import pytest
from harness import Cluster
from resources_kit import ISOLATIONS, Lambda, put

pytestmark = pytest.mark.deep

SOURCE = """
import ctypes, zlib

@resource(NAME + "/model")
def model(found):
    start = ctypes.c_void_p()
    ctypes.pythonapi.PyObject_AsReadBuffer(ctypes.py_object(found.value), ctypes.byref(start), ctypes.byref(ctypes.c_ssize_t()))
    with open("/proc/self/maps") as maps:
        mapped = [line for line in maps if int(line.split("-")[0], 16) == start.value]
    return {"size": found.size, "crc": zlib.crc32(found.value), "mapped": "memfd:" in "".join(mapped)}

@on_prefix(NAME + "/in/")
def handle(event, context):
    try:
        read = len(context.get(NAME + "/model").value)
    except Exception as error:
        read = f"{type(error).__name__}: {error}"
    answer(event, context, [{**describe(context, None), "read": read, "listed": [each.size for each in context.list(NAME + "/model")]}])
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_large_model_is_mapped_and_swapped(cluster, isolation):
    probe = Lambda(cluster, isolation, SOURCE)
    for size in 170_000_000, large_kit.SIZE:
        value = large_kit.content(size, size)
        put(probe.client, f"{probe.name}/model", value)
        found = probe.get()
        assert "64 MiB" in found.pop("read")
        assert found == {"size": size, "crc": zlib.crc32(value), "mapped": True, "listed": [size]}
    probe.remove()


def test_the_event_of_a_large_value_fails_with_its_size(cluster):
    probe = Lambda(cluster, "process")
    put(probe.client, f"{probe.name}/in/large", large_kit.content(3))
    cluster.wait_for(lambda: f"the value has {large_kit.SIZE} bytes" in str(probe.status()), 60, "the lambda reports no error")
