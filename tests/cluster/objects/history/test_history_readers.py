"""Every reader gets all that each pool retains, whatever the other pools have removed."""

import json

import pytest
import sluice
from grpc_stubs import Client, pb
from history_kit import KEPT, fill, hasty, history, pool, restart, retained, wait_until_forgotten, wait_until_trimmed, watched
from mirror_sites import Mirror, Site

LOSSY = {"farm/cam", "farm/models", "farm/live"}


@pytest.fixture(scope="module")
def farm():
    with hasty() as site:
        site.times = fill(site)
        yield site


def pairs(versions):
    return sorted((each["key"], each["version"]) for each in versions)


def all_pairs(site):
    return sorted((key, number) for key, versions in retained(site).items() for number, _, _ in versions)


def times_of(site):
    return {key.removeprefix("farm/"): [time for _, time, _ in versions] for key, versions in retained(site).items()}


def test_a_range_without_a_start_has_all_retained_versions_on_every_page(farm):
    pages = [farm.ok("GET", "history?prefix=farm/&limit=4")]
    while "cursor" in pages[-1]:
        pages.append(farm.ok("GET", "history?prefix=farm/&limit=4&cursor=" + pages[-1]["cursor"]))
    assert pairs(each for page in pages for each in page["versions"]) == all_pairs(farm)
    assert {gap["pool"] for gap in pages[0]["gaps"]} == LOSSY


def test_a_start_is_refused_only_for_keys_that_have_lost_versions(farm):
    refused = farm.ask("GET", f"history?prefix=farm/cam&from={farm.times[0]}")
    assert refused.status == 410 and 'pool "farm/cam"' in refused.json["detail"]
    assert 'pool "farm/models"' in farm.cli("watch", "farm/models/", "--from", farm.times[0], status=3).stderr
    assert len(farm.ok("GET", f"history?prefix=farm/models/quiet&from={farm.times[0]}")["versions"]) == 4
    (first,), _ = watched(farm, "farm/models/q*", farm.times[0], 1)
    assert [each["version"] for each in watched(farm, "farm/models/q*", first["cursor"], 3)[0]] == [2, 3, 4]


def test_replay_and_watch_name_the_pools_and_deliver_the_rest(farm):
    for options, status in ((), 0), (("--from", farm.times[0]), 3):
        done = farm.cli("replay", "farm/", "--speed", "max", "--json", *options, status=status)
        assert pairs(map(json.loads, done.stdout.splitlines())) == all_pairs(farm)
        assert sorted(line.split('"')[1] for line in done.stderr.splitlines()) == sorted(LOSSY)
    changes, gaps = watched(farm, "farm/", farm.times[0], sum(KEPT.values()), "--gaps")
    assert (pairs(changes), gaps) == (all_pairs(farm), {(name, "retention") for name in LOSSY})


def test_python_warns_of_a_gap(farm):
    with pytest.warns(RuntimeWarning, match="pool farm/cam"), sluice.Client(farm.url) as client:
        assert client.watch(key="farm/cam/gate", start=farm.times[0], gaps=True).poll(90).version == 8


def test_grpc_reports_gaps(farm):
    store = Client(f"127.0.0.1:{farm.grpc_port}").store
    messages = list(store.Range(pb.RangeRequest(prefix="farm/", time_from_ns=farm.times[0], gaps=True)))
    assert {each.gap.pool for each in messages if each.HasField("gap")} == LOSSY
    assert sorted((each.key, each.version) for each in messages if each.key) == all_pairs(farm)
    events = store.Watch(pb.WatchRequest(key="farm/cam/gate", gaps=True, **{"from": str(farm.times[0])}), timeout=90)
    assert next(each.gap.pool for each in events if each.HasField("gap")) == "farm/cam"
    events.cancel()


