"""Each test runs one handler in this process, on an empty store."""

from pathlib import Path

from simulate import frame

HERE = Path(__file__).parent
BOXES = [{"box": [6, 9, 9, 12], "label": "warm"}]


def test_a_new_process_continues_the_track(sluice_store):
    sluice_store.put("yard/cams/north", frame(x=4))
    sluice_store.put("yard/cams/north", frame(x=7))
    run = sluice_store.run_lambda(HERE / "track.py", "yard/cams/north")
    assert run["yard/tracks/north"].decode() == {"spot": [7, 10], "moved": 3, "detections": BOXES}


def test_a_bad_frame_does_not_fail_the_next(sluice_store):
    sluice_store.put("yard/cams/north", b"noise")
    sluice_store.put("yard/cams/north", frame(x=7))
    run = sluice_store.run_lambda(HERE / "track.py", "yard/cams/north")
    assert run["yard/tracks/north"].decode() == {"spot": [7, 10], "moved": 0, "detections": BOXES}


def test_opening_the_gate_later_does_not_prevent_the_alarm(sluice_store):
    sluice_store.put("yard/sensors/gate", "open", event_time="2026-05-01T06:00Z")
    sluice_store.put("yard/tracks/north", {"moved": 3}, event_time="2026-05-01T05:59Z")
    run = sluice_store.run_lambda(HERE / "guard.py", "yard/tracks/north")
    assert run["yard/verdicts/north"].decode() == {"gate": "unknown", "alarm": True}
