"""Refilling an emptied node: its progress, its disk space, and peers of other releases."""

import contextlib
import itertools
import random
import re
import signal
import threading

import pytest
from accidents import Site
from harness import BUILD, Http
from lambda_upload import install_lambda
from mixed import LEVEL, Mixed
from waiting import wait_for

FRAME = 250_000
HAND_ON = """
from sluice_lambda import on_key

@on_key("camera/raw")
def hand_on(event, context):
    context.put("archive/copy", event.value)
"""


def frame(number):
    return random.Random(number).randbytes(FRAME)


def put_frames(cluster, key, numbers):
    for number in numbers:
        wait_for(lambda number=number: cluster.http().put(key, frame(number), Idempotency_Key=f"{key}-{number}").status < 300, 60, "a put failed")


def has_frame(cluster, key, version, number):
    return cluster.http().get(key, f"?version={version}&consistency=stable").body == frame(number)


def value_bytes(site, node):
    return sum(path.stat().st_blocks * 512 for path in site.data(node).glob("store/*.values"))


@contextlib.contextmanager
def reading(site):
    """Reads keep --catch-up-rate in force."""
    def read():
        client = site.http()
        while not done.wait(0.1):
            client.get("camera/none")
            client.get("archive/none")

    done, thread = threading.Event(), threading.Thread(target=read)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def reset_write_rates(site):
    """A refill may exceed --catch-up-rate by twice the sender's recent write rate, which a test's setup makes high."""
    site.halt(1, 2, sign=signal.SIGTERM)
    site.resume(1, 2)
    site.until_ready(1, 2)
    site.until(lambda: site.http().get("camera/none").status == 404, "the pool has no leader")


def refill_of(site):
    return site.status()["nodes"][2].get("refill", {})


def test_a_refill_shows_its_progress():
    with Site(options=["--catch-up-rate", "512K"]) as site:
        site.pool("camera", b'{"shards":1}')
        site.wipe(3)
        put_frames(site, "camera/raw", range(60))
        reset_write_rates(site)
        with reading(site):
            site.resume(3)
            site.until(lambda: refill_of(site).get("left_bytes", 0) > FRAME and "seconds_left" in refill_of(site), "no time is estimated")
            refill, shown = refill_of(site), site.cli("cluster").stdout
            metrics = Http(site.health[site.leader_of("camera/raw")]).call("GET", "/metrics").body.decode()
        assert refill["sent_bytes"] + refill["left_bytes"] == pytest.approx(60 * FRAME, rel=0.6)
        assert re.search(r"Node 3 is refilling \d+ shards?: .* of about .* \(\d+%\) at .*/s, .*s left", shown)
        assert len(re.findall(r'(?m)^sluiced_peer_refill_left_\w+{.*peer="3"} [1-9]', metrics)) == 2
        site.until_voting([1, 2, 3])
        site.until(lambda: not refill_of(site), "the refill is still shown")
        assert "a snapshot up to" in site.log(3)


@pytest.mark.deep
def test_follower_reads_avoid_a_replica_that_is_being_refilled():
    with Site(options=["--catch-up-rate", "512K"]) as site:
        site.pool("camera", b'{"shards":8}')
        for number in range(40):
            put_frames(site, f"camera/raw/{number}", range(3))
        site.fill(b"old", "camera")
        site.fill(b"old", "camera")  # followers apply a write when the next one arrives
        site.until_caught_up()
        site.wipe(3)
        reset_write_rates(site)
        with reading(site):
            site.resume(3)
            site.until(lambda: refill_of(site).get("left_bytes"), "the refill does not begin")
            for _ in range(10):
                site.until_read(b"old", "camera", "?consistency=stable")
            site.halt(1)
            site.until_read(b"old", "camera", "?consistency=stable")


@pytest.mark.deep
@pytest.mark.parametrize("late", ["camera", "archive"])
@pytest.mark.long_variants("archive")
def test_a_node_that_restarts_between_a_frame_and_its_copy_stores_one(late):
    shared, others = 48, 120
    with Site(options=["--catch-up-rate", "8M"]) as site:
        site.until_logged(3, f"works at level {LEVEL}")
        for pool in ("camera", "archive"):
            site.pool(pool, b'{"shards":1}')
        install_lambda(site, "stage", HAND_ON)
        site.wipe(3)
        put_frames(site, f"{late}/other", range(1000, 1000 + others))
        put_frames(site, "camera/raw", range(shared))
        site.until(lambda: has_frame(site, "archive/copy", shared, shared - 1), "the lambda lags")
        with reading(site):
            site.resume(3)
            site.until_logged(3, "a snapshot up to")
            site.halt(3, sign=signal.SIGTERM)
        site.resume(3)
        site.until_voting([1, 2, 3])
        site.until(lambda: value_bytes(site, 3) < (shared * 1.25 + others) * FRAME, "the copies are not shared")
        site.halt(1, 2)
        for key, number in itertools.product(("camera/raw", "archive/copy"), range(shared)):
            site.until(lambda key=key, number=number: has_frame(site, key, number + 1, number), "a frame is wrong")


@pytest.mark.parametrize("sender", ["new", "old"])
def test_a_snapshot_passes_between_releases(released_7, sender):
    with Mixed(released_7, sluiced_options=("--segment-bytes", 1 << 20, "--history-ms-min", 200)) as cluster:
        policy = '{"shards":1,"retention":{"count":10}}'
        wait_for(lambda: cluster.http().call("PUT", "/v1/pools/camera", policy, Content_Type="application/json").status < 300, 60, "no pool")
        for node in (1, 2) if sender == "new" else (3,):
            cluster.replace(node, BUILD / "sluiced", LEVEL)
        cluster.nodes[3].kill()
        put_frames(cluster, "camera/raw", range(100))
        wait_for(lambda: cluster.http().get("camera/raw", "?version=90").status == 410, 60, "retention does not run")
        cluster.nodes[3].start()
        wait_for(lambda: "a snapshot up to" in cluster.log(3), 60, "no snapshot is installed")
        for node in (1, 2):
            cluster.nodes[node].kill()
        for number in range(90, 100):
            wait_for(lambda number=number: has_frame(cluster, "camera/raw", number + 1, number), 60, "a frame is wrong")
