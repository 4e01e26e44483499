"""--order latest: a slow lambda handles each key's newest version and counts the rest."""

import collections
import json

import pytest
from delivery_kit import Feeder, kill_leader, names, objects, pool, put, upload, wait_idle, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S

GATED = """
import os, time
from sluice_lambda import config, on_prefix

gate = config()["gate"]

@on_prefix("cam/")
def run(event, context):
    while not os.path.exists(gate):
        time.sleep(0.01)
    context.put(f"seen/{event.key}/{event.version}/{len(event.value)}", b"")
"""
SLOW = """
import time, uuid
from sluice_lambda import on_prefix

@on_prefix("cam/", batch=True)
def run(events, context):
    time.sleep(0.02)
    run = uuid.uuid4()
    for part in range(20):
        for event in events:
            with context.for_event(event):
                context.put(f"seen/{event.key}/{event.version}/{run}/{part}", b"")
"""


def test_large_frames_are_skipped_beyond_the_size_of_the_queue(tmp_path):
    frame, gate = bytes(6 << 20), tmp_path / "gate"
    with Cluster(nodes=1, sluiced_options=("--lambda-deadline-ms", 60000)) as cluster:
        pool(cluster, "cam", kind="volatile")
        upload(cluster, tmp_path, "slow.py", GATED, "--isolation", "inprocess", "--order", "latest", "--config", json.dumps({"gate": str(gate)}))
        put(cluster, "cam/a", frame)
        wait_status(cluster, "slow", lambda now: now["runs"] == 1)
        for _ in range(7):
            put(cluster, "cam/a", frame)
        assert wait_status(cluster, "slow", lambda now: now["events"] == 8)["queued"] == 2
        gate.touch()
        now = wait_idle(cluster, "slow", 8)
        assert (now["runs"], now["superseded"], now["skipped"]) == (2, 6, 0)
        assert names(cluster, "seen/cam/a/") == [["1", str(len(frame))], ["8", str(len(frame))]]


@pytest.mark.deep
@pytest.mark.parametrize("options", [("--placement", "spread", "--deterministic"), ("--batch", 2, "--batch-ms", 50)], ids=["spread", "batches"])
@pytest.mark.long_variants("batches")
def test_under_kills_runs_are_whole_and_in_order_and_no_key_starves(tmp_path, options):
    keys = [f"cam/{name}" for name in "abcde"]
    with Cluster() as cluster:
        pool(cluster, "cam")
        upload(cluster, tmp_path, "slow.py", SLOW, "--order", "latest", *options)
        with Feeder(cluster, keys, 0.002):
            for _ in range(3):
                before = {tuple(name) for name in names(cluster, "seen/cam/")}
                cluster.wait_for(lambda old=before: len({name[0] for name in names(cluster, "seen/cam/") if tuple(name) not in old}) == len(keys),
                                 PATIENCE_S, "a key starves")
                kill_leader(cluster, "cam/a")
        newest = {each["key"]: each["version"] for each in objects(cluster, "cam/")}
        cluster.wait_for(lambda: all(len(names(cluster, f"seen/{key}/{version}/")) == 20 for key, version in newest.items()),
                         PATIENCE_S, "the newest versions are not handled")
        runs = collections.defaultdict(list)
        for each in objects(cluster, "seen/cam/"):
            _, _, camera, version, run, _ = each["key"].split("/")
            runs[camera, int(version), run].append(int(each["time_ns"]))
        assert {len(times) for times in runs.values()} == {20}
        assert len({run[:2] for run in runs}) == len(runs) < sum(newest.values())
        ordered = sorted(runs)
        for earlier, later in zip(ordered, ordered[1:], strict=False):
            assert earlier[0] != later[0] or max(runs[earlier]) < min(runs[later]), (earlier, later)
