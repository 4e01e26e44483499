"""A cluster whose storage nodes have labels, and that compute nodes join."""

import json
import signal
import sys

from harness import BUILD, Cluster, Process, free_ports
from lambda_kit import PATIENCE_S


class Designated(Cluster):
    """`storage` has the labels of each initial member. Lambdas see the variable NODE, which is their node's ID."""

    def __init__(self, *storage, fabric="shm", sluiced_options=()):
        super().__init__(nodes=len(storage), fabric=fabric, sluiced_options=(*sluiced_options, "--lambda-env", "NODE"))
        self.fabric = fabric
        for number, labels in enumerate(storage, 1):
            self.nodes[number].env = {"SLUICE_LABELS": labels, "NODE": str(number)}

    def __enter__(self):
        self.start()
        try:
            for number in self.nodes:
                self.wait_registered(number)
        except AssertionError:
            self.__exit__(*sys.exc_info())
            raise
        return self

    def node(self, number):
        return {each["id"]: each for each in self.status()["nodes"]}[number]

    def wait_registered(self, number):
        labels = dict(each.split("=") for each in self.nodes[number].env["SLUICE_LABELS"].split(",") if each)

        def registered():
            node = self.node(number)
            return node["reachable"] and node["membership"] == "up" and node["labels"] == labels and node["levels"][1] > 1

        self.wait_for(registered, PATIENCE_S, f"node {number} does not register with {labels}")

    def joiner(self, number, labels, *options, role="compute"):
        """A node that is not started yet."""
        address = f"{self.addresses[1]}-{number}" if self.fabric == "shm" else f"tcp:127.0.0.1:{free_ports(1)[0]}"
        command = [BUILD / "sluiced", "--id", number, "--data", self.directory / f"node{number}", "--listen", address, "--join", self.addresses[1],
                   "--allow-inprocess", "yes", "--lambda-env", "NODE", "--role", role, *options]
        self.nodes[number] = Process(f"node{number}", command, self.directory / f"node{number}.log", {"SLUICE_LABELS": labels, "NODE": str(number)})
        return self.nodes[number]

    def join(self, number, labels, *options, role="compute"):
        self.joiner(number, labels, *options, role=role).start()
        self.wait_registered(number)

    def relabel(self, number, labels):
        self.nodes[number].kill(signal.SIGTERM)
        self.nodes[number].env["SLUICE_LABELS"] = labels
        self.nodes[number].start()
        self.wait_registered(number)

    def put_pool(self, prefix, /, **policy):
        return self.http().call("PUT", f"/v1/pools/{prefix}", json.dumps(policy).encode(), Content_Type="application/json")

    def holders(self, pool=None):
        """The nodes with a replica of the pool, or of anything."""
        state = self.status()
        shards = [shard for shard in (*state["shards"], state["map_group"]) if pool is None or shard.get("pool") == pool]
        return {replica["node"] for shard in shards for replica in shard["replicas"]}
