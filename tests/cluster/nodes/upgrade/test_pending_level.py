"""Only a node of an earlier release makes a request fail for good for lack of a cluster level."""

import concurrent.futures
import contextlib
import json
import signal

import grpc
import pytest
from harness import BUILD, Cluster, Http, free_ports
from mixed import LEVEL, Mixed
from waiting import wait_for

JSON = {"Content-Type": "application/json"}
ROWS = {"Content-Type": "application/x-ndjson"}
ROW = '{"key": "rows/a", "value": 1, "object_time": "2024-01-01T00:00:00Z"}\n'
CORRECTION = ("POST", "/v1/bulk?replace=true", ROW, ROWS)
# One for each way in which a level is checked: by a job, a task or a watch of the client, and by the map's leader.
REQUESTS = {
    "bulk": ("POST", "/v1/bulk", ROW, ROWS),
    "correction": CORRECTION,
    "labeled put": ("PUT", "/v1/objects/labeled", "1", {"Sluice-Labels": "a=b"}),
    "labeled listing": ("GET", "/v1/objects?label=a", None, {}),
    "labeled history": ("GET", "/v1/history/seed?label=a", None, {}),
    "labeled range": ("GET", "/v1/history?prefix=seed&label=a", None, {}),
    "labeled watch": ("GET", "/v1/watch?prefix=seed&label=a", None, {}),
    "purge": ("POST", "/v1/purge/purged", None, {}),
    "copy": ("PUT", "/v1/objects/copied?copy=seed", None, {}),
    "upload": ("POST", "/v1/uploads/large", None, {}),
    "reservation": ("PUT", "/v1/reservations/seed?holder=me", None, {}),
    "quota": ("PUT", "/v1/quotas/team", json.dumps({"bytes": 1000}), JSON),
    "ttl": ("PUT", "/v1/pools/brief", json.dumps({"retention": {"ttl": "1h"}}), JSON),
    "shared pool": ("PUT", "/v1/pools/written", json.dumps({"retention": {"count": 2}}), JSON),
    "unit": ("PUT", "/v1/pools/timed", json.dumps({"event_time_unit": "ms"}), JSON),
}


def send(cluster, method, path, body, headers, timeout="20s"):
    """The status, and the body of an error. A stream is not read."""
    client = cluster.http()
    client.call("GET", "/healthz")
    with contextlib.closing(client.connection) as connection:
        connection.request(method, path, body, {**headers, "Sluice-Timeout": timeout})
        response = connection.getresponse()
        return response.status, response.read().decode() if response.status >= 400 else ""


def send_all(cluster, timeout):
    with concurrent.futures.ThreadPoolExecutor(len(REQUESTS)) as threads:
        return dict(zip(REQUESTS, threads.map(lambda request: send(cluster, *request, timeout), REQUESTS.values()), strict=True))


def wait_until_ready(port):
    wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 30, "/readyz does not pass", interval=0.002)


@contextlib.contextmanager
def started(cluster, *nodes):
    try:
        for process in cluster.gateway, *(cluster.nodes[node] for node in nodes):
            process.start()
        yield cluster
    finally:
        cluster.__exit__(None, None, None)


def test_without_an_initial_member_requests_work_or_can_be_retried(stubs):
    with started(Cluster(nodes=3), 1, 2) as cluster:
        wait_until_ready(cluster.http_port)
        cluster.wait_ready()
        for key in "seed", "purged", "written/a":
            assert cluster.http().put(key, b'{"n": 1}', **JSON).status == 201

        # The map's log decides some refusals, so half of this time must be enough for a commit.
        assert {name: found for name, found in send_all(cluster, "10s").items() if found[0] not in (429, 503) or "upgrad" in found[1]} == {}
        with stubs.fails(grpc.StatusCode.UNAVAILABLE, "has not reported"):
            stubs.Client(f"127.0.0.1:{cluster.grpc_port}").store.Purge(stubs.pb.PurgeRequest(key="purged"), timeout=4)
        status, problem = send(cluster, "PUT", "/v1/pools/wrong", json.dumps({"retention": {"ttl": "soon"}}), JSON)
        assert status == 400 and "ttl" in problem and "upgrad" not in problem
        status, problem = send(cluster, "POST", "/v1/cluster/balancing", None, {}, "10s")
        assert status == 409 and "initial member" in problem
        # Released clients fall back to other reads only after a 400, so these must work.
        assert cluster.http().call("GET", "/v1/aggregates/seed?member=n&step=1mo&increase=true").json["series"][0]["steps"][0]["count"] == 1
        assert len(cluster.http().call("GET", "/v1/history?prefix=seed&exact=true").json["versions"]) == 1
        now = cluster.http().call("GET", "/v1/objects").json["at_ns"]
        assert len(cluster.http().call("GET", f"/v1/history/seed?clock=object&known={now}").json["versions"]) == 1

        cluster.nodes[3].start()
        assert send(cluster, *CORRECTION)[0] == 200, "a request waits for the member that is starting"
        assert {name: found for name, found in send_all(cluster, "20s").items() if found[0] >= 300} == {}


@pytest.mark.parametrize("attempt", range(3))
def test_a_ready_new_store_has_reached_its_level(attempt):
    with started(Cluster(nodes=1), 1) as cluster:
        wait_until_ready(cluster.http_port)
        assert cluster.status()["level"] == LEVEL


@pytest.mark.parametrize("nodes", [1, 3])
def test_the_refusals_end_once_the_last_node_of_an_upgrade_is_ready(released_5, nodes):
    with Mixed(released_5, nodes=nodes) as cluster:
        cluster.wait_level(5)
        for node in range(2, nodes + 1):
            cluster.replace(node, BUILD / "sluiced", LEVEL)
        status, problem = send(cluster, *CORRECTION)
        assert status == 400 and "upgrade all nodes first" in problem

        [health] = free_ports(1)
        last = cluster.nodes[1]
        last.kill(signal.SIGTERM)
        last.command = [str(BUILD / "sluiced"), *last.command[1:], "--health", f"127.0.0.1:{health}"]
        last.start()
        wait_until_ready(health)
        assert send(cluster, *CORRECTION) == (200, "")
