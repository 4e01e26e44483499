"""Data directories and backups that each released commit wrote open completely in this code."""

import signal

import pytest
from harness import BUILD, Empty, Process
from mixed import LEVEL, NODE_FORMAT, Mixed
from released_data import assert_greets, dump, ok, populate


@pytest.mark.parametrize("nodes, stop", [
    (1, signal.SIGKILL),
    pytest.param(1, signal.SIGTERM, marks=pytest.mark.deep),
    pytest.param(3, signal.SIGKILL, marks=pytest.mark.deep),
], ids=["one-killed", "one-stopped", "three-killed"])
def test_data_directories_open_with_all_their_state(release, nodes, stop):
    with Mixed(release.build, release.build, nodes=nodes) as cluster:
        cluster.wait_level(release.level)
        populate(cluster)
        cluster.cli("lambda", "put", release.build / "lambdas/hello.so", "--timeout=30", build=release.build)
        assert_greets(cluster, "before")
        hold = ok(cluster.http().call("PUT", "/v1/holds/audit", b"{}", Content_Type="application/json")).json
        expected = dump(cluster)
        cluster.gateway.command[0] = str(BUILD / "sluice-gateway")

        # The first start reads the released formats. The second one reads what the upgrade made of them.
        for start in ("first", "second"):
            for process in [cluster.gateway, *cluster.nodes.values()]:
                process.kill(stop)
            for node in cluster.nodes.values():
                node.command[0] = str(BUILD / "sluiced")
            cluster.start()
            cluster.wait_level(LEVEL)
            cluster.wait_for(lambda: all(cluster.format_of(node) == NODE_FORMAT for node in cluster.nodes), 30, "the new format is not written")
            http = cluster.http()
            assert dump(cluster) == expected
            assert hold.items() <= ok(http.call("GET", "/v1/holds/audit")).json.items()
            assert ok(http.put("keyed", b"once", Idempotency_Key="released")).headers["Idempotency-Replayed"] == "true"
            assert_greets(cluster, start)
        assert ok(http.get("greetings/before")).headers["Sluice-Version"] == "1", "the lambda handled an old event again"
        assert ok(http.put("notes", b"new")).json["version"] == 4


@pytest.mark.deep
@pytest.mark.parametrize("nodes", [1, 3])
def test_the_directory_of_sluice_up_opens(release, nodes):
    def up(build):
        cluster.gateway = Process("up", [build / "sluice", "up", "--nodes", nodes, "--data", cluster.directory / "data",
                                         "--http", f"127.0.0.1:{cluster.http_port}", "--grpc", f"127.0.0.1:{cluster.grpc_port}"], cluster.directory / "up.log")

    cluster = Mixed(nodes=0)
    up(release.build)
    with cluster:
        cluster.wait_level(release.level)
        populate(cluster)
        expected = dump(cluster)
        cluster.stop()
        up(BUILD)
        cluster.start()
        cluster.wait_level(LEVEL)
        assert dump(cluster) == expected


@pytest.mark.parametrize("released_cli", [False, pytest.param(True, marks=pytest.mark.deep)], ids=["new-cli", "released-cli"])
def test_a_backup_and_its_increment_are_restored(release, tmp_path, released_cli):
    with Mixed(release.build, release.build, nodes=1) as source:
        source.wait_level(release.level)
        populate(source)
        source.cli("backup", "--history", tmp_path, "--timeout=30", build=release.build)
        ok(source.http().put("notes", b"only in the increment"))
        ok(source.http().call("DELETE", "/v1/objects/again"))
        source.cli("backup", "--since", tmp_path, tmp_path, "--timeout=30", build=release.build)
        expected = dump(source)
    cli = release.build if released_cli else BUILD
    with Empty(nodes=1) as target:
        target.cli("backup", "--verify", tmp_path, "--timeout=30", build=cli)
        target.cli("restore", tmp_path, "--timeout=30", build=cli)
        assert dump(target) == expected


@pytest.mark.deep
def test_a_chain_of_backups_continues_across_the_upgrade(release, tmp_path):
    with Mixed(release.build, BUILD, nodes=1) as source:
        source.wait_level(release.level)
        populate(source)
        source.cli("backup", tmp_path, "--timeout=30")
        source.replace(1, BUILD / "sluiced", LEVEL)
        source.wait_level(LEVEL)
        ok(source.http().put("notes", b"after the upgrade"))
        source.cli("backup", "--since", tmp_path, tmp_path, "--timeout=30")
        expected = dump(source)
    with Empty(nodes=3) as target:
        target.cli("restore", tmp_path, "--timeout=30")
        assert dump(target) == expected
