"""Real processes whose wall clocks are wrong or step. Only the processes of the test are affected."""

import json
import shutil
import signal
import time
import urllib.request

import pytest
from fake_clock import YEAR, FakeClock
from harness import Cluster
from lambda_upload import install_lambda, lambda_status
from mixed import upgrade

KEYS = [f"kept/{i}" for i in range(8)]


class Clocked(Cluster):
    """Each process has a clock of its own in `clocks`: nodes by number, and "gateway"."""

    def __init__(self, nodes, offsets=None):
        super().__init__(nodes=nodes, sluiced_options=("--history-ms-min", 1000))
        self.clocks = {}
        for name, process in {**self.nodes, "gateway": self.gateway}.items():
            self.clocks[name] = FakeClock(self.directory / f"clock-{name}", (offsets or {}).get(name, 0))
            process.env = self.clocks[name].env

    def served(self, method, path, body=None, **headers):
        """The first successful response: a busy machine may cause an election at any moment."""
        responses = []

        def attempt():
            responses.append(self.http().call(method, path, body, **headers))
            return responses[-1].status in (200, 201) or responses[-1].status not in (503, 504)
        self.wait_for(attempt, 20, f"{method} {path} is not served")
        assert responses[-1].status in (200, 201), responses[-1].body
        return responses[-1]

    def write_history(self):
        policy = json.dumps({"shards": 3, "retention": {"age": "30d"}})
        self.served("PUT", "/v1/pools/kept", policy, Content_Type="application/json")
        for value in (b"first", b"second"):
            for key in KEYS:
                self.served("PUT", f"/v1/objects/{key}", value)

    def check_history(self):
        time.sleep(1.5)  # the minimum history has passed, and leaders have looked at retention many times
        assert [self.served("GET", f"/v1/objects/{key}?version=1").body for key in KEYS] == [b"first"] * len(KEYS)

    def lead(self):
        """By how many seconds the timestamps of new writes are ahead of the real time, at most."""
        return max(int(self.served("PUT", f"/v1/objects/{key}", b"x").json["time_ns"]) for key in KEYS) / 1e9 - time.time()

    def clock_of(self, node):
        return next(each["clock"] for each in self.status()["nodes"] if each["id"] == node)

    def leaders(self):
        state = self.status()
        return {shard["leader"] for shard in [*state["shards"], state["map_group"]]}

    def check_reads_at_now(self):
        written = self.served("PUT", "/v1/objects/fresh", b"new")
        stamp = written.headers["Sluice-Time"]
        assert self.served("GET", "/v1/objects/fresh?consistency=stable", Sluice_After=stamp).body == b"new"
        assert [each["key"] for each in self.served("GET", "/v1/objects?prefix=fresh").json["objects"]] == ["fresh"]
        assert json.loads(self.cli("snapshot", "--prefix", "fresh", "--json").stdout)["objects"][0]["version"] == written.json["version"]
        self.cli("backup", self.directory / f"backup-{time.monotonic_ns()}")
        assert self.cli("get", "fresh", "--at", "now").stdout == "new"
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/v1/watch?prefix=fresh&from={stamp}", timeout=20) as stream:
            self.served("PUT", "/v1/objects/fresh", b"watched")
            assert any(line.startswith(b"data:") and b'"fresh"' in line for line in stream)

    def restart(self, sign=signal.SIGKILL, offset=None):
        for node in self.nodes.values():
            node.kill(sign)
        for number, node in self.nodes.items():
            if offset is not None:
                self.clocks[number].set(offset)
            node.start()
        self.wait_ready()


