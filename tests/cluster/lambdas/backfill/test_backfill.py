"""--from: a lambda runs over history, each event at its own cut, and continues live."""

import time

import pytest
from delivery_kit import Feeder, kill_leader, names, objects, pool, put, status, upload, wait_idle, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S

SOURCE = """
import time, uuid
from sluice_lambda import on_prefix

@on_prefix("POOL/in/")
def run(event, context):
    time.sleep(PAUSE)
    setting = context.get("POOL-setting")
    context.put(f"EDITION/{event.key}/{event.version}/{setting and setting.version}/{uuid.uuid4()}", b"")
"""


def install(cluster, folder, name, edition, *options, pause=0):
    source = SOURCE.replace("POOL", name).replace("EDITION", edition).replace("PAUSE", str(pause))
    return upload(cluster, folder, f"{name}.py", source, *options)


def results(cluster, name, edition):
    return [tuple(each[:3]) for each in names(cluster, f"{edition}/{name}/in/")]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(sluiced_options=("--history-ms-min", 500)) as running:
        yield running


def test_history_runs_at_its_own_cuts_also_under_a_name_that_was_used(cluster, tmp_path):
    install(cluster, tmp_path, "used", "first")
    times = []
    for _ in range(3):
        put(cluster, "used-setting")
        times.append(put(cluster, "used/in/a")["time_ns"])
    history = [("a", str(number), str(number)) for number in (1, 2, 3)]
    wait_idle(cluster, "used", 3)
    assert "backfill" not in status(cluster, "used")

    done = install(cluster, tmp_path, "used", "second", "--from", times[1])
    assert "backfill finished, 0 events parked" in done.stdout
    assert results(cluster, "used", "second") == history[1:]

    cluster.cli("lambda", "rm", "used")
    install(cluster, tmp_path, "used", "third", "--from", "-1h")
    assert results(cluster, "used", "third") == history

    install(cluster, tmp_path, "used", "fourth")
    wait_status(cluster, "used", lambda now: now["state"] == "active" and now["backfill"]["finished"])
    put(cluster, "used/in/a")
    now = wait_idle(cluster, "used", 4)
    assert results(cluster, "used", "fourth") == [("a", "4", "3")]
    assert (now["backfill"]["gap"], now["last_error"]) == (None, None)
    assert now["backfill"]["done"] == now["backfill"]["total"] >= 3


@pytest.mark.deep
def test_history_that_retention_has_dropped_is_reported(cluster, tmp_path):
    pool(cluster, "short", retention={"count": 1})
    for _ in range(5):
        put(cluster, "short/in/a")
    cluster.wait_for(lambda: cluster.http().get("short/in/a", "?version=4").status == 410, PATIENCE_S, "retention drops nothing")
    done = install(cluster, tmp_path, "short", "left", "--from", "-1h")
    assert "incomplete in shard" in done.stderr and "/short: retention has dropped" in done.stderr
    assert "finished with gaps" in done.stdout
    assert results(cluster, "short", "left") == [("a", "5", "None")]
    assert "retention has dropped" in status(cluster, "short")["last_error"]
    assert "incomplete" not in install(cluster, tmp_path, "elsewhere", "none", "--from", "-1h").stderr


@pytest.mark.deep
@pytest.mark.parametrize("end", [(), ("--to", "now")], ids=["in-order", "background"])
def test_a_gap_is_still_reported_by_the_next_leader(cluster, tmp_path, end):
    name = f"kept{len(end)}"
    pool(cluster, name, retention={"count": 1})
    for _ in range(5):
        put(cluster, f"{name}/in/a")
    cluster.wait_for(lambda: cluster.http().get(f"{name}/in/a", "?version=4").status == 410, PATIENCE_S, "retention drops nothing")
    assert "finished with gaps" in install(cluster, tmp_path, name, "left", "--from", "-1h", *end).stdout
    time.sleep(2)  # lets the cursor commit; before that, the next leader finds the gap by itself
    kill_leader(cluster, f"{name}/in/a")
    assert "retention has dropped" in str(wait_status(cluster, name, lambda now: now["backfill"]["finished"])["backfill"]["gap"])


@pytest.mark.deep
def test_under_kills_a_backfill_meets_the_live_events_without_gap_or_overlap(tmp_path):
    keys = ["long/in/a", "long/in/b"]
    with Cluster() as cluster:
        pool(cluster, "long")
        for key in keys * 150:
            put(cluster, key)
        with Feeder(cluster, keys, 0.05):
            install(cluster, tmp_path, "long", "out", "--from", "-1h", "--no-wait", pause=0.02)
            progress = wait_status(cluster, "long", lambda now: now["backfill"]["done"] > 10)["backfill"]
            assert not progress["finished"] and progress["total"] >= 300
            for _ in range(2):
                kill_leader(cluster, keys[0])
            wait_status(cluster, "long", lambda now: now["backfill"]["finished"])
        events = sorted((each["key"][-1], str(version), "None") for each in objects(cluster, "long/in/") for version in range(1, each["version"] + 1))
        cluster.wait_for(lambda: len(results(cluster, "long", "out")) >= len(events), PATIENCE_S, "events are left")
        wait_idle(cluster, "long", 0)
        assert sorted(results(cluster, "long", "out")) == events
