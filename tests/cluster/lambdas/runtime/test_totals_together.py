"""Totals beside quotas, retries, backups and upgrades."""

import pytest
from delivery_kit import pool, wait_idle, wait_status
from harness import Empty
from mixed import held, upgrade
from syncs import Counted
from totals_kit import backlog, burst, install, upto, values
from waiting import wait_for

pytestmark = [pytest.mark.deep, pytest.mark.parametrize("body", ["add()", "add(); add('NAME-out/second')"], ids=["direct", "serial"])]


def test_a_full_quota_delays_counts_and_loses_none(body):
    with Counted() as cluster:
        pool(cluster, "gate-out")
        install(cluster, "gate", body)
        burst(cluster, "gate", 2)
        cluster.cli("quota", "put", "gate-out", "--bytes", "1")
        wait_for(lambda: cluster.http().put("gate-out/probe", b"x").status == 507)
        cluster.bulk([f"gate/{number % 3}" for number in range(9)])
        wait_status(cluster, "gate", lambda now: now["stalled"] > 0)
        cluster.cli("quota", "rm", "gate-out")
        wait_idle(cluster, "gate", 11)
        assert values(cluster, "gate-out/total") == upto(11)


def test_a_replayed_event_counts_once_on_the_latest_value(body, tmp_path):
    with Counted() as cluster:
        install(cluster, "gate", f"{body}; assert event.key != 'gate/1' or os.path.exists('{tmp_path}/fixed')", isolation="inprocess")
        cluster.bulk([f"gate/{number}" for number in range(5)])
        wait_status(cluster, "gate", lambda now: now["parked"] == 1 and now["queued"] == 0)
        assert values(cluster, "gate-out/total") == upto(4)
        (tmp_path / "fixed").touch()
        cluster.cli("lambda", "replay", "gate", status=None)  # the automatic retry may have come first
        wait_status(cluster, "gate", lambda now: not now.get("parked_events") and now["queued"] == 0)
        assert values(cluster, "gate-out/total") == upto(5)


@pytest.mark.parametrize(("options", "waiting"), [((), 6), (("--no-history",), 0)], ids=["image", "copy"])
def test_a_restored_store_goes_on_counting(body, tmp_path, options, waiting):
    with Counted() as source, Empty(nodes=1) as target:
        install(source, "gate", body)
        burst(source, "gate", 4, keys=2)

        def write_and_back_up():
            for number in range(waiting):
                source.http().put(f"gate/{number % 2}", b"")
            source.cli("backup", *options, tmp_path)

        backlog(source, "gate", write_and_back_up)
        target.cli("restore", tmp_path)
        target.cli("lambda", "enable", "gate")
        for number in range(6):
            target.http().put(f"gate/{number % 2}", b"")
        wait_idle(target, "gate", waiting + 6)
        assert values(target, "gate-out/total")[-6:] == upto(10 + waiting)[-6:]


def test_a_count_from_before_the_upgrade_goes_on_exactly(body):
    with held(Counted()) as cluster:
        install(cluster, "gate", body)
        burst(cluster, "gate", 1)
        upgrade(cluster)
        cluster.bulk([f"gate/{number % 3}" for number in range(20)])
        wait_for(lambda: len(values(cluster, "gate-out/total")) == 21, 60, "counts are missing")
        assert values(cluster, "gate-out/total") == upto(21)


def test_a_replacing_backfill_is_refused_and_leaves_the_count(body):
    with Counted() as cluster:
        install(cluster, "gate", body)
        burst(cluster, "gate", 3)
        assert "totals" in cluster.cli("lambda", "set", "gate", "--from", "0", "--replace", status=range(1, 256)).stderr
        assert values(cluster, "gate-out/total") == upto(3)
