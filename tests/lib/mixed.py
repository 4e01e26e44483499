"""Clusters of released programs, and their upgrade."""

import hashlib
import json
import re
import signal
import subprocess

from harness import BUILD, Cluster

# The cluster level and the format of node.json of this code (protocol/release.c).
LEVEL, NODE_FORMAT = 8, 7
# The same for each released commit.
RELEASES = {"a977242": (3, 2), "67483e2b": (4, 3), "502ddcb5": (5, 4), "dc834382": (6, 5), "d1baca53": (7, 6)}


def upgrade(cluster, stop=signal.SIGTERM):
    """Stops all processes, and starts today's programs on their data. That works from every release."""
    for process in cluster.gateway, *cluster.nodes.values():
        process.kill(stop)
    cluster.use(BUILD).start(wait=False)
    cluster.wait_for(lambda: cluster.status()["level"] == LEVEL, 60, "the level does not rise")
    cluster.wait_ready(60)


def held(cluster):
    """Keeps a cluster of today's programs at the last release's level, where shards hide late readings, until `upgrade`."""
    for node in cluster.nodes.values():
        node.command[0] = str(BUILD / "held" / "sluiced")
    return cluster


class Mixed(Cluster):
    """Starts with the nodes of one build folder and the gateway of another. Only the last release works beside today's programs."""

    def __init__(self, nodes_from=BUILD, gateway_from=BUILD, nodes=3, fabric="shm", sluiced_options=("--segment-bytes", 1 << 20)):
        super().__init__(nodes=nodes, fabric=fabric, sluiced_options=sluiced_options)
        for node in self.nodes.values():
            node.command[0] = str(nodes_from / "sluiced")
        self.gateway.command[0] = str(gateway_from / "sluice-gateway")

    def data(self, node):
        return self.directory / f"node{node}"

    def log(self, node):
        return self.nodes[node].log.read_text(errors="replace")

    def run(self, node, program):
        """Stops the node cleanly and starts `program` on its data directory."""
        process = self.nodes[node]
        process.kill(signal.SIGTERM)
        process.command[0] = str(program)
        process.start()

    def replace(self, node, program, level):
        """Like run(), then waits until the cluster is healthy and knows that the node supports `level`."""
        self.run(node, program)
        self.wait_for(lambda: self.whole(node, level), 30, f"node {node} does not come back as {program}")

    def whole(self, node=None, highest=None):
        """Whether all nodes are reachable, all shards have leaders, no replica lags, and `node` supports level `highest`."""
        state = self.status()
        if highest is not None and {each["id"]: each["levels"][1] for each in state["nodes"]}[node] != highest:
            return False
        shards = [*state["shards"], state["map_group"]]
        return all(shard["leader"] for shard in shards) and all(each["reachable"] for each in state["nodes"]) and \
            all(replica["role"] != "unreachable" and replica.get("lag", 0) < 100 for shard in shards for replica in shard["replicas"])

    def wait_level(self, level):
        self.wait_for(lambda: self.status()["level"] == level and self.whole(), 30, f"the cluster is not healthy at level {level}")

    def protocols(self):
        return {(node["id"], peer["node"]): peer["protocol"] for node in self.status()["nodes"] for peer in node["peers"]}

    def format_of(self, node):
        return json.loads((self.data(node) / "node.json").read_text())["format"]

    def order(self, map_leader_first):
        leader = self.status()["map_group"]["leader"]
        others = [node for node in self.nodes if node != leader]
        return [leader, *others] if map_leader_first else [*others, leader]

    def digest(self, node):
        """Hashes of the node's files, except the lock and RocksDB's text log, which every start writes."""
        return {str(path.relative_to(self.data(node))): hashlib.sha256(path.read_bytes()).hexdigest()
                for path in self.data(node).rglob("*") if path.is_file() and not path.name.startswith(("LOG", "lock"))}

    def refused(self, node, message, program=BUILD / "sluiced"):
        """Asserts that `program` refuses the node's data directory with this message."""
        done = subprocess.run([program, *self.nodes[node].command[1:]], capture_output=True, text=True, timeout=60, check=False)
        assert done.returncode == 1 and re.search(message, done.stderr), f"exit status {done.returncode}: {done.stderr}"


class Released(Mixed):
    """The nodes, the gateway and the CLI are all of one release."""

    def __init__(self, build, nodes=1, **options):
        super().__init__(nodes=nodes, **options)
        self.use(build)
