"""Slow and hung disks in `sluice doctor`, in readiness and in the metrics."""

import signal

import pytest
from doctor_kit import healthy, until
from harness import Cluster, Http, free_ports
from slow_disk import slow_disk
from waiting import wait_for


def blames_only_disks(report):
    return not any(words in str(report) for words in ("LINKS", "recover", "firewall", "network", "cluster replace"))


@pytest.mark.deep
def test_a_slow_disk_is_named_and_a_hung_one_is_not_ready_until_it_responds():
    (port,) = free_ports(1)
    cluster = Cluster(nodes=3)
    cluster.nodes[3].command += ["--health", f"127.0.0.1:{port}"]
    disk = slow_disk(cluster, 3)

    def page(path):
        return Http(port).call("GET", path).body.decode()

    def reaches(**gauges):
        wait_for(lambda: {f'sluiced_{name}{{node="3"}} {value}' for name, value in gauges.items()} <= set(page("/metrics").splitlines()), what=str(gauges))

    with cluster:
        disk.set(250)
        assert blames_only_disks(until(cluster, lambda report: cluster.http().put("a", b"1") and report.says("disks", "warning", "the disk of node 3 is slow")))
        reaches(disk_slow=1, disk_hung=0, ready=1)
        disk.set(0)
        reaches(disk_slow=0)  # the cluster is idle from here on
        with disk.paused():
            reaches(disk_hung=1, ready=0)
            assert (page("/readyz"), page("/healthz")) == ("not ready: the disk hangs\n", "ok\n")
            report = until(cluster, lambda report: report.says("disks", "failure", "the disk of node 3 hangs"), "--timeout=2")
            assert blames_only_disks(report), report
        reaches(disk_slow=0, disk_hung=0, ready=1)
        healthy(cluster)


@pytest.mark.deep
def test_an_election_that_waits_for_disks_is_not_blamed_on_links():
    cluster = Cluster(nodes=3)
    disk = slow_disk(cluster)
    with cluster:
        cluster.wait_for_preferred_leaders()
        with disk.paused():
            cluster.nodes[cluster.status()["map_leader"]].kill(signal.SIGKILL)
            report = until(cluster, lambda report: all(report.says(check, "failure", "waits for a disk") for check in ("quorum", "shards")))
            assert report.code == 5 and "LINKS" not in str(report) and "recover" not in str(report), report
        until(cluster, lambda report: report.says("quorum", "ok") and report.says("disks", "ok"))
