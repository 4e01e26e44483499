"""Corrections reach a mirror's target through its filters, and an earlier release's backup has them."""

import json

import numpy
import pytest
import sluice
from harness import Cluster, Empty
from mixed import Released

pytestmark = pytest.mark.deep

PAST = 1_700_000_000 * 10**9


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as opened:
        yield opened


def replace(client, key, values, **options):
    client.put_many([sluice.Put(key, value, event_time=PAST + place, **options) for place, value in values.items()], replace=True)


def exported(site, source, **options):
    return [json.loads(line)["value"] for line in site.cli("export", source, "--json", **options).stdout.splitlines()]


def mirror(cluster, name, *options):
    cluster.cli("mirror", "add", name, "--prefix", f"{name}/", "--to", cluster.url, "--into", f"{name}-copy/", "--heartbeat", "100ms", *options)


def copied(cluster, client, name):
    """The target's readings of the key `a`, once the mirror has caught up."""
    now = client.put("now", 0).time_ns
    cluster.wait_for(lambda: cluster.http().get(f"{name}-copy/a", f"?clock=source&at={now}").status in (200, 404), 30, "the mirror lags")
    return numpy.asarray(client.tensor(f"{name}-copy/a", clock="event")).tolist()


def wait_for_value(cluster, key, value):
    cluster.wait_for(lambda: cluster.http().get(key).body == value if value else cluster.http().get(key).status == 404, 30, f"{key} is not {value}")


def test_a_label_filter_leaves_no_superseded_reading_and_leaks_no_value(cluster, client):
    mirror(cluster, "labeled", "--label", "good")
    replace(client, "labeled/a", {n: n for n in range(10)}, labels={"good": ""})
    for key in "labeled/a", "labeled/private":
        replace(client, key, {10: -1})
        replace(client, key, dict.fromkeys([1, 2, 3, 5, 9], -1))
        client.withdraw(key, PAST + 7, PAST + 7)
    assert copied(cluster, client, "labeled") == [0, 4, 6, 8]
    wait_for_value(cluster, "labeled-copy/a", b"8")
    replace(client, "labeled/a", {8: 88}, labels={"good": ""})
    wait_for_value(cluster, "labeled-copy/a", b"88")
    assert copied(cluster, client, "labeled") == [0, 4, 6, 88]
    client.withdraw("labeled/a", PAST, PAST + 9)
    wait_for_value(cluster, "labeled-copy/a", None)
    assert copied(cluster, client, "labeled") == []
    assert all(each.key == "labeled-copy/a" and each.value != b"-1" for each in client.history(prefix="labeled-copy/"))


@pytest.mark.parametrize(("name", "rate"), [("one-in", "3"), ("every", "1s")])
def test_sampling_drops_no_correction(cluster, client, name, rate):
    mirror(cluster, name, f"--{name}", rate)
    replace(client, f"{name}/a", {n: n for n in range(30)})
    assert 0 < len(copied(cluster, client, name)) < 30
    for offset in 100, 200:
        replace(client, f"{name}/a", {n: offset + n for n in range(30)})
    client.withdraw(f"{name}/a", PAST + 20)
    assert copied(cluster, client, name) == list(range(200, 220))
    wait_for_value(cluster, f"{name}-copy/a", b"219")
    client.delete(f"{name}/a")
    client.withdraw(f"{name}/a", PAST + 1)
    assert (copied(cluster, client, name), cluster.http().get(f"{name}-copy/a").status) == ([200], 404)


def test_the_targets_lateness_and_a_deletion_stop_no_correction(cluster, client):
    cluster.cli("pool", "put", "late-copy", "--shards", 1)
    mirror(cluster, "late")
    replace(client, "late/a", {n: n for n in range(4)})
    assert copied(cluster, client, "late") == [0, 1, 2, 3]
    cluster.cli("pool", "set", "late-copy", "--lateness", "1h")

    def is_late():
        client.put("late/probe", 0, event_time=PAST)
        copied(cluster, client, "late")
        return any(each["pool"] == "late-copy" for node in cluster.status()["nodes"] for each in node.get("late", ()))

    cluster.wait_for(is_late, 30, "the lateness does not apply")
    replace(client, "late/a", {1: 11})
    client.withdraw("late/a", PAST + 3)
    client.delete("late/a")
    client.withdraw("late/a", end=PAST)
    assert copied(cluster, client, "late") == sorted(exported(cluster, "late-copy/a"), reverse=True) == [11, 2]
    assert cluster.http().get("late-copy/a").status == 404


def test_the_incremental_backup_of_a_level_5_gateway_has_every_version(released_5, released_7, tmp_path):
    with Released(released_7) as store, sluice.Client(store.url, timeout=60) as client:
        replace(client, "a", {5: 5})
        store.cli("backup", "--history", tmp_path)
        for value in 1, 2:
            replace(client, "a", {1: value})
        assert [each.version for each in client.history(prefix="") if each.key == "a"] == [1, 2, 4]
        store.gateway.kill()
        store.gateway.command[0] = str(released_5 / "sluice-gateway")
        store.gateway.start()
        store.wait_ready()
        store.cli("backup", "--since", tmp_path, tmp_path, build=released_5)
    with Empty(nodes=1) as restored, sluice.Client(restored.url, timeout=60) as client:
        restored.cli("restore", tmp_path)
        assert (exported(restored, "a"), client.get("a").version) == ([5, 2], 5)
        assert "sluice/superseded" not in client.get("a", version=2).labels
