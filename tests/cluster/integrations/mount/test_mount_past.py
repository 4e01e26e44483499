"""Mounts of one cut, and the cuts and versions below .sluice."""

import errno
import json
import os
import time

import pytest
from mount_kit import append, fails, listing, opened, shell
from waiting import wait_for


def two_days(store):
    """Returns the last version of the first day."""
    day = [store.put("farm/cow", b"calf"), store.put("sold/goat", b"meh"), store.put("gate", b"open"),
           store.put("link", b"farm/cow", Content_Type="inode/symlink")]
    cut = max(day, key=lambda version: int(version["time_ns"]))
    wait_for(lambda: time.time_ns() > int(cut["time_ns"]), 30, "the clock stands")  # commit timestamps can be ahead of it
    store.put("farm/cow", b"a grown cow")
    store.put("farm/hen", b"cluck")
    store.delete("sold/goat")
    store.put("gate", b"closed")
    return cut


def check_first_day(folder):
    assert (listing(folder), listing(folder / "farm")) == (["farm", "gate", "link", "sold"], ["cow"])
    assert [(folder / name).read_bytes() for name in ("farm/cow", "gate", "link", "sold/goat")] == [b"calf", b"open", b"calf", b"meh"]
    assert ((folder / "farm/cow").stat().st_size, os.getxattr(folder / "gate", "user.sluice.version")) == (4, b"1")
    assert not (folder / "farm/hen").exists()


def check_read_only(folder, file):
    for change in (lambda: opened(file, "w"), lambda: append(file, b"1"), lambda: opened(folder / "new", "x"), lambda: os.truncate(file, 0),
                   file.unlink, (folder / "new").mkdir, lambda: (folder / "new").symlink_to("x"), lambda: file.rename(folder / "new"),
                   lambda: file.chmod(0o777), lambda: os.utime(file, (1, 1)), lambda: os.setxattr(file, "user.cow", b"1")):
        with fails(errno.EROFS):
            change()


def test_at_mounts_one_cut_read_only(store, mount):
    past = mount("--at", two_days(store)["time"]).path
    check_first_day(past)
    check_read_only(past, past / "gate")
    store.put("later")
    check_first_day(past)


def test_read_only_refuses_changes_and_shows_new_commits(store, mount):
    top = mount("--read-only").path
    store.put("file", b"1")
    check_read_only(top, top / "file")
    store.put("file", b"2")
    assert ((top / "file").read_bytes(), store.names()) == (b"2", ["file"])


def test_a_live_mount_has_every_cut(store, top):
    cut = two_days(store)
    for name in cut["time"], cut["time_ns"], cut["time_ns"] + "ns", cut["time"].replace("T", " ").replace("Z", "+00:00"):
        check_first_day(top / ".sluice/at" / name)
    past = top / ".sluice/at" / cut["time"]
    check_read_only(past, past / "gate")
    assert not (past.parent / str(int(cut["time_ns"]) - 1) / cut["key"].removeprefix(store.key(""))).exists()
    assert (top / "gate").read_bytes() == b"closed"
    with fails(errno.ENOENT):
        listing(top / ".sluice/at/yesterday")


@pytest.mark.deep
def test_now_and_ages_are_links_to_a_fixed_time(store, top):
    store.put("file", b"1")
    wait_for(lambda: (top / ".sluice/at/now/file").read_bytes() == b"1", 30, "now lacks the file")
    fixed = (top / ".sluice/at/now").resolve()
    assert (fixed.parent, fixed.is_symlink(), fixed.name != "now") == (top / ".sluice/at", False, True)
    store.put("file", b"2")
    wait_for(lambda: (top / ".sluice/at/now/file").read_bytes() == b"2", 30, "now does not advance")
    assert (fixed / "file").read_bytes() == b"1"
    assert (top / ".sluice/at/-5m").is_symlink()
    assert listing(top / ".sluice/at/-5m") == []


