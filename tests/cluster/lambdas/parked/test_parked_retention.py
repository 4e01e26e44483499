"""Retention keeps the versions of parked events, within the pool's limits for backlogs."""

import json

import pytest
from delivery_kit import pool, put, upload, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S

SOURCE = """
from sluice_lambda import config, on_prefix

FIXED = config().get("fixed")

@on_prefix("NAME/")
def run(event, context):
    if bytes(event.value) == b"bad" and not FIXED:
        raise RuntimeError("bad")
    context.put(f"out/NAME/{event.version}", event.value)
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500)) as running:
        pool(running, "witness", retention={"count": 1})
        yield running


def park_version_2(cluster, folder, name):
    pool(cluster, name, retention={"count": 1})
    upload(cluster, folder, f"{name}.py", SOURCE.replace("NAME", name), "--load-timeout-ms", "60000")
    for value in b"good", b"bad", b"good":
        put(cluster, f"{name}/a", value)
    wait_status(cluster, name, lambda now: now["parked"] == 1 and now["queued"] == 0)


def wait_removed(cluster, key, version):
    cluster.wait_for(lambda: cluster.http().get(key, f"?version={version}").status == 410, PATIENCE_S, f"{key} keeps its history")


def let_retention_pass(cluster):
    """Twice, because the lambda's backlog holds back all pools for a while."""
    for _ in range(2):
        version = put(cluster, "witness/a")["version"]
        put(cluster, "witness/a")
        wait_removed(cluster, "witness/a", version)


@pytest.mark.deep
def test_a_parked_event_keeps_its_version_through_a_restart_until_it_is_replayed(cluster, tmp_path):
    park_version_2(cluster, tmp_path, "kept")
    let_retention_pass(cluster)
    cluster.nodes[1].kill()
    cluster.nodes[1].start()
    cluster.wait_for(lambda: cluster.http().put("witness/a", b"").status == 200, PATIENCE_S, "the node does not return")
    let_retention_pass(cluster)
    cluster.cli("lambda", "set", "kept", "--config", '{"fixed": true}')
    cluster.cli("lambda", "replay", "kept")
    cluster.wait_for(lambda: cluster.http().get("out/kept/2").body == b"bad", PATIENCE_S, "the replay has no result")
    wait_removed(cluster, "kept/a", 2)


USES_MODEL = SOURCE.replace("    if bytes(", "    weights = model.get(context)\n    if bytes(").replace("event.value)\n", "weights)\n") + """
from sluice_lambda import resource
model = resource("models/m")(lambda load: bytes(load.value))
"""


@pytest.mark.deep
@pytest.mark.long_variants("3")
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_parked_event_keeps_the_model_of_its_cut_and_no_other_pools_history(tmp_path, nodes):
    with Cluster(nodes=nodes, sluiced_options=("--history-ms-min", 500 if nodes == 1 else 2000)) as cluster:
        for name in "witness", "models":
            pool(cluster, name, retention={"count": 1})
        pool(cluster, "frames")
        put(cluster, "models/m", b"old")
        upload(cluster, tmp_path, "frames.py", USES_MODEL.replace("NAME", "frames"), "--load-timeout-ms", "60000")
        put(cluster, "frames/a", b"bad")
        put(cluster, "models/m", b"new")
        wait_status(cluster, "frames", lambda now: now["parked_events"])
        let_retention_pass(cluster)
        leader = cluster.nodes[cluster.leader_of("frames/a")]
        leader.kill()
        leader.start()
        cluster.wait_for(lambda: cluster.http().put("witness/a", b"").status == 200, PATIENCE_S, "the node does not return")
        let_retention_pass(cluster)
        assert cluster.http().get("models/m", "?version=1").status == 200
        cluster.cli("lambda", "set", "frames", "--config", '{"fixed": true}')
        cluster.cli("lambda", "replay", "frames")
        cluster.wait_for(lambda: cluster.http().get("out/frames/1").body == b"old", PATIENCE_S, "the replay has no result")
        wait_removed(cluster, "models/m", 1)


@pytest.mark.long
@pytest.mark.parametrize("limit", ["age=1s", "bytes=10KB"])
def test_the_pools_limits_end_the_wait(cluster, tmp_path, limit):
    name = limit.partition("=")[0]
    park_version_2(cluster, tmp_path, name)
    let_retention_pass(cluster)
    for _ in range(3):
        put(cluster, f"{name}/a", bytes(20000))
    assert cluster.http().get(f"{name}/a", "?version=2").status == 200
    cluster.cli("pool", "set", "--yes", name, f"--backlog-{limit}")
    cluster.wait_for(lambda: put(cluster, f"{name}/a") and cluster.http().get(f"{name}/a", "?version=2").status == 410, PATIENCE_S, "it waits")


def test_the_limits_are_set_one_by_one_and_checked(cluster):
    cluster.cli("pool", "put", "limits", "--shards", "1", "--backlog-age", "2h")
    cluster.cli("pool", "set", "limits", "--backlog-bytes", "2GB")
    assert cluster.http().call("GET", "/v1/pools/limits").json["backlog"] == {"age": str(7200 * 10**9), "bytes": str(2 * 10**9)}
    for wrong in {"age": 3600}, {"bytes": "much"}, {"count": 1}, "1h":
        response = cluster.http().call("PUT", "/v1/pools/limits", json.dumps({"backlog": wrong}), Content_Type="application/json")
        assert response.status == 400 and b"backlog" in response.body
    kept = json.loads(cluster.cli("pool", "put", "limits", "--backlog-age", "3h", "--json").stdout)["backlog"]
    assert kept == {"age": str(10800 * 10**9), "bytes": str(2 * 10**9)}
