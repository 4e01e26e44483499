"""Events that wait while nodes are upgraded from the last release, rolled back, and reach the new level run once and in order."""

import pytest
import sluice
from harness import BUILD
from lambda_upload import install_lambda, lambda_status
from ledger import Events, make_pool, settled
from mixed import LEVEL, Mixed
from waiting import wait_for

TALLY = """
import time
from sluice_lambda import on_prefix

@on_prefix("in/")
def tally(event, context):
    time.sleep(0.1)
    count = int(context.state.get(event.key, b"0")) + 1
    context.state.put(event.key, str(count))
    context.put(f"side/{event.key}", str(event.version))
    context.put(f"out/{event.key}", str(count))
"""


@pytest.mark.deep
def test_waiting_events_run_once_and_in_order(released_7):
    with Mixed(released_7, released_7) as cluster:
        cluster.wait_level(7)
        make_pool(cluster, "in", shards=3)
        install_lambda(cluster, "tally", TALLY, deadline_ms=30000)
        client = sluice.Client(cluster.url)
        for number in range(240):
            assert cluster.http().put(f"in/backlog/{number % 3}", b"").status in (200, 201)
        with Events(cluster, "in", writers=2, pause=0.2):
            for node, build in (1, BUILD), (2, BUILD), (1, released_7), (3, BUILD), (1, BUILD):
                assert lambda_status(cluster, "tally")["queued"] > 0 or node != 2
                cluster.replace(node, build / "sluiced", LEVEL if build == BUILD else 7)
            cluster.wait_level(LEVEL)
        wait_for(lambda: lambda_status(cluster, "tally")["queued"] == 0, 90, interval=0.5)
        settled(cluster, "tally")
        for event in client.list("in/"):
            for prefix in "side", "out":
                results = sorted(client.history(f"{prefix}/{event.key}", values=True), key=lambda each: each.version)
                assert [int(each.value) for each in results] == list(range(1, event.version + 1)), event.key
