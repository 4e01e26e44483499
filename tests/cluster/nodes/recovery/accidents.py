"""A cluster to which an operator's accidents happen."""

import concurrent.futures
import contextlib
import pathlib
import shutil
import signal

from harness import BUILD, Cluster, Http, Process, free_ports

KEYS = 24
PATIENCE = 60


class Site(Cluster):
    def __init__(self, nodes=3, options=()):
        super().__init__(nodes, "tcp")
        self.options = ["--segment-bytes", 1 << 20, *options]
        self.health = dict(zip(self.nodes, free_ports(nodes), strict=True))
        self.founders = list(self.nodes)
        for node in self.founders:
            self.configure(node)

    def data(self, node):
        return self.directory / f"node{node}"

    def configure(self, node, *more):
        """Gives the node's next start the present addresses of the initial members."""
        peers = [] if "--join" in more else [f"--peer={each}={self.addresses[each]}" for each in self.founders]
        self.health.setdefault(node, free_ports(1)[0])
        command = [BUILD / "sluiced", "--id", node, "--data", self.data(node), "--listen", self.addresses[node]]
        command += ["--health", f"127.0.0.1:{self.health[node]}", *peers, *self.options, *more]
        self.nodes[node] = Process(f"node{node}", command, self.directory / f"node{node}.log")
        return self.nodes[node]

    def move(self, node):
        self.addresses[node] = f"tcp:127.0.0.1:{free_ports(1)[0]}"

    def restart_gateway(self):
        self.gateway.kill()
        self.gateway.command[-1] = ",".join(self.addresses.values())
        self.gateway.start()

    def halt(self, *nodes, sign=signal.SIGKILL):
        for node in nodes:
            self.nodes[node].kill(sign)

    def resume(self, *nodes):
        for node in nodes:
            self.nodes[node].start()

    def wipe(self, *nodes):
        self.halt(*nodes)
        for node in nodes:
            shutil.rmtree(self.data(node))

    def snapshot(self, node):
        """A copy of the data directory as a snapshot of the running machine has it."""
        copy = self.directory / f"copy{node}"
        self.nodes[node].kill(signal.SIGSTOP)
        shutil.copytree(self.data(node), copy)
        self.nodes[node].kill(signal.SIGCONT)
        return copy

    def put_back(self, node, copy):
        self.wipe(node)
        copy.rename(self.data(node))

    def log(self, node):
        return pathlib.Path(self.nodes[node].log).read_text(errors="replace")

    def until(self, condition, what):
        self.wait_for(condition, PATIENCE, what)

    def until_logged(self, node, text):
        self.until(lambda: text in self.log(node), f"node {node} did not log '{text}'")

    def readiness(self, node):
        return Http(self.health[node], 5).call("GET", "/readyz")

    def until_ready(self, *nodes):
        for node in nodes or self.nodes:
            self.until(lambda node=node: self.readiness(node).status == 200, f"node {node} is not ready")

    def until_voting(self, nodes):
        """Every shard has exactly these voters."""

        def voting():
            state = self.status()
            return all(
                {each["node"] for each in shard["replicas"] if each["member"]} == set(nodes) and not shard["moving"]
                for shard in [*state["shards"], state["map_group"]]
            )

        self.until_ready(*nodes)
        self.until(voting, f"the voters are not {nodes}")

    def pool(self, name, policy):
        def made():
            answer = self.http().call("PUT", f"/v1/pools/{name}", policy, Content_Type="application/json")
            return answer.status in (200, 201)

        self.until(made, f"pool {name} was not made")

    def fill(self, value, prefix="k"):
        for i in range(KEYS):
            self.until(lambda i=i: self.http().put(f"{prefix}/{i}", value).status in (200, 201), "a put failed")

    def read(self, prefix="k", query=""):
        """The values of the keys, and the statuses of those reads that gave none."""

        def one(i):
            answer = self.http().get(f"{prefix}/{i}", query, Sluice_Timeout="2s")
            return answer.body if answer.status == 200 else answer.status

        with concurrent.futures.ThreadPoolExecutor(KEYS) as threads:
            return set(threads.map(one, range(KEYS)))

    def until_read(self, value, prefix="k", query=""):
        """Until all keys have the value. No read on the way may show another one."""

        def read():
            seen = self.read(prefix, query)
            assert seen <= {value, 503, 504}, seen
            return seen == {value}

        self.until(read, f"the keys do not all read {value}")

    def until_caught_up(self):
        def lags():
            replicas = [each for shard in self.status()["shards"] for each in shard["replicas"]]
            return {each["lag"] for each in replicas if self.nodes[each["node"]].running()}

        self.until(lambda: lags() == {0}, "a replica lags")

    def holds_alone(self, node, value):
        """The node has every key by itself. Stops the others."""
        self.until_ready(node)
        self.until_caught_up()
        self.halt(*(each for each in self.nodes if each != node))
        self.until_read(value, query="?consistency=stable")

    def wait_ready(self, seconds=PATIENCE):
        super().wait_ready(seconds)
        self.until_ready()


@contextlib.contextmanager
def running(*processes):
    try:
        yield [process.start() for process in processes]
    finally:
        for process in processes:
            process.kill(signal.SIGTERM)