def test_a_backup_and_a_mirror_have_all_retained_versions(farm, tmp_path, backup_kind):
    assert farm.cli("backup", *backup_kind, tmp_path).stderr == ""
    with Site() as target, Mirror("farm", farm, target, "to") as mirror:
        assert 'pool "farm/cam" may lack' in target.cli("restore", "--at", farm.times[2], tmp_path, status=3).stderr
        assert history(target, "farm/cow") == history(farm, "farm/cow")[:2]
        for _ in range(2):
            target.cli("restore", tmp_path)
        assert retained(target) == retained(farm)
        assert target.histories("farm/") == farm.histories("farm/")
        assert [target.ask("GET", f"objects/{key}?at={farm.times[1]}").status for key in KEPT] == [200, 410, 200, 410, 200, 410]
        mirror.add()
        assert mirror.times() == times_of(farm)
        assert (mirror.status()["gap_count"], set(mirror.status()["start"]["pools"])) == (0, LOSSY)
        assert [mirror.read(key, farm.times[1]).status for key in ("cow", "cam/gate", "cam/stills/a")] == [200, 410, 200]


@pytest.mark.deep
def test_a_backup_of_a_time_that_some_pools_have_passed_has_the_others(farm, tmp_path):
    assert 'pool "farm/cam" may lack' in farm.cli("backup", "--no-history", "--at", farm.times[2], tmp_path, status=3).stderr
    with Site() as target:
        target.cli("restore", tmp_path, status=3)
        assert history(target, "farm/cam/stills/a") == history(farm, "farm/cam/stills/a")[1:2]


@pytest.mark.parametrize("direction", ["to", pytest.param("from", marks=pytest.mark.deep)])
def test_after_an_outage_a_gap_names_the_pool_and_costs_no_other(farm, direction):
    with Site() as target, Mirror(f"outage-{direction}", farm, target, direction) as mirror:
        pool(farm, mirror.prefix + "cam", retention={"count": 1})
        mirror.add(hold_age="100ms")
        mirror.put("cam/old")
        mirror.catch_up()
        with mirror.disconnected():
            farm.delete(mirror.prefix + "cam/old")
            frames, readings = zip(*((mirror.put("cam/gate"), mirror.put("cow", bytes(30_000))) for _ in range(20)), strict=True)
            wait_until_trimmed(farm, {mirror.prefix + "cam/gate": 1})
            wait_until_forgotten(farm, mirror.prefix + "cam/old")
        arrived = mirror.times()
        assert (arrived["cow"], arrived["cam/gate"]) == (list(readings), [frames[-1]])
        assert set(target.values(mirror.into)) == {"cow", "cam/gate"}
        assert {name for gap in mirror.status()["gaps"] for name in gap["pools"]} == {mirror.prefix + "cam"}
        assert [mirror.read(key, readings[3]).status for key in ("cow", "cam/gate")] == [200, 410]
        assert f" in {mirror.prefix}cam\n" in target.cli("mirror", "show", mirror.status()["name"]).stdout


@pytest.mark.deep
def test_a_watch_with_gaps_survives_lost_memory_a_purge_and_a_removal():
    with Site() as site:
        pool(site, "farm/live", kind="volatile")
        pool(site, "farm/old")
        start = site.now()
        for key in ["farm/live/a"] * 5:
            site.put(key, b"x")
        cursor = watched(site, "farm/", start, 5)[0][-1]["cursor"]
        for key in "farm/cow", "farm/person":
            site.put(key, b"x")
        site.cli("purge", "farm/person")
        site.cli("pool", "rm", "farm/old")
        restart(site)
        site.put("farm/live/b", b"x")
        changes, gaps = watched(site, "farm/", cursor, 3, "--gaps")
        assert pairs(changes) == [("farm/cow", 1), ("farm/live/b", 1), ("farm/person", 2)]
        assert gaps >= {("farm/live", "memory"), ("", "purge")}
        assert pairs(site.ok("GET", "history?prefix=farm/")["versions"]) == pairs(changes)
