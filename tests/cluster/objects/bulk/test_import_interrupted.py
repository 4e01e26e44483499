"""An import that never ends costs no current value."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice
from harness import Cluster, Empty
from ledger import make_pool
from sluice_cli import AS_COPY

pytestmark = pytest.mark.deep

PAST, NOW = 1_700_000_000 * 10**9, time.time_ns()
OPTIONS = ("--history-ms-min", "1000")
ROWS = 60_000


def past(key, numbers):
    return [(key, n, PAST + n) for n in numbers]


def exported(cluster, source, **options):
    return [json.loads(line)["value"] for line in cluster.cli("export", source, "--json", **options).stdout.splitlines()]


def wait_for_version(cluster, key, version, status):
    cluster.wait_for(lambda: cluster.http().get(key, f"?version={version}").status == status, 90,
                     f"version {version} of {key} does not get the status {status}")


@pytest.mark.parametrize("node_dies", [False, True], ids=["gateway", "node"])
def test_retention_keeps_the_current_value_of_an_abandoned_import(node_dies):
    policies = {"age": {"retention": {"age": "1s"}}, "count": {"retention": {"count": 3}}, "bytes": {"retention": {"bytes": 100}}}
    if not node_dies:
        policies["memory"] = {"kind": "volatile", "retention": {"age": "1s"}}
    keys = [f"{pool}/a" for pool in policies]
    body = "\n".join(json.dumps({"key": keys[n % len(keys)], "value": n, "object_time": PAST + n}) for n in range(ROWS))
    with Cluster(nodes=1, sluiced_options=OPTIONS) as store, sluice.Client(store.url, timeout=60) as client, ThreadPoolExecutor(1) as thread:
        for pool, policy in policies.items():
            make_pool(store, pool, shards=1, **policy)
            client.put(f"{pool}/a", -1, event_time=NOW, labels={"unit": "l"})
        thread.submit(store.http().call, "POST", "/v1/bulk?evict=true", body.encode(), Content_Type="application/x-ndjson")
        store.wait_for(lambda: all(store.http().get(key, "?version=10").status in (200, 410) for key in keys), 90, "the import stalls")
        store.gateway.kill()
        if node_dies:
            store.nodes[1].kill()
            store.nodes[1].start()
        store.gateway.start()
        store.wait_ready()
        for key in keys:
            wait_for_version(store, key, 1, 410)
            current = client.get(key)
            assert (current.value, current.object_time_ns, current.labels["unit"]) == (b"-1", NOW, "l")
            # An export fails if retention overtakes it, so wait for the last version that goes.
            wait_for_version(store, key, current.version - (1 if key in ("age/a", "memory/a") else 6), 410)
            assert exported(store, key).count(-1) == 1


def import_below(client, key, rows):
    """Version 1 is an earlier reading, 2 is the current value, and the rows follow."""
    client.put_many((key, n, NOW + n) for n in (899, 900))
    client.put_many(past(key, range(rows)))


def keep(store, count):
    store.cli("pool", "set", "--yes", "farm", "--policy", json.dumps({"retention": {"count": count}}))


def restart(store):
    store.nodes[1].kill()
    store.nodes[1].start()
    store.wait_ready()


@pytest.mark.parametrize(("kind", "count"), [("persistent", 1), *(pytest.param(*each, marks=pytest.mark.long) for each in
                                                                  [("persistent", 75), ("volatile", 1), ("volatile", 75)])])
def test_a_hold_within_an_import_keeps_the_current_value(tmp_path, kind, count):
    with Cluster(nodes=1, sluiced_options=OPTIONS) as store, sluice.Client(store.url, timeout=60) as client:
        make_pool(store, "farm", shards=1, kind=kind)
        import_below(client, "farm/a", 200)
        middle = client.get("farm/a", version=100).time_ns
        client.put("farm/a", 901)
        store.cli("hold", "put", "middle", "--at", middle)
        keep(store, count)
        wait_for_version(store, "farm/a", 1, 410)
        assert client.get("farm/a", at=middle).value == b"900"
        assert [each.version for each in client.list("farm/", at=middle)] == [2]
        for name, options in {"cut": ("--no-history",), "history": (AS_COPY,), "image": ()}.items() if kind == "persistent" else ():
            store.cli("backup", *options, tmp_path / name)
            with Empty(nodes=1) as restored:
                restored.cli("restore", tmp_path / name)
                assert [restored.http().get("farm/a", query).body for query in (f"?at={middle}", "")] == [b"900", b"901"]
        store.cli("hold", "rm", "middle")
        wait_for_version(store, "farm/a", 2, 410)


def test_a_restore_that_ends_within_an_import_keeps_the_current_value_and_can_continue(tmp_path, backup_kind):
    with Cluster(nodes=1) as source, sluice.Client(source.url, timeout=60) as client, Empty(nodes=1, sluiced_options=OPTIONS) as target:
        make_pool(source, "farm", shards=1, retention={"count": 1000})
        import_below(client, "farm/a", 200)
        times = [client.get("farm/a", version=number).time_ns for number in (100, 150)]
        source.cli("backup", *backup_kind, tmp_path)
        target.cli("restore", "--at", times[0], tmp_path)
        keep(target, 1)
        wait_for_version(target, "farm/a", 1, 410)
        assert target.http().get("farm/a").body == b"900"
        restart(target)
        target.cli("restore", "--at", times[1], tmp_path)
        assert exported(target, "farm/a") == [900, *range(148)]
        with sluice.Client(target.url, timeout=60) as reader:
            assert target.http().put("farm/a", b"901", If_Match=reader.get("farm/a").etag).status == 200
        wait_for_version(target, "farm/a", 150, 410)


@pytest.mark.long
@pytest.mark.parametrize("held", [False, True], ids=["incremental", "held"])
def test_a_backup_keeps_the_current_value_above_an_import(tmp_path, held, backup_kind):
    with Cluster(nodes=1, sluiced_options=OPTIONS) as store, sluice.Client(store.url, timeout=60) as client, Empty(nodes=1) as target:
        make_pool(store, "farm", shards=1)
        if not held:
            store.cli("backup", *backup_kind, tmp_path)
        import_below(client, "farm/a", 9)
        client.put_many(past("farm/a", [9]))
        if held:
            middle = client.get("farm/a", version=6).time_ns
            store.cli("hold", "put", "middle", "--at", middle)
            keep(store, 2)
            wait_for_version(store, "farm/a", 9, 410)
            (tmp_path / "held").write_bytes(store.http().call("GET", f"/v1/backup?at={middle}").body)
        else:
            store.cli("backup", "--since", tmp_path, tmp_path)
        target.cli("restore", tmp_path / "held" if held else tmp_path)
        assert target.http().get("farm/a").body == b"900"
        assert exported(target, "farm/a") == ([900] if held else [899, 900, *range(10)])


def test_a_mirror_target_restates_a_value_whose_restatement_does_not_arrive():
    with Cluster(nodes=1, sluiced_options=OPTIONS) as store, sluice.Client(store.url, timeout=60) as client:
        make_pool(store, "copy", shards=1, retention={"age": "1s"})
        import_below(client, "farm/a", 9)
        store.cli("mirror", "add", "new", "--prefix", "farm/", "--from", store.url, "--into", "copy/", "--label", "!sluice/restated")
        wait_for_version(store, "copy/a", 10, 410)
        current = client.get("copy/a")
        assert current.value == b"900"
        assert current.labels["sluice/source-time"] == str(client.get("farm/a", version=11).time_ns)
        client.put("farm/a", 901)
        store.wait_for(lambda: client.get("copy/a").value == b"901", 90, "the mirror does not continue")


def test_simultaneous_imports_share_the_room_under_a_count_limit():
    def load(first):
        body = "\n".join(json.dumps({"key": "farm/a", "value": n, "object_time": PAST + n}) for n in range(first, first + 500))
        return store.http().call("POST", "/v1/bulk", body.encode(), Content_Type="application/x-ndjson")

    with Cluster(nodes=1) as store, sluice.Client(store.url, timeout=60) as client, ThreadPoolExecutor(8) as threads:
        make_pool(store, "farm", shards=1, retention={"count": 2000})
        client.put_many(("farm/a", n, NOW + n) for n in range(10))
        responses = list(threads.map(load, range(0, 4000, 500)))
        assert 1000 < client.get("farm/a").version <= 2010
        assert all(each.status == 422 or each.json["stored"] + each.json.get("left_out", 0) == 500 for each in responses)


def test_a_copy_of_an_import_does_not_inherit_its_marks():
    with Cluster(nodes=1) as store, sluice.Client(store.url, timeout=20) as client:
        marks = [{"sluice/backdated": ""}, {"sluice/restated": str(PAST + 1)}, {"sluice/backdated": "", "unit": "l"}]
        client.put_many(sluice.Put("copy/a", n, event_time=PAST + n, labels=labels) for n, labels in enumerate(marks))
        assert [each.labels for each in client.history("copy/a")] == [{}, {}, {"unit": "l"}]
        assert client.get("copy/a").value == b"2"