@pytest.mark.parametrize(("nodes", "offset"), [
    (3, YEAR),
    pytest.param(3, -YEAR, marks=pytest.mark.deep),
    pytest.param(2, YEAR, marks=pytest.mark.deep),
    pytest.param(2, -YEAR, marks=pytest.mark.deep),
])
@pytest.mark.long_variants("3--31536000", "2--31536000")
def test_a_node_with_a_wrong_clock_is_named_and_leads_nothing(nodes, offset):
    with Clocked(nodes) as cluster:
        cluster.write_history()
        wrong = cluster.leader_of(KEYS[0])
        cluster.clocks[wrong].set(offset)
        cluster.wait_for(lambda: cluster.clock_of(wrong)["state"] == "skewed" and not {0, wrong} & cluster.leaders(), 20, "the node still leads")
        assert abs(cluster.clock_of(wrong)["skew_ms"] / 1000 - offset) < 5
        assert [node for node in cluster.nodes if cluster.clock_of(node)["state"] != "ok"] == [wrong]
        direction = "ahead of" if offset > 0 else "behind"
        assert f"s {direction} the cluster's" in cluster.nodes[wrong].log.read_text()
        assert f"The clock of node {wrong} is 365d 0h {direction}" in cluster.cli("cluster").stdout.replace("364d 23h", "365d 0h")
        assert f'sluice_node_clock_skewed{{node="{wrong}"}} 1' in cluster.served("GET", "/metrics").body.decode()
        assert -5 < cluster.lead() < 1
        cluster.check_reads_at_now()
        cluster.check_history()
        cluster.clocks[wrong].set(0)
        cluster.wait_for(lambda: cluster.clock_of(wrong)["state"] == "ok", 20, "the node stays skewed")


JOIN = """
import os
import select
from sluice_lambda import config, on_prefix

folder = config()["folder"]

@on_prefix("in", batch=True)
def copy(events, context):
    while any(bytes(event.value) == b"held" for event in events) and not os.path.exists(folder + "/go"):
        open(folder + "/running", "w").close()
        select.select([], [], [], 0.01)  # time.sleep fails under the fake clock
    for event in events:
        with context.for_event(event):
            context.put("out", bytes(event.value))
"""


@pytest.mark.deep
def test_a_lambda_loses_no_write_while_its_node_is_briefly_ahead(tmp_path):
    """The writes of a join's batch follow the node's wall clock, but cluster time ignores a step that lasts under 5 s."""
    with Clocked(1) as cluster:
        cluster.served("PUT", "/v1/pools/sensors", json.dumps({"shards": 1, "lateness": "100ms"}), Content_Type="application/json")
        install_lambda(cluster, "join", JOIN, isolation="inprocess", config={"folder": str(tmp_path)}, wait_for=["sensors/"], batch=2, batch_ms=10000, deadline_ms=60000, load_timeout_ms=60000)

        def put_batch(value):
            for _ in range(2):
                cluster.served("PUT", "/v1/objects/in", value)

        put_batch(b"first")
        cluster.wait_for(lambda: cluster.http().get("out").status == 200, 60, "the lambda writes nothing")
        put_batch(b"held")
        cluster.wait_for((tmp_path / "running").exists, 60, "the lambda does not run")
        cluster.clocks[1].set(YEAR)
        cluster.wait_for(lambda: "has stepped forward" in cluster.nodes[1].log.read_text(), 20, "the node does not notice the step")
        put_batch(b"last")
        (tmp_path / "go").touch()
        time.sleep(0.3)
        cluster.clocks[1].set(0)
        cluster.wait_for(lambda: lambda_status(cluster, "join")["queued"] == 0, 60, "the lambda stalls")
        assert [cluster.http().get("out", f"?version={number}").body for number in range(1, 7)] == [b"first"] * 2 + [b"held"] * 2 + [b"last"] * 2


@pytest.mark.deep
def test_a_node_that_starts_with_a_wrong_clock_moves_no_timestamp():
    with Clocked(3, {1: YEAR}) as cluster:
        cluster.write_history()
        cluster.restart()
        assert -5 < cluster.lead() < 1
        cluster.wait_for(lambda: cluster.clock_of(1)["state"] == "skewed" and not {0, 1} & cluster.leaders(), 20, "the node leads")


