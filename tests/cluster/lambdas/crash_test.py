"""Lambdas that crash in the node's own process: one node starts again, the others keep out of it, and the version is not run until somebody says so."""

import os
import pathlib
import signal
import time

import pytest
from farm import LOOP_S, Farm, hostile, install, put, status
from harness import Cluster, free_ports
from lambda_upload import install_lambda, upload_lambda
from sluice_cli import start_cli


def count(cluster, words):
    """How often all nodes have said it."""
    return sum(node.log.read_text(errors="replace").count(words) for node in cluster.nodes.values())


def crashes(cluster):
    return count(cluster, "has crashed this node")


def whole(cluster):
    """All nodes are there, with all that volatile pools hold."""
    def replicas():
        for node in cluster.nodes.values():
            assert node.running(), f"{node.name} has ended with {node.child.returncode}"
        return [(shard, replica) for shard in cluster.status()["shards"] for replica in shard["replicas"]]

    # A follower learns of a commit with the next write, so it lags by one entry for as long as writers go on.
    def has_caught_up(shard, replica):
        return replica["member"] and not replica["learner"] and "lag" in replica and \
            int(replica["stable"]) >= committed.setdefault(shard["id"], int(shard["stable"]))
    committed = {}
    cluster.wait_for(lambda: all(has_caught_up(*each) for each in replicas()), LOOP_S, "a replica is missing")
    # During a handover both leaders may run the same event, and both would crash.
    cluster.wait_for(lambda: all(shard["leader"] == shard["replicas"][0]["node"] for shard in cluster.status()["shards"]), LOOP_S, "a leader has not returned")


def disabled(cluster, words):
    cluster.wait_for(lambda: status(cluster, "hostile")["state"] == "disabled", LOOP_S, "the version is still in service")
    seen = status(cluster, "hostile")
    assert words in seen["crashed"] and "isolation" in seen["error"], seen


@pytest.mark.long
def test_one_node_pays_for_a_crash_and_what_else_there_is_goes_on():
    with Cluster(nodes=3) as cluster:
        client = cluster.http()
        assert client.call("PUT", "/v1/pools/fleeting", b'{"kind":"volatile"}', Content_Type="application/json").status == 200
        put(client, "fleeting/one", b"still here", "fleeting")
        install(cluster)
        with Farm(cluster) as farm:
            for number, (kind, words) in enumerate({"null": "SIGSEGV", "abort": "SIGABRT", "exit": "exit", "deep": "SIGSEGV"}.items(), 1):
                answer = upload_lambda(cluster, "hostile", hostile(), isolation="inprocess")
                assert answer.status == 201, answer.body
                put(client, f"in/{kind}", kind.encode(), kind)
                disabled(cluster, f"{words} in the callback for in/{kind} version 1")
                cluster.wait_for(lambda number=number: count(cluster, "listening on") >= 3 + number, LOOP_S, "the node does not start again")
                whole(cluster)
                assert crashes(cluster) == number, f"{crashes(cluster)} nodes have crashed by {kind}, not {number}"
                assert client.get("fleeting/one").body == b"still here"
                answer = client.call("DELETE", "/v1/lambdas/hostile")
                assert answer.status == 200, answer.body
        farm.verify()


def test_a_node_restarts_with_its_own_priority_and_processors():
    def scheduling(pid):
        return os.getpriority(os.PRIO_PROCESS, pid), os.sched_getscheduler(pid), os.sched_getaffinity(pid)

    with Cluster(nodes=1) as cluster:
        assert upload_lambda(cluster, "hostile", hostile(), isolation="inprocess").status == 201
        put(cluster.http(), "in/a", b"null", "a")
        cluster.wait_for(lambda: count(cluster, "listening on") == 2, LOOP_S, "the node does not restart")
        assert scheduling(cluster.nodes[1].child.pid) == scheduling(0)


def test_what_crashed_runs_again_when_it_is_told_to():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        assert upload_lambda(cluster, "hostile", hostile(), isolation="inprocess").status == 201
        put(client, "in/a", b"null", "a")
        disabled(cluster, "SIGSEGV")
        put(client, "in/b", b"good", "b")
        assert client.get("out/done").status == 404

        assert client.call("POST", "/v1/lambdas/hostile/enable").status == 200
        cluster.wait_for(lambda: crashes(cluster) == 2, LOOP_S, "it was not run again")
        disabled(cluster, "SIGSEGV")

        assert upload_lambda(cluster, "hostile", hostile(), isolation="process").status == 201
        cluster.wait_for(lambda: client.get("out/done").status == 200, LOOP_S, "the event behind is not handled")
        cluster.wait_for(lambda: [event["key"] for event in status(cluster, "hostile")["parked_events"]] == ["in/a"], LOOP_S, "the event is not parked")
        assert crashes(cluster) == 2 and "crashed" not in status(cluster, "hostile")


def test_a_process_that_ends_twice_over_the_same_event_is_not_ended_again():
    """_exit, or the kernel for want of memory: nothing in the process hears of it."""
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[1]
        assert upload_lambda(cluster, "hostile", hostile(), isolation="inprocess").status == 201
        put(cluster.http(), "in/a", b"quit", "a")
        for _ in range(2):
            assert node.child.wait(LOOP_S) == 3
            node.start()
        disabled(cluster, "the process ended 2 times in the callback for revision")
        time.sleep(1)
        assert node.running() and cluster.http().get("in/a").body == b"quit"


