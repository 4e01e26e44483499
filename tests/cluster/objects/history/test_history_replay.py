"""`sluice replay` sends puts together, and writes what single requests would."""

import gzip
import os
import random
import re
import subprocess
import uuid

import pytest
import sluice
from harness import Cluster
from relay import Relay
from sluice_cli import start_cli
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
S = 10**9
T0 = 1_750_000_000 * S
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


@pytest.fixture
def name():
    return "p" + uuid.uuid4().hex[:8]


def replay(cluster, name, *options, speed="max", **more):
    return cluster.cli("replay", f"{name}/", "--prefix-to", f"{name}-copy/", "--speed", speed, *options, **more)


def changes(client, prefix):
    return [(each.key.removeprefix(prefix), each.value, each.content_type, each.content_encoding, each.labels.get("n"), each.deleted or each.object_time_ns)
            for each in client.history(prefix=prefix) if "sluice/superseded" not in each.labels]


@pytest.mark.parametrize("order", ["all", "key"])
def test_a_copy_has_every_change_once_and_in_order(cluster, client, name, order):
    print("seed", SEED)
    draw = random.Random(SEED)
    for i in range(120):
        if i % 5 == 0:
            key = f"{name}/{draw.choice('aäc')}"
        if i % 20 == 7:
            client.delete(key)
        elif i % 20 == 12:
            client.put(key, gzip.compress(b"x"), "text/plain", content_encoding="gzip")
        elif i % 20 == 18:
            client.put(key, draw.randbytes(draw.choice([400_000, 1_000_000])))
        else:
            client.put(key, draw.choice([b"", {"n": i}, "text"]), event_time=draw.choice([T0 + i * S, f"{i + 1}ns"]), labels={"n": f"{i}, é"})
    assert cluster.http().put(key, b"traced", traceparent=TRACE).status in (200, 201)
    for _ in range(2):
        replay(cluster, name, "--order", order)
        copy, original = (sorted(changes(client, prefix), key=lambda each: order == "key" and each[0]) for prefix in (f"{name}-copy/", f"{name}/"))
        assert copy == original and len(copy) == 121
    assert TRACE.split("-")[1] in cluster.http().call("GET", f"/v1/history?prefix={name}-copy/").json["versions"][-1]["traceparent"]


@pytest.mark.parametrize(("keys", "options"), [(1, ()), (10, ("--order", "key"))])
def test_puts_share_requests_and_a_lost_response_repeats_none(cluster, client, name, keys, options):
    for i in range(100):
        client.put(f"{name}/{i % keys}", i)
    with Relay(cluster.url) as relay:
        relay.allowances = [0]
        replay(cluster, name, "--to", relay.url, *options)
        assert relay.allowances == [] and sorted(changes(client, f"{name}-copy/")) == sorted(changes(client, f"{name}/"))
    with Relay(cluster.url) as relay:
        replay(cluster, name, "--to", relay.url, *options)
        assert [line.split()[1] for line in relay.requests] == ["/v1/pipeline"]


def test_a_corrected_reading_is_left_out(cluster, client, name):
    for second in range(6):
        client.put(f"{name}/a", second, event_time=T0 + second * S)
    client.put_many([(f"{name}/a", 9, T0 + 2 * S)], replace=True)
    client.withdraw(f"{name}/a", T0 + 4 * S, T0 + 4 * S)
    replay(cluster, name)
    assert client.tensor(f"{name}-copy/a", clock="event").numpy().tolist() == [0, 1, 9, 3, 5]


def test_a_refused_put_is_named_and_the_cursor_resumes_there(cluster, client, name):
    for value in "a", "b", "c" * 5000, "d":
        client.put(f"{name}/k", value)
    cluster.cli("quota", "put", f"{name}-copy/", "--bytes", "1kB")
    stopped = replay(cluster, name, status=1).stderr
    assert f"{name}-copy/k" in stopped and [each.value for each in client.history(f"{name}-copy/k")] == [b"a", b"b"]
    cluster.cli("quota", "rm", f"{name}-copy/")
    replay(cluster, name, "--cursor", re.search(r"after 2 events; resume with --cursor (\S+)", stopped)[1])
    assert changes(client, f"{name}-copy/") == changes(client, f"{name}/")


def test_late_puts_get_their_warning(cluster, client, name):
    client.put_many((f"{name}/a", i, T0 + i * S) for i in range(5))
    cluster.cli("pool", "put", f"{name}-copy", "--lateness", "1s")
    assert replay(cluster, name).stderr.count("is late") == 1
    assert len(changes(client, f"{name}-copy/")) == 5


def test_a_put_is_sent_at_its_time_and_not_before(cluster, client, name):
    first = client.put(f"{name}/a", 0)
    wait_for(lambda: client.put(f"{name}-clock", 0).time_ns > first.time_ns + S // 5, 60, "the store's time stands still")
    client.put(f"{name}/a", 1)
    with start_cli("replay", f"{name}/", "--prefix-to", f"{name}-copy/", "--speed", "0.001", url=cluster.url, stderr=subprocess.PIPE) as process:
        try:
            wait_for(lambda: client.list(f"{name}-copy/"), 60, "the first put waits for the second")
        finally:
            process.terminate()
        assert b"stopped after 1 events" in process.communicate(timeout=60)[1]
    assert client.get(f"{name}-copy/a").version == 1
