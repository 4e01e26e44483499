"""A restart is a pause, and an outage is an error after the timeout."""

import concurrent.futures
import errno
import os
import random
import signal
import time

import pytest
from harness import Cluster
from mount_kit import MIB, Store, append, fails, listing, opened
from waiting import wait_for

pytestmark = pytest.mark.deep


@pytest.fixture
def cluster(mountable, request):
    with Cluster(nodes=getattr(request, "param", 1)) as started:
        try:
            yield started
        finally:
            started.gateway.kill(signal.SIGCONT)


def seconds_until_eio(call):
    began = time.monotonic()
    with fails(errno.EIO):
        call()
    return time.monotonic() - began


@pytest.mark.parametrize("victim", ["gateway", "node"])
def test_a_restart_is_a_pause(cluster, store, top, victim):
    process = cluster.gateway if victim == "gateway" else cluster.nodes[1]
    value = random.Random(1).randbytes(40 * MIB)
    store.put("large", value)
    store.put("log", b"1")
    with open(top / "large", "rb") as reading, opened(top / "new", "w") as writing, opened(top / "log", "r") as following:
        start = reading.read(MIB)
        writing.write(b"written before")
        process.kill()
        with concurrent.futures.ThreadPoolExecutor() as threads:
            calls = [threads.submit(call) for call in (reading.read, writing.close, lambda: listing(top), (top / "folder").mkdir)]
            time.sleep(0.5)
            process.start()
            assert start + calls[0].result() == value
            assert {"large", "log"} <= set(calls[2].result())
            assert calls[1].result() is calls[3].result() is None
        store = Store(store.port, store.prefix)
        assert (store.values("new"), store.values("folder")) == ([b"written before"], [b""])
        store.put("log", b"12")
        wait_for(lambda: os.pread(following.fileno(), 9, 0) == b"12", 30, "the open file does not follow")


def test_a_large_upload_survives_a_restart_of_the_gateway(cluster, store, top):
    value = random.Random(2).randbytes(MIB + 1) * 90
    with open(top / "file", "wb") as file:
        file.write(value[:75 * MIB])
        cluster.gateway.kill()
        cluster.gateway.start()
        file.write(value[75 * MIB:])
    assert store.values("file") == [value]


@pytest.mark.parametrize("cluster", [3], indirect=True)
def test_a_failover_is_a_pause_and_repeats_no_append(cluster, store, top):
    store.put("log")
    leader = cluster.nodes[cluster.leader_of(store.key("log"))]
    with concurrent.futures.ThreadPoolExecutor() as thread:
        appends = thread.submit(lambda: [append(top / "log", b"%d\n" % number) for number in range(200)])
        wait_for(lambda: store.get("log"), 30, "nothing is appended")
        leader.kill()
        appends.result()
    assert store.get("log") == b"".join(b"%d\n" % number for number in range(200))


@pytest.mark.parametrize(("victim", "sign"), [("gateway", signal.SIGKILL), ("gateway", signal.SIGSTOP), ("node", signal.SIGKILL)])
@pytest.mark.long_variants("gateway-19", "node-9")
def test_an_outage_is_eio_after_the_timeout_and_then_sooner(cluster, store, mount, victim, sign):
    process, timeout = cluster.gateway if victim == "gateway" else cluster.nodes[1], 4
    store.put("file", b"1")
    mounted = mount("--timeout", timeout)
    top = mounted.path
    pending = opened(top / "pending", "w")
    pending.write(b"1")
    process.kill(sign)
    assert timeout - 1 < seconds_until_eio(pending.close) < timeout + 15
    later = [seconds_until_eio(call) for call in ((top / "file").read_bytes, lambda: listing(top))]
    assert min(later) < timeout - 1 and max(later) < timeout + 15
    assert "pending" in mounted.log()
    if sign == signal.SIGSTOP:
        process.kill(signal.SIGCONT)
    else:
        process.start()
    wait_for(lambda: (top / "file").read_bytes() == b"1", 30, "the mount does not recover")
    (top / "file").write_bytes(b"2")
    assert Store(store.port, store.prefix).get("file") == b"2"


@pytest.mark.parametrize("end", ["unmount", "signal"])
def test_a_mount_ends_during_an_outage(cluster, mount, end):
    mounted = mount("--timeout", 3)
    listing(mounted.path)
    cluster.gateway.kill(signal.SIGSTOP)
    assert (mounted.unmount() if end == "unmount" else mounted.kill(signal.SIGTERM)) == 0
