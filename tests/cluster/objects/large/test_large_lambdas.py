"""A large object is an event, a read or a resource to a lambda, and never an empty value."""

import functools
import zlib

import large_kit
import pytest
from designated_kit import Designated
from harness import Cluster
from lambda_upload import install_lambda
from reads_kit import act
from resources_kit import ISOLATIONS, PATIENCE_S, PRELUDE, Lambda, compile_probe, put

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
    read = len(context.get(NAME + "/model").value)
    answer(event, context, [{**describe(context, None), "read": read, "listed": [each.size for each in context.list(NAME + "/model")]}])
"""
EVENTS = """
import zlib
kept = []

def crc(found):
    return [found.size, zlib.crc32(found.value)]

def attempt(function):
    try:
        return function()
    except Exception as error:
        return f"{type(error).__name__}: {error}"

@on_prefix(NAME + "/in/")
def handle(event, context):
    other = attempt(lambda: [crc(context.get(NAME + "/other")) for _ in range(2)])
    context.put(NAME + "/head", event.value[:100_000])
    answer(event, context, {"event": crc(event), "own": crc(context.get(event.key)), "other": other, "type": event.content_type,
                            "kept": [zlib.crc32(each) for each in kept], "put": attempt(lambda: context.put(NAME + "/copy", event.value))})
    if event.size > 100_000:
        kept[:] = [event.value]
"""
FIRST, SECOND = 1, 2


def content(seed):
    return large_kit.content(seed, large_kit.SIZE + seed)


@functools.cache
def compiled(source):
    return compile_probe(source, __file__)


def crc(value):
    return [len(value), zlib.crc32(value)]


def parked(probe):
    probe.cluster.wait_for(lambda: probe.status()["parked_events"], PATIENCE_S, "the event is not parked")
    return str(probe.status()["parked_events"])


def check_events(probe):
    value, other = content(FIRST), content(SECOND)
    put(probe.client, f"{probe.name}/other", other)
    assert probe.client.put(f"{probe.name}/in/1", value, Content_Type="video/mp4").status < 300
    found = probe.result(1)
    assert (found["event"], found["own"], found["other"], found["type"]) == (crc(value), crc(value), [crc(other)] * 2, "video/mp4")
    assert found["put"].startswith("ValueError") and "64 MiB" in found["put"]
    assert large_kit.same(probe.client.get(f"{probe.name}/head").body, value[:100_000])
    put(probe.client, f"{probe.name}/in/2", "small")
    assert probe.result(2)["kept"] == [zlib.crc32(value)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.long_variants("process")
def test_a_large_model_is_mapped_and_swapped(cluster, isolation):
    probe = Lambda(cluster, isolation, SOURCE)
    for size in large_kit.SIZE, 270_000_000 if isolation == "process" else 170_000_000:  # more than the channel to a sandbox holds
        value = large_kit.content(size, size)
        put(probe.client, f"{probe.name}/model", value)
        found = probe.get()
        assert found == {"size": size, "crc": zlib.crc32(value), "mapped": True, "read": size, "listed": [size]}
    probe.remove()


def test_a_model_that_shares_chunks_is_mapped(cluster):
    probe, value = Lambda(cluster, "process", SOURCE), content(FIRST)
    put(probe.client, f"{probe.name}/original", value)
    assert probe.client.call("PUT", f"/v1/objects/{probe.name}/model?copy={probe.name}/original").status == 201
    assert probe.client.call("PATCH", f"/v1/objects/{probe.name}/model", b"more", Content_Type="application/vnd.sluice.append").status == 200
    size = len(value) + 4
    assert probe.get() == {"size": size, "crc": zlib.crc32(value + b"more"), "mapped": True, "read": size, "listed": [size]}
    probe.remove()


@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.long_variants("inprocess")
def test_python_gets_large_events_and_reads(cluster, isolation):
    probe = Lambda(cluster, isolation, EVENTS, **({"processes": 1} if isolation == "process" else {}))
    check_events(probe)
    probe.remove()


@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.parametrize("source", ["sums.c", "sums.cc"])
@pytest.mark.long_variants("sums.c-inprocess", "sums.cc-inprocess", "sums.cc-process")
def test_native_code_gets_large_events_and_reads(cluster, isolation, source):
    probe = Lambda(cluster, isolation, compiled(source))
    value, other = content(FIRST), content(SECOND)
    put(probe.client, f"{probe.name}/other", other)
    put(probe.client, f"{probe.name}/in/1", value)
    found = probe.result(1)
    assert found[:2] == [[len(each), sum(each[::4099])] for each in (value, other)]
    if source == "sums.c":
        put(probe.client, f"{probe.name}/in/copy", value)
        assert "an effect has at most 64 MiB" in parked(probe)
    else:
        assert "over 64 MiB" in found[2]
    probe.remove()


def test_memory_mib_limits_a_run_and_a_replay_gets_the_value(cluster):
    probe, value = Lambda(cluster, "process", EVENTS, memory_mib=64), content(FIRST)
    put(probe.client, f"{probe.name}/other", content(SECOND))
    put(probe.client, f"{probe.name}/in/1", value)
    assert "64 MiB in total (memory_mib)" in parked(probe)
    install_lambda(cluster, probe.name, PRELUDE + EVENTS, config={"name": probe.name}, memory_mib=100, load_timeout_ms=60_000, deadline_ms=60_000)
    act(cluster, probe.name, "replay")
    cluster.wait_for(lambda: probe.client.get(f"{probe.name}/out/1").status == 200, PATIENCE_S, "the event is not replayed")
    found = probe.result(1)
    assert found["event"] == found["own"] == crc(value)
    assert found["other"].startswith("MemoryError") and "memory_mib" in found["other"]
    probe.remove()


@pytest.mark.parametrize("options", [{"batch": 8}, {"order": "latest"}], ids=["batch", "latest"])
def test_a_large_event_among_small_ones(cluster, options):
    source = """
