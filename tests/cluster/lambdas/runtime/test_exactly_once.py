"""The effects of exactly one run of each event are applied, whatever the lambda's runs have in common."""

import collections
import os
import signal
import time

import pytest
from designated_kit import Designated
from harness import Cluster
from lambda_kit import PATIENCE_S, value
from ledger import Events, install, keys, kill_in_turn, make_pool, settled, status

import sluice

KILLS = int(os.environ.get("SLUICE_KILL_SECONDS", "0")) // 2

RANDOM = """
import random, uuid
from sluice_lambda import on_prefix

@on_prefix("in/")
def scatter(event, context):
    run, count = uuid.uuid4().hex, random.randint(1, 4)
    for index in range(count):
        context.put(f"out/{bytes(event.value).decode()}/{run}/{index}-of-{count}", uuid.uuid4().bytes)
"""


def check_ledger(cluster, events):
    final = settled(cluster, "scatter")
    results = collections.defaultdict(list)
    for key in keys(cluster, "out/"):
        _, name, run, part = key.split("/")
        results[name].append((run, part))
    assert len(events.done) > 50
    assert set(results) == {name for _, name in events.done}
    for name, parts in results.items():
        count = len(parts)
        assert sorted(parts) == [(parts[0][0], f"{index}-of-{count}") for index in range(count)], name
    assert (final["parked"], final["refused"], final["stalled"]) == (0, 0, 0)
    print(f"{len(events.done)} events, {sum(map(len, results.values()))} effects")


@pytest.fixture
def scatter(tmp_path):
    (tmp_path / "scatter.py").write_text(RANDOM)
    return tmp_path / "scatter.py"


@pytest.mark.parametrize(
    "options",
    [
        pytest.param(("--isolation", "inprocess"), id="ledger"),
        pytest.param(("--isolation", "process"), id="process", marks=pytest.mark.long),
        pytest.param(("--placement", "spread"), id="spread", marks=pytest.mark.long),
    ],
)
@pytest.mark.deep
def test_random_keys_values_and_counts_while_nodes_are_killed(scatter, options):
    with Cluster() as cluster:
        install(cluster, scatter, *options)
        with Events(cluster, "in") as events:
            kill_in_turn(cluster, KILLS or 3)
        check_ledger(cluster, events)


SLOW = RANDOM + """
    import os, time
    time.sleep(0.03)
    context.put("order/" + event.key, f"{event.version} {os.environ['NODE']}")
"""


@pytest.mark.deep
def test_the_ledger_and_the_order_of_keys_hold_while_runs_move_between_nodes_that_are_killed(scatter):
    scatter.write_text(SLOW)
    with Designated("", "", "", sluiced_options=("--lambda-workers", 1)) as cluster:
        make_pool(cluster, "in", shards=1)
        install(cluster, scatter)

        def runs(key):
            return [tuple(map(int, each.value.split())) for each in sorted(client.history("order/" + key, values=True), key=lambda each: each.version)]

        client = sluice.Client(cluster.url)
        with Events(cluster, "in", pause=0.04) as events:
            cluster.wait_for(lambda: len({value(cluster, key).split()[1] for key in keys(cluster, "order/")}) == 3, PATIENCE_S, "a node stays idle")
            kill_in_turn(cluster, KILLS or 3)
        check_ledger(cluster, events)
        for key, count in collections.Counter(key for key, _ in events.done).items():
            assert [version for version, _ in runs(key)] == list(range(1, count + 1)), key


@pytest.mark.deep
def test_a_leader_that_was_halted_commits_nothing_when_it_wakes(scatter):
    with Cluster() as cluster:
        install(cluster, scatter)
        with Events(cluster, "in") as events:
            for node in cluster.nodes.values():
                time.sleep(1)
                node.kill(signal.SIGSTOP)
                time.sleep(0.8)
                node.kill(signal.SIGCONT)
        check_ledger(cluster, events)


HAND_ON = """
import uuid
from sluice_lambda import on_key

@on_key("in/frame")
def hand_on(event, context):
    run = uuid.uuid4().hex
    context.put("first/" + run, "")
    context.put("single/frame", event.value)
    context.put("single/run", run)
"""


@pytest.mark.deep
def test_a_stall_is_reported_and_its_outbox_survives_the_loss_of_every_process(tmp_path):
    (tmp_path / "hand_on.py").write_text(HAND_ON)
    frame = os.urandom(300_000)
    with Cluster() as cluster:
        make_pool(cluster, "single", shards=1, replicas=1)
        install(cluster, tmp_path / "hand_on.py")
        cluster.nodes[cluster.leader_of("single/probe")].kill(signal.SIGKILL)
        cluster.wait_for(lambda: cluster.http().put("in/frame", frame, Idempotency_Key="once").status in (200, 201), PATIENCE_S, "no put")
        cluster.wait_for(lambda: status(cluster, "hand_on")["stalled"] == 1, PATIENCE_S, "no stall in the status")
        assert "single/frame cannot be written" in status(cluster, "hand_on")["last_error"]

        for node in cluster.nodes.values():
            node.kill(signal.SIGKILL)
        for node in cluster.nodes.values():
            node.start()
        run = value(cluster, "single/run").decode()
        assert keys(cluster, "first/") == [f"first/{run}"]
        handed = cluster.http().get("single/frame")
        assert (handed.body, handed.headers["Sluice-Version"]) == (frame, "1")
        assert settled(cluster, "hand_on")["stalled"] == 0
