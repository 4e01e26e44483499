"""Parked events and refused writes are retried without anyone's help."""

import time

import pytest
import sluice
from delivery_kit import pool, put, status, wait_status
from harness import Cluster, Empty
from lambda_upload import install_lambda
from waiting import wait_for

# Each event is a statement. `broken` holds until the time in the configuration.
SOURCE = """
import time
from sluice_lambda import config, on_prefix

OPTIONS = config()

@on_prefix("NAME/in/")
def run(event, context):
    def out(value):
        context.put("NAME/out/" + event.key.rpartition("/")[2], value)

    def fail_while_broken():
        if time.time() < OPTIONS.get("broken_until", 0):
            raise RuntimeError("broken")
    exec(bytes(event.value).decode().replace("~", "NAME/"))
"""
FOR_EVER = 2**40
FRAGILE = b"fail_while_broken(); out('old'); context.patch('~count', 'x', 'append')"


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


def install(cluster, name, broken_until=0, **manifest):
    install_lambda(cluster, name, SOURCE.replace("NAME", name), config={"broken_until": broken_until}, load_timeout_ms=60000, **manifest)


def parked(cluster, name, count=1):
    def is_complete(now):
        return [each["replaying"] for each in now.get("parked_events", [True])] == [False] * count
    return wait_status(cluster, name, is_complete)["parked_events"]


def wait_value(cluster, key, expected):
    wait_for(lambda: cluster.http().get(key).body == expected, 60, f"{key} is not {expected}", show=lambda: cluster.http().get(key).body)


def versions(cluster, key):
    return len(list(sluice.Client(cluster.url).history(key)))


def test_an_append_creates_its_key_also_after_a_delete(cluster):
    install(cluster, "log")
    put(cluster, "log/in/a", b"for n in range(5): context.patch('~lines', str(n), 'append')")
    wait_value(cluster, "log/lines", b"01234")
    cluster.cli("rm", "log/lines")
    put(cluster, "log/in/a", b"context.patch('~lines', 'no', 'append', if_version=5); context.patch('~lines', 'again', 'append')")
    wait_value(cluster, "log/lines", b"again")
    assert wait_status(cluster, "log", lambda now: now["queued"] == 0)["parked"] == 0
    assert cluster.http().call("PATCH", "/v1/objects/log/missing", b"x", Content_Type="application/vnd.sluice.append").status == 404


def test_refused_writes_are_parked_and_replayed_alone(cluster):
    install(cluster, "doc")
    put(cluster, "doc/in/a", b"context.patch('~a', {'n': 1}, 'merge'); out('once'); context.patch('~b', {'n': 2}, 'merge');"
                             b"context.remove('~missing'); context.put('~out/a', 'never', if_absent=True)")
    [event] = parked(cluster, "doc")
    assert (event["key"], event["refused_writes"], event["retry"]) == ("doc/in/a", 2, "automatic")
    assert "patch doc/a was refused: the key has no value to patch" in cluster.cli("lambda", "parked", "doc").stdout
    assert "patch doc/a was refused" in cluster.cli("doctor", status=None).stdout
    put(cluster, "doc/a", b"{}")
    put(cluster, "doc/missing")
    cluster.cli("lambda", "replay", "doc")
    wait_status(cluster, "doc", lambda now: [each["error"][:11] for each in now["parked_events"]] == ["patch doc/b"])
    assert cluster.http().get("doc/a").json == {"n": 1}
    assert [versions(cluster, f"doc/{key}") for key in ("a", "out/a", "missing")] == [2, 1, 1]
    cluster.cli("lambda", "skip", "doc", "doc/in/a")
    assert status(cluster, "doc")["parked_events"] == []


def test_a_refused_write_of_a_run_with_state_applies_once(cluster):
    pool(cluster, "sum/out", kind="trigger")
    install(cluster, "sum")
    count = b"n = str(int(context.state.get('n', 0)) + 1); context.state.put('n', n); "
    put(cluster, "sum/in/a", count + b"out('once')")
    parked(cluster, "sum")
    cluster.cli("pool", "rm", "sum/out")
    put(cluster, "sum/in/b", count + b"out(n)")
    wait_value(cluster, "sum/out/b", b"2")
    cluster.cli("lambda", "replay", "sum")
    parked(cluster, "sum", 0)
    assert versions(cluster, "sum/out/a") == 1


@pytest.mark.deep
def test_a_refused_put_of_a_trigger_event_is_retried_by_itself(cluster):
    for prefix in "bell/in", "bell/out":
        pool(cluster, prefix, kind="trigger")
    install(cluster, "bell")
    cluster.cli("put", "bell/in/a", input="out('rang')")
    assert parked(cluster, "bell")[0]["version"] == 0
    cluster.cli("pool", "rm", "bell/out")
    wait_value(cluster, "bell/out/a", b"rang")
    parked(cluster, "bell", 0)


@pytest.mark.deep
def test_an_upload_retries_a_backlog_and_leaves_newer_results(cluster):
    install(cluster, "fix", FOR_EVER, label="kind=a")
    client = sluice.Client(cluster.url)
    for number in range(300):
        client.put(f"fix/in/{number}", FRAGILE, labels={"kind": "a"})
    client.put("fix/in/0", b"out('new')", labels={"kind": "a"})
    wait_status(cluster, "fix", lambda now: now["parked"] == 300)
    wait_value(cluster, "fix/out/0", b"new")
    client.configure_lambda("fix", {})
    wait_value(cluster, "fix/count", b"x" * 300)
    parked(cluster, "fix", 0)
    assert cluster.http().get("fix/out/0").body == b"new"
    assert cluster.http().get("fix/count").body == b"x" * 300


