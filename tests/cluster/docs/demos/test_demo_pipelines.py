"""The demos' bundles and graphs with tiny models: a detector that always finds the same boxes, and an embedder of mean colour."""

import re
import subprocess
import time

import numpy
import pytest
import sluice.testing
import tutorial_kit
import video
from harness import BUILD, ROOT, Cluster
from onnx_kit import message
from PIL import Image

pytestmark = pytest.mark.deep
EXAMPLES = ROOT / "examples"
PATIENCE_S = 120
PERSON, COW = 1, 21
FLOAT, UINT8 = 1, 2


def node(operator, inputs, output, *attributes):
    return 1, message(*((1, name) for name in inputs), (2, output), (4, operator), *((5, each) for each in attributes))


def constant(name, values):
    array = numpy.asarray(values, "<f4")
    return 5, message(*((1, size) for size in array.shape), (2, FLOAT), (8, name), (9, array.tobytes()))


def model(outputs, *parts):
    """The field numbers are those of onnx.proto."""
    def port(field, name, element):
        return field, message((1, name), (2, message((1, message((1, element))))))

    graph = message(*parts, (2, "tiny"), port(11, "picture", UINT8), *(port(12, name, FLOAT) for name in outputs))
    return message((1, 8), (7, graph), (8, message((2, 17))))


def detector(label, *centres_x):
    boxes = [[each, 0.5, 0.25, 0.5] for each in centres_x]
    return model(["probabilities", "boxes"], constant("p", numpy.eye(92)[[label] * len(boxes)]), constant("b", boxes),
                 node("Identity", ["p"], "probabilities"), node("Identity", ["b"], "boxes"))


def embedder(mixing):
    def integer(name, value):
        return message((1, name), (3, value), (20, 2))

    axes = message((1, "axes"), (8, 0), (8, 1), (20, 7))
    return model(["embedding"], constant("mixing", mixing), node("Cast", ["picture"], "a", integer("to", FLOAT)),
                 node("ReduceMean", ["a"], "b", axes, integer("keepdims", 0)), node("MatMul", ["b", "mixing"], "c"),
                 node("LpNormalization", ["c"], "embedding"))


def plain(colour):
    return Image.new("RGB", (64, 64), colour)


@pytest.fixture(scope="module", params=[1, pytest.param(3, marks=pytest.mark.long)])
def store(request):
    with sluice.testing.Store(nodes=request.param) as started:
        yield started


def deploy(store, graph, folder, **models):
    for name, content in models.items():
        (folder / name).write_bytes(content)
    store.cli("apply", EXAMPLES / graph / "site.yaml", *(f"--var={name}={folder / name}" for name in models))
    assert store.request("GET", "/v1/graphs/" + graph)["state"] == "active"
    store.control_lambda(f"{graph}.detect", "disable")


def versions(store, key, count):
    def found():
        return [*store.history(key)] if store.list(key) else []

    Cluster.wait_for(lambda: len(found()) >= count, PATIENCE_S, f"{key} has not got {count} versions")
    return found()


