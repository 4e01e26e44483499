"""Lambdas that fail to load, or load slowly."""

import json
import time

import pytest
import sluice
from harness import Cluster
from lambda_upload import install_lambda, lambda_status
from waiting import wait_for

SOURCE = """
from sluice_lambda import on_prefix
GREETING = {greeting}
@on_prefix("in/")
def greet(event, context):
    context.put("out", GREETING)
"""


def check_recovery(cluster, error, repair):
    wait_for(lambda: lambda_status(cluster, "greet")["state"] == "failed")
    assert error in lambda_status(cluster, "greet")["last_error"]
    assert cluster.http().put("in/a", b"").status == 201
    repair()
    wait_for(lambda: cluster.http().get("out").body == b"moo", what="the waiting event has not run")
    assert lambda_status(cluster, "greet")["state"] == "active"


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ["process", "inprocess"])
def test_a_lambda_loads_once_its_file_can_be_written(isolation):
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "greet", SOURCE.format(greeting='"moo"'), isolation=isolation)
        cluster.cli("lambda", "disable", "greet")
        file = cluster.directory / "node1/lambdas/greet.1.so"
        wait_for(lambda: not file.exists())
        file.mkdir()
        cluster.http().call("POST", "/v1/lambdas/greet/enable")
        check_recovery(cluster, "cannot create", file.rmdir)


def test_a_lambda_loads_once_what_it_needs_at_its_start_is_back(tmp_path):
    needed = tmp_path / "greeting"
    needed.write_text("moo")
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "greet", SOURCE.format(greeting=f"open('{needed}').read()"), isolation="inprocess")
        cluster.nodes[1].kill()
        needed.unlink()
        cluster.nodes[1].start()
        check_recovery(cluster, "FileNotFoundError", lambda: needed.write_text("moo"))


@pytest.mark.deep
def test_the_default_timeout_allows_a_graph_to_load_its_stages():
    slow = "import time\ntime.sleep(2)\n" + SOURCE.format(greeting='"moo"')
    graph = {"vertices": [{"name": name, "prefix": "in/", "lambda": "greet"} for name in "abc"], "edges": []}
    with Cluster(nodes=1) as cluster:
        install_lambda(cluster, "greet", slow, enabled=False)
        response = cluster.http(90).call("PUT", "/v1/graphs/slow", json.dumps(graph), Content_Type="application/json")
        assert response.status == 200, response.body
        assert [stage["vertex"] for stage in response.json["stages"]] == ["a", "b", "c"]


@pytest.mark.deep
def test_python_waits_for_a_load_that_outlasts_its_timeout():
    slow = "import time\ntime.sleep(1)\n" + SOURCE.format(greeting='"moo"')
    with Cluster(nodes=1) as cluster:
        client = sluice.Client(cluster.url, timeout=0.5)
        assert int(client.put_lambda(name="greet", source=slow)["version"]) == 1
        assert int(client.request("PUT", "/v1/lambdas/greet/config", json={"loud": True})["version"]) == 2
        assert int(client.request("POST", "/v1/lambdas/greet/rollback")["version"]) == 3
        graph = client.request("PUT", "/v1/graphs/slow", json={"vertices": [{"name": "a", "prefix": "in/", "lambda": "greet"}], "edges": []})
        assert [stage["vertex"] for stage in graph["stages"]] == ["a"]


HINDERED = """
import os, time
from sluice_lambda import on_prefix

if os.environ.get("LOAD") == "broken":
    import a_package_that_this_node_lacks
time.sleep(300 if os.environ.get("LOAD") == "slow" else 0)

@on_prefix("in/")
def count(event, context):
    number = int(context.state.get(event.key, b"0")) + 1
    context.state.put(event.key, str(number))
    context.put("out/" + event.key, str(number))
"""


@pytest.mark.deep
@pytest.mark.parametrize(("load", "state"), [("broken", "failed"), ("slow", "loading")])
def test_other_nodes_run_the_events_of_a_leader_without_the_code(load, state):
    with Cluster(nodes=3, sluiced_options=("--lambda-env", "LOAD")) as cluster:
        install_lambda(cluster, "count", HINDERED, isolation="process", load_timeout_ms=120000)
        cluster.nodes[2].kill()
        cluster.nodes[2].env = {"LOAD": load}
        cluster.nodes[2].start()
        wait_for(lambda: all(node["reachable"] for node in cluster.status()["nodes"]) and lambda_status(cluster, "count")["state"] == state)
        cluster.wait_for_preferred_leaders()
        keys = [f"in/{number}" for number in range(16)]
        for key in keys * 2:
            assert cluster.http().put(key, b"").status in (200, 201)
        wait_for(lambda: all(cluster.http().get(f"out/{key}").body == b"2" for key in keys), show=lambda: lambda_status(cluster, "count"))
        led = next(key for key in keys if cluster.leader_of(key) == 2)
        assert cluster.http().call("POST", f"/v1/call/{led}?result=out/", b"").body == b"3"


