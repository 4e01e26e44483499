"""A volatile pool carries a stream in bounded memory, keeps what lambdas may read, and counts what they miss."""

import re
import time

import pytest
from harness import Cluster
from stream_kit import HAND_ON, MIB, PATIENCE_S, figures, lambda_status, make_pool

from lambda_kit import value
from lambda_upload import install_lambda

FRAME = bytes(MIB)


def put(client, key, body):
    answer = client.put(key, body)
    assert answer.status in (200, 201), answer.body
    return answer.json


def wait_version(cluster, key, version):
    client = cluster.http()
    cluster.wait_for(lambda: int(client.call("HEAD", f"/v1/objects/{key}").headers["Sluice-Version"] or 0) >= version, PATIENCE_S, f"{key} lags")


@pytest.mark.deep
def test_a_pipeline_carries_ten_times_the_budget_without_a_refusal():
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", 64 * MIB)) as cluster:
        make_pool(cluster, "cam", kind="volatile", shards=1, retention={"count": 30})
        for stage in range(2):
            install_lambda(cluster, f"stage{stage}", HAND_ON.format(source=f"cam/{stage}/", target=f"cam/{stage + 1}/frame"), isolation="process")
        client = cluster.http()
        for number in range(1, 221):
            put(client, "cam/0/frame", FRAME)
            if number % 4 == 0:
                wait_version(cluster, "cam/2/frame", number)
                assert figures(cluster, "volatile_bytes")[0] < 56 * MIB
        assert [lambda_status(cluster, f"stage{stage}")["skipped"] for stage in range(2)] == [0, 0]


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_a_count_bounds_memory_long_before_the_budget(nodes):
    with Cluster(nodes=nodes) as cluster:
        make_pool(cluster, "cam", kind="volatile", shards=1, retention={"count": 40})
        client = cluster.http()
        small = [put(client, "cam/small", b"%d" % number) for number in range(50)]
        time.sleep(0.8)
        assert client.get("cam/small", f"?at={small[0]['time_ns']}").body == b"0", "small values keep the minimum history"
        for _ in range(200):
            put(client, "cam/frame", FRAME)
        cluster.wait_for(lambda: max(figures(cluster, "volatile_bytes")) < 82 * MIB, 20, "more than the count and 32 MiB stay")
        assert client.get("cam/frame", "?version=161").status == 200
        assert client.get("cam/frame", "?version=100").status == 410


# Holds its events until the test creates the file `gate`, which needs a lambda without a sandbox.
GATED = """
import os, time
from sluice_lambda import on_prefix

@on_prefix({prefix!r})
def gated(event, context):
    while not os.path.exists("{gate}"):
        time.sleep(0.02)
    context.put("out/result", {result}, "text/plain")
"""


AT_ORIGIN = """
import time
from sluice_lambda import on_prefix

@on_prefix("out/")
def at_origin(event, context):
    time.sleep(1)
    context.put("second", context.get("cam/frame").value, "text/plain")
"""


@pytest.mark.deep
def test_a_slow_pipeline_reads_other_pools_at_its_cut_and_its_origin_on_any_node():
    with Cluster(sluiced_options=("--lambda-deadline-ms", 120000)) as cluster:
        make_pool(cluster, "cam", kind="volatile", shards=1, retention={"count": 1})
        client = cluster.http()
        install_lambda(cluster, "reader", GATED.format(prefix="in/", gate=cluster.directory / "gate", result='context.get("cam/frame").value'), isolation="inprocess")
        install_lambda(cluster, "next", AT_ORIGIN, isolation="process", cut="origin")
        put(client, "cam/frame", b"at the cut")
        cluster.wait_for_preferred_leaders()
        job = next(f"in/{number}" for number in range(100) if cluster.leader_of(f"in/{number}") != cluster.leader_of("cam/frame"))
        put(client, job, b"")
        for _ in range(100):
            put(client, "cam/frame", FRAME)
        time.sleep(1.2)
        (cluster.directory / "gate").touch()
        assert value(cluster, "out/result") == b"at the cut"
        assert value(cluster, "second") == b"at the cut"
        assert [lambda_status(cluster, name)["parked"] for name in ("reader", "next")] == [0, 0]
        cluster.wait_for(lambda: client.get("cam/frame", "?version=1").status == 410, PATIENCE_S, "history stays after the event")


def logged_skips(cluster):
    return sum(map(int, re.findall(r"skipped (\d+) events", cluster.nodes[1].log.read_text())))


@pytest.mark.parametrize("cause", ["slow", "disabled"])
def test_skipped_counts_frames_exactly(cause):
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", 32 * MIB, "--lambda-deadline-ms", 120000)) as cluster:
        make_pool(cluster, "cam", kind="volatile", shards=1, retention={"count": 3})
        client = cluster.http()
        install_lambda(cluster, "slow", GATED.format(prefix="cam/in/", gate=cluster.directory / "gate", result='b""'), isolation="inprocess", label="!ignored")
        if cause == "disabled":
            client.call("POST", "/v1/lambdas/slow/disable")
            cluster.wait_for(lambda: lambda_status(cluster, "slow")["state"] == "disabled", PATIENCE_S, "not disabled")
        for number in range(120):
            put(client, f"cam/in/{number % 2}", FRAME)
            put(client, "cam/other", b"no event")
            assert client.put("cam/in/2", b"no event", Sluice_Labels="ignored=").status in (200, 201)
            assert client.put("cam/in/0", b"no version", If_None_Match="*").status == 412
        (cluster.directory / "gate").touch()
        client.call("POST", "/v1/lambdas/slow/enable")

        def accounted():
            status = lambda_status(cluster, "slow")
            return status["events"] + status["skipped"] >= 120 and status["queued"] == 0 and status["state"] == "active"
        cluster.wait_for(accounted, PATIENCE_S, "frames are neither handled nor skipped")
        status = lambda_status(cluster, "slow")
        assert status["skipped"] == 120 - int(client.get("out/result").headers["Sluice-Version"]) > 60
        cluster.wait_for(lambda: logged_skips(cluster) == status["skipped"], PATIENCE_S, "the log has another count")
