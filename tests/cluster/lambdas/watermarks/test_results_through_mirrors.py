"""A mirror passes progress on to its target's joins and windows, whose results follow what it copies."""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from delivery_kit import pool, wait_status
from lambda_kit import PATIENCE_S
from marks_kit import NETWORK, MarkedFarm, await_outdated, past_frames, replace
from mirror_sites import Mirror, Site
from waiting import wait_for
from watermarks_kit import Farm, S

import sluice

pytestmark = pytest.mark.deep


@pytest.fixture(scope="module")
def sites() -> Iterator[tuple[Site, Site]]:
    with Site() as source, Site(*NETWORK) as target:
        yield source, target


class Barn:
    """The scale is at the source, and the frames, the join and the window are at the target."""

    def __init__(self, sites: tuple[Site, Site], folder: Path, direction: str, farm: type[Farm] = Farm, **policy: Any) -> None:
        self.source, self.target = sites
        self.farm = farm(self.target, folder, weights=policy)
        self.mirror = Mirror(f"{self.farm.name}-edge", *sites, direction)
        self.mirror.into = f"{self.farm.name}/weights/"
        self.client, self.key = sluice.Client(self.source.url), f"{self.mirror.name}/scale"
        pool(self.source, self.mirror.name, lateness="1h", sources=[self.mirror.name])
        self.join, self.window = self.farm.join(), self.farm.window("weights/scale", "totals/scale")
        self.mirror.add()

    def cow(self, cow: int) -> int:
        at: int = self.farm.now() + S // 10
        self.client.put(self.key, cow, event_time=at)
        self.farm.write("cams/gate", cow, at)
        return at

    def report(self, until: int) -> None:
        wait_for(lambda: time.time_ns() > until, PATIENCE_S, "the clock stands still")
        self.source.ok("POST", f"progress/{self.mirror.name}?until={until}")

    def totals(self) -> list[int]:
        key = f"{self.farm.name}/totals/scale"
        return [each.decode() for each in sluice.Client(self.target.url).history(key, clock="event", values=True)]

    def expect(self, cow: int, weight: int | None, totals: list[int]) -> None:
        wait_for(lambda: (self.farm.pair(cow)["weight"], self.totals()) == (weight, totals), PATIENCE_S, f"{weight} does not arrive")


SOURCED = {"lateness": "1h", "sources": ["mirror:{name}/weights"]}


@pytest.mark.parametrize("direction", ["to", "from"])
@pytest.mark.long_variants("from")
def test_a_broken_link_holds_joins_and_windows_back(sites: tuple[Site, Site], tmp_path: Path, direction: str) -> None:
    barn = Barn(sites, tmp_path, direction, **SOURCED)
    with barn.mirror:
        barn.report(barn.cow(1) + S // 10)
        barn.farm.expect([1])
        with barn.mirror.disconnected():
            second = barn.cow(2)
            barn.report(second + S // 10)
            barn.farm.awaited(barn.join, "a source")
        barn.farm.expect([2])
        wait_for(lambda: barn.totals() == [1, 2], PATIENCE_S, "windows are missing")
        barn.cow(3)
        barn.mirror.catch_up()
        barn.farm.awaited(barn.join, "a source")  # the scale has not reported


def test_the_target_follows_corrections_and_withdrawals(sites: tuple[Site, Site], tmp_path: Path) -> None:
    barn = Barn(sites, tmp_path, "to", **SOURCED)
    with barn.mirror:
        first = barn.cow(1)
        barn.report(first + S // 10)
        barn.farm.expect([1])
        for name in barn.join, barn.window:
            wait_status(barn.target, name, lambda now: now.get("outputs"))

        barn.client.put_many([(barn.key, 5, first)], replace=True, backfill=True)
        barn.expect(1, 5, [5])

        barn.client.withdraw(barn.key, first, first, backfill=True)
        barn.mirror.catch_up()
        barn.target.cli("lambda", "set", barn.window, "--from", "0", "--replace")
        barn.expect(1, None, [])

        barn.client.put_many([(barn.key, 7, first - S)], backfill=True)
        barn.expect(1, 7, [7])

        for weight in range(10, 15):
            barn.client.put_many([(barn.key, weight, first - S)], replace=True, backfill=True)
        barn.expect(1, 14, [14])


def test_doctor_names_the_targets_lambdas_that_cannot_follow(sites: tuple[Site, Site], tmp_path: Path) -> None:
    barn = Barn(sites, tmp_path, "to", MarkedFarm, **SOURCED)
    with barn.mirror:
        first = barn.cow(1)
        barn.report(first + S // 10)
        barn.expect(1, 1, [1])
        barn.client.put_many([(barn.key, 5, first)], replace=True, backfill=True)
        await_outdated(barn.target, barn.join, "outdated_runs")
        await_outdated(barn.target, barn.window, "withheld_revisions")
        for name in barn.join, barn.window:
            replace(barn.target, name)
        barn.expect(1, 5, [5])


@pytest.mark.long
def test_a_mirrored_import_reaches_the_join_behind_a_new_stage(sites: tuple[Site, Site], tmp_path: Path) -> None:
    farm = Farm(sites[1], tmp_path, raw={"lateness": "300ms", "sources": ["mirror:{name}/raw"]}, weights={"lateness": "300ms"})
    _, times = past_frames(farm)
    mirror = Mirror(f"{farm.name}-edge", *sites, "to")
    mirror.into = f"{farm.name}/raw/"
    pool(sites[0], mirror.name, lateness="300ms")
    farm.stage()
    mirror.add()
    with mirror:
        rows = [(f"{mirror.name}/scale", cow, at) for cow, at in enumerate(times, 1)]
        sluice.Client(sites[0].url).put_many(rows, backfill=True)
        mirror.catch_up()
        farm.follow([1, 2])


@pytest.mark.long
def test_readings_that_an_outage_delays_beyond_the_lateness_count(sites: tuple[Site, Site], tmp_path: Path) -> None:
    barn = Barn(sites, tmp_path, "to", **SOURCED | {"lateness": "1s"})
    with barn.mirror:
        barn.report(barn.cow(1) + S // 10)
        barn.farm.expect([1])
        with barn.mirror.disconnected():
            barn.cow(2)
            assert barn.farm.pair(2)["weight"] == 1
            with pytest.warns(sluice.InputWarning):
                assert barn.client.put(barn.key, 9, event_time=time.time_ns() - 2 * 3600 * S).late
        barn.expect(2, 2, [9, 1, 2])


@pytest.mark.long
def test_doctor_reports_the_late_readings_of_a_mirror_that_is_no_source(sites: tuple[Site, Site], tmp_path: Path) -> None:
    barn = Barn(sites, tmp_path, "to", lateness="1s")
    with barn.mirror:
        barn.client.put(barn.key, 1, event_time=time.time_ns() - 60 * S)
        wait_for(lambda: "1 late reading" in barn.target.cli("doctor", "--only", "cluster", status=None).stdout, PATIENCE_S, "no warning")
        barn.client.put_many([(barn.key, 2, time.time_ns() - 2 * 3600 * S)], backfill=True)
        barn.mirror.catch_up()
        assert [each.version for each in sluice.Client(barn.target.url).history(f"{barn.mirror.into}scale", clock="event")] == [2, 1]