import zlib

@on_prefix(NAME + "/in/", batch=True)
def handle(events, context):
    for event in events:
        with context.for_event(event):
            answer(event, context, [event.size, zlib.crc32(event.value)])
"""
    probe, values = Lambda(cluster, "process", source, **options), [b"a", content(FIRST), b"b", b"c"]
    act(cluster, probe.name, "disable")
    for number, value in enumerate(values):
        put(probe.client, f"{probe.name}/in/{number}", value)
    act(cluster, probe.name, "enable")
    assert [probe.result(number) for number in range(len(values))] == [crc(value) for value in values]
    probe.remove()


def test_a_fan_in_gets_a_large_input_and_a_window_closes(cluster):
    source = """
import zlib
from sluice_lambda import on_all, on_window

@on_prefix(NAME + "/a/")
def branch(event, context):
    context.put(NAME + "/b/x", "small")

@on_all([NAME + "/a/", NAME + "/b/"], timeout=600)
def join(inputs, context):
    context.put(NAME + "/out/1", json.dumps([[each.size, zlib.crc32(each.value)] for each in inputs]))

@on_window(NAME + "/a/", size=0.1)
def close(window, context):
    try:
        found = str(len(list(window.versions())))
    except ValueError as error:
        found = str(error)
    context.put(NAME + "/out/2", json.dumps(found))
"""
    probe, value = Lambda(cluster, "process", source), content(FIRST)
    assert probe.client.call("PUT", f"/v1/pools/{probe.name}/a", b'{"lateness": "100000000"}', Content_Type="application/json").status < 300
    put(probe.client, f"{probe.name}/a/x", value)
    assert probe.result(1) == [crc(value), crc(b"small")]
    assert "64 MiB" in probe.result(2)
    probe.remove()


def test_the_origins_cut_hides_a_later_large_version(cluster):
    reader = Lambda(cluster, "process", """
@on_prefix(NAME + "/in/")
def handle(event, context):
    answer(event, context, bytes(context.get(NAME + "/setting").value).decode())
""", cut="origin")
    first = Lambda(cluster, "process", f"""
@on_prefix(NAME + "/in/")
def handle(event, context):
    context.put("{reader.name}/in/1", "x")
""")
    act(cluster, first.name, "disable")
    put(first.client, f"{reader.name}/setting", "old")
    first.send()
    put(first.client, f"{reader.name}/setting", content(FIRST))
    act(cluster, first.name, "enable")
    assert reader.result(1) == "old"
    first.remove()
    reader.remove()


@pytest.mark.long
def test_a_compute_node_gets_large_models_events_and_reads():
    value = large_kit.content(3)
    with Designated("disk=ssd") as cluster:
        cluster.join(2, "gpu=none")
        probe = Lambda(cluster, "process", SOURCE, selector="gpu")
        put(probe.client, f"{probe.name}/model", value)
        assert probe.get()["crc"] == zlib.crc32(value)
        check_events(Lambda(cluster, "process", EVENTS, selector="gpu", processes=1))