@pytest.mark.deep
def test_at_now_stays_at_the_time_of_the_mount(store, mount):
    written = store.put("file", b"1")
    wait_for(lambda: time.time_ns() > int(written["time_ns"]), 30, "the clock stands")
    past = mount("--at", "now").path
    assert (past / "file").read_bytes() == b"1"
    store.put("file", b"2")
    time.sleep(0.3)
    assert (past / "file").read_bytes() == b"1"


def test_each_version_is_a_file_also_after_a_delete(store, top):
    for value in b"one", b"second":
        store.put("farm/cow", value)
    versions = top / ".sluice/versions/farm/cow"
    assert listing(versions) == ["1", "2"]
    with fails(errno.ENOENT):
        (versions / "4").read_bytes()
    store.delete("farm/cow")
    assert (listing(top), listing(versions), (versions / "2").read_bytes()) == ([], ["1", "2"], b"second")
    fourth = store.put("farm/cow", b"fourth")
    assert {name: (versions / name).read_bytes() for name in listing(versions)} == {"1": b"one", "2": b"second", "4": b"fourth"}
    assert ((versions / "4").stat().st_mtime_ns, os.getxattr(versions / "1", "user.sluice.version")) == (int(fourth["time_ns"]), b"1")
    for name in "0", "3", "5", "-1", "one", "9" * 30:
        with fails(errno.ENOENT):
            (versions / name).read_bytes()
    check_read_only(versions, versions / "1")
    shell("mkdir -p farm; cp .sluice/versions/farm/cow/1 farm/cow", top)
    assert store.get("farm/cow") == b"one"


@pytest.mark.deep
def test_versions_of_names_that_are_numbers_or_also_folders_are_reachable(store, top):
    store.put("frames/7", b"a frame")
    store.put("farm/cow", b"the cow")
    store.put("farm/cow/photo", b"her photo")
    versions = top / ".sluice/versions"
    assert (versions / "frames/7/1").read_bytes() == b"a frame"
    assert (versions / "farm/cow/photo/1").read_bytes() == b"her photo"
    assert (versions / "farm/cow/@object/1").read_bytes() == b"the cow"


@pytest.mark.long
def test_a_history_of_several_pages_is_listed_completely(store, top):
    store.pool("fast", kind="volatile", shards=1)
    for _ in range(5100):
        store.put("fast/file")
    assert sorted(map(int, os.listdir(top / ".sluice/versions/fast/file"))) == list(range(1, 5101))


def test_the_folder_of_the_past_is_hidden_and_read_only(store, top):
    store.put("folder/file")
    assert shell("find . | sort", top).split() == [".", "./folder", "./folder/file"]
    assert (listing(top / ".sluice"), (top / "folder/.sluice").exists()) == (["at", "versions"], False)
    for change in (top / ".sluice/new").mkdir, (top / ".sluice/at").rmdir, lambda: (top / "folder/file").rename(top / ".sluice/file"):
        with fails(errno.EROFS):
            change()
    assert store.names() == ["folder/file"]


@pytest.mark.deep
def test_what_retention_removed_is_stale_unless_a_hold_keeps_it(store, top):
    store.pool("brief", shards=1, retention={"count": 1})
    held = store.put("brief/file", b"held")
    hold = store.http.call("PUT", f"/v1/holds/{store.prefix}", json.dumps({"at": held["time"]}), Content_Type="application/json")
    assert hold.status < 300, hold.body
    removed = [store.put("brief/file", b"removed") for _ in range(3)][1]
    store.put("brief/file", b"latest")
    wait_for(lambda: store.call("GET", "objects", "brief/file", "?version=3").status == 410, 30, "retention keeps the version")
    for path in "versions/brief/file/3", f"at/{removed['time']}/brief/file":
        with fails(errno.ESTALE):
            (top / ".sluice" / path).read_bytes()
    assert (top / ".sluice/at" / held["time"] / "brief/file").read_bytes() == b"held"
    assert {"3", "5"} & set(listing(top / ".sluice/versions/brief/file")) == {"5"}
    store.http.call("DELETE", f"/v1/holds/{store.prefix}")
