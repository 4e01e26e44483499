"""Native libraries write to read-only buffers. A Python handler then changes only its own copy, and a put stores that."""

import json
import random
import zlib

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import fresh_name, put, result

ISOLATIONS = ["inprocess", "process"]
SIZES = [1, 5000, (64 << 10) - 1, 64 << 10, 921_601, 5 << 20]

PRELUDE = """
import concurrent.futures, ctypes, json, numpy, zlib
from sluice_lambda import config, on_all, on_key, on_prefix, resource
NAME = config()["name"]

def draw(buffer):
    '''Inverts three bytes through their addresses, as OpenCV and torch do.'''
    array = numpy.frombuffer(buffer, numpy.uint8)
    for at in {0, len(array) // 2, len(array) - 1}:
        ctypes.memset(array.ctypes.data + at, int(array[at]) ^ 255, 1)
    return buffer

def report(context, name, *buffers):
    context.put(f"{NAME}/{name}", json.dumps([zlib.crc32(each) for each in buffers]))
"""


def frame(size, seed=0):
    return random.Random(size + seed).randbytes(size)


def drawn(data):
    changed = bytearray(data)
    for at in {0, len(data) // 2, len(data) - 1}:
        changed[at] ^= 255
    return bytes(changed)


def sums(*values):
    return [zlib.crc32(each) for each in values]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


def start(cluster, source, isolation, **manifest):
    name = fresh_name()
    install_lambda(cluster, name, PRELUDE + source, isolation=isolation, config={"name": name}, load_timeout_ms=60000, **manifest)
    return name


def stored(cluster, key, version=1):
    response = cluster.http().get(key, f"?version={version}")
    assert response.status == 200, (key, response.body)
    return response.body


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_drawing_on_an_event_changes_only_what_is_put_afterward(isolation):
    with Cluster(nodes=1) as cluster:
        name = start(cluster, """
@on_prefix(NAME + "/in/")
def annotate(event, context):
    context.put(f"{NAME}/before/{event.size}", event.value)
    draw(event.value)
    context.put(f"{NAME}/after/{event.size}", event.value)
    context.put(f"{NAME}/part/{event.size}", event.value[:-1])

@on_prefix(NAME + "/in/")
def look(event, context):
    report(context, f"seen/{event.size}", event.value, context.get(event.key).value)
""", isolation)
        for size in SIZES:
            put(cluster.http(), f"{name}/in/{size}", frame(size))
        for size in SIZES:
            assert result(cluster, name, f"{name}/seen/{size}") == sums(frame(size), frame(size))
        for _ in "as it runs", "after a restart":
            for size in SIZES:
                found = [stored(cluster, f"{name}/{folder}/{size}") for folder in ("in", "before", "after", "part")]
                assert sums(*found) == sums(frame(size), frame(size), drawn(frame(size)), drawn(frame(size))[:-1])
            cluster.nodes[1].kill()
            cluster.nodes[1].start()
            cluster.wait_ready()


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_every_read_gives_a_copy_of_its_own(cluster, isolation):
    name = start(cluster, """
@resource()
def model(load):
    return draw(load.value)

@on_key(NAME + "/go")
def read(event, context):
    key = bytes(event.value).decode()
    time = context.get(key).time_ns
    reads = [lambda: context.get(key), lambda: context.get(key, version=1), lambda: context.get(key, at=time),
             lambda: context.get(key, event_time=time), lambda: context.history(key, values=True)[0],
             lambda: context.snapshot([key])[0], lambda: next(context.range(key)), lambda: context.nearest(key, time, 0)]
    held = [draw(each().value) for each in reads]
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        held.append(pool.submit(lambda found: draw(found.value), context.get(key)).result())
    held.append(model.get(context, key))
    report(context, f"seen/{event.version}", *held, *(each().value for each in reads))
""", isolation)
    for number, size in enumerate(SIZES[:-1], 1):
        put(cluster.http(), f"{name}/data/{size}", frame(size))
        put(cluster.http(), f"{name}/go", f"{name}/data/{size}".encode())
        assert result(cluster, name, f"{name}/seen/{number}") == sums(drawn(frame(size))) * 10 + sums(frame(size)) * 8
        assert stored(cluster, f"{name}/data/{size}") == frame(size)


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_state_and_cached_pictures_keep_their_bytes(cluster, isolation):
    name = start(cluster, """
@on_key(NAME + "/in")
def read(event, context):
    if event.version == 1:
        context.state.put("one", b"a")
        context.state.put("many", b"b" * 100_000)
    for name in "one", "many":
        draw(context.state.get(name))
    tensor = context.tensor(NAME + "/in", dtype="uint8")
    draw(tensor.iloc[0]), draw(tensor.map(draw).iloc[0]), draw(next(iter(tensor))), draw(tensor.numpy())
    report(context, f"seen/{event.version}", context.state.get("one"), context.state.get("many"), tensor.iloc[0], bytes([97]))
""", isolation, deadline_ms=30000)
    for number in 1, 2:
        put(cluster.http(), f"{name}/in", frame(100_000))
        assert result(cluster, name, f"{name}/seen/{number}") == sums(b"a", b"b" * 100_000, frame(100_000), b"a")


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_batches_and_fan_in_inputs_are_copies(cluster, isolation):
    batched = start(cluster, """
@on_prefix(NAME + "/in", batch=True)
def annotate(events, context):
    for event in events:
        with context.for_event(event):
            context.put(f"{NAME}/a/{event.version}", event.value)
            context.put(f"{NAME}/b/{event.version}", draw(event.value))
            report(context, f"seen/{event.version}")
""", isolation, batch=4, batch_ms=10000)
    for number in range(1, 5):
        put(cluster.http(), f"{batched}/in", frame(300_000, number))
    for number in range(1, 5):
        result(cluster, batched, f"{batched}/seen/{number}")
        original = frame(300_000, number)
        assert [stored(cluster, f"{batched}/in", number), stored(cluster, f"{batched}/a/{number}")] == [original] * 2
        assert stored(cluster, f"{batched}/b/{number}") == drawn(original)

    joined = start(cluster, """
@on_key(NAME + "/in")
def split(event, context):
    context.put(NAME + "/a/1", event.value)
    context.put(NAME + "/b/1", event.value)

@on_all([NAME + "/a/", NAME + "/b/"], timeout=60)
def join(inputs, context):
    report(context, "seen", draw(inputs[0].value), inputs[1].value)
""", isolation)
    put(cluster.http(), f"{joined}/in", frame(300_000))
    assert result(cluster, joined, f"{joined}/seen") == sums(drawn(frame(300_000)), frame(300_000))
    assert [stored(cluster, f"{joined}/{key}") for key in ("in", "a/1", "b/1")] == [frame(300_000)] * 3


BUFFERS = """
@on_prefix(NAME + "/in/")
def fill(event, context):
    output = context.buffer(event.size)
    output[:] = event.value
    for step in "first", "again":
        context.put(f"{NAME}/{step}/{event.size}", output)
    context.put(f"{NAME}/drawn/{event.size}", draw(output))
    output[:] = bytes(event.size)
    report(context, f"seen/{event.size}", output, draw(event.value))
"""


def check_buffers(cluster, name, sizes):
    for size in sizes:
        put(cluster.http(), f"{name}/in/{size}", frame(size))
        assert result(cluster, name, f"{name}/seen/{size}") == sums(bytes(size), drawn(frame(size)))
        found = [stored(cluster, f"{name}/{step}/{size}") for step in ("in", "first", "again", "drawn")]
        assert sums(*found) == sums(frame(size), frame(size), frame(size), drawn(frame(size)))


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_put_stores_a_buffer_as_it_is_at_that_moment(cluster, isolation):
    check_buffers(cluster, start(cluster, BUFFERS, isolation), SIZES)


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_the_same_holds_once_a_node_has_run_out_of_shared_values(isolation):
    cluster = Cluster(nodes=1)
    cluster.nodes[1].command[:0] = ["prlimit", "--nofile=256:256"]
    with cluster:
        name = start(cluster, BUFFERS, isolation)
        assert cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps({"kind": "volatile"}), Content_Type="application/json").status < 300
        check_buffers(cluster, name, range(600_000, 600_012))


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_drawing_does_not_reach_later_values_in_the_same_memory(cluster, isolation):
    name = start(cluster, """
@on_key(NAME + "/in/frame")
def look(event, context):
    seen = bytes(event.value)
    if seen[1] % 2:
        draw(event.value)
    report(context, f"seen/{seen[1]}", seen)
""", isolation)
    assert cluster.http().call("PUT", f"/v1/pools/{name}/in", json.dumps({"kind": "trigger"}), Content_Type="application/json").status < 300
    for number in range(20):
        sent = bytes([number]) * 400_000
        assert cluster.http().put(f"{name}/in/frame", sent).status < 300
        assert result(cluster, name, f"{name}/seen/{number}") == sums(sent)


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_value_over_64_mib_is_a_copy_too(cluster, isolation):
    name = start(cluster, """
@on_key(NAME + "/in")
def look(event, context):
    report(context, "seen", draw(event.value), context.get(event.key).value)
""", isolation, deadline_ms=60000)
    large = frame(1 << 20) * 65
    assert cluster.http(PATIENCE_S).put(f"{name}/in", large).status == 201
    assert result(cluster, name, f"{name}/seen") == sums(drawn(large), large)
