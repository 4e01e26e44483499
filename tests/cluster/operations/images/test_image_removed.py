"""A restore to a time before a pool's removal has what the backups know of that pool, and never leaves it out silently."""

import pathlib

import pytest
from history_kit import history, pool
from image_kit import back_up, contents, files_of, stream_of
from large_kit import content
from mirror_sites import Site
from shared_kit import limit, write
from sluice_cli import AS_COPY


def pools(site: Site) -> dict[str, tuple]:
    return {each["prefix"]: (each["kind"], each.get("shards"), each.get("retention")) for each in site.ok("GET", "pools")["pools"]}


def remove(site: Site, *names: str) -> None:
    for name in names:
        site.ok("DELETE", f"pools/{name}?force=true")


@pytest.mark.parametrize("options", [("--keep", 1), pytest.param((), marks=pytest.mark.deep)], ids=["incremental", "full"])
def test_a_removed_pool_comes_from_the_previous_backup(tmp_path: pathlib.Path, options: tuple) -> None:
    with Site() as source, Site() as target:
        pool(source, "shed", shards=2, retention={"count": 50})
        pool(source, "earlier")
        write(source, "shed/a", "shed/b", "earlier/a", "gate", rounds=2)
        first = back_up(source, *options, tmp_path)
        remove(source, "earlier")
        write(source, "earlier/a", "gate", rounds=1)
        wanted = contents(source), pools(source)
        at = source.put("shed/unknown", b"after the backup")
        remove(source, "shed")
        write(source, "shed/a", "gate", rounds=1)
        back_up(source, *options, tmp_path)
        for _ in range(2):
            said = target.cli("restore", "--at", at, tmp_path, status=3).stderr
            assert f'"shed" was removed after that time, so it comes from the backup of {first["at"]}' in said and "earlier" not in said, said
            assert (contents(target), pools(target)) == wanted
        assert target.http().get("shed/unknown", f"?at={at}").status == 410
        assert "empty store" in target.cli("restore", tmp_path, status=1).stderr


@pytest.mark.deep
def test_later_pools_take_none_of_its_objects_and_earlier_ones_keep_theirs(tmp_path: pathlib.Path) -> None:
    with Site() as source, Site() as target:
        for name in "shed", "shed/kept", "barn":
            pool(source, name)
        write(source, "shed/a", "shed/later/a", "shed/kept/a", "shed/limited/a", "barn/a", "barn/limited/a", rounds=2)
        source.put("shed/model", content(1))
        limit(source, "shed/limited", count=9)
        back_up(source, "--keep", 1, tmp_path)
        at = source.put("shed/kept/a", b"after the backup")
        keys = [each["key"] for each in source.pages("objects?limit=100")]
        wanted = [history(source, key) for key in keys if key != "shed/model"], pools(source)
        source.ok("DELETE", "pools/shed/limited")
        remove(source, "shed", "barn")
        pool(source, "shed", kind="volatile", retention={"count": 1})
        source.ok("PUT", "pools/shed/later", {"kind": "trigger"})
        write(source, "shed/a", "barn/limited/a", rounds=1)
        limit(source, "barn/limited", count=1)
        back_up(source, "--keep", 1, tmp_path)
        target.cli("restore", "--at", at, "-", input=stream_of(tmp_path), status=3)
        assert ([history(target, key) for key in keys if key != "shed/model"], pools(target)) == wanted
        assert [each["key"] for each in target.pages("objects?limit=100")] == keys and target.http().get("shed/model").body == content(1)


@pytest.mark.deep
@pytest.mark.parametrize("kind", ["between", "copy", pytest.param("alone", marks=pytest.mark.long)])
def test_a_removed_pool_that_no_given_image_has_is_named(tmp_path: pathlib.Path, kind: str) -> None:
    options = (AS_COPY,) if kind == "copy" else ("--keep", 1)
    with Site() as source, Site() as target:
        source.put("gate", b"open")
        if kind == "between":
            back_up(source, *options, tmp_path)
        pool(source, "shed")
        at = source.put("shed/a", b"lost")
        remove(source, "shed")
        after = source.put("gate", b"shut")
        back_up(source, *options, tmp_path)
        assert '"shed" was removed after that time' in target.cli("restore", "--at", at, tmp_path, status=3).stderr
        assert contents(target) == contents(source, at)
        assert '"shed"' not in target.cli("restore", "--at", after, tmp_path).stderr


def test_so_is_one_that_a_backup_of_the_past_lacks(tmp_path: pathlib.Path) -> None:
    with Site() as source:
        pool(source, "shed")
        at = source.put("shed/a", b"lost")
        remove(source, "shed")
        assert '"shed" was removed' in source.cli("backup", "--at", at, tmp_path, status=3).stderr
        assert '"shed" was removed' in source.cli("backup", "--verify", *files_of(tmp_path), status=1).stderr
        source.cli("backup", "--at", source.put("gate", b"shut"), tmp_path)
