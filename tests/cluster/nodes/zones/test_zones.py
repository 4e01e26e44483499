"""Placement over zones and hosts, with real processes."""

import shutil

import pytest
from designated_kit import Designated
from doctor_kit import until
from lambda_kit import PATIENCE_S
from sluice_cli import run_cli


def wait_spread(cluster, label):
    """Until nothing moves, and no value of the label has half of any group's replicas."""

    def spread():
        status = cluster.status()
        domain = {node["id"]: node["labels"].get(label) for node in status["nodes"]}
        for shard in (status["map_group"], *status["shards"]):
            domains = [domain[replica["node"]] for replica in shard["replicas"]]
            voting = all(replica["wanted"] and replica["member"] for replica in shard["replicas"])
            if not voting or shard["state"] != "ok" or 2 * max(map(domains.count, domains)) >= len(domains):
                return False
        return True

    cluster.wait_for(spread, PATIENCE_S, f"the replicas are not spread by {label}")


def write_all_shards(cluster, name):
    for number in range(40):
        key = f"{name}{number}"
        cluster.wait_for(lambda key=key: cluster.http().put(key, key.encode()).status in (200, 201), PATIENCE_S, f"{key} is not written")


def read_all_shards(cluster, name):
    for number in range(40):
        key = f"{name}{number}"
        cluster.wait_for(lambda key=key: cluster.http().get(key).body == key.encode(), PATIENCE_S, f"{key} is not read")


def test_a_cluster_that_grew_zone_by_zone_outlives_the_zone_with_most_of_its_nodes():
    with Designated("zone=a", "zone=a", "zone=a") as cluster:
        write_all_shards(cluster, "before")
        until(cluster, lambda report: report.says("zones", "note", "without zone a (nodes 1, 2, 3), the cluster map and"))
        cluster.join(4, "zone=b", role="storage")
        until(cluster, lambda report: report.says("zones", "warning", "over three zones"))
        cluster.join(5, "zone=c", role="storage")
        wait_spread(cluster, "zone")
        until(cluster, lambda report: report.says("zones", "ok", "3 zones"))

        assert cluster.put_pool("five", replicas=5, shards=2).status in (200, 201)
        until(cluster, lambda report: report.says("zones", "warning", "in pool five"))
        assert cluster.http().call("DELETE", "/v1/pools/five").status in (200, 204)

        for number in (1, 2, 3):
            cluster.nodes[number].kill()
        write_all_shards(cluster, "during")
        read_all_shards(cluster, "before")
        cluster.wait_for(lambda: cluster.put_pool("new", shards=1).status in (200, 201), PATIENCE_S, "the map takes no change")

        remove = "cluster", "remove", "2", "--domain", "zone", "--force"
        cluster.wait_for(lambda: run_cli(*remove, url=cluster.url, timeout=60, status=None).returncode == 0, PATIENCE_S, "the zone is not removed")
        cluster.wait_for(lambda: cluster.holders() == {4, 5}, PATIENCE_S, "the lost zone keeps replicas")


@pytest.mark.deep
def test_labels_that_come_later_separate_replicas_and_a_lost_host_is_rebuilt_elsewhere():
    with Designated("", "", "", "", "") as cluster:
        write_all_shards(cluster, "first")
        cluster.relabel(1, "host=x")
        until(cluster, lambda report: report.says("hosts", "warning", "missing on nodes 2, 3, 4, 5"))
        for number, host in enumerate("xyyz", 2):
            cluster.relabel(number, f"host={host}")
        wait_spread(cluster, "host")

        for number in (3, 4):
            cluster.nodes[number].kill()
            shutil.rmtree(cluster.directory / f"node{number}")
        write_all_shards(cluster, "second")
        for number in (3, 4):
            cluster.relabel(number, "host=new")
        wait_spread(cluster, "host")

        for number in (1, 2):
            cluster.nodes[number].kill()
        read_all_shards(cluster, "first")
        read_all_shards(cluster, "second")
