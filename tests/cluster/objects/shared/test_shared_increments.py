"""A gap in a shared pool costs an incremental backup only what has changed, and its chain restores exactly."""

import os
import signal

import pytest
import sluice
from history_kit import hasty, history, pool, retained, wait_until_forgotten, wait_until_trimmed
from mixed import upgrade
from shared_kit import limit, numbers, write
from waiting import wait_for

PHOTO_BYTES = 200_000


def store():
    return hasty("--root-shards", "1")


@pytest.fixture
def source():
    with store() as site:
        yield site


def increment(site, folder):
    """Makes one, and returns its file."""
    site.cli("backup", "--since", folder, folder)
    newest = max(folder.glob("*.sluice"))
    assert newest.stat().st_size < PHOTO_BYTES / 4
    return newest


def test_a_chain_with_gaps_and_vanished_keys_restores_exactly(source, tmp_path, backup_kind):
    keys = ("cows/k", "status/quiet", "status/busy", "status/gone", "status/back", "status/kept/k", "status/own/k", "log/k", "log/quiet")
    pool(source, "status/own")
    source.put("photos/a", os.urandom(PHOTO_BYTES))
    times = write(source, *keys, rounds=2)
    source.cli("backup", *backup_kind, tmp_path)
    limit(source, "status/kept")
    limit(source, "status", age="1ms")
    limit(source, "log", count=3)
    lost = write(source, "cows/k", "log/k", "status/busy", "status/gone", rounds=5)[0]
    for key in "status/gone", "status/back":
        source.delete(key)
        wait_until_forgotten(source, key)
    wait_until_trimmed(source, {"status/busy": 1, "log/k": 3})
    increment(source, tmp_path)
    write(source, "status/back", "cows/k", rounds=1)
    increment(source, tmp_path)
    source.cli("backup", "--verify", tmp_path)
    stream = tmp_path / "stream"
    stream.write_bytes(b"".join(each.read_bytes() for each in sorted(tmp_path.glob("*.sluice"))))
    exact = [key for key in keys if key not in ("status/gone", "status/quiet")]
    with store() as target, store() as piped, stream.open("rb") as opened:
        for _ in range(2):
            target.cli("restore", tmp_path)
        piped.cli("restore", "-", stdin=opened)
        for site in target, piped:
            assert site.values("") == source.values("")
            assert retained(site, exact) == retained(source, exact)
            assert site.values("cows/", times[0]) == source.values("cows/", times[0]) != {}
            assert [site.ask("GET", f"objects/{key}?at={lost}").status for key in ("status/busy", "status/gone", "log/k")] == [410] * 3


@pytest.mark.deep
def test_a_restore_into_a_gap_has_no_outdated_value_and_can_continue(source, tmp_path):
    keys = ("status/quiet", "status/lost", "status/later", "cows/k")
    write(source, *keys, rounds=1)
    limit(source, "status", count=2)
    source.cli("backup", "--no-history", tmp_path)
    at = write(source, "status/lost", "cows/k", rounds=1)[0]
    wanted = source.values("")
    write(source, "status/lost", "status/later", rounds=2)
    wait_until_trimmed(source, {"status/lost": 2, "status/later": 2})
    increment(source, tmp_path)
    with store() as target:
        assert "may lack" in target.cli("restore", "--at", at, tmp_path, status=3).stderr
        assert target.values("") == {key: value for key, value in wanted.items() if key != "status/lost"}
        target.cli("restore", tmp_path)
        assert target.values("") == source.values("")
        assert history(target, "status/lost") == history(source, "status/lost")


@pytest.mark.deep
def test_a_limited_pool_does_not_copy_a_shared_pool_inside_it(source, tmp_path, backup_kind):
    pool(source, "cams")
    source.put("cams/kept/a", os.urandom(PHOTO_BYTES))
    write(source, "cams/gone", "cams/imported", "cams/gate", rounds=1)
    with sluice.Client(source.url) as client:
        client.put_many([("cams/imported", 1, 1_700_000_000 * 10**9)])
    limit(source, "cams/kept")
    source.cli("backup", *backup_kind, tmp_path)
    source.ok("PATCH", "pools/cams", {"retention": {"age": "1ms"}})
    for key in "cams/gone", "cams/imported":
        source.delete(key)
        wait_until_forgotten(source, key)
    increment(source, tmp_path)
    with store() as target:
        target.cli("restore", tmp_path)
        assert target.values("") == source.values("")