def test_each_frame_is_decided_with_the_model_portraits_and_records_of_its_time(store, tmp_path):
    store.put("dairy/portraits/Rosa", plain("red"))
    store.put("dairy/health/Rosa", {"celsius": 38.6})
    deploy(store, "dairy", tmp_path, detector=detector(COW, 0.5), embedder=embedder(numpy.eye(3)))

    frames = [store.put("dairy/frames/gate", plain(colour)) for colour in ("red", "blue")]
    store.put("dairy/frames/gate", b"not a picture", "image/jpeg")
    store.patch("dairy/health/Rosa", {"treatment": "penicillin"})
    store.put("dairy/portraits/Berta", plain("blue"))
    store.put("models/embedder.onnx", embedder(numpy.eye(3, 5)[::-1]))  # its vectors have another length
    frames += [store.put("dairy/frames/gate", plain(colour)) for colour in ("red", "blue")]
    store.put("dairy/portraits/Rosa", plain("green"))
    frames.append(store.put("dairy/frames/gate", plain("red")))
    herd = plain("blue")
    herd.paste("green", (0, 0, 20, 64))
    herd.paste("red", (20, 0, 42, 64))
    for found in detector(COW, 0.125, 0.5, 0.875), detector(PERSON, 0.5):
        store.put("models/detector.onnx", found)
        frames.append(store.put("dairy/frames/gate", herd))
    store.control_lambda("dairy.detect", "enable")

    decisions = sorted(versions(store, "dairy/decisions/gate", len(frames)), key=lambda each: each.object_time_ns)
    assert [each.object_time_ns for each in decisions] == [each.object_time_ns for each in frames]
    seen = [each.decode() for each in decisions]
    assert [(each["model"], animal["name"], animal["action"], animal["reason"]) for each in seen for animal in each["animals"]] == [
        (1, "Rosa", "milk", None), (1, None, "hold", "not recognized"), (2, "Rosa", "hold", "on penicillin"),
        (2, "Berta", "hold", "no health record"), (2, None, "hold", "not recognized"),
        (2, "Rosa", "hold", "on penicillin"), (2, None, "hold", "not recognized"), (2, "Berta", "hold", "no health record")]
    assert seen[-1] == {"model": None, "animals": []}
    assert seen[0]["animals"][0]["box"] == [24, 16, 40, 48]
    Cluster.wait_for(lambda: store.get_lambda("dairy.detect")["parked"] == 1, PATIENCE_S, "the bad frame is not parked")


def test_a_trajectory_has_the_positions_of_frames_that_were_in_the_pipeline_together(store, tmp_path):
    deploy(store, "people", tmp_path, detector=detector(PERSON, 0.5))
    for step in range(6):
        store.put("models/detector.onnx", detector(PERSON, 0.25 + step / 16))
        last = store.put("people/frames/square", plain("grey"), event_time=f"2026-05-01T12:00:0{step}Z")
    store.control_lambda("people.detect", "enable")

    result = versions(store, "people/trajectories/square/1", 6)[-1]
    trajectory = result.decode()
    assert (trajectory["positions"], trajectory["seconds"], result.event_time) == (6, 5, last.event_time)
    assert numpy.allclose(trajectory["coefficients"], [[36, 48], [4, 0], [0, 0], [0, 0]], atol=1e-6)


def test_the_tutorial_goes_from_a_camera_to_boxes_a_webhook_and_a_clip(tmp_path):
    video.encode(tmp_path / "camera.mp4", "h264-b", frames=100, size="128x96", rate=10, group=10)
    found, alert = tutorial_kit.follow(tmp_path, tmp_path / "camera.mp4", detector(PERSON, 0.5))
    assert found == [{"label": "person", "score": 1, "box": [48, 24, 80, 72]}]
    assert alert["text"] == f"people: the value of people/gate is 1, above 0 {alert['link']}"


@pytest.mark.long
def test_the_alerts_of_the_tutorial_survive_a_webhook_that_is_down_for_a_minute(tmp_path):
    def outage(store):
        time.sleep(60)
        assert [each["waiting_pages"] for each in store.list_rules()] == [1]

    video.encode(tmp_path / "camera.mp4", "h264-b", frames=1500, size="128x96", rate=10, group=10)
    tutorial_kit.follow(tmp_path, tmp_path / "camera.mp4", detector(PERSON, 0.5), outage)


def motion_demo(*options):
    done = subprocess.run([ROOT / "scripts/demo", "--build", BUILD.resolve(), "--quiet", *options], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return int(re.search(r"frames put: (\d+)", done.stdout)[1])


@pytest.mark.long
def test_the_motion_demo_takes_a_file_or_a_camera(tmp_path):
    video.encode(tmp_path / "gate.mp4", "h264", frames=100, size="320x240", rate=10, group=10)
    assert motion_demo("--video", tmp_path / "gate.mp4", "--fast", "--seconds", "2") == 20
    with video.Camera(tmp_path / "gate.mp4") as camera:
        assert motion_demo("--video", camera.url, "--seconds", "15") > 1
