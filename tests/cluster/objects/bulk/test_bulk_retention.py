"""Imports and exports beside retention and purges."""

import contextlib
import json
import os
import subprocess

import pytest
import sluice
from harness import Cluster
from ledger import make_pool
from sluice_cli import start_cli

START, SECOND = 1_700_000_000 * 10**9, 10**9


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", "1000")) as running:
        yield running


def run_import(cluster, key, numbers, *options, output=("--json",)):
    rows = "time,value\n" + "".join(f"{START + n * SECOND},{n}\n" for n in numbers)
    return cluster.cli("import", "-", "--key", key, "--time-column", "time", "--value-column", "value", *output, *options, input=rows)


def exported(cluster, source):
    return [json.loads(line)["value"] for line in cluster.cli("export", source, "--json").stdout.splitlines()]


def wait_until_gone(cluster, key, version):
    cluster.wait_for(lambda: cluster.http().get(key, f"?version={version}").status == 410, 90, "retention drops nothing")


def assert_readable_by_event_time(cluster, key):
    http = cluster.http()
    assert http.get(key, f"?clock=object&at={START + 5 * SECOND + 1}").body == b"5"
    assert http.get(key, f"?clock=object&at={START - 1}").status == 404
    found = http.call("GET", f"/v1/aggregates/{key}?clock=object&step=365d&from={START - 1000 * SECOND}")
    assert [(step["count"], step["sum"]) for step in found.json["series"][0]["steps"]] == [(10, 45)]


def test_a_purged_key_can_be_imported_again(cluster):
    run_import(cluster, "purged/a", range(3600, 3610))  # as with a wrong time zone
    cluster.cli("purge", "purged/a")
    assert cluster.http().get("purged/a", f"?clock=object&at={START + 3605 * SECOND}").status == 410
    run_import(cluster, "purged/a", range(10))
    assert_readable_by_event_time(cluster, "purged/a")


def test_a_live_writer_after_a_purge_leaves_the_past_gone(cluster):
    run_import(cluster, "live/a", range(10))
    cluster.cli("purge", "live/a")
    cluster.cli("put", "live/a", "--event-time", "-5s", input="1")
    assert cluster.http().get("live/a", f"?clock=object&at={START + 5 * SECOND}").status == 410


@pytest.mark.deep
def test_the_removal_of_another_key_costs_an_import_nothing(cluster):
    make_pool(cluster, "other", shards=1, retention={"count": 20, "age": "1s"})
    cluster.cli("put", "other/old", input="1")
    cluster.cli("rm", "other/old")
    wait_until_gone(cluster, "other/old", 2)
    cluster.cli("pool", "put", "other", "--shards", 1, "--policy", '{"retention": {"count": 20, "age": 0}}')
    run_import(cluster, "other/new", range(10))
    assert_readable_by_event_time(cluster, "other/new")
    cluster.nodes[1].kill()
    cluster.nodes[1].start()
    cluster.wait_ready()
    assert_readable_by_event_time(cluster, "other/new")
    first = cluster.http().call("GET", "/v1/history/other/new?limit=1").json["versions"][0]["version"]
    run_import(cluster, "other/new", range(25))
    wait_until_gone(cluster, "other/new", first + 4)
    assert [cluster.http().get("other/new", f"?clock=object&at={START + n * SECOND}").status for n in (4, 5)] == [410, 200]


@pytest.mark.deep
def test_a_repeated_import_does_not_replace_new_rows_with_removed_ones(cluster):
    make_pool(cluster, "short", shards=1, retention={"count": 5})
    run_import(cluster, "short/a", range(50))
    wait_until_gone(cluster, "short/a", 45)
    plain = run_import(cluster, "short/a", range(50), output=())
    assert plain.stdout == "rows: 0 stored, 5 stored already, 45 left out\n" and "can push newer readings out" in plain.stderr
    again = run_import(cluster, "short/a", range(52))
    assert json.loads(again.stdout) == {"stored": 2, "skipped": 50, "ignored": 0}
    assert "skipped 45 rows" in again.stderr and exported(cluster, "short/a")[-5:] == [47, 48, 49, 50, 51]
    assert json.loads(run_import(cluster, "short/a", range(-10, 0)).stdout)["skipped"] == 10  # an older file
    assert json.loads(run_import(cluster, "short/a", range(52), "--evict").stdout)["stored"] >= 45


@pytest.mark.deep
@pytest.mark.parametrize(("trimmed", "bounds"), [(False, ()), (True, ()), pytest.param(True, ("--to", START + 29_000), marks=pytest.mark.long)],
                         ids=["first gap", "later gap", "no row after the gap"])
def test_an_export_that_retention_overtakes_fails(cluster, trimmed, bounds):
    pool, count = f"slow{trimmed:d}{len(bounds)}", 30_000
    make_pool(cluster, pool, shards=1, **({"retention": {"count": count - 10}} if trimmed else {}))
    with sluice.Client(cluster.url, timeout=60) as client:
        client.put_many((f"{pool}/a", {"value": n, "text": "x" * 900}, START + n) for n in range(count))
    if trimmed:
        wait_until_gone(cluster, f"{pool}/a", 10)
        assert exported(cluster, f"{pool}/") == list(range(10, count))
    reader, terminal = os.openpty()  # only a terminal holds an export up
    with start_cli("export", f"{pool}/", "--json", *map(str, bounds), url=cluster.url, stdout=terminal, stderr=subprocess.PIPE) as export, open(reader, "rb") as screen:
        os.close(terminal)
        assert screen.readline()
        cluster.cli("pool", "put", "--yes", pool, "--shards", 1, "--policy", '{"retention": {"count": 100}}')
        wait_until_gone(cluster, f"{pool}/a", count - 100)
        with contextlib.suppress(OSError):  # at its end
            screen.read()
        errors = export.communicate(timeout=60)[1]
    assert export.returncode == 1 and "versions were removed during the export" in str(errors)


@pytest.mark.deep
def test_an_import_warns_if_its_pool_has_not_kept_all_rows():
    rows = "time,text\n" + "".join(f"{START + n * SECOND},{'x' * 2000}\n" for n in range(12_000))
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", "16M")) as small:
        make_pool(small, "memory", kind="volatile", shards=1)
        for key, warns in ("memory/a", True), ("disk/a", False):
            done = small.cli("import", "-", "--key", key, "--time-column", "time", input=rows)
            assert (f"the pool of {key} has already removed some" in done.stderr) == warns, done.stderr
            assert (small.http().get(key, "?version=1").status == 410) == warns
