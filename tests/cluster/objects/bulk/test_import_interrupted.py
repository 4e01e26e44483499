"""An import that never ends costs no current value, and earlier releases read imports correctly."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
import sluice
from harness import Cluster
from ledger import make_pool
from mixed import Mixed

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
            wait_for_version(store, key, current.version - 3, 410)
            assert exported(store, key).count(-1) == 1


def test_a_hold_within_an_import_never_reads_an_old_row_as_current(tmp_path):
    with Cluster(nodes=1, sluiced_options=OPTIONS) as store, sluice.Client(store.url, timeout=60) as client:
        make_pool(store, "farm", shards=1)
        client.put("farm/a", 900, event_time=NOW)
        client.put_many(past("farm/a", range(9)))
        middle = client.get("farm/a", version=5).time_ns
        store.cli("hold", "put", "middle", "--at", middle)
        store.cli("pool", "set", "farm", "--history-age", "1s")
        wait_for_version(store, "farm/a", 9, 410)
        assert store.http().get("farm/a", f"?at={middle}").status == 410
        with pytest.raises(sluice.Gone):
            list(client.list("farm/", at=middle))
        store.cli("backup", tmp_path / "backup")


def test_a_copy_of_an_import_does_not_inherit_its_marks():
    with Cluster(nodes=1) as store, sluice.Client(store.url, timeout=20) as client:
        marks = [{"sluice/backdated": ""}, {"sluice/restated": str(PAST + 1)}, {"sluice/backdated": "", "unit": "l"}]
        client.put_many(sluice.Put("copy/a", n, event_time=PAST + n, labels=labels) for n, labels in enumerate(marks))
        assert [each.labels for each in client.history("copy/a")] == [{}, {}, {"unit": "l"}]
        assert client.get("copy/a").value == b"2"


def test_the_export_of_level_5_takes_no_restatement_for_a_gap(released_5):
    with Cluster(nodes=1, sluiced_options=OPTIONS) as store, sluice.Client(store.url, timeout=60) as client:
        make_pool(store, "farm", shards=1, retention={"age": "1s"})
        client.put_many(("farm/a", n, NOW + n) for n in (899, 900))
        wait_for_version(store, "farm/a", 1, 410)
        store.cli("pool", "set", "farm", "--history-age", "1d")
        for numbers in range(2), range(2, 4):
            client.put_many(past("farm/a", numbers))
        client.put("farm/a", 901)
        assert exported(store, "farm/", build=released_5) == exported(store, "farm/") == [900, 0, 1, 2, 3, 901]
        replayed = store.cli("replay", "farm/", "--json", build=released_5).stdout.splitlines()
        assert [each["version"] for each in map(json.loads, replayed) if "version" in each] == [2, 3, 4, 6, 7, 9]


def test_a_mirror_target_of_level_5_counts_each_reading_once(released_5):
    with Cluster(nodes=1) as source, Mixed(released_5, released_5, nodes=1) as target, sluice.Client(source.url, timeout=60) as client:
        client.put("farm/a", 900, event_time=NOW)
        for numbers in range(2), range(2, 4):
            client.put_many(past("farm/a", numbers))
        client.put("farm/a", 901)
        source.cli("mirror", "add", "push", "--prefix", "farm/", "--to", target.url, "--into", "pushed/")
        target.cli("mirror", "add", "pull", "--prefix", "farm/", "--from", source.url, "--into", "pulled/", build=released_5)
        source.cli("mirror", "add", "new", "--prefix", "farm/", "--from", source.url, "--into", "copy/")
        for store, key, versions in (target, "pushed/a", 6), (target, "pulled/a", 6), (source, "copy/a", 8):
            wait_for_version(store, key, versions, 200)
            assert exported(store, key) == [900, 0, 1, 2, 3, 901]