@pytest.mark.deep
def test_what_cannot_or_must_not_succeed_is_not_retried(cluster):
    install(cluster, "loop", max_hops=3)
    put(cluster, "loop/in/a", b"context.put(event.key, event.value)")
    install(cluster, "gone", FOR_EVER)
    put(cluster, "gone/in/a", FRAGILE)
    install(cluster, "last", FOR_EVER, order="latest")
    for key in "ab":
        put(cluster, f"last/in/{key}", FRAGILE)
    parked(cluster, "gone")
    parked(cluster, "last", 2)
    put(cluster, "last/in/a", b"out('new')")
    cluster.cli("lambda", "rm", "gone")
    for name in "loop", "gone":
        install(cluster, name, **({"max_hops": 3} if name == "loop" else {}))
    before = [parked(cluster, name) for name in ("loop", "gone")]
    assert [events[0]["retry"] for events in before] == ["manual"] * 2
    install(cluster, "last", order="latest")
    parked(cluster, "last", 0)
    assert cluster.http().get("last/count").body == b"x" and versions(cluster, "last/out/a") == 1
    assert [parked(cluster, name) for name in ("loop", "gone")] == before


@pytest.mark.deep
def test_retries_outlast_a_restart_and_the_loss_of_a_node():
    with Cluster(nodes=3) as cluster:
        install(cluster, "hook")
        event = f"if time.time() < {time.time() + 15}: raise OSError('down')\n".encode() + FRAGILE
        for number in range(6):
            put(cluster, f"hook/in/{number}", event)
        parked(cluster, "hook", 6)
        for node in cluster.nodes.values():
            node.kill()
        for number in 2, 3:
            cluster.nodes[number].start()
        wait_value(cluster, "hook/count", b"x" * 6)
        parked(cluster, "hook", 0)
        assert [versions(cluster, f"hook/out/{number}") for number in range(6)] == [1] * 6


def parked_values(cluster):
    return cluster.http().call("GET", "/v1/objects?prefix=_sluice/state/%2Brefused.&limit=10000").json["objects"]


def test_large_refused_values_go_with_their_writes_or_with_a_skip(cluster):
    for prefix in "big/x", "big/y":
        pool(cluster, prefix, kind="trigger")
    install(cluster, "big")
    event = b"context.put('~x/a', bytes(range(256)) * 100, 'image/png'); context.put('~y/a', event.value) #" + b"." * 20000
    put(cluster, "big/in/a", event)
    assert parked(cluster, "big")[0]["refused_writes"] == len(parked_values(cluster)) == 2
    cluster.cli("pool", "rm", "big/x")
    cluster.cli("lambda", "replay", "big")
    wait_status(cluster, "big", lambda now: [each["refused_writes"] for each in now["parked_events"]] == [1])
    assert cluster.http().get("big/x/a").body == bytes(range(256)) * 100 and versions(cluster, "big/x/a") == 1
    assert sluice.Client(cluster.url).head("big/x/a").content_type == "image/png"
    assert [each["size"] for each in parked_values(cluster)] == [len(event)]
    cluster.cli("lambda", "skip", "big", "big/in/a")
    assert not parked_values(cluster)


def refuse_all(cluster, name, count, size):
    pool(cluster, f"{name}/out", kind="trigger")
    install(cluster, name, deadline_ms=60000)
    put(cluster, f"{name}/in/a", f"for n in range({count}): context.put(f'~out/{{n}}', bytes([n % 256]) * {size})".encode())
    assert [(each["refused_writes"], each["retry"]) for each in parked(cluster, name)] == [(count, "automatic")]


def accept_all(cluster, name, count, size):
    cluster.cli("pool", "rm", f"{name}/out")
    cluster.cli("lambda", "replay", name)
    client = cluster.http()
    wait_for(lambda: client.call("HEAD", f"/v1/objects/{name}/out/{count - 1}").status == 200, 120, "the writes are not applied")
    assert all(client.get(f"{name}/out/{n}").body == bytes([n % 256]) * size for n in range(count))
    wait_for(lambda: not parked_values(cluster), 60, "the values stay")
    parked(cluster, name, 0)


@pytest.mark.deep
def test_all_that_a_run_can_write_is_kept():
    with Cluster(nodes=1) as cluster:
        refuse_all(cluster, "all", 1, 63 << 20)
        accept_all(cluster, "all", 1, 63 << 20)


@pytest.mark.long
@pytest.mark.parametrize("count, size", [(1, 63 << 20), (1024, 60000), (1024, 4000)])
def test_a_backup_has_the_values_of_refused_writes(tmp_path, count, size):
    with Empty(nodes=1) as source, Empty(nodes=1) as target:
        refuse_all(source, "all", count, size)
        source.cli("backup", tmp_path / "b")
        target.cli("restore", tmp_path / "b")
        accept_all(target, "all", count, size)


@pytest.mark.long
def test_refused_values_outlast_their_node_and_their_lambda():
    with Cluster(nodes=3) as cluster:
        refuse_all(cluster, "all", 20, 100000)
        cluster.cli("lambda", "rm", "all")
        install(cluster, "all", placement="auto")
        leader = cluster.nodes[cluster.leader_of("all/in/a")]
        leader.kill()
        leader.start()
        accept_all(cluster, "all", 20, 100000)
