"""A rolling upgrade from the last release, under load."""

import os
import signal

import pytest
from harness import BUILD, Writers
from mixed import LEVEL, NODE_FORMAT, RELEASES, Mixed
from released_data import assert_greets, dump, populate
from storage_load import NODE_OPTIONS, StorageLoad

pytestmark = pytest.mark.parametrize("release", [*RELEASES][-1:], indirect=True)


@pytest.mark.parametrize("map_leader_first, fabric, released_gateway", [
    (True, "shm", True),
    (False, "tcp", False),
], ids=["nodes-first", "gateway-first"])
def test_no_request_fails_and_nodes_can_roll_back_until_the_level_rises(release, map_leader_first, fabric, released_gateway):
    with Mixed(release.build, release.build if released_gateway else BUILD, fabric=fabric) as cluster:
        cluster.wait_level(release.level)
        populate(cluster)
        cluster.cli("lambda", "put", release.build / "lambdas/hello.so", "--timeout=30", build=release.build)
        expected = dump(cluster)
        first, second, last = cluster.order(map_leader_first)
        upgrade, roll_back = (BUILD / "sluiced", LEVEL), (release.build / "sluiced", release.level)
        # The new code is the majority before the rollback, so the released code reads back what new leaders wrote.
        steps = [(first, upgrade), (second, upgrade), (second, roll_back), (first, roll_back), (first, upgrade), (second, upgrade), (last, upgrade)]
        with Writers(cluster, count=2) as writers:
            for number, (node, step) in enumerate(steps):
                assert cluster.status()["level"] == release.level
                assert {cluster.format_of(each) for each in cluster.nodes} == {release.node_format}
                assert dump(cluster) == expected
                cluster.replace(node, *step)
                wanted = writers.total + 20
                cluster.wait_for(lambda wanted=wanted: writers.total > wanted, 30, f"no writes after step {number}")
                assert_greets(cluster, f"step{number}")
            cluster.wait_level(LEVEL)
            cluster.wait_for(lambda: all(cluster.format_of(node) == NODE_FORMAT for node in cluster.nodes), 30, "the new format is not written")
        assert not writers.errors
        writers.verify(cluster.http())
        assert dump(cluster) == expected

        # Once the level has risen, the released node refuses the directory and leaves it unchanged.
        cluster.nodes[first].kill(signal.SIGTERM)
        before = cluster.digest(first)
        cluster.refused(first, f"node.json has format {NODE_FORMAT}, this program reads formats up to {release.node_format}", release.build / "sluiced")
        assert cluster.digest(first) == before
        cluster.replace(first, *upgrade)
        assert_greets(cluster, "upgraded")


def test_every_kind_of_write_survives_the_upgrade_and_restarts(release):
    with Mixed(release.build, release.build, fabric="tcp", sluiced_options=NODE_OPTIONS) as cluster:
        cluster.wait_level(release.level)
        load = StorageLoad(cluster, int(os.environ.get("SLUICE_SEED", "1")), slowdown=4)
        upgrade, roll_back = (BUILD / "sluiced", LEVEL), (release.build / "sluiced", release.level)
        for steps, level in (([(1, upgrade), (2, upgrade), (1, roll_back)], release.level), ([(1, upgrade), (3, upgrade)], LEVEL), ([(2, upgrade)], LEVEL)):
            with load.running() as progress:
                for node, step in steps:
                    progress()
                    cluster.replace(node, *step)
                cluster.wait_level(level)
                progress()
            load.verify(everything=False)
        assert all(failure.endswith(": busy") for failure in load.failures), load.failures  # 429 is backpressure

        with load.running() as progress:
            progress()
            for process in cluster.nodes.values():
                process.kill()
            for process in cluster.nodes.values():
                process.start()
            cluster.wait_level(LEVEL)
        load.verify_each_node()
