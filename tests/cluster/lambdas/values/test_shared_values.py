"""Large values have one buffer per node, which lambdas map, hand on and fill in place."""

import json
import random
import subprocess

import pytest
from harness import BUILD, ROOT, Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import ISOLATIONS, fresh_name, put, result, status

SIZE = 700_001

# `file_of` names the memory file behind a buffer by its inode, and tells the mapping's permissions.
PRELUDE = """
import json, os, numpy
from sluice_lambda import config, on_key, on_prefix
NAME = config()["name"]

def mappings():
    for line in open("/proc/self/maps"):
        span, permissions, _, _, inode, *path = line.split()
        if path and path[0] == "/memfd:value":
            yield [int(end, 16) for end in span.split("-")], permissions, int(inode)

def address_of(buffer):
    return numpy.frombuffer(buffer, numpy.uint8).ctypes.data

def file_of(buffer):
    address = address_of(buffer)
    return next(([inode, permissions] for (low, high), permissions, inode in mappings() if low <= address < high), None)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


def start(cluster, source, isolation, **manifest):
    name = fresh_name()
    install_lambda(cluster, name, PRELUDE + source, isolation=isolation, config={"name": name}, **manifest)
    return name


def frame(seed, size=SIZE):
    return random.Random(seed).randbytes(size)


def value(cluster, key, version=1):
    client = cluster.http()
    cluster.wait_for(lambda: client.get(key, f"?version={version}").status == 200, PATIENCE_S, f"{key} is not written")
    return client.get(key, f"?version={version}").body


FORWARD = """
@on_prefix(NAME + "/frame/")
def forward(event, context):
    stage = int(event.key.rsplit("/", 1)[1])
    if stage < 3:
        # The second stage hands on what it reads, the others their event.
        context.put(f"{NAME}/frame/{stage + 1}", (context.get(f"{NAME}/frame/0") if stage == 1 else event).value)
    context.put(f"{NAME}/seen/{stage}", json.dumps(file_of(event.value)))
"""


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_a_frame_that_is_handed_on_stays_in_one_buffer(cluster, isolation):
    name = start(cluster, FORWARD, isolation)
    for size in SIZE, 256 << 10, 6_220_800:
        client = cluster.http()
        for stage in range(4):
            client.call("DELETE", f"/v1/objects/{name}/seen/{stage}")
        put(client, f"{name}/frame/0", frame(size, size))
        seen = [result(cluster, name, f"{name}/seen/{stage}") for stage in range(4)]
        assert seen[0] is not None and seen == [seen[0]] * 4
        assert seen[0][1] == "rw-p"
        assert client.get(f"{name}/frame/3").body == frame(size, size)


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_an_output_array_becomes_the_stored_value(cluster, isolation):
    name = start(cluster, """
@on_key(NAME + "/in")
def invert(event, context):
    output = context.array((1, event.size))
    numpy.invert(numpy.frombuffer(event.value, numpy.uint8), out=output[0])
    context.put(NAME + "/out", output)
    context.put(NAME + "/part", output[0, :-3])
    context.put(NAME + "/filled", json.dumps(file_of(output)))
    small = context.array(3, "<f4")
    small[:] = 1.5
    context.put(NAME + "/small", small)

@on_key(NAME + "/out")
def look(event, context):
    context.put(NAME + "/stored", json.dumps(file_of(event.value)))
""", isolation)
    put(cluster.http(), f"{name}/in", frame(1))
    inverted = bytes(byte ^ 255 for byte in frame(1))
    assert result(cluster, name, f"{name}/filled")[0] == result(cluster, name, f"{name}/stored")[0]
    assert value(cluster, f"{name}/out") == inverted
    assert value(cluster, f"{name}/part") == inverted[:-3]
    assert value(cluster, f"{name}/small") == b"\0\0\xc0\x3f" * 3


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_views_that_outlive_their_run_neither_change_nor_are_changed(cluster, isolation):
    name = start(cluster, """
inputs, outputs = [], []

@on_key(NAME + "/in")
def hoard(event, context):
    for earlier in outputs:
        earlier[:] = 0
    inputs.append(event.value)
    outputs.append(context.array(event.size))
    outputs[-1][:] = numpy.frombuffer(event.value, numpy.uint8)
    context.put(NAME + "/out", outputs[-1])
    context.put(NAME + "/first", inputs[0])
""", isolation)
    for number in range(1, 5):
        put(cluster.http(), f"{name}/in", frame(number))
    assert value(cluster, f"{name}/first", 4) == frame(1)
    assert [value(cluster, f"{name}/out", number) for number in range(1, 5)] == [frame(number) for number in range(1, 5)]


def test_a_sandbox_maps_only_the_values_of_its_run_and_cannot_write_them(cluster):
    name = start(cluster, """
import ctypes, fcntl
libc = ctypes.CDLL(None)

def refused(call):
    try:
        call()
    except OSError:
        return True
    return False

