"""A new lambda runs in a sandbox, and no event waits for a sandbox to start while another is free."""

import json
import os
import pathlib
import tempfile
from concurrent.futures import ThreadPoolExecutor

import pytest
from harness import Cluster
from lambda_upload import install_lambda, lambda_status
from waiting import wait_for

import sluice

SOURCE = """
import os, time
from sluice_lambda import config, on_prefix

while os.path.exists(config().get("gate", "/none")):
    time.sleep(0.02)

@on_prefix(config().get("watch", "unused/"))
def run(event, context):
    exec(bytes(event.value))
    context.put("out/" + event.key, str(os.getpid()))
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--lambda-workers", 2)) as made:
        yield made


@pytest.fixture
def file(tmp_path):
    (tmp_path / "run.py").write_text(SOURCE)
    return tmp_path / "run.py"


@pytest.fixture
def gate():
    """A path whose existence a sandbox can see, whatever its user."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o711)
        yield pathlib.Path(folder, "gate")


def isolation(cluster, name):
    return lambda_status(cluster, name)["isolation"]


def result(cluster, key):
    wait_for(lambda: cluster.http().get(f"out/{key}").status == 200, 60, f"{key} has no result")
    return int(cluster.http().get(f"out/{key}").body)


def test_a_crash_of_a_lambda_without_options_costs_only_its_event(cluster, file):
    cluster.cli("pool", "put", "live", "--kind", "volatile")
    cluster.http().put("live/position", b"north")
    cluster.cli("lambda", "put", file, "--name", "plain", "--config", '{"watch": "plain/"}')
    cluster.http().put("plain/bad", b"event.attempt > 1 or os.abort()")
    assert result(cluster, "plain/bad") != cluster.nodes[1].child.pid
    assert lambda_status(cluster, "plain")["crashes"] == 1
    assert cluster.http().get("live/position").body == b"north"


@pytest.mark.deep
def test_every_way_to_upload_gives_a_sandbox(cluster, file):
    install_lambda(cluster, "rest", SOURCE)
    with sluice.Client(cluster.url) as client:
        client.put_lambda(source=SOURCE, name="python")
    cluster.cli("put", "releases/run.py", file)
    cluster.cli("lambda", "put", "--object", "releases/run.py", "--name", "object")
    site = {"lambdas": {"site": {"file": file.name, "enabled": False}},
            "graphs": {"graph": {"vertices": [{"name": "stage", "prefix": "unused/", "lambda": "site"}]}}}
    (file.parent / "site.yaml").write_text(json.dumps(site))
    cluster.cli("apply", file.parent / "site.yaml")
    assert [isolation(cluster, name) for name in ("rest", "python", "object", "site", "graph.stage")] == ["process"] * 5


@pytest.mark.deep
def test_a_lambda_stays_in_the_nodes_process_until_it_is_told_otherwise(cluster, file):
    install_lambda(cluster, "trusted", SOURCE, isolation="inprocess")
    install_lambda(cluster, "trusted", SOURCE + "# changed")
    cluster.cli("lambda", "set", "trusted", "--order", "shard")
    (file.parent / "site.yaml").write_text(json.dumps({"lambdas": {"trusted": {"file": file.name}}}))
    cluster.cli("apply", file.parent / "site.yaml")
    assert isolation(cluster, "trusted") == "inprocess"
    cluster.cli("lambda", "set", "trusted", "--reset", "isolation")
    assert isolation(cluster, "trusted") == "process"


def start_gated(cluster, name, gate):
    """Returns the ID of its only process. No other can finish loading while the gate exists."""
    install_lambda(cluster, name, SOURCE, config={"watch": f"{name}/", "gate": str(gate)}, load_timeout_ms=120000, deadline_ms=60000, processes=2)
    cluster.http().put(f"{name}/first", b"")
    warm = result(cluster, f"{name}/first")
    gate.touch()
    return warm


def test_calls_and_events_use_the_warm_sandbox_while_another_starts(cluster, gate):
    warm = start_gated(cluster, "cold", gate)

    def call(number):
        return cluster.http(60).call("POST", f"/v1/call/cold/call{number}?result=out/", b"time.sleep(0.1)", Sluice_Processing_Timeout="30s").body

    with ThreadPoolExecutor(3) as callers:
        assert list(callers.map(call, range(3))) == [str(warm).encode()] * 3
    for key in "abc":
        cluster.http().put(f"cold/{key}", b"time.sleep(0.1)")
    assert [result(cluster, f"cold/{key}") for key in "abc"] == [warm] * 3

    cluster.http().put("cold/holds", f"while os.path.exists('{gate}') or os.path.exists('{gate}.held'): time.sleep(0.02)".encode())
    gate.rename(f"{gate}.held")
    cluster.http().put("cold/beside", b"")
    beside = result(cluster, "cold/beside")
    gate.with_suffix(".held").unlink()
    assert beside != result(cluster, "cold/holds")


@pytest.mark.deep
def test_new_keys_avoid_a_crashed_sandbox_while_it_restarts(cluster, gate):
    start_gated(cluster, "crashed", gate)
    gate.unlink()
    cluster.http().put("crashed/holds", f"context.count('holds')\nwhile event.attempt == 1: os.path.exists('{gate}') and os.abort(); time.sleep(0.02)".encode())
    wait_for(lambda: lambda_status(cluster, "crashed")["counters"].get("holds"))
    cluster.http().put("crashed/beside", b"")
    survivor = result(cluster, "crashed/beside")
    gate.touch()
    wait_for(lambda: lambda_status(cluster, "crashed")["crashes"] == 1)
    for key in "abc":
        cluster.http().put(f"crashed/{key}", b"")
    assert [result(cluster, f"crashed/{key}") for key in "abc"] == [survivor] * 3
    gate.unlink()
    assert result(cluster, "crashed/holds") != survivor
