"""The check of examples/yard, for any store."""

import json

from waiting import wait_for

MOVED = {"north": [0, 3, 3, 3, 3], "east": [0] * 4, "south": [0] * 4, "west": [0] * 4}


def check(client, run):
    """`run` runs a command in the example's folder, and returns its output."""
    assert run("sluice", "apply", "site.yaml").endswith("5 changed, 0 unchanged\n")
    called = run("python3", "simulate.py")
    wait_for(lambda: len([*client.history(prefix="yard/verdicts/")]) >= 17, 60, "a frame has no verdict")

    readings = [*client.history("yard/sensors/gate")]
    assert readings
    for camera, moved in MOVED.items():
        frames, tracks, verdicts = ([*client.history(f"yard/{kind}/{camera}", clock="event")] for kind in ("cams", "tracks", "verdicts"))
        assert [each.decode()["moved"] for each in tracks] == moved
        events = client.request("GET", f"/v1/detections/yard/tracks/{camera}")["events"]
        assert {each["label"] for each in events} == ({"warm"} if camera in ("north", "east") else set())
        for frame, pixels, verdict in zip(frames, moved, verdicts, strict=True):
            earlier = [each for each in readings if each.object_time_ns <= frame.object_time_ns]
            # A busy machine can delay a reading beyond the lateness, and the join may not have run again yet.
            punctual = max((n for n, each in enumerate(earlier, 1) if each.time_ns - each.object_time_ns <= 2 * 10**9), default=0)
            gates = ["unknown", *(each.decode() for each in earlier)][punctual:]
            assert verdict.decode() in [{"gate": gate, "alarm": pixels > 0 and gate != "open"} for gate in gates]
            assert verdict.object_time_ns == frame.object_time_ns

    last = client.get("yard/verdicts/north").decode()
    assert called == f"{last}\n"
    assert json.dumps(last, separators=(",", ":")) in run("sluice", "lambda", "run", "guard.py", "yard/tracks/north")
    assert run("sluice", "apply", "site.yaml") == "0 changed, 5 unchanged\n"
