"""Lambdas with a selector while nodes are killed, and through a backup."""

import collections
import contextlib
import json
import time

import pytest
from designated_kit import Designated
from harness import Empty
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda
from ledger import Events, keys, settled
from reads_kit import put, status, whole

# No two runs of an event write the same key. Each counts the events of its key so far.
TALLY = """
import os, uuid
from sluice_lambda import on_prefix

@on_prefix("in/", batch=True)
def run(events, context):
    for event in events:
        with context.for_event(event):
            count = int(bytes(context.state.get(event.key) or b"0")) + 1
            context.state.put(event.key, str(count))
            context.put(f"out/{bytes(event.value).decode()}/{os.environ['NODE']}/{count}/{event.version}/{uuid.uuid4().hex}", b"")
"""


@pytest.mark.deep
@pytest.mark.parametrize(("fabric", "batch"), [("shm", 1), ("tcp", 8)])
@pytest.mark.long_variants("shm-1")
def test_each_event_has_one_result_in_order_while_leaders_and_compute_nodes_are_killed(fabric, batch):
    with Designated("", "", "", fabric=fabric) as cluster:
        cluster.join(4, "gpu=a100")
        cluster.join(5, "gpu=h100")
        install_lambda(cluster, "tally", TALLY, isolation="process", selector="gpu", batch=batch)
        with Events(cluster, "in", writers=2, pause=0.03) as events:
            for victims in [(4,), (1,), (5, 2), (4, 5), (3,)]:
                time.sleep(0.7)
                for number in victims:
                    cluster.nodes[number].kill()
                time.sleep(0.3)
                for number in victims:
                    cluster.nodes[number].start()
                cluster.wait_for(lambda: whole(cluster), PATIENCE_S, "a node stays away")
        cluster.wait_for(lambda: len(keys(cluster, "out/")) >= len(events.done), 2 * PATIENCE_S, "results are missing")
        final = settled(cluster, "tally")
        results = [key.split("/")[1:5] for key in keys(cluster, "out/")]
        assert collections.Counter(name for name, *_ in results) == collections.Counter(name for _, name in events.done)
        assert len(results) > 10
        assert {node for _, node, _, _ in results} <= {"4", "5"}
        assert all(count == version for _, _, count, version in results)
        assert (final["parked"], final["refused"]) == (0, 0)
        assert cluster.holders() == {1, 2, 3}


@contextlib.contextmanager
def empty_cluster(*labels):
    target = Empty(nodes=len(labels), sluiced_options=("--lambda-env", "NODE"))
    for number, its in enumerate(labels, 1):
        target.nodes[number].env = {"SLUICE_LABELS": its, "NODE": str(number)}
    with target:
        labelled = [bool(its) for its in labels]
        target.wait_for(lambda: [bool(node["labels"]) for node in target.status()["nodes"]] == labelled, PATIENCE_S, "the labels do not appear")
        yield target


def selectors(cluster):
    return [cluster.http().call("GET", f"/v1/{path}").json.get("selector") or None for path in ("pools/fast", "lambdas/tally", "lambdas/g.far")]


@pytest.mark.deep
def test_a_restore_keeps_selectors_or_drops_them_on_request(tmp_path, backup_kind):
    with Designated("disk=ssd,gpu=a100") as cluster:
        assert cluster.put_pool("fast", selector="disk=ssd", replicas=1, shards=1).status == 200
        put(cluster.http(), "fast/a", b"1")
        install_lambda(cluster, "tally", TALLY, isolation="process", selector="gpu")
        graph = {"vertices": [{"name": "far", "prefix": "in/", "lambda": "tally", "selector": "gpu=a100"}], "edges": []}
        assert cluster.http().call("PUT", "/v1/graphs/g", json.dumps(graph), Content_Type="application/json", Sluice_Timeout="30s").status == 200
        cluster.cli("backup", *backup_kind, tmp_path / "farm")
    with empty_cluster("disk=ssd,gpu=a100") as target:
        done = target.cli("restore", tmp_path / "farm", status=None)
        assert done.returncode == 0, done.stderr
        assert selectors(target) == ["disk=ssd", "gpu", "gpu=a100"]
    with empty_cluster("") as target:
        refused = target.cli("restore", tmp_path / "farm", status=None)
        assert "--no-selectors" in refused.stderr
        assert "nothing was restored" in refused.stderr
        done = target.cli("restore", "--no-selectors", tmp_path / "farm", status=None)
        assert done.returncode == 0, done.stderr
        assert selectors(target) == [None, None, None]
        assert value(target, "fast/a") == b"1"
        target.wait_for(lambda: status(target, "tally")["state"] == "active", PATIENCE_S, "the lambda is not active")


def chunk_holders(cluster):
    shards = [shard for shard in cluster.status()["shards"] if shard["pool"].startswith("_sluice/large-")]
    return {replica["node"] for shard in shards for replica in shard["replicas"]}


@pytest.mark.deep
def test_the_chunks_of_a_large_value_follow_the_selector_also_in_a_restore(tmp_path, backup_kind):
    large = bytes(65 << 20)
    with Designated("disk=hdd", "disk=ssd", "disk=hdd") as cluster:
        assert cluster.put_pool("fast", selector="disk=ssd", replicas=1, shards=1).status == 200
        put(cluster.http(), "fast/a", large)
        assert chunk_holders(cluster) == {2}
        cluster.cli("backup", *backup_kind, tmp_path / "farm")
    with empty_cluster("disk=ssd", "disk=hdd", "disk=hdd") as target:
        done = target.cli("restore", tmp_path / "farm", status=None)
        assert done.returncode == 0, done.stderr
        assert value(target, "fast/a") == large
        assert chunk_holders(target) == {1}


@pytest.mark.deep
def test_a_restore_gives_the_root_pool_its_selector(tmp_path, backup_kind):
    with Designated(*["disk=ssd"] * 3) as cluster:
        assert cluster.put_pool("%2F", selector="disk=ssd").status == 200
        cluster.cli("backup", *backup_kind, tmp_path / "farm")
    with empty_cluster(*["disk=ssd"] * 3) as target:
        target.cli("restore", tmp_path / "farm")
        assert target.http().call("GET", "/v1/pools/%2F").json["selector"] == "disk=ssd"
