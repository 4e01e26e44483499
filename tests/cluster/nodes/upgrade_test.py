"""Rolling upgrades, under load, from this release to one that is ahead in every level, protocol and format.

The later release (build/next/sluiced) is this code linked with the SLUICE_RELEASE_NEXT variant of protocol/release.c.
The tests in upgrade/ cover the upgrade from the released commit to this code.
"""

import contextlib
import json
import signal
import subprocess

import pytest
from harness import BUILD, Writers
from mixed import LEVEL, NODE_FORMAT, Mixed

OLD, NEXT = BUILD / "sluiced", BUILD / "next" / "sluiced"
OLD_LEVEL, NEXT_LEVEL = LEVEL, LEVEL + 1
OLD_FORMAT, NEXT_FORMAT = NODE_FORMAT, NODE_FORMAT + 1
OLD_PROTOCOL, NEXT_PROTOCOL = 5, 6


def rolled_out(cluster, writers, nodes):
    """The nodes are replaced in this order; the level and what rests on it rise with the last one, and not before."""
    for done, node in enumerate(nodes, 1):
        state = cluster.status()
        assert state["level"] == OLD_LEVEL, f"level {state['level']} with {done - 1} of {len(nodes)} nodes"
        assert all(cluster.format_of(each) == OLD_FORMAT for each in cluster.nodes), "a format rose before all nodes read it"
        before = writers.total
        cluster.replace(node, NEXT, NEXT_LEVEL)
        cluster.wait_for(lambda before=before: writers.total > before + 20, 20, f"no writes once node {node} was replaced")
    cluster.wait_for(lambda: cluster.status()["level"] == NEXT_LEVEL, 20, "the level does not rise")
    cluster.wait_for(lambda: set(cluster.protocols().values()) == {NEXT_PROTOCOL}, 20, "the nodes do not speak the later protocol")
    cluster.wait_for(lambda: all(cluster.format_of(node) == NEXT_FORMAT for node in cluster.nodes), 20, "the later format is not written")


@pytest.mark.long
def test_a_release_is_rolled_out_from_the_leader_of_the_map_on_and_no_request_fails():
    with Mixed() as cluster:
        cluster.wait_for(lambda: cluster.status()["level"] == OLD_LEVEL and cluster.whole(), 20, "the nodes do not agree on a level")
        with Writers(cluster) as writers:
            cluster.wait_for(lambda: writers.total > 100, 20, "no writes")
            nodes = cluster.order(map_leader_first=True)
            # Until all are of the next release, each can go back: nothing on its disk is of a later format.
            cluster.replace(nodes[0], NEXT, NEXT_LEVEL)
            assert set(cluster.protocols().values()) <= {0, OLD_PROTOCOL}, "a later protocol than both understand"
            cluster.replace(nodes[0], OLD, OLD_LEVEL)
            rolled_out(cluster, writers, nodes)
        writers.verify(cluster.http())
        print(f"      {writers.total} writes, all there; errors on the way: {writers.errors}")
        assert not writers.errors, writers.errors

        # The way back is closed, in words, and what is on disk is left as it is.
        node = nodes[1]
        cluster.nodes[node].kill(signal.SIGTERM)
        before = cluster.digest(node)
        cluster.refused(node, f"node.json has format {NEXT_FORMAT}, this program reads formats up to {OLD_FORMAT}; use the release that wrote it")
        assert cluster.digest(node) == before, "a release that does not read the data changed them"
        identity = cluster.data(node) / "node.json"
        text = identity.read_text()
        identity.write_text(json.dumps({name: value for name, value in json.loads(text).items() if name != "crc32c"} | {"format": OLD_FORMAT}))
        cluster.refused(node, "the local database has format 8, this release reads 7; use the release that wrote it")
        identity.write_text(text)
        cluster.replace(node, NEXT, NEXT_LEVEL)
        writers.verify(cluster.http())


def test_a_release_is_rolled_out_up_to_the_leader_of_the_map_and_an_older_node_is_refused_on_both_sides():
    with Mixed() as cluster:
        cluster.wait_for(lambda: cluster.status()["level"] == OLD_LEVEL and cluster.whole(), 20, "the nodes do not agree on a level")
        with Writers(cluster) as writers:
            cluster.wait_for(lambda: writers.total > 100, 20, "no writes")
            nodes = cluster.order(map_leader_first=False)
            # The first one is of the next release, and away when the level rises: its disk knows of no later one.
            away = nodes[0]
            cluster.replace(away, NEXT, NEXT_LEVEL)
            cluster.nodes[away].kill(signal.SIGTERM)
            for node in nodes[1:]:
                assert cluster.status()["level"] == OLD_LEVEL
                cluster.run(node, NEXT)
                others = {each for each in cluster.nodes if each != away}
                cluster.wait_for(lambda others=others: others <= {each["id"] for each in cluster.status()["nodes"] if each["reachable"]}, 20, "a node does not come back")
            cluster.wait_for(lambda: cluster.status()["level"] == NEXT_LEVEL, 20, "the level does not rise")
            assert cluster.format_of(away) == OLD_FORMAT
            cluster.nodes[away].command[0] = str(OLD)
            cluster.nodes[away].start()
            cluster.wait_for(lambda: not cluster.nodes[away].running(), 20, "the older release goes on")
            assert cluster.nodes[away].child.returncode == 1
            assert f"the cluster works at level {NEXT_LEVEL}, and this release supports levels 1 to {OLD_LEVEL}: start this node with the release that the others run" in cluster.log(away)
            said = f"node {away} supports levels 1 to {OLD_LEVEL}, but the cluster works at level {NEXT_LEVEL}"
            assert any(said in cluster.log(node) for node in nodes[1:]), "the others do not say whom they refused"
            cluster.nodes[away].command[0] = str(NEXT)
            cluster.nodes[away].start()
            cluster.wait_for(lambda: cluster.whole(away, NEXT_LEVEL), 30, "it does not come back with the next release")
        writers.verify(cluster.http())
        print(f"      {writers.total} writes, all there; errors on the way: {writers.errors}")

        joining = subprocess.run([OLD, "--id", "4", "--data", cluster.directory / "node4", "--listen", cluster.addresses[1] + "-4", "--join", cluster.addresses[1]],
                                 capture_output=True, timeout=60, check=False)
        assert joining.returncode == 1 and f"works at level {NEXT_LEVEL}, but node 4 supports 1 to {OLD_LEVEL}".encode() in joining.stderr, joining.stderr
        with contextlib.suppress(StopIteration):
            next(node for node in cluster.nodes if f"refused: this cluster works at level {NEXT_LEVEL}, but node 4" in cluster.log(node))
            return
        raise AssertionError("nobody in the cluster says that node 4 was refused")
