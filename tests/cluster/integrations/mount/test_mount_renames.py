"""Renames of files and folders, across shards and pools, with a crash or another writer in between."""

import concurrent.futures
import contextlib
import itertools
import os

import pytest
from harness import Busy
from mount_kit import RENAME_NOREPLACE, listing, opened, rename2
from mount_proxy import HOLD, PASS
from waiting import wait_for


@contextlib.contextmanager
def held_rename(proxy, number, source, target):
    """Runs a rename up to its write of that number, if it has one. The body must end the wait."""
    proxy.at_write(number, HOLD)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        rename = thread.submit(os.rename, source, target)
        wait_for(lambda: rename.done() or proxy.holding.is_set(), 30, "the rename neither ends nor writes")
        yield rename


def two_pools(store):
    for name in "left", "right":
        store.pool(name, shards=2)
        store.put(f"{name}/present")


def test_a_rename_moves_the_value_and_its_attributes_but_not_the_history(store, top):
    two_pools(store)
    store.put("left/a", b"first")
    store.put("left/a", b"second", Content_Type="text/x-cow", Sluice_Labels="cow=2716, fs.mode=600")
    store.put("right/b", b"replaced", Sluice_Labels="old=yes")
    before = (top / "left/a").stat()
    (top / "left/a").rename(top / "right/b")
    assert store.values("left/a") == [b"first", b"second", None]
    assert store.values("right/b") == [b"replaced", b"second"]
    assert (store.latest("right/b")["content_type"], store.labels("right/b")["cow"], "old" in store.labels("right/b")) == ("text/x-cow", "2716", False)
    after = (top / "right/b").stat()
    assert (after.st_ino, after.st_mode, after.st_mtime_ns) == (before.st_ino, before.st_mode, before.st_mtime_ns)
    rename2(top / "right/b", top / "c", RENAME_NOREPLACE)
    (top / "c").rename(top / "c")
    assert store.contents() == {"c": b"second", "left/present": b"", "right/present": b""}


def test_a_folder_is_renamed_with_everything_in_it(store, top, other):
    (top / "old/empty").mkdir(parents=True)
    (top / "old/link").symlink_to("file")
    (top / "new").mkdir()
    for name in "old/file", "old/both", "old/both/inner", f"old/{'x' * 300}", "old/@object", "older", "old.txt":
        store.put(name, name.encode())
    before = store.contents()
    (top / "old").rename(top / "new")
    moved = {"new" + name[3:] if name.split("/")[0] == "old" else name: value for name, value in before.items()}
    assert store.contents() == moved
    assert (listing(other), listing(other / "new/empty"), (other / "new/link").read_bytes()) == (["new", "old.txt", "older"], [], b"old/file")


def test_open_files_follow_a_rename(store, top):
    store.put("folder/read", b"stored")
    store.put("replaced", b"replaced")
    with opened(top / "folder/new", "w") as new, opened(top / "folder/read", "r") as read, opened(top / "replaced", "r+") as replaced:
        new.write(b"half")
        (top / "folder").rename(top / "moved")
        (top / "moved/read").rename(top / "replaced")
        new.write(b" and half")
        assert (read.readall(), replaced.readall()) == (b"stored", b"replaced")
        replaced.write(b" and lost")
    assert {name: value for name, value in store.contents().items() if value} == {"moved/new": b"half and half", "replaced": b"stored"}
    assert store.history("folder/new") == []


@pytest.mark.deep
def test_a_reader_never_finds_the_target_missing_or_mixed(store, top, other):
    store.put("target", b"0" * 20000)
    seen = set()

    def read(source):
        while not readers.stopping.is_set():
            try:
                seen.add(source())
            except OSError as error:
                seen.add(repr(error))

    readers = Busy(read, [(other / "target").read_bytes, (top / "target").read_bytes, lambda: store.get("target")])
    with readers:
        for number in range(60):
            (top / "temporary").write_bytes(b"%d" % (number % 10) * 20000)
            (top / "temporary").rename(top / "target")
    assert seen <= {b"%d" % digit * 20000 for digit in range(10)}
    assert len(store.history("target")) == 61


@pytest.mark.deep
def test_a_crash_at_any_step_of_a_rename_loses_nothing(store, mount, proxy):
    two_pools(store)
    states = []
    for number in itertools.count():
        source, target = f"left/{number}", f"right/{number}"
        store.put(source, b"new")
        store.put(target, b"old")
        mounted = mount(port=proxy.port)
        with held_rename(proxy, number, mounted.path / source, mounted.path / target) as rename:
            finished = rename.done()
            mounted.kill()
        states.append((store.get(source), store.get(target)))
        if finished:
            break
    assert list(dict.fromkeys(states)) == [(b"new", b"old"), (b"new", b"new"), (None, b"new")]


@pytest.mark.deep
def test_a_folder_is_copied_completely_before_anything_is_deleted(store, mount, proxy):
    two_pools(store)
    files, partial = {name: name.encode() for name in ("a", "b", "c/d", "c/e")}, 0
    for number in itertools.count():
        source, target = f"left/{number}", f"right/{number}"
        for name, value in files.items():
            store.put(f"{source}/{name}", value)
        mounted = mount(port=proxy.port)
        with held_rename(proxy, number, mounted.path / source, mounted.path / target) as rename:
            finished = rename.done()
            mounted.kill()
        old, new = ({name: value for name in files if (value := store.get(f"{folder}/{name}"))} for folder in (source, target))
        assert files in (old, new)
        partial += bool(old and new)
        if finished:
            break
    assert (old, new) == ({}, files)
    assert partial


@pytest.mark.deep
@pytest.mark.parametrize("renamed", ["left/folder/file", "left/folder"])
def test_a_source_that_is_written_during_the_rename_stays(store, proxy, proxied, renamed):
    two_pools(store)
    store.put("left/folder/file", b"copied")
    target = "right/new" + "left/folder/file".removeprefix(renamed)
    proxy.rule = lambda method, path: HOLD if method == "DELETE" or "batch" in path else PASS
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        rename = thread.submit(os.rename, proxied / renamed, proxied / "right/new")
        try:
            wait_for(proxy.holding.is_set, 30, "the rename deletes nothing")
            store.put("left/folder/file", b"written meanwhile")
        finally:
            proxy.released.set()
        rename.result()
    assert (store.get("left/folder/file"), store.get(target)) == (b"written meanwhile", b"copied")
    assert (proxied / "left/folder/file").read_bytes() == b"written meanwhile"
