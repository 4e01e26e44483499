"""Full disks, forced recoveries and wrong clocks at either end."""

import base64
import os
import shutil

import pytest
from fake_clock import FakeClock
from mirror_sites import Mirror, Site
from sluice_cli import run_cli
from waiting import wait_for

pytestmark = [pytest.mark.deep, pytest.mark.parametrize("direction", ["to", "from"])]
SMALL = ("--segment-bytes", "4M", "--history-ms-min", "200")
DAY_S = 86400


@pytest.mark.long_variants("from")
def test_a_source_that_its_backlog_has_filled_sends_it_and_takes_writes_again(two_sites, disk, direction):
    with Site(*SMALL, data=disk) as source, Mirror(f"full-{direction}", source, two_sites[1], direction) as mirror:
        source.ok("PUT", f"pools/{mirror.name}", {"shards": 1, "retention": {"age": "200ms"}})
        mirror.add()
        mirror.catch_up()
        times = []
        with mirror.disconnected():
            while (answer := source.ask("PUT", f"objects/{mirror.prefix}frame", os.urandom(100_000))).status != 507:
                times += [int(answer.json["time_ns"])] if answer.status != 429 else []
            source.gateway.kill()  # its successor cannot write a lease
            source.gateway.start()
            source.wait_ready()
        assert len(times) > 100 and (mirror.times(), mirror.status()["gaps"]) == ({"frame": times}, [])
        for number in range(20):
            wait_for(lambda key=number: source.ask("PUT", f"objects/{key}", os.urandom(1 << 20)).status == 201, 60, "the source takes no writes")


@pytest.mark.long_variants("from")
def test_a_full_target_stops_the_mirror_until_it_has_space(two_sites, disk, direction):
    with Site(*SMALL, data=disk) as target, Mirror(f"stopped-{direction}", two_sites[0], target, direction) as mirror:
        mirror.add()
        mirror.put("k")
        mirror.catch_up()
        (disk / "other").write_bytes(bytes(shutil.disk_usage(disk).free - (20 << 20)))
        wait_for(lambda: target.ask("PUT", "objects/probe", b"x").status == 507, 60, "the disk is not full")
        for _ in range(5):
            mirror.put("k")
        mirror.fails_with("full")
        (disk / "other").unlink()
        mirror.check()


def recover_from_node_1(site):
    for node in (2, 3):
        site.nodes[node].kill()
    site.nodes[1].start()
    wait_for(lambda: run_cli("cluster", "recover", "--yes", "--url", site.url, status=None).returncode == 0, 90, "the cluster is not recovered")
    site.wait_ready(60)


@pytest.mark.parametrize("end", ["source", "target"])
@pytest.mark.long_variants("source-to", "target-from")
def test_after_a_forced_recovery_the_mirror_continues(two_sites, direction, end):
    with Site(nodes=3) as site:
        source, target = (site, two_sites[1]) if end == "source" else (two_sites[0], site)
        with Mirror(f"{end}-{direction}", source, target, direction) as mirror:
            mirror.add()
            for key in ("kept", "changed", "deleted"):
                mirror.put(key, b"before")
            mirror.catch_up()
            wait_for(lambda: {each["lag"] for shard in site.status()["shards"] for each in shard["replicas"]} == {0}, 60, "a replica lags")
            site.nodes[1].kill()
            mirror.put("changed", b"lost")
            mirror.put("added", b"lost")
            source.delete(mirror.prefix + "deleted")
            mirror.catch_up()
            recover_from_node_1(site)
            mirror.put("after")
            mirror.arrived()
            values = target.values(mirror.into, clock="source")
            assert base64.b64decode(values["changed"]) == b"lost"
            assert set(values) == {"kept", "changed", "after"} | ({"added"} if end == "target" else set())
            assert mirror.status()["gap_count"] == (end == "source")
            if end == "target":
                mirror.check()


@pytest.mark.parametrize("days", [-3650, 365])
def test_a_source_with_a_wrong_clock_is_read_by_that_clock(two_sites, tmp_path, direction, days):
    with Site(env=FakeClock(tmp_path / "clock", days * DAY_S).env) as source, Mirror(f"clock{days}-{direction}", source, two_sites[1], direction) as mirror:
        mirror.add()
        times = [mirror.put("k", value) for value in (b"1", b"2")]
        mirror.check()
        assert [mirror.read("k", at).body for at in times] == [b"1", b"2"]
        assert round((source.now() - mirror.target.now()) / 1e9 / DAY_S) == days
