"""A camera that a pool lists as a source reports only what it has stored."""

import pytest
from camera_kit import Bridge, history, time_of
from video import Camera
from waiting import wait_for


@pytest.mark.parametrize(("kind", "rate", "live"), [("h264-b", "25", True), ("h265", "key", False), ("h264", "key", True)])
@pytest.mark.long_variants("h265-key-False", "h264-key-True")
def test_no_frame_or_picture_comes_after_its_time_was_reported(store, key, footage, tmp_path, kind, rate, live):
    store.cli("pool", "put", key, "--shards", 2, "--lateness", "10m", "--sources", f"{key}/frames")
    path, reports = footage(kind, frames=1000, size=(96, 64)).path, {}

    def note_report() -> bool:
        (pool,) = store.http().call("GET", f"/v1/progress?prefix={key}/").json["pools"]
        if until_ns := int(pool["sources"][0].get("until_ns", 0)):
            reports.setdefault(until_ns, [len(history(store, f"{key}/{name}")) for name in ("frames", "pictures")])
            assert store.http().get(f"{key}/frames", f"?clock=object&at={until_ns}").headers["Sluice-Closed"] == "true"
        return len(reports) >= 12

    with Camera(path) as camera:
        source = [camera.url] if live else [path, "--realtime"]
        with Bridge(store.url, tmp_path, *source, f"{key}/frames", "--pictures", f"{key}/pictures", "--picture-rate", rate):
            wait_for(note_report, 60, interval=0.01)
    assert not [each for node in store.status()["nodes"] for each in node.get("late", ()) if each["key"].startswith(f"{key}/")]
    for index, name in enumerate(("frames", "pictures")):
        versions = history(store, f"{key}/{name}")
        assert all(time_of(each) > until_ns for until_ns, counts in reports.items() for each in versions[counts[index]:])
