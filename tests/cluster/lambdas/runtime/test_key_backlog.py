"""One key's backlog delays no other key of its shard."""

import base64
import json

import pytest
import sluice
from delivery_kit import kill_leader, names, pool, put, status, upload, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S
from quota_kit import set_quota

# Keys named busy* fail, and so stand still, until an upload opens them. Each run is one version of out/KEY.
SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("NAME/")
def run(event, context):
    if "busy" in event.key and not OPEN:
        raise RuntimeError("closed")
    context.put("out/" + event.key, str(event.version))
    if event.key.endswith("large"):
        context.put("copies/" + event.key, bytes(1 << 20))
    for _ in range(1000 if "wordy" in event.key else 0):
        context.put("words/" + event.key, b"")
"""


def install(cluster, folder, name, *options, is_open):
    source = SOURCE.replace("NAME", name).replace("OPEN", str(is_open))
    upload(cluster, folder, f"{name}.py", source, "--retry-ms", "3600000", "--load-timeout-ms", "60000", *options)


def put_all(cluster, keys, size=1):
    data = base64.b64encode(bytes(size)).decode()
    body = "".join(json.dumps({"key": key, "data": data}) + "\n" for key in keys)
    assert cluster.http().call("POST", "/v1/bulk", body, Content_Type="application/x-ndjson").status == 200


def handled(cluster, key, last):
    """The versions of the key in the order of their runs, once `last` has run."""
    client = cluster.http()
    cluster.wait_for(lambda: client.get(f"out/{key}").body == str(last).encode(), 4 * PATIENCE_S, f"{key} is not handled")
    history = sluice.Client(cluster.url).history(f"out/{key}", values=True)
    return [int(each.value) for each in sorted(history, key=lambda each: each.version)]


def upto(last):
    return list(range(1, last + 1))


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as running:
        pool(running, "out")
        yield running


@pytest.mark.parametrize(("name", "count", "size"), [("many", 1100, 1), pytest.param("heavy", 40, 1 << 20, marks=pytest.mark.long)])
def test_other_keys_pass_a_backlog_which_retention_keeps(cluster, tmp_path, name, count, size):
    pool(cluster, name, retention={"count": 1})
    install(cluster, tmp_path, name, is_open=False)
    for _ in range(10):
        put_all(cluster, [f"{name}/busy"] * (count // 10) + [f"{name}/quiet"], size)
    assert handled(cluster, f"{name}/quiet", 10) == upto(10)
    wait_status(cluster, name, lambda now: now["queued"] == count and now["failures"] >= 4)
    install(cluster, tmp_path, name, is_open=True)
    assert handled(cluster, f"{name}/busy", count) == upto(count)
    assert wait_status(cluster, name, lambda now: now["queued"] == 0)["skipped"] == 0


@pytest.mark.parametrize(("keys", "count"), [(100, 20), pytest.param(2500, 3, marks=pytest.mark.long), pytest.param(1, 140_000, marks=pytest.mark.long)])
def test_neither_many_backlogs_nor_a_long_one_stop_another_key(cluster, tmp_path, keys, count):
    name = f"wide-{keys}"
    pool(cluster, name)
    install(cluster, tmp_path, name, is_open=False)
    put_all(cluster, [f"{name}/busy{number}" for number in range(keys)] * count)
    put_all(cluster, [f"{name}/quiet"] * 3)
    assert handled(cluster, f"{name}/quiet", 3) == upto(3)
    wait_status(cluster, name, lambda now: now["queued"] == keys * count)
    cluster.cli("lambda", "rm", name)


@pytest.mark.long
def test_a_backlog_has_only_the_versions_that_match_the_label(cluster, tmp_path):
    pool(cluster, "sparse")
    install(cluster, tmp_path, "sparse", "--label", "odd=1", is_open=False)
    client = sluice.Client(cluster.url)
    for version in upto(1201):
        client.put("sparse/busy", b"x", labels={"odd": str(version % 2)})
    wait_status(cluster, "sparse", lambda now: now["queued"] == 601 > now["events"])
    install(cluster, tmp_path, "sparse", "--label", "odd=1", is_open=True)
    assert handled(cluster, "sparse/busy", 1201) == upto(1201)[::2]


@pytest.mark.long
def test_other_keys_lead_by_more_writes_than_a_ledger_holds(cluster, tmp_path):
    keys = [f"lead/wordy{number}" for number in range(15)]
    pool(cluster, "lead")
    pool(cluster, "words", kind="volatile")
    install(cluster, tmp_path, "lead", is_open=False)
    for version in upto(9):
        put_all(cluster, ["lead/busy", *keys])
        for key in keys:
            handled(cluster, key, version)
    wait_status(cluster, "lead", lambda now: now["queued"] == 9)
    install(cluster, tmp_path, "lead", is_open=True)
    assert handled(cluster, "lead/busy", 9) == upto(9)
    assert {sluice.Client(cluster.url).get("words/" + key).version for key in keys} == {9000}


@pytest.mark.deep
def test_the_outboxes_of_other_keys_do_not_wait_for_the_cursor(cluster, tmp_path):
    pool(cluster, "boxes")
    install(cluster, tmp_path, "boxes", is_open=False)
    put_all(cluster, ["boxes/busy"] * 600 + ["boxes/large"] * 24)
    assert handled(cluster, "boxes/large", 24) == upto(24)


@pytest.mark.long
@pytest.mark.parametrize("option", [("--batch", "8"), ("--order", "shard"), ("--order", "latest")])
def test_the_order_can_change_during_a_backlog(cluster, tmp_path, option):
    name = f"to-{option[1]}"
    pool(cluster, name)
    install(cluster, tmp_path, name, is_open=False)
    put_all(cluster, [f"{name}/busy"] * 700 + [f"{name}/quiet"] * 3)
    assert handled(cluster, f"{name}/quiet", 3) == upto(3)
    install(cluster, tmp_path, name, *option, is_open=True)
    busy = handled(cluster, f"{name}/busy", 700)
    assert busy == (sorted(set(busy)) if option[1] == "latest" else upto(700))
    wait_status(cluster, name, lambda now: now["queued"] == 0)
    assert handled(cluster, f"{name}/quiet", 3) == upto(3)


@pytest.mark.long
def test_failovers_keep_each_event_once_and_in_order_and_do_not_run_the_other_keys_again(tmp_path):
    with Cluster() as cluster:
        crowd = [f"cams/also-busy{number}" for number in range(100)]
        pool(cluster, "cams")
        cluster.wait_for_preferred_leaders()
        install(cluster, tmp_path, "cams", is_open=False)
        for _ in range(10):
            put_all(cluster, ["cams/busy1", "cams/busy2"] * 70 + crowd + ["cams/quiet"] * 20)
        assert handled(cluster, "cams/quiet", 200) == upto(200)
        for version in range(201, 221):
            put(cluster, "cams/quiet")
            handled(cluster, "cams/quiet", version)
        before = status(cluster, "cams")
        kill_leader(cluster, "cams/quiet")
        put(cluster, "cams/quiet")
        assert handled(cluster, "cams/quiet", 221) == upto(221)
        after = status(cluster, "cams")
        assert after["runs"] - after["failures"] < 200 <= before["runs"] - before["failures"]
        install(cluster, tmp_path, "cams", is_open=True)
        cluster.wait_for(lambda: len(names(cluster, "out/cams/busy")) == 2, PATIENCE_S, "the backlogs do not start")
        for _ in range(2):
            put_all(cluster, ["cams/busy1", "cams/busy2", "cams/quiet"] * 100)
            kill_leader(cluster, "cams/quiet")
        for key, last in ("busy1", 900), ("busy2", 900), ("quiet", 421):
            assert handled(cluster, f"cams/{key}", last) == upto(last)
        assert all(handled(cluster, key, 10) == upto(10) for key in crowd)


@pytest.mark.long
def test_deferred_events_that_retention_removes_are_counted_exactly(cluster, tmp_path):
    pool(cluster, "short", retention={"count": 1})
    install(cluster, tmp_path, "short", is_open=False)
    for _ in range(8):
        put_all(cluster, ["short/busy"] * 100 + ["short/quiet"])
    assert handled(cluster, "short/quiet", 8) == upto(8)
    cluster.cli("pool", "set", "--yes", "short", "--backlog-age", "1s")
    wait_status(cluster, "short", lambda now: now["state"] == "behind" and cluster.http().get("short/busy", "?version=799").status == 410)
    install(cluster, tmp_path, "short", is_open=True)
    runs = handled(cluster, "short/busy", 800)
    assert runs == sorted(set(runs)) and len(runs) < 800
    wait_status(cluster, "short", lambda now: (now["state"], now["queued"], now["skipped"]) == ("active", 0, 800 - len(runs)))


@pytest.mark.long
def test_a_batch_that_waits_for_room_finishes_after_a_change_to_the_order_key(cluster, tmp_path):
    pool(cluster, "unbatched")
    install(cluster, tmp_path, "unbatched", "--batch", "8", "--batch-ms", "1000", is_open=True)
    pool(cluster, "out/unbatched")
    set_quota(cluster.http(), "out/unbatched", bytes=1)
    put_all(cluster, ["unbatched/a"] * 600)
    wait_status(cluster, "unbatched", lambda now: now["stalled"])
    install(cluster, tmp_path, "unbatched", "--reset", "all", is_open=True)
    put_all(cluster, ["unbatched/a"] * 50)
    wait_status(cluster, "unbatched", lambda now: now["events"] < 650 and now["queued"] > 616)
    set_quota(cluster.http(), "out/unbatched", bytes=1 << 30)
    wait_status(cluster, "unbatched", lambda now: now["queued"] < 600)
    assert handled(cluster, "unbatched/a", 650) == upto(650)