@pytest.mark.deep
def test_a_node_that_starts_alone_with_a_wrong_clock_takes_no_time_from_a_client():
    with Clocked(3, {1: YEAR}) as cluster:
        cluster.wait_for(lambda: cluster.clock_of(1)["state"] == "skewed", 20, "the node is not skewed")
        for node in cluster.nodes.values():
            node.kill(signal.SIGTERM)
        cluster.nodes[1].start()

        def read(**headers):
            return cluster.http().call("GET", "/v1/objects/k?consistency=stable", Sluice_Timeout="1s", **headers).status

        cluster.wait_for(lambda: read() == 404, 60, "the node serves no follower read")
        assert read(Sluice_After=str(time.time_ns() + YEAR // 2 * 10**9)) in (503, 504)
        for number in 2, 3:
            cluster.nodes[number].start()
        cluster.wait_ready(60)
        assert -5 < cluster.lead() < 1


@pytest.mark.deep
def test_a_step_while_a_single_node_is_down_expires_nothing_and_reads_work_after_the_step_back():
    with Clocked(1) as cluster:
        cluster.write_history()
        first = cluster.served("PUT", "/v1/objects/kept/0", b"once", Idempotency_Key="once").json["version"]
        cluster.restart(offset=YEAR)
        assert cluster.lead() > YEAR - 5
        cluster.restart()  # the gap is known only from the timeline file now
        cluster.check_history()
        assert cluster.served("PUT", "/v1/objects/kept/0", b"once", Idempotency_Key="once").json["version"] == first
        cluster.restart(signal.SIGTERM, offset=0)
        assert cluster.clock_of(1)["lead_ms"] > (YEAR - 60) * 1000
        cluster.check_reads_at_now()


@pytest.mark.deep
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_step_of_all_clocks_is_followed_and_expires_nothing(nodes):
    with Clocked(nodes) as cluster:
        cluster.write_history()
        for node in cluster.nodes:
            cluster.clocks[node].set(YEAR)
        cluster.wait_for(lambda: "agree with the wall clock again" in cluster.nodes[1].log.read_text(), 30, "the step is not followed")
        assert cluster.http().put("idle", b"x").status == 201, "the deadline of an idle gateway's first write lay in the past"
        assert cluster.lead() > YEAR - 5
        cluster.check_history()
        cluster.check_reads_at_now()


@pytest.mark.deep
def test_a_corrupt_timeline_file_expires_nothing():
    with Clocked(1) as cluster:
        cluster.write_history()
        cluster.restart(offset=YEAR)
        cluster.nodes[1].kill()
        (cluster.directory / "node1" / "timeline").write_bytes(b"\xff" * 8192)
        cluster.restart()
        cluster.check_history()
        assert "timeline is unreadable or corrupt" in cluster.nodes[1].log.read_text()


@pytest.mark.parametrize("offset", [-YEAR, pytest.param(YEAR, marks=pytest.mark.deep)])
def test_the_clock_of_a_gateway_does_not_matter(offset):
    with Clocked(1, {"gateway": offset}) as cluster:
        assert -5 < cluster.lead() < 1
        cluster.check_reads_at_now()
        assert cluster.http().get("fresh", Sluice_After=str(time.time_ns() + 60 * 10**9)).status == 400
        tomorrow = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime(time.time() + 86400))
        yesterday = time.strftime("%a, %d %b %Y %H:%M:%S GMT", time.gmtime(time.time() - 86400))
        assert cluster.http().get("fresh", Accept_Datetime=tomorrow).status == 200
        assert cluster.http().get("fresh", Accept_Datetime=yesterday).status == 404


@pytest.mark.deep
def test_a_store_that_the_released_code_left_in_the_future_works_after_the_upgrade(released):
    cluster = Clocked(1).use(released)
    with cluster:
        cluster.clocks[1].set(YEAR)
        cluster.wait_for(lambda: cluster.lead() > YEAR - 60, 20, "the released node does not follow its clock")
        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.clocks[1].set(0)
        upgrade(cluster)
        assert cluster.lead() > YEAR - 60
        cluster.check_reads_at_now()


@pytest.mark.deep
def test_a_gateway_forgets_a_time_that_the_nodes_have_lost():
    """The copy stands for a crash that came before the node had stored anything of that time."""
    cluster = Clocked(1)
    cluster.gateway.command += ["--threads", "3"]
    with cluster:
        node, data, copy = cluster.nodes[1], cluster.directory / "node1", cluster.directory / "copy"
        node.kill(signal.SIGTERM)
        shutil.copytree(data, copy)
        cluster.clocks[1].set(YEAR)
        node.start()
        assert cluster.lead() > YEAR - 60
        node.kill()
        shutil.rmtree(data)
        copy.rename(data)
        cluster.clocks[1].set(0)
        node.start()
        assert abs(cluster.lead()) < 60
        cluster.check_reads_at_now()
