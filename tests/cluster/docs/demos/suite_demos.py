"""Both demos with the pretrained networks. `make test-demos` runs this file in the demos' virtual environment."""

import shutil

import cv2
import dairy.demo
import numpy
import onnxruntime
import people.demo
import pytest
import sluice.testing
import tutorial_kit
import video
from dairy import pasture
from kit import footage, models, recording, running
from people.fit.trajectory import Trajectory, fit
from PIL import Image

# For each frame, from left to right: the name and the reason to hold.
STRANGER = None, "not recognized"
DECISIONS = [
    [("Berta", None), STRANGER, STRANGER],
    [("Rosa", None), ("Alma", None)],
    [("Rosa", None), ("Dora", "fever")],
    [("Rosa", "on penicillin"), STRANGER],
    [("Dora", "fever"), ("Rosa", "on penicillin"), ("Alma", None)],
    [("Berta", None), STRANGER, STRANGER],
]


def exported(name):
    try:
        return models.onnx(name)
    except models.Unavailable as reason:
        pytest.skip(str(reason))


@pytest.fixture(scope="module")
def detr():
    return exported(dairy.demo.arguments([]).detector)


@pytest.fixture(scope="module")
def files(detr):
    """The detector and both embedders."""
    return [detr, *map(exported, dairy.demo.arguments([]).embedders)]


def demo(module, folder, *words):
    """Yields the store after the demo has run on it, which includes the demo's comparison with direct runs."""
    options = module.arguments(["--output", str(folder / "picture.png"), *map(str, words)])
    with sluice.testing.Store(nodes=options.nodes) as store:
        module.run(store, options)
        assert Image.open(folder / "picture.png").width > 640
        yield store


@pytest.fixture(scope="module")
def farm(files, tmp_path_factory):
    yield from demo(dairy.demo, tmp_path_factory.mktemp("dairy"))


@pytest.fixture(scope="module")
def square(detr, tmp_path_factory):
    yield from demo(people.demo, tmp_path_factory.mktemp("people"))


def decided(store):
    return sorted(store.history("dairy/decisions/gate"), key=lambda each: each.object_time_ns)


def animals(store):
    return [each.decode()["animals"] for each in decided(store)]


def test_every_animal_is_found_where_it_stands(farm):
    for scene, found in zip(pasture.SCENES, animals(farm), strict=True):
        assert {each["label"] for each in found} == {"cow"}
        feet = {each["name"] or "stranger": ((each["box"][0] + each["box"][2]) / 2, each["box"][3]) for each in found}
        for name, (x, y, _) in scene.cut_outs.items():
            assert feet[name] == pytest.approx((pasture.SIZE[0] - x if scene.mirrored else x, y), abs=12)


def test_names_and_decisions(farm):
    assert [[(each["name"], each["reason"]) for each in found] for found in animals(farm)] == DECISIONS


def test_a_record_counts_as_of_the_frame_although_it_changed_before_the_decision(farm):
    frame, decision = farm.get("dairy/frames/gate", version=3), decided(farm)[2]
    assert farm.get("dairy/health/Rosa", at=frame).decode()["treatment"] is None
    assert farm.get("dairy/health/Rosa", at=decision).decode()["treatment"] == "penicillin"
    assert decision.decode()["animals"][0]["action"] == "milk"


def test_the_swap_loses_no_frame_and_each_has_the_model_of_its_cut(farm):
    frames, decisions = [*farm.history("dairy/frames/gate")], decided(farm)
    assert [each.object_time_ns for each in decisions] == [each.time_ns for each in frames]
    assert [each.decode()["model"] for each in decisions] == [1, 1, 1, 2, 2, 2]
    assert [farm.head("models/embedder.onnx", at=each).version for each in frames] == [1, 1, 1, 2, 2, 2]
    assert farm.get_lambda("dairy.identify")["isolation"] == "process"


@pytest.mark.parametrize(("version", "embedder"), [(3, 1), (4, 2)])
def test_a_similarity_equals_that_of_onnxruntime_without_the_demos_code(farm, files, version, embedder):
    session = onnxruntime.InferenceSession(files[embedder])
    rosa = animals(farm)[version - 1][0]
    pictures = farm.get("dairy/frames/gate", version=version).decode().crop(rosa["box"]), farm.get("dairy/portraits/Rosa").decode()
    seen, portrait = (session.run(None, {"picture": numpy.asarray(each.resize((224, 224)))})[0] for each in pictures)
    assert rosa["similarity"] == pytest.approx(seen @ portrait, abs=1e-6)