@pytest.mark.deep
def test_many_keys_vanish_and_a_hold_keeps_others(source, tmp_path):
    def put_all(keys, value):
        with sluice.Client(source.url, timeout=60) as client:
            client.put_many([(key, value) for key in keys])

    stay, vanish = [f"status/{number}" for number in range(4200)], [f"status/{number}x" for number in range(0, 4200, 400)]
    put_all(stay + vanish, b"old")
    limit(source, "status", age="1ms")
    source.cli("backup", "--no-history", tmp_path)
    for key in vanish:
        source.delete(key)
    wait_until_forgotten(source, vanish[-1])
    write(source, "status/held", rounds=2)
    held = source.ok("PUT", "holds/audit", {})["at_ns"]
    source.cli("backup", "--since", tmp_path, tmp_path)
    write(source, "status/held")
    wait_until_trimmed(source, {"status/held": 1})
    increment(source, tmp_path)
    with store() as target:
        target.cli("restore", tmp_path)
        assert [each["key"] for each in target.pages("objects?limit=10000")] == sorted([*stay, "status/held"])
        assert numbers(target, "status/held") == numbers(source, "status/held")
        assert target.ask("GET", f"objects/status/held?at={held}").body == b"v1"


def trim_what_the_full_backup_has(site, folder, *options):
    """The shared pool has a limit in bytes throughout, which could have set any cutoff."""
    write(site, "status/quiet", "status/busy")
    limit(site, "status", bytes="1MB")
    site.cli("backup", *options, folder)
    write(site, "status/busy", rounds=2)
    limit(site, "status", bytes="1MB", count=1)
    wait_until_trimmed(site, {"status/quiet": 1, "status/busy": 1})


def assert_restores_no_trimmed_version(folder):
    with store() as target:
        target.cli("restore", folder)
        assert (numbers(target, "status/quiet"), numbers(target, "status/busy")) == ([4], [6])


@pytest.mark.parametrize("between", [False, pytest.param(True, marks=pytest.mark.deep)], ids=["gap", "earlier_gap"])
def test_a_loosened_limit_brings_no_version_back(source, tmp_path, between, backup_kind):
    trim_what_the_full_backup_has(source, tmp_path, *backup_kind)
    if between:
        source.cli("backup", "--since", tmp_path, tmp_path)
    limit(source, "status", bytes="1MB")
    source.cli("backup", "--since", tmp_path, tmp_path)
    assert_restores_no_trimmed_version(tmp_path)


@pytest.mark.deep
def test_a_limit_that_was_loosened_at_level_6_brings_no_version_back(released_6, tmp_path):
    with store().use(released_6) as source:
        trim_what_the_full_backup_has(source, tmp_path, "--history")
        limit(source, "status", bytes="1MB")
        upgrade(source, signal.SIGKILL)
        source.cli("backup", "--since", tmp_path, tmp_path)
    assert_restores_no_trimmed_version(tmp_path)


@pytest.mark.deep
def test_a_loosened_limit_costs_one_copy_and_only_after_a_removal(source, tmp_path):
    source.put("photos/a", os.urandom(PHOTO_BYTES))
    write(source, "status/k", rounds=1)
    limit(source, "status", count=1)
    source.cli("backup", "--no-history", tmp_path)
    limit(source, "status", count=2)
    increment(source, tmp_path)
    write(source, "status/k")
    wait_until_trimmed(source, {"status/k": 2})
    limit(source, "status", count=3)
    certain = int(source.now()) + 2 * 10**9  # beyond the error of clocks
    wait_for(lambda: int(source.now()) > certain)
    source.cli("backup", "--since", tmp_path, tmp_path)
    assert max(tmp_path.glob("*.sluice")).stat().st_size > PHOTO_BYTES
    write(source, "status/k")
    wait_until_trimmed(source, {"status/k": 3})
    increment(source, tmp_path)


@pytest.mark.deep
def test_a_volatile_pool_is_replaced_after_a_gap(source, tmp_path):
    """Its memory may have removed versions that its limits allow."""
    pool(source, "live", kind="volatile")
    source.put("live/photo", os.urandom(PHOTO_BYTES))
    write(source, "live/status/k", rounds=1)
    limit(source, "live/status", count=1)
    source.cli("backup", "--no-history", tmp_path)
    write(source, "live/status/k")
    wait_until_trimmed(source, {"live/status/k": 1})
    source.cli("backup", "--since", tmp_path, tmp_path)
    assert max(tmp_path.glob("*.sluice")).stat().st_size > PHOTO_BYTES
