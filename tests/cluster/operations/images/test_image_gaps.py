"""A restore to a time whose versions the next image has lost takes those from the previous one that were still current."""

import pathlib

import pytest
from history_kit import hasty, history, pool, wait_until_trimmed
from image_kit import back_up
from large_kit import content
from mirror_sites import Site
from shared_kit import limit, numbers, write
from waiting import wait_for


def restore_into_gap(target: Site, at: object, folder: pathlib.Path) -> None:
    assert "may lack" in target.cli("restore", "--at", at, folder, status=3).stderr


@pytest.mark.parametrize("kind", ["persistent", *(pytest.param(each, marks=pytest.mark.deep) for each in ("shared", "volatile"))])
def test_a_key_has_its_value_of_that_time_or_none(tmp_path: pathlib.Path, kind: str) -> None:
    keys = [f"status/{name}" for name in ("later", "quiet", "deleted", "lost", "purged", "twice", "between")]
    with hasty("--root-shards", "1") as source, hasty() as target:
        if kind != "shared":
            pool(source, "status", kind=kind, retention={"count": 2})
        write(source, *keys, "cows/k", rounds=2)
        if kind == "shared":
            limit(source, "status", count=2)
        back_up(source, "--keep", 1, tmp_path)
        at = write(source, "status/lost", "status/between", "cows/k", rounds=1)[0]
        wanted = source.values("")
        write(source, "status/later", "status/lost", "status/twice", "status/twice", "cows/k", rounds=2)
        source.delete("status/deleted")
        source.ok("POST", "purge/status/purged")
        wait_until_trimmed(source, dict.fromkeys(("status/later", "status/lost", "status/twice"), 2))
        back_up(source, "--keep", 1, tmp_path)
        for _ in range(2):
            restore_into_gap(target, at, tmp_path)
            unknown = "status/lost", "status/purged", "status/twice"
            assert target.values("") == {key: value for key, value in wanted.items() if key not in unknown}
            assert numbers(target, "status/later") == [1, 2]
            assert history(target, "cows/k") == history(source, "cows/k")[:3]


@pytest.mark.deep
def test_a_large_value_and_a_current_one_before_backdated_versions(tmp_path: pathlib.Path) -> None:
    with hasty() as source, hasty() as target:
        pool(source, "status", retention={"count": 2})
        source.put("status/model", content(1))
        for value, event_time in (b"current", 1_700_000_002), (b"old", 1_700_000_001):
            source.put("status/meter", value, Sluice_Object_Time=str(event_time * 10**9))
        at = back_up(source, "--keep", 1, tmp_path)["at_ns"]
        write(source, "status/model", "status/meter", rounds=2)
        wait_for(lambda: source.http().get("status/model", "?version=1").status == source.http().get("status/meter", "?version=1").status == 410, 30)
        back_up(source, "--keep", 1, tmp_path)
        restore_into_gap(target, int(at) + 1, tmp_path)
        assert (target.http().get("status/model").body == content(1), target.http().get("status/meter").body) == (True, b"current")


@pytest.mark.deep
def test_a_pool_that_was_created_again_gets_nothing_of_the_former_one(tmp_path: pathlib.Path) -> None:
    with hasty() as source, hasty() as target:
        pool(source, "status", retention={"count": 1})
        source.put("status/k", b"former")
        back_up(source, "--keep", 1, tmp_path)
        source.ok("DELETE", "pools/status?force=true")
        pool(source, "status", retention={"count": 1})
        source.put("status/k", b"first")
        at = source.put("gate", b"shut")
        source.put("status/k", b"second")
        wait_until_trimmed(source, {"status/k": 1})
        back_up(source, "--keep", 1, tmp_path)
        restore_into_gap(target, at, tmp_path)
        assert list(target.values("")) == ["gate"]


@pytest.mark.deep
def test_a_continued_restore_keeps_no_outdated_value(tmp_path: pathlib.Path) -> None:
    with hasty() as source, hasty() as target:
        for site, shards in (source, 1), (target, 2):
            pool(site, "status", shards=shards)
        source.ok("PATCH", "pools/status", {"retention": {"count": 1}})
        source.put("status/k", b"outdated")
        back_up(source, "--keep", 1, tmp_path)
        target.cli("restore", tmp_path)
        at = write(source, "status/k", rounds=2)[0]
        wait_until_trimmed(source, {"status/k": 1})
        back_up(source, "--keep", 1, tmp_path)
        said = target.cli("restore", "--at", at, tmp_path, status=1).stderr
        assert "status/k" in said and "empty store" in said, said