@pytest.mark.deep
@pytest.mark.parametrize("broken", [(2,), (1, 2)])
def test_one_other_node_runs_the_shards_of_a_leader_that_cannot_load_a_lambda_of_the_placement_leader(broken):
    source = HINDERED + '    context.put("node/" + event.key, os.environ["NODE"])\n'
    cluster = Cluster(nodes=3, sluiced_options=("--lambda-env", "LOAD,NODE"))
    for number, node in cluster.nodes.items():
        node.env = {"NODE": str(number)}
    with cluster:
        install_lambda(cluster, "count", source, isolation="process", placement="leader", load_timeout_ms=120000)
        for number in broken:
            cluster.nodes[number].kill()
            cluster.nodes[number].env["LOAD"] = "broken"
            cluster.nodes[number].start()
            wait_for(lambda number=number: {"node": number, "state": "failed"}.items() <= lambda_status(cluster, "count")["nodes"][number - 1].items())
            cluster.wait_for_preferred_leaders()
        keys = [f"in/{number}" for number in range(24)]
        for key in keys * 2:
            assert cluster.http().put(key, b"").status in (200, 201)
        wait_for(lambda: all(cluster.http().get(f"node/{key}", "?version=2").status == 200 for key in keys), show=lambda: lambda_status(cluster, "count"))
        assert {cluster.http().get(f"out/{key}").body for key in keys} == {b"2"}
        ran = {(cluster.leader_of(key), int(cluster.http().get(f"node/{key}").body)) for key in keys}
        assert ran == ({(1, 1), (2, 1), (3, 3)} if broken == (2,) else {(1, 3), (2, 3), (3, 3)})


@pytest.mark.deep
def test_other_replicas_run_the_batches_of_a_spread_lambda_that_the_leader_lacks():
    source = HINDERED[:HINDERED.index("@on_prefix")] + """
@on_prefix("in/", batch=True)
def copy(events, context):
    for event in events:
        with context.for_event(event):
            context.put("out/" + event.key, "ran")
"""
    with Cluster(nodes=3, sluiced_options=("--lambda-env", "LOAD")) as cluster:
        install_lambda(cluster, "copy", source, isolation="process", placement="spread", batch=4)
        cluster.nodes[2].kill()
        cluster.nodes[2].env = {"LOAD": "broken"}
        cluster.nodes[2].start()
        wait_for(lambda: lambda_status(cluster, "copy")["state"] == "failed")
        cluster.wait_for_preferred_leaders()
        keys = [f"in/{number}" for number in range(16)]
        for key in keys:
            assert cluster.http().put(key, b"").status == 201
        assert 2 in {cluster.leader_of(key) for key in keys}
        wait_for(lambda: all(cluster.http().get(f"out/{key}").body == b"ran" for key in keys), show=lambda: lambda_status(cluster, "copy"))


@pytest.mark.deep
def test_leadership_returns_to_a_node_once_it_has_loaded_a_lambda_that_runs_only_on_leaders(tmp_path):
    gate = tmp_path / "gate"
    source = HINDERED.replace('time.sleep(300 if os.environ.get("LOAD") == "slow" else 0)', f"while os.path.exists('{gate}'): time.sleep(0.1)")
    with Cluster(nodes=3) as cluster:
        install_lambda(cluster, "count", source, isolation="inprocess", placement="leader")
        wait_for(lambda: lambda_status(cluster, "count")["state"] == "active")
        cluster.wait_for_preferred_leaders()
        key = next(key for key in (f"in/{number}" for number in range(64)) if cluster.leader_of(key) == 2)
        gate.touch()
        cluster.nodes[2].kill()
        wait_for(lambda: cluster.leader_of(key) in (1, 3))
        cluster.nodes[2].start()
        for count in range(2, 9):  # leadership otherwise returns after 3 s
            time.sleep(1)
            assert cluster.http().call("POST", f"/v1/call/{key}?result=out/", b"").body == str(count).encode()
        assert cluster.leader_of(key) != 2
        gate.unlink()
        cluster.wait_for_preferred_leaders()
