"""Leadership returns to the node that the map prefers."""

import signal
import time

from harness import Cluster


def test_a_frozen_node_is_offered_leadership_only_when_it_runs_again():
    with Cluster(nodes=3, sluiced_options=("--log-level", "debug")) as cluster:
        def offers():
            return sum(cluster.nodes[other].log.read_text().count("node 2 may lead it again") for other in (1, 3))

        cluster.wait_for_preferred_leaders()
        cluster.nodes[2].kill(signal.SIGSTOP)  # its links stay up
        cluster.wait_for(lambda: all(each["leader"] in (1, 3) for each in cluster.status()["shards"]), 30, "node 2 still leads")
        before = offers()
        time.sleep(5)  # offers begin 3 s after a node has connected, and come once a second
        assert offers() == before
        cluster.nodes[2].kill(signal.SIGCONT)
        cluster.wait_for_preferred_leaders()
        assert offers() > before
