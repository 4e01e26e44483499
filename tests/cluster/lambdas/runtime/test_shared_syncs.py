"""Runs share syncs, and what is idle causes none. These tests count syncs, not time."""

import time

import pytest
import sluice
from delivery_kit import pool, put, wait_idle
from lambda_upload import install_lambda
from syncs import Counted
from waiting import wait_for

EVENTS = 400
SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("{name}/")
def run(event, context):
    {body}
"""
PLAIN = "context.put('out/' + event.key, str(event.version))"
COUNTS = ("count = int(context.state.get(event.key, b'0')) + 1; context.state.put(event.key, str(count)); "
          "context.put('out/' + event.key, str(count))")


@pytest.fixture(scope="module")
def cluster():
    with Counted() as running:
        yield running


@pytest.mark.parametrize(("name", "keys", "body"), [("many", 20, PLAIN), ("one", 1, PLAIN), ("counts", 20, COUNTS), ("count", 1, COUNTS)],
                         ids=["keys", "one key", "keys with state", "one key with state"])
def test_runs_share_syncs_and_keep_their_order(cluster, name, keys, body):
    install_lambda(cluster, name, SOURCE.format(name=name, body=body))
    cluster.disk.set(50)
    before = cluster.syncs()
    cluster.bulk([f"{name}/{number % keys}" for number in range(EVENTS)])
    wait_idle(cluster, name, EVENTS)
    assert cluster.syncs() - before < EVENTS / 4
    cluster.disk.set(0)
    for number in range(keys):
        results = sorted(sluice.Client(cluster.url).history(f"out/{name}/{number}", values=True), key=lambda each: each.version)
        assert [int(each.value) for each in results] == list(range(1, EVENTS // keys + 1))


@pytest.mark.deep
def test_windows_that_are_due_share_syncs(cluster):
    client, count = sluice.Client(cluster.url), 100
    pool(cluster, "barn", lateness="1s")
    client.put_many([("barn/north", number, (1_700_000_000 + 60 * number) * 10**9) for number in range(count)], backfill=True)
    source = "from sluice_lambda import on_window\n@on_window('barn/', size=60)\ndef run(window, context):\n    context.put('minutes', sum(each.decode() for each in window.versions()))\n"
    (path := cluster.directory / "minutes.py").write_text(source)
    cluster.disk.set(50)
    before = cluster.syncs()
    cluster.cli("lambda", "put", path, "--from", "0", "--no-wait")
    wait_for(lambda: cluster.written("minutes") >= count, 60)
    assert cluster.syncs() - before < count
    cluster.disk.set(0)
    assert [each.decode() for each in client.history("minutes", clock="event", values=True)] == list(range(count))


@pytest.mark.parametrize("outputs", [1, 2])
def test_the_results_of_an_import_share_syncs(cluster, outputs):
    name, client = f"old{outputs}", sluice.Client(cluster.url)
    pool(cluster, f"{name}-out")
    install_lambda(cluster, name, SOURCE.format(name=name, body=f"[context.put(f'{name}-out/{{n}}', event.decode()) for n in range({outputs})]"))
    cluster.disk.set(50)
    before = cluster.syncs()
    client.put_many((f"{name}/a", n, 1_700_000_000 * 10**9 + n) for n in range(EVENTS))
    wait_idle(cluster, name, EVENTS)
    assert cluster.syncs() - before < EVENTS / 4
    cluster.disk.set(0)
    for number in range(outputs):
        results = sorted(client.history(f"{name}-out/{number}", values=True), key=lambda each: each.version)
        assert [each.decode() for each in results] == list(range(EVENTS))


def test_the_writes_of_a_run_to_one_shard_share_syncs(cluster):
    pool(cluster, "tiles")
    install_lambda(cluster, "tile", SOURCE.format(name="tile", body="[context.put(f'tiles/{n}', 'x') for n in range(100)]"))
    put(cluster, "tile/a")  # a feed's first commit in a shard waits for a fence, so the other writes overtake it and repeat
    wait_idle(cluster, "tile", 1)
    cluster.disk.set(50)
    before = cluster.syncs()
    put(cluster, "tile/a")
    wait_idle(cluster, "tile", 2)
    assert cluster.syncs() - before < 15
    cluster.disk.set(0)
    assert cluster.written("tiles/") == 200


def test_no_result_shows_before_it_is_durable_and_no_worker_waits_for_it(cluster):
    pool(cluster, "quick", kind="volatile")
    install_lambda(cluster, "quick", SOURCE.format(name="quick", body=PLAIN))
    put(cluster, "quick/a")
    wait_idle(cluster, "quick", 1)
    with cluster.disk.paused():
        for _ in range(10):
            put(cluster, "quick/a")
        wait_for(lambda: cluster.http().call("GET", "/v1/lambdas/quick").json["runs"] == 11)
        assert cluster.http().get("out/quick/a").body == b"1"
    wait_for(lambda: cluster.http().get("out/quick/a").body == b"11")


@pytest.mark.deep
def test_idle_lambdas_and_pools_cause_no_syncs():
    with Counted() as cluster:
        pool(cluster, "week", shards=8, retention={"age": "7d"})
        pool(cluster, "few", kind="volatile", retention={"count": 2})
        for name in "week", "few":
            install_lambda(cluster, name, SOURCE.format(name=name, body=PLAIN))
            for _ in range(3):
                put(cluster, f"{name}/a")
            wait_idle(cluster, name, 3)
        before = cluster.syncs()
        time.sleep(12)
        assert cluster.syncs() - before <= 6


def test_a_least_interval_bounds_the_group_commits():
    with Counted(options=("--commit-interval-ms", 100)) as cluster:
        began, before = time.monotonic(), cluster.syncs()
        for _ in range(10):
            put(cluster, "a")
        assert 10 <= cluster.syncs() - before <= (time.monotonic() - began) / 0.1 + 2