SLOW_LOAD = '''
import os, pathlib, time
from sluice_lambda import config, on_key
FOLDER = pathlib.Path(config()["folder"])
while (FOLDER / "gate").exists():
    (FOLDER / str(os.getpid())).touch()
    time.sleep(0.01)
on_key("in")(lambda event, context: None)
'''


@pytest.mark.parametrize(("kills", "blamed"), [(4, False), pytest.param(5, True, marks=pytest.mark.deep)])
def test_a_load_is_blamed_only_for_five_kills_in_a_row(tmp_path, kills, blamed):
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[1]
        install_lambda(cluster, "hostile", SLOW_LOAD, isolation="inprocess", config={"folder": str(tmp_path)}, load_timeout_ms=60000)
        (tmp_path / "gate").touch()
        node.kill(signal.SIGTERM)
        for _ in range(kills):
            node.start()
            cluster.wait_for((tmp_path / str(node.child.pid)).exists, LOOP_S, "the lambda does not load")
            node.kill()
        (tmp_path / "gate").unlink()
        node.start()
        cluster.wait_ready(LOOP_S)
        if blamed:
            disabled(cluster, "the process ended 5 times while the lambda was loading")
        else:
            put(cluster.http(), "in", b"1", "a")
            cluster.wait_for(lambda: status(cluster, "hostile").get("events") == 1, LOOP_S, "the lambda does not run")
            assert "crashed" not in status(cluster, "hostile")


SLOW_RUN = '''
import os, pathlib, time
from sluice_lambda import config, on_key
FOLDER = pathlib.Path(config()["folder"])

@on_key("in")
def run(event, context):
    while (FOLDER / "gate").exists():
        (FOLDER / str(os.getpid())).touch()
        time.sleep(0.01)
    context.put("out", b"done")
'''


def disguise(node, cause):
    """Makes the node's record of its last start say that the machine has since rebooted, or killed for want of memory."""
    (path,) = pathlib.Path(node.command[node.command.index("--data") + 1]).rglob("*.running")
    record = bytearray(path.read_bytes())
    start = record.index(pathlib.Path("/proc/sys/kernel/random/boot_id").read_bytes())
    record[start + {"power": 0, "memory": 47}[cause]] ^= 0x40
    path.write_bytes(record)


@pytest.mark.parametrize(("cause", "ends", "blamed"), [("kill", 2, False), ("memory", 2, True), pytest.param("kill", 5, True, marks=pytest.mark.deep),
                                                       pytest.param("power", 5, False, marks=pytest.mark.deep)])
def test_an_event_is_blamed_for_ends_that_it_may_have_caused(tmp_path, cause, ends, blamed):
    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[1]
        (tmp_path / "gate").touch()
        install_lambda(cluster, "hostile", SLOW_RUN, isolation="inprocess", config={"folder": str(tmp_path)}, deadline_ms=60000)
        put(cluster.http(), "in", b"1", "a")
        for left in reversed(range(ends)):
            cluster.wait_for((tmp_path / str(node.child.pid)).exists, LOOP_S, "the lambda does not run")
            node.kill()
            if cause != "kill":
                disguise(node, cause)
            if left == 0:
                (tmp_path / "gate").unlink()
            node.start()
        cluster.wait_ready(LOOP_S)
        if blamed:
            disabled(cluster, f"the process ended {ends} times in the callback")
        else:
            cluster.wait_for(lambda: cluster.http().get("out").status == 200 or "crashed" in status(cluster, "hostile"), LOOP_S, "the lambda does not run")
            assert "crashed" not in status(cluster, "hostile")


def test_a_canary_that_crashes_is_dropped():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        assert upload_lambda(cluster, "hostile", hostile(), isolation="process").status == 201
        answer = upload_lambda(cluster, "hostile", hostile(), isolation="inprocess", canary=0.9999)
        assert answer.status == 201, answer.body
        put(client, "in/a", b"abort", "a")
        cluster.wait_for(lambda: "canary" not in status(cluster, "hostile"), LOOP_S, "the canary is still there")
        assert "SIGABRT" in status(cluster, "hostile")["crashed"]
        put(client, "in/b", b"good", "b")
        cluster.wait_for(lambda: client.get("out/done").status == 200, LOOP_S, "the version in service does not go on")
        assert crashes(cluster) == 1


def test_a_store_of_one_process_comes_back_by_itself():
    port, grpc = free_ports(2)
    with Cluster(nodes=1) as unused:  # for its directory and its waiting
        unused.http_port = port
        log = unused.directory / "up.log"
        with open(log, "wb") as out:
            up = start_cli("up", "--data", unused.directory / "up", f"--http=127.0.0.1:{port}", f"--grpc=127.0.0.1:{grpc}", stdout=out, stderr=out)
        try:
            unused.wait_ready()
            put(unused.http(), "farm/cow", b"moo", "cow")
            assert upload_lambda(unused, "hostile", hostile(), isolation="inprocess").status == 201
            unused.http().put("in/a", b"null")
            disabled(unused, "SIGSEGV")
            assert up.poll() is None and unused.http().get("farm/cow").body == b"moo"
        finally:
            up.terminate()
            up.wait(30)
            print(log.read_text(errors="replace")[-2000:])
