"""A limit in bytes removes restored history a version at a time, although all of it has arrived at once."""

import pytest
from history_kit import hasty, history, pool
from sluice_cli import AS_COPY
from waiting import wait_for


def write(site, count):
    for _ in range(count):
        site.put("cams/gate", bytes(10_000))


def wait_until_kept(site, first, last):
    wait_for(lambda: [each[0] for each in history(site, "cams/gate")] == list(range(first, last + 1)), what="other versions remain")


@pytest.mark.parametrize("retention", [{"bytes": 105_000}, pytest.param({"max_bytes": 115_000}, marks=pytest.mark.deep)], ids=["bytes", "max_bytes"])
def test_restored_history_stays_as_far_as_it_fits(tmp_path, retention):
    with hasty("--root-shards", "1") as source, hasty("--root-shards", "1") as target:
        pool(source, "cams")
        write(source, 30)
        source.cli("backup", AS_COPY, tmp_path)
        target.cli("restore", tmp_path)
        target.ok("PATCH", "pools/cams", {"retention": retention})
        wait_until_kept(target, 20, 30)
        write(target, 3)
        wait_until_kept(target, 23, 33)
        write(target, 20)
        wait_for(lambda: history(target, "cams/gate")[0][0] >= 30, what="new versions do not displace the restored ones")
