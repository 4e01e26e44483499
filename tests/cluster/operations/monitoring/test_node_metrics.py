"""The metrics that each node serves itself."""

import re
import signal
import subprocess

import pytest
from harness import ROOT
from monitoring_kit import Monitored


def total(site, name, nodes=(1, 2, 3), **labels):
    return sum(site.node_metrics(node)(name, **labels) for node in nodes)


@pytest.fixture(scope="module")
def healthy():
    with Monitored() as site:
        yield site


def test_the_monitoring_page_lists_exactly_the_node_metrics(healthy):
    served = set(re.findall(r"(?m)^# TYPE (\w+)", healthy.node_metrics(1).text))
    assert set(re.findall(r"`(sluiced_[a-z_]+)`", (ROOT / "docs/operations/monitoring.md").read_text())) == served
    assert not served & set(re.findall(r"(?m)^# TYPE (\w+)", healthy.gateway_metrics().text))


def test_writes_show_in_the_histograms_and_budgets_and_pools_add_no_series(healthy):
    series = [(name, labels) for name, labels, _ in healthy.node_metrics(1).samples]
    assert len(series) < 140
    commits, syncs = total(healthy, "sluiced_commit_seconds_count", kind="persistent"), total(healthy, "sluiced_fsync_seconds_count")
    healthy.pool("memory", '{"kind": "volatile", "shards": 5}')
    healthy.fill(b"x" * 10_000, "memory")
    healthy.fill(b"x", "disk")

    healthy.until(lambda: total(healthy, "sluiced_commit_seconds_count", kind="volatile") >= 24, "volatile commits are missing")
    healthy.until(lambda: total(healthy, "sluiced_commit_seconds_count", kind="persistent") >= commits + 24, "commits are missing")
    healthy.until(lambda: total(healthy, "sluiced_fsync_seconds_count") >= syncs + 2 * 24, "WAL writes are missing")
    healthy.until(lambda: healthy.node_metrics(1)("sluiced_memory_used_bytes", budget="volatile") >= 240_000, "memory is missing")
    assert 0 < total(healthy, "sluiced_commit_seconds_sum", kind="persistent") < total(healthy, "sluiced_uptime_seconds") * 24
    metrics = healthy.node_metrics(1)
    assert [(name, labels) for name, labels, _ in metrics.samples] == series
    assert metrics("sluiced_fsync_seconds_bucket", le="+Inf") == metrics("sluiced_fsync_seconds_count")
    status = healthy.status()
    assert metrics("sluiced_replicas") == len(status["shards"]) + 1
    assert metrics("sluiced_disk_size_bytes") == int(status["nodes"][0]["storage"]["total_bytes"])
    assert metrics("sluiced_info", node="1", version=status["nodes"][0]["version"]) == 1


@pytest.mark.deep
def test_metrics_and_the_log_follow_a_failover_and_a_lost_quorum():
    with Monitored() as site:
        shards = len(site.status()["shards"]) + 1
        site.until(lambda: total(site, "sluiced_shards_led") == shards, "not every shard has one leader")
        site.until(lambda: site.node_metrics(3)("sluiced_shards_led") > 0, "node 3 leads nothing")
        site.until(lambda: total(site, "sluiced_shards_under_replicated") == 0, "shards are under-replicated")
        elections = total(site, "sluiced_elections_total", (1, 2))

        site.halt(3, sign=signal.SIGSTOP)
        site.until(lambda: total(site, "sluiced_shards_under_replicated", (1, 2)) == shards, "the lost replicas do not show")
        site.until(lambda: site.node_metrics(1).by("sluiced_peer_up", "peer") == {"2": 1, "3": 0}, "node 3 is not missed")
        assert total(site, "sluiced_elections_total", (1, 2)) > elections
        assert total(site, "sluiced_leader_changes_total", (1, 2)) > 0
        assert "which node 3 led before" in site.log(1) + site.log(2)
        site.fill(b"missed")
        site.until(lambda: total(site, "sluiced_peer_lag_entries", (1, 2), peer="3") > 0, "node 3 does not lag")

        before = len(site.log(1))
        site.halt(2, 3)
        site.until(lambda: site.node_metrics(1)("sluiced_shards_without_quorum") == shards, "the quorum is not lost")
        site.until(lambda: site.node_metrics(1)("sluiced_ready") == 0, "node 1 stays ready")
        assert site.node_metrics(1)("sluiced_shards_leaderless") == shards
        site.until(lambda: named(site.log(1)[before:], "lost quorum for") == shards, "the loss is not logged")
        assert "no heartbeats from nodes 2, 3" in site.log(1)

        site.resume(2)
        site.until(lambda: named(site.log(1)[before:], "regained quorum and a leader for") >= shards, "the end is not logged")
        assert named(site.log(1)[before:], "lost quorum for") == shards


def named(log, message):
    """How many shards the lines with this message are about."""
    lines = re.findall(message + r" shards? (\d+(?:, \d+)*)(?: and (\d+) more)?", log)
    return sum(len(listed.split(",")) + int(more or 0) for listed, more in lines)


def test_a_hanging_disk_shows_while_it_hangs(tmp_path):
    source, library, stall = ROOT / "tests/cluster/objects/delivered/stalled_disk.c", tmp_path / "stalled_disk.so", tmp_path / "stall"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, source], check=True)
    site = Monitored(nodes=1)
    site.nodes[1].env = {"LD_PRELOAD": str(library), "STALL_FILE": str(stall)}
    with site:
        stall.touch()
        assert site.http().put("stuck", b"x", Sluice_Timeout="100ms").status >= 500
        site.until(lambda: site.node_metrics(1)("sluiced_fsync_running_seconds") > 0.3, "the hanging write does not show")
        stall.unlink()
        site.until(lambda: site.node_metrics(1)("sluiced_fsync_seconds_sum") > 0.3, "the slow write is not counted")


def test_a_node_that_waits_for_its_cluster_serves_metrics():
    site = Monitored()
    site.start = lambda: site
    with site:
        site.resume(1)
        site.until(lambda: site.node_metrics(1)("sluiced_ready") == 0, "the node serves no metrics")
        assert len(site.node_metrics(1).samples) == 6
