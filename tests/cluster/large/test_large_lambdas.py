"""A large object is a resource to a lambda, and never an empty value."""

import zlib

import large_kit
import pytest
from designated_kit import Designated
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
    for size in large_kit.SIZE, 270_000_000 if isolation == "process" else 170_000_000:  # more than a sandboxed run may read
        value = large_kit.content(size, size)
        put(probe.client, f"{probe.name}/model", value)
        found = probe.get()
        assert "64 MiB" in found.pop("read")
        assert found == {"size": size, "crc": zlib.crc32(value), "mapped": True, "listed": [size]}
    probe.remove()


def test_a_compute_node_loads_a_large_model_and_fails_a_large_event():
    value = large_kit.content(3)
    with Designated("disk=ssd") as cluster:
        cluster.join(2, "gpu=none")
        probe = Lambda(cluster, "process", SOURCE, selector="gpu")
        put(probe.client, f"{probe.name}/model", value)
        assert probe.get()["crc"] == zlib.crc32(value)
        put(probe.client, f"{probe.name}/in/large", value)
        cluster.wait_for(lambda: probe.status()["parked"] == 1, 60, "the event is not parked")
        assert f"the value has {len(value)} bytes" in str(probe.status())
