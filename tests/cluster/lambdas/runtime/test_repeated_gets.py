"""Runs that get the same key share one request, and each still sees that key at its own cut."""

import itertools
import os
import random
import re

import pytest
import sluice
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import fresh_name

SEED = int(os.environ.get("SLUICE_SEED", "1"))
S = 10**9
T0 = 1_750_000_000 * S
# It overwrites what it has read, which must not reach another run.
READER = """
import ctypes, sluice_lambda
name, setting = (sluice_lambda.config()[each] for each in ("name", "setting"))

@sluice_lambda.on_prefix(name + "/in/")
def read(event, context):
    try:
        found = context.get(setting)
        seen = found and [found.version, found.time_ns, found.object_time_ns, found.content_type, bytes(found.value).decode()]
        if found:
            memory = found.value.obj if isinstance(found.value.obj, bytes) else None
            memory and ctypes.memset(memory, 0, len(memory))
    except PermissionError:
        seen = "forbidden"
    context.put(name + "/out", {"at": event.time_ns, "seen": seen})
"""


@pytest.fixture(scope="module", params=[1, pytest.param(3, marks=pytest.mark.deep)])
def cluster(request):
    with Cluster(nodes=request.param) as started:
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


def reader(cluster, setting, **manifest):
    name = fresh_name()
    install_lambda(cluster, name, READER, config={"name": name, "setting": setting}, **manifest)
    return name


def send(client, name, count):
    client.put_many((f"{name}/in/{i % 3}", os.urandom(8)) for i in range(count))


def outputs(cluster, client, name, count):
    cluster.wait_for(lambda: [each.version for each in client.list(f"{name}/out")] == [count], PATIENCE_S, "runs are missing")
    return [each.decode() for each in client.history(f"{name}/out")]


def stored(client, key, at=None):
    try:
        found = client.get(key, at=at)
    except sluice.NotFound:
        return None
    return [found.version, found.time_ns, found.object_time_ns, found.content_type, found.value.decode()]


@pytest.mark.parametrize("manifest", [{"isolation": "inprocess"}, {"isolation": "process"}, {"cut": "origin"}], ids=["inprocess", "process", "origin"])
def test_each_run_sees_its_cut_through_puts_deletes_and_corrections(cluster, client, manifest):
    print("seed", SEED)
    draw, setting = random.Random(SEED), fresh_name() + "/setting"
    name = reader(cluster, setting, **manifest)
    for step in range(30):
        time, kind = T0 + draw.randrange(step + 1) * S, step and draw.randrange(5)
        if kind < 2:
            client.put(setting, f"put {step}", event_time=time if kind else T0 + step * S)
        elif kind == 2:
            client.put_many([(setting, f"corrected {step}", time)], replace=True)
        elif kind == 3:
            client.delete_prefix(setting)
        else:
            client.withdraw(setting, time)
        send(client, name, 10)
        for _ in range(3):
            send(client, name, 1)
    found = outputs(cluster, client, name, 30 * 13)
    expected = {at: stored(client, setting, at) for at in {each["at"] for each in found}}
    assert [each for each in found if each["seen"] != expected[each["at"]]] == []


def test_a_purge_or_a_new_pool_ends_what_runs_see(cluster, client):
    pool = fresh_name()
    name, setting = reader(cluster, f"{pool}/a", isolation="inprocess"), f"{pool}/a"
    changes = [lambda: client.put(setting, "one"), lambda: client.purge(setting), lambda: client.put(setting, "two"), lambda: client.purge(setting),
               lambda: (client.put_pool(pool, shards=1), client.put(setting, "three"))]
    for done, change in enumerate(changes):
        change()
        send(client, name, 20)
        assert [each["seen"] for each in outputs(cluster, client, name, 20 * done + 20)[-20:]] == [stored(client, setting)] * 20


POLLER = """
import os, sluice_lambda
name, flag = (sluice_lambda.config()[each] for each in ("name", "flag"))

def seen(context):
    try:
        return bytes(context.get(name + "/secret").value).decode()
    except Exception:
        return "nothing"

@sluice_lambda.on_prefix(name + "/in/")
def read(event, context):
    before = {seen(context) for _ in range(20)}
    open(flag + ".reading", "w").close()
    while not os.path.exists(flag):
        seen(context)
    context.put(name + "/out", [*before, seen(context)])
"""


@pytest.mark.parametrize("cluster", [1], indirect=True)  # a follower may apply the purge after its response
def test_a_run_from_before_a_purge_no_longer_gets_the_value(cluster, client, tmp_path):
    name, flag = fresh_name(), tmp_path / "purged"
    client.put(f"{name}/secret", "the combination")
    install_lambda(cluster, name, POLLER, config={"name": name, "flag": str(flag)}, isolation="inprocess", deadline_ms=60000)
    client.put(f"{name}/in/a", "go")
    cluster.wait_for((tmp_path / "purged.reading").exists, PATIENCE_S, "the run does not begin")
    client.purge(f"{name}/secret")
    flag.touch()
    assert outputs(cluster, client, name, 1)[0][-1] == "nothing"


def test_a_shared_object_needs_permission_and_is_evidence(cluster, client):
    setting = fresh_name()
    client.put(setting, "secret")
    allowed, other = reader(cluster, setting, isolation="inprocess"), fresh_name()
    install_lambda(cluster, other, READER, config={"name": other, "setting": setting}, permissions={"read": [f"{other}/"], "write": [f"{other}/"]})
    for _ in range(5):
        send(client, allowed, 10)
        send(client, other, 10)
    assert {each["seen"] for each in outputs(cluster, client, other, 50)} == {"forbidden"}
    outputs(cluster, client, allowed, 50)
    for version in range(1, 51):
        assert [(each["key"], each["version"]) for each in client.cause(f"{allowed}/out", version=version)["run"]["reads"]] == [(setting, 1)]


def test_a_backlog_of_gets_needs_few_requests():
    def reads():
        return sum(map(int, re.findall(r"^sluice_node_reads_total\S* (\d+)$", cluster.http().call("GET", "/metrics").body.decode(), re.MULTILINE)))

    with Cluster(nodes=1) as cluster, sluice.Client(cluster.url, timeout=60) as client:
        client.put("setting", "on")
        name = reader(cluster, "setting", isolation="inprocess")
        with client.watch(key=f"{name}/out") as results:  # polling would count as reads
            send(client, name, 3000)
            assert [each.decode()["seen"][-1] for each in itertools.islice(results, 3000)] == ["on"] * 3000
        assert 0 < reads() < 1500
