"""Data directories and backups that each released commit wrote open completely in this code."""

import shutil
import signal

import pytest
from harness import BUILD, Empty, Http, Process, free_ports
from mixed import LEVEL, NODE_FORMAT, Mixed, Released, upgrade
from released_data import dump, ok, populate
from released_site import ReleasedSite
from token_tools import secured


@pytest.mark.parametrize("nodes, stop", [(1, signal.SIGTERM), (1, signal.SIGKILL), pytest.param(3, signal.SIGKILL, marks=pytest.mark.long)],
                         ids=["stopped", "crashed", "three-crashed"])
def test_data_directories_open_with_all_their_state(release, nodes, stop):
    with Released(release.build, nodes) as cluster:
        site = ReleasedSite(cluster, release)
        # The first start reads the released formats. The second one reads what the upgrade made of them.
        for _ in range(2):
            upgrade(cluster, stop)
            cluster.wait_for(lambda: all(cluster.format_of(node) == NODE_FORMAT for node in cluster.nodes), 30, "the new format is not written")
            site.check(cluster)
        assert ok(cluster.http().put("notes", b"new")).json["version"] == 4


def test_emptied_replicas_are_rebuilt_from_the_logs_of_a_crashed_release(release):
    """The first is emptied before the upgrade. In the end, this code has rebuilt every replica, also those of the cluster map."""
    with Released(release.build, 3) as cluster:
        site = ReleasedSite(cluster, release)
        ports = dict(zip(cluster.nodes, free_ports(3), strict=True))
        for number, node in cluster.nodes.items():
            node.kill()
            node.command += ["--health", f"127.0.0.1:{ports[number]}"]
        shutil.rmtree(cluster.data(1))
        upgrade(cluster)
        for number, node in cluster.nodes.items():
            if number != 1:
                node.kill()
                shutil.rmtree(cluster.data(number))
                node.start()
            cluster.wait_for(lambda port=ports[number]: Http(port).call("GET", "/readyz").status == 200, 60, f"node {number} is not rebuilt")
        cluster.wait_level(LEVEL)
        site.check(cluster)
        cluster.cli("cluster", "scrub")


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.long)])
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


def test_a_chain_of_backups_is_restored_and_continues_across_the_upgrade(release, tmp_path):
    chain, tokens = tmp_path / "chain", ["--tokens"] * (release.level >= 5)
    chain.mkdir()
    with Released(release.build) as source:
        site = ReleasedSite(source, release)
        source.cli("backup", "--history", *tokens, chain, "--timeout=30")
        ok(source.http().put("notes", b"only in the increment"))
        ok(source.http().call("DELETE", "/v1/objects/again"))
        source.cli("backup", "--since", chain, *tokens, chain, "--timeout=30")
        site.objects = dump(source)
        with Empty(nodes=1) as target, secured(target) as gateway:
            target.cli("backup", "--verify", chain, "--timeout=30")
            gateway.root.cli("restore", chain, "--timeout=30")
            site.check_objects_and_pools(target)
            if release.level >= 4:  # earlier backups have no lambdas
                site.check_counter(target, keeps_waiting_events=release.level >= 6)
            if tokens:
                site.check_tokens(target)

        upgrade(source)
        ok(source.http().put("notes", b"after the upgrade"))
        source.cli("backup", "--since", chain, chain, "--timeout=30")
        site.objects = dump(source)
    with Empty(nodes=1) as target:
        target.cli("restore", chain, "--timeout=30")
        site.check_objects_and_pools(target)