def page_frames(buffer):
    '''The physical addresses that its open descriptors reveal of the buffer's first page.'''
    assert buffer[0] >= 0
    found = []
    for fd in range(256):
        if not refused(lambda: os.pread(fd, 8, 0)) and os.fstat(fd).st_dev == os.stat("/proc/self").st_dev:
            found.append(int.from_bytes(os.pread(fd, 8, address_of(buffer) // os.sysconf("SC_PAGESIZE") * 8), "little") % 2**55)
    return found

@on_key(NAME + "/in")
def look(event, context):
    frames = page_frames(event.value)
    with open("/proc/self/maps") as file:
        direct = refused(lambda: fcntl.fcntl(file, fcntl.F_SETFL, os.O_DIRECT))
        nonblocking = refused(lambda: fcntl.fcntl(file, fcntl.F_SETFL, os.O_NONBLOCK))
    context.put(f"{NAME}/seen/{event.version}", json.dumps({
        "mapped": sorted(permissions for _, permissions, _ in mappings()),
        "files": len({inode for _, _, inode in mappings()}),
        "writable": any(libc.mprotect(ctypes.c_void_p(low), 4096, 3) == 0 for (low, _), permissions, _ in mappings() if permissions[3] == "s"),
        "frames": frames,
        "refused": [direct, refused(lambda: os.open("/usr", os.O_PATH)), nonblocking],
        "foreign": bool(context.array(event.size).any()),
    }))
""", "process")
    for number in range(1, 4):
        put(cluster.http(), f"{name}/other", frame(0))
        put(cluster.http(), f"{name}/in", frame(number))
        assert result(cluster, name, f"{name}/seen/{number}") == {
            "mapped": ["r--s", "rw-p"], "files": 1, "writable": False, "frames": [0], "refused": [True, True, False], "foreign": False}


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_bad_buffers_are_refused_with_their_cause(cluster, isolation):
    name = start(cluster, """
def error(call):
    try:
        call()
    except Exception as caught:
        return f"{type(caught).__name__}: {caught}"

@on_key(NAME + "/in")
def ask(event, context):
    context.put(NAME + "/errors", json.dumps([error(call) for call in (
        lambda: context.buffer(0), lambda: context.array((0, 3)), lambda: context.buffer(-1), lambda: context.buffer("1"),
        lambda: context.buffer((64 << 20) + 1), lambda: context.buffer(1 << 80), lambda: context.array((2, -1)), lambda: context.array(2, object))]))
""", isolation)
    put(cluster.http(), f"{name}/in", b"")
    errors = result(cluster, name, f"{name}/errors")
    assert [each and each.split(":")[0] for each in errors] == [None, None, "ValueError", "TypeError", "MemoryError", "MemoryError", "ValueError", "TypeError"]
    assert "64 MiB" in errors[4]


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_buffers_and_pins_in_cpp(isolation, tmp_path):
    file = tmp_path / "frames.so"
    subprocess.run(["c++", "-std=c++17", "-shared", "-fPIC", f"-I{ROOT}", "-o", file, ROOT / "tests/cluster/lambdas/values/frames.cc"], check=True)
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "frames", file.read_bytes(), "so", isolation=isolation)
        for size in 0, 5, SIZE:
            put(cluster.http(), f"cc/widen/{size}", frame(1, size))
            assert value(cluster, f"wide/cc/widen/{size}") == b"".join(bytes([byte, 0]) for byte in frame(1, size))
        for number in range(1, 4):
            put(cluster.http(), "cc/delay", frame(number))
        assert [value(cluster, "delayed", number) for number in (1, 2)] == [frame(1), frame(2)]


@pytest.mark.deep
@pytest.mark.parametrize(("fabric", "placement"), [("shm", "spread"), ("tcp", "leader")])
def test_frames_are_replicated_and_survive_a_restart(fabric, placement):
    with Cluster(fabric=fabric) as cluster:
        name = start(cluster, FORWARD.replace("stage == 1", "False"), "process", placement=placement)
        for number in range(1, 9):
            put(cluster.http(), f"{name}/frame/0", frame(number))
        assert value(cluster, f"{name}/frame/3", 8) == frame(8)
        assert not status(cluster, name).get("parked_events")
        for node in cluster.nodes.values():
            node.kill()
        for number in 2, 3:
            cluster.nodes[number].start()
        cluster.wait_ready()
        assert [value(cluster, f"{name}/frame/3", number) for number in range(1, 9)] == [frame(number) for number in range(1, 9)]


@pytest.mark.deep
def test_a_node_with_few_descriptors_falls_back_to_copies():
    cluster = Cluster(nodes=1)
    cluster.nodes[1].command[:0] = ["prlimit", "--nofile=256:256"]
    with cluster:
        name = start(cluster, FORWARD.replace("stage == 1", "False"), "process")
        assert cluster.http().call("PUT", f"/v1/pools/{name}", json.dumps({"kind": "volatile"}), Content_Type="application/json").status < 300
        for number in range(1, 25):
            put(cluster.http(), f"{name}/frame/0", frame(number, 300_000))
        assert [value(cluster, f"{name}/frame/3", number) for number in range(1, 25)] == [frame(number, 300_000) for number in range(1, 25)]
        assert value(cluster, f"{name}/seen/3", 24) == b"null"


def test_the_motion_example_compares_raw_frames(cluster):
    def picture(left):
        rows = [bytes(left) + b"\xff" * 64 + bytes(704 - left) if 100 <= y < 228 else bytes(768) for y in range(576)]
        return b"P5\n768 576\n255\n" + b"".join(rows)

    install_lambda(cluster, "motion", (BUILD / "lambdas/motion.so").read_bytes(), "so", isolation="process")
    damaged = [b"P5", b"P5 -1 -1 255\n", b"P5 1 1 65535\n12", picture(0)[:-1]]
    for body in *damaged, picture(96), picture(320):
        put(cluster.http(), "farm/gate/camera", body)
    assert result(cluster, "motion", "farm/gate/motion")["box"] == {"x": 96, "y": 100, "width": 288, "height": 128}
    assert int(status(cluster, "motion")["counters"]["damaged"]) == len(damaged)
