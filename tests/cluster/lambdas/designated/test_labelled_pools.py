"""Labels, compute nodes and the selectors of pools."""

import signal
import subprocess

import pytest
from designated_kit import Designated
from harness import BUILD, Writers
from lambda_kit import PATIENCE_S
from reads_kit import put


def check_config(*options):
    return subprocess.run([BUILD / "sluiced", "--check-config", *options], capture_output=True, text=True, timeout=30, check=False)


def test_malformed_labels_and_roles_are_refused(tmp_path):
    (tmp_path / "node.conf").write_text("label = gpu=a100\nlabel = site=barn, zone=1\nrole = compute\n")
    assert check_config("--config", tmp_path / "node.conf", "--label", "disk=ssd").returncode == 0
    for options, message in [
        (("--label", "gpu"), '"gpu" is not KEY=VALUE'),
        (("--config", tmp_path / "node.conf", "--label", "gpu=h100"), "gpu is given twice"),
        (("--role", "gpu"), "storage or compute"),
    ]:
        done = check_config(*options)
        assert done.returncode == 64
        assert message in done.stderr


def test_a_pool_lives_on_the_nodes_that_it_selects_and_a_compute_node_holds_nothing():
    with Designated("disk=ssd", "disk=ssd,site=barn", "disk=hdd") as cluster:
        cluster.join(4, "disk=ssd,gpu=a100")
        refused = cluster.cli("pool", "put", "fast", "--selector", "disk=ssd", status=None)
        assert "3 replicas, but 2 storage nodes match" in refused.stderr
        made = cluster.cli("pool", "put", "fast", "--selector", "disk=ssd", "--replicas", 2, "--shards", 2, status=None)
        assert "pool fast selects the nodes with disk=ssd" in made.stdout, made.stderr
        put(cluster.http(), "fast/a", b"1")
        assert cluster.holders("fast") == {1, 2}
        assert cluster.holders() == {1, 2, 3}
        rows = [line.split() for line in cluster.cli("cluster", status=None).stdout.splitlines()]
        assert rows[0][-2:] == ["ROLE", "LABELS"]
        assert rows[4][-2:] == ["compute", "disk=ssd,gpu=a100"]
        assert cluster.put_pool("fast", **cluster.http().call("GET", "/v1/pools/fast").json).status == 200


@pytest.mark.deep
def test_replicas_follow_the_labels_under_load_and_a_shortage_is_reported():
    with Designated("disk=ssd", "disk=ssd", "disk=hdd") as cluster:
        assert cluster.put_pool("w0", selector="disk=ssd", replicas=2, shards=2).status == 200
        with Writers(cluster, count=1) as writers:
            cluster.relabel(2, "disk=hdd")
            assert cluster.holders("w0") == {1, 2}
            assert "2 of its replicas are on other nodes" in cluster.cli("pool", "get", "w0", status=None).stdout
            assert "misplaced" in cluster.cli("cluster", status=None).stdout
            cluster.relabel(3, "disk=ssd")
            cluster.wait_for(lambda: cluster.holders("w0") == {1, 3}, PATIENCE_S, "the replicas do not move")
        assert writers.total > 0
        writers.verify(cluster.http())
        assert cluster.http().call("GET", "/v1/pools/w0").json["misplaced_replicas"] == 0


@pytest.mark.deep
def test_dead_compute_nodes_count_toward_no_majority():
    with Designated("", "", "") as cluster:
        for number in (4, 5, 6):
            cluster.join(number, "gpu=a100")
        for number in (3, 4, 5, 6):
            cluster.nodes[number].kill()
        cluster.relabel(2, "zone=b")
        assert put(cluster.http(), "a", b"1")["version"] == 1
        assert cluster.put_pool("more", replicas=3, shards=1).status == 200
        cluster.wait_for(lambda: all(cluster.node(n)["clock"]["state"] == "ok" and not cluster.node(n).get("not_ready") for n in (1, 2)),
                         PATIENCE_S, "the storage nodes wait for the compute nodes")
        assert cluster.cli("cluster", "remove", 4, status=None).stdout == "node 4 is gone\n"


@pytest.mark.deep
def test_a_node_cannot_change_its_role_or_found_a_cluster_as_a_compute_node(tmp_path):
    alone = subprocess.run([BUILD / "sluiced", "--id", "1", "--data", tmp_path / "n", "--listen", "tcp:127.0.0.1:0", "--role", "compute"],
                           capture_output=True, text=True, timeout=30, check=False)
    assert alone.returncode == 1
    assert "cannot be an initial member" in alone.stderr
    with Designated("", "", "") as cluster:
        cluster.join(4, "gpu=a100")
        for number, role, other in [(4, "compute", "storage"), (3, "storage", "compute")]:
            node = cluster.nodes[number]
            node.kill(signal.SIGTERM)
            node.env["SLUICE_ROLE"] = other
            assert node.start().child.wait(PATIENCE_S) == 1
            assert f"start it with --role {role}" in node.log.read_text()
            del node.env["SLUICE_ROLE"]
            node.start()
            cluster.wait_registered(number)
        assert cluster.holders() == {1, 2, 3}


@pytest.mark.deep
def test_a_forced_recovery_keeps_the_compute_nodes():
    with Designated("", "", "") as cluster:
        cluster.join(4, "gpu=a100")
        put(cluster.http(), "a", b"1")
        cluster.wait_for(lambda: all(each.get("lag") == 0 for shard in cluster.status()["shards"] for each in shard["replicas"]), PATIENCE_S, "replicas lag")
        cluster.nodes[1].kill()
        cluster.nodes[2].kill()
        cluster.wait_for(lambda: not cluster.status()["map_leader"], PATIENCE_S, "the map keeps its leader")
        done = cluster.cli("cluster", "recover", "--yes", status=None)
        assert done.returncode == 0, done.stderr
        cluster.wait_registered(4)
        cluster.wait_for(lambda: cluster.http().get("a").body == b"1", PATIENCE_S, "the object is not readable")
        assert cluster.holders() == {3}
