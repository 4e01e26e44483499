"""The root pool's shard count, and the limit of nodes."""

import json
import subprocess

import pytest
from harness import BUILD, Cluster, Empty
from lambda_kit import PATIENCE_S
from sluice_cli import environment


def root_pool(cluster):
    return cluster.http().call("GET", "/v1/pools/%2F").json


def restart(node, shards):
    node.kill()
    node.env = {"SLUICE_ROOT_SHARDS": str(shards)}
    node.start()


def wait_logged(node, text):
    Cluster.wait_for(lambda: text in node.log.read_text(), PATIENCE_S, f"{node.name} does not log {text!r}")


@pytest.mark.parametrize(("option", "message"), [("--root-shards=0", "1 to 256"), ("--root-shards=257", "1 to 256"), ("--id=64", "at most 63 nodes")])
def test_a_refusal_names_the_limit(option, message):
    done = subprocess.run([BUILD / "sluiced", "--check-config", option], env=environment(), capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode != 0 and message in done.stderr


def test_initial_members_must_agree_and_the_count_is_fixed_afterward(tmp_path):
    cluster = Cluster(directory=tmp_path)
    first, second, third = cluster.nodes.values()
    try:
        third.start()
        restart(first, 12)
        wait_logged(first, "node 3 has --root-shards 8, and this node has 12")
        wait_logged(third, "node 1 has --root-shards 12, and this node has 8")
        restart(second, 12)
        restart(third, 12)
        cluster.gateway.start()
        cluster.wait_ready(PATIENCE_S)

        restart(second, 20)
        wait_logged(second, "--root-shards 20 is ignored: the cluster was founded with 12")
        assert root_pool(cluster)["shards"] == 12
    finally:
        cluster.stop()


@pytest.mark.deep
def test_a_backup_is_restored_into_another_count_with_history_and_policy(tmp_path):
    with Empty(nodes=1, sluiced_options=("--root-shards", 1)) as source, Empty(nodes=1, sluiced_options=("--root-shards", 20)) as target:
        policy = json.dumps({"retention": {"count": 5}})
        assert source.http().call("PUT", "/v1/pools/%2F", policy, Content_Type="application/json").status == 200
        for number in range(40):
            assert source.http().put(f"k{number // 2}", str(number), Sluice_Timeout="30s").status in (200, 201)
        source.cli("backup", "--history", tmp_path / "backup")
        target.cli("restore", tmp_path / "backup")
        assert [int(target.http().get(f"k{number // 2}", f"?version={number % 2 + 1}").body) for number in range(40)] == list(range(40))
        assert (root_pool(target)["shards"], root_pool(target)["retention"]) == (20, root_pool(source)["retention"])