def test_the_demos_check_notices_a_result_of_another_model(farm, files):
    detector = dairy.demo.Detector(files[0].read_bytes())
    with pytest.raises(running.Mismatch, match="the animals of frame 2"):
        dairy.demo.check(farm, [farm.head("dairy/frames/gate", version=2)], detector, [files[2]])


def test_a_users_video_without_portraits(files, tmp_path):
    writer = cv2.VideoWriter(str(tmp_path / "my herd.avi"), cv2.VideoWriter_fourcc(*"MJPG"), 2, pasture.SIZE)
    for scene in 1, 1, 2, 2:
        writer.write(numpy.asarray(pasture.frame(pasture.SCENES[scene]))[..., ::-1])
    writer.release()
    for store in demo(dairy.demo, tmp_path, "--footage", tmp_path / "my herd.avi"):
        assert [[(each["name"], each["reason"]) for each in found] for found in animals(store)] == [
            [("cow-1", None), ("cow-2", None)], [("cow-1", "on penicillin"), STRANGER]]


def test_a_folder_is_read_in_order_and_upright(tmp_path):
    rotated = Image.Exif()
    rotated[0x0112] = 6
    Image.new("L", (40, 20)).save(tmp_path / "b.JPG", exif=rotated)
    Image.new("RGBA", (3200, 1600)).save(tmp_path / "a.png")
    (tmp_path / "notes.txt").touch()
    assert [(seconds, each.mode, each.size) for seconds, each in footage.read(tmp_path, 2, 9)] == [(0, "RGB", (1600, 800)), (2, "RGB", (20, 40))]


def test_bad_footage_is_named(tmp_path):
    with pytest.raises(ValueError, match="has no pictures"):
        footage.read(tmp_path, 1, 9)
    with pytest.raises(FileNotFoundError, match="absent.avi"):
        footage.read(tmp_path / "absent.avi", 1, 9)
    shutil.copy(__file__, tmp_path / "text.jpg")
    with pytest.raises(ValueError, match="cannot read the picture .*text.jpg"):
        footage.read(tmp_path, 1, 9)
    with pytest.raises(ValueError, match="nor a video"):
        footage.read((tmp_path / "text.jpg").rename(tmp_path / "text.avi"), 1, 9)


def test_people_in_the_open_keep_one_track_that_fits_and_predicts(square):
    """Three people come from the right edge and walk up and to the left, with nothing in front of them."""
    paths = {each.key: square.tensor(each.key, clock="event") for each in square.list("people/positions/")}
    walkers = {key: path for key, path in paths.items() if path.iloc[0][0] > 700}
    assert len(walkers) == 3
    for key, path in walkers.items():
        times, positions = path.times, path.numpy()
        assert len(times) >= 9 and (numpy.diff(times) == numpy.timedelta64(400, "ms")).all()
        assert positions[-1][0] < positions[0][0] - 150 and positions[-1][1] < positions[0][1] - 80
        trajectory = square.get(key.replace("positions", "trajectories")).decode(Trajectory)
        assert trajectory.positions == len(times) and trajectory.error < 6
        predicted = fit(times[:-1], positions[:-1]).at(numpy.array([0.4]))[0]
        assert numpy.linalg.norm(predicted - positions[-1]) < 20


def test_every_frame_has_its_people_and_every_trajectory_fits(square):
    counts = [len(each.decode()) for each in square.history("people/seen/square")]
    assert len(counts) == 20 and counts[:3] == [3, 3, 3] and min(counts) >= 3
    assert square.query("people/trajectories/", Trajectory).max(lambda row: row.data.error) < 20


@pytest.fixture(scope="module")
def walkers(tmp_path_factory):
    return recording.encode(tmp_path_factory.mktemp("walkers") / "walkers.mp4", "-i", str(people.demo.VIDEO), "-t", "8")


def test_the_tutorial_finds_people(detr, walkers, tmp_path):
    found, alert = tutorial_kit.follow(tmp_path, walkers, detr.read_bytes())
    assert len(found) >= 3 and alert["cause"]["value"] == len(found)
    assert all(0 < right - left < bottom - top < 200 for left, top, right, bottom in (each["box"] for each in found))


def test_people_from_a_camera(detr, walkers, tmp_path):
    with video.Camera(walkers) as camera:
        for store in demo(people.demo, tmp_path, "--footage", camera.url, "--every", 4, "--frames", 2):
            assert len(store.get("people/seen/square").decode()) >= 3
