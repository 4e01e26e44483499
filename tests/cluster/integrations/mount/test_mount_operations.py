"""The operations of an ordinary file system, and the objects that they leave in the store."""

import errno
import fcntl
import mmap
import os
import random
import stat
import time

import pytest
from mount_kit import MIB, append, fails, listing, mapped, opened, shell
from waiting import wait_for


def test_files_are_objects_and_slashes_make_folders(store, top):
    store.put("farm/north/gate", b"open")
    (top / "farm/cow").write_bytes(b"moo")
    assert store.contents() == {"farm/cow": b"moo", "farm/north/gate": b"open"}
    assert (top / "farm/north/gate").read_bytes() == b"open"
    assert {entry.name: entry.is_dir() for entry in os.scandir(top / "farm")} == {"cow": False, "north": True}
    (top / "farm/cow").unlink()
    assert store.values("farm/cow") == [b"moo", None]
    assert listing(top / "farm") == ["north"]


@pytest.mark.parametrize("size", [10, pytest.param(3 * MIB + 1, marks=pytest.mark.deep)])
def test_writes_at_any_offset_appends_and_truncation(store, top, size):
    value, path = bytearray(random.Random(size).randbytes(size)), top / "file"
    store.put("file", bytes(value))
    with opened(path, "r+") as file:
        os.pwrite(file.fileno(), b"ab", 3)
        os.pwrite(file.fileno(), b"end", size + 5000)
        value[3:5] = b"ab"
        value += bytes(5000) + b"end"
        assert file.readall() == value
    assert store.get("file") == value
    append(path, b"more")
    assert store.get("file") == value + b"more"
    os.truncate(path, 7)
    assert store.get("file") == value[:7]
    os.truncate(path, 9)
    assert store.get("file") == path.read_bytes() == value[:7] + b"\0\0"
    os.truncate(path, 0)
    assert (store.get("file"), path.stat().st_size, len(store.history("file"))) == (b"", 0, 6)


def test_an_empty_folder_from_mkdir_persists(store, top, other):
    (top / "barn").mkdir(0o750)
    assert (store.contents(), store.latest("barn")["content_type"]) == ({"barn": b""}, "inode/directory")
    (top / "barn/hay").write_bytes(b"1")
    assert (listing(other), listing(other / "barn")) == (["barn"], ["hay"])
    with fails(errno.ENOTEMPTY):
        (other / "barn").rmdir()
    (top / "barn/hay").unlink()
    assert (listing(other / "barn"), (other / "barn").stat().st_mode) == ([], stat.S_IFDIR | 0o750)
    (other / "barn").rmdir()
    assert store.names() == listing(top) == []


@pytest.mark.deep
def test_an_emptied_prefix_stays_only_in_the_mount_that_emptied_it(store, top, other):
    store.put("field/north/cow")
    assert listing(other) == ["field"]
    (top / "field/north/cow").unlink()
    assert (listing(top), listing(top / "field"), listing(top / "field/north")) == (["field"], ["north"], [])
    assert store.names() == listing(other) == []
    (top / "field/north").rmdir()
    (top / "field").rmdir()
    assert listing(top) == []


def test_a_symbolic_link_is_an_object_with_its_target(store, top, other):
    store.put("farm/cow", b"moo")
    (top / "link").symlink_to("farm/cow")
    assert (store.values("link"), store.latest("link")["content_type"]) == ([b"farm/cow"], "inode/symlink")
    assert (os.readlink(other / "link"), (other / "link").lstat().st_size, (other / "link").read_bytes()) == ("farm/cow", 8, b"moo")
    store.put("dangling", b"no/such file", Content_Type="inode/symlink")
    assert os.readlink(top / "dangling") == "no/such file"
    os.symlink(b"\xff" + b"x" * 4000, top / "long")
    assert os.readlink(bytes(other / "long")) == b"\xff" + b"x" * 4000
    (top / "link").unlink()
    assert store.names() == ["dangling", "farm/cow", "long"]


def test_an_open_file_survives_its_unlink(store, top):
    store.put("old", b"stored")
    with opened(top / "old", "r+") as old, opened(top / "new", "w+") as new:
        (top / "old").unlink()
        (top / "new").unlink()
        assert store.names() == listing(top) == []
        (top / "old").write_bytes(b"another file")
        for file, value in (old, b"Stored"), (new, b"S"):
            file.write(b"S")
            os.fsync(file.fileno())
            assert (os.pread(file.fileno(), 99, 0), os.fstat(file.fileno()).st_nlink) == (value, 0)
    assert store.values("old") == [b"stored", None, b"another file"]
    assert store.history("new") == []


def test_a_memory_map_reads_and_msync_commits(store, top):
    store.put("file", b"a" * 10000)
    with opened(top / "file", "r+") as file, mmap.mmap(file.fileno(), 0) as memory:
        assert memory[:] == b"a" * 10000
        memory[:2], memory[9998:] = b"bb", b"cc"
        assert os.pread(file.fileno(), 3, 0) == b"bba"
        memory.flush()
        assert store.values("file") == [b"a" * 10000, b"bb" + b"a" * 9996 + b"cc"]
    assert len(store.history("file")) == 2


def test_a_memory_map_that_outlives_its_descriptor_commits_after_munmap(store, top):
    store.put("file", b"a" * 10000)
    with mapped(top / "file") as memory:
        memory[:2], memory[9998:] = b"bb", b"cc"
    wait_for(lambda: len(store.history("file")) > 1, 30, "nothing is committed")
    assert store.values("file") == [b"a" * 10000, b"bb" + b"a" * 9996 + b"cc"]


def test_mode_owner_and_mtime_default_to_the_user_and_the_commit(store, top):
    written = store.put("folder/file", b"12345")
    file, folder = (top / "folder/file").stat(), (top / "folder").stat()
    assert (file.st_mode, file.st_uid, file.st_gid, file.st_size, file.st_nlink) == (stat.S_IFREG | 0o644, os.getuid(), os.getgid(), 5, 1)
    assert file.st_mtime_ns == file.st_atime_ns == int(written["time_ns"])
    assert (folder.st_mode, folder.st_uid, folder.st_gid) == (stat.S_IFDIR | 0o755, os.getuid(), os.getgid())


def test_mode_and_mtime_are_labels(store, top, mount):
    store.put("file", b"12345", Content_Type="text/x-cow", Sluice_Labels="cow=2716")
    (top / "file").chmod(0o751)
    os.utime(top / "file", ns=(5, 1_500_000_000_000_000_042))
    labels = store.labels("file")
    assert (int(labels["fs.mode"], 8), labels["fs.mtime"], labels["fs.size"], labels["cow"]) == (0o751, "1500000000.000000042", "5", "2716")
    assert (store.values("file"), store.latest("file")["content_type"]) == ([b"12345"] * 3, "text/x-cow")
    found = (mount().path / "file").stat()
    assert (stat.S_IMODE(found.st_mode), found.st_mtime_ns, found.st_atime_ns) == (0o751, *[1_500_000_000_000_000_042] * 2)


@pytest.mark.deep
def test_a_stored_mtime_holds_only_while_the_size_matches(store, top):
    store.put("same", b"123", Sluice_Labels="fs.mtime=1000.500000000, fs.size=3, fs.mode=600, fs.uid=12, fs.gid=34")
    grown = store.put("grown", b"1234", Sluice_Labels="fs.mtime=1000.500000000, fs.size=3")
    found = (top / "same").stat()
    assert (found.st_mtime_ns, found.st_mode, found.st_uid, found.st_gid) == (1000_500_000_000, stat.S_IFREG | 0o600, 12, 34)
    assert (top / "grown").stat().st_mtime_ns == int(grown["time_ns"])


@pytest.mark.deep
@pytest.mark.parametrize("labels", ["fs.mode=rwx", "fs.mode=", "fs.mode=-1", "fs.mode=40755x", "fs.uid=cow, fs.gid=99999999999999999999",
                                    "fs.mtime=soon, fs.size=1", "fs.mtime=99999999999999999999.0, fs.size=1", "fs.mtime=5.000000000"])
def test_malformed_labels_give_the_defaults(store, top, labels):
    written = store.put("file", b"1", Sluice_Labels=labels)
    found = (top / "file").stat()
    assert (found.st_mode, found.st_uid, found.st_gid) == (stat.S_IFREG | 0o644, os.getuid(), os.getgid())
    assert found.st_mtime_ns == int(written["time_ns"])


@pytest.mark.deep
@pytest.mark.parametrize("nanoseconds", [0, -1_500_000_000, 4_200_000_000_999_999_999])
def test_folders_links_and_files_keep_any_mtime(top, mount, nanoseconds):
    (top / "folder").mkdir()
    (top / "link").symlink_to("nowhere")
    (top / "file").write_bytes(b"1")
    for name in listing(top):
        os.utime(top / name, ns=(nanoseconds, nanoseconds), follow_symlinks=False)
    assert [path.lstat().st_mtime_ns for path in mount().path.iterdir()] == [nanoseconds] * 3


@pytest.mark.deep
@pytest.mark.parametrize("script", ["printf x | dd of=file conv=notrunc", "printf xyz >file", "printf x >>file", "touch file"])
def test_a_change_renews_a_stored_mtime_and_keeps_the_mode(store, top, mount, script):
    store.put("file", b"123", Sluice_Labels="fs.mtime=1000.000000000, fs.size=3, fs.mode=700")
    shell(script, top)
    for found in (top / "file").stat(), (mount().path / "file").stat():
        assert abs(found.st_mtime - time.time()) < 300
        assert stat.S_IMODE(found.st_mode) == 0o700


@pytest.mark.deep
def test_the_owner_is_stored(store, top, mount):
    if os.geteuid() != 0:
        pytest.skip("needs root to change an owner")
    store.put("file", b"1")
    os.chown(top / "file", 1234, 5678)
    os.chown(top / "file", -1, 99)
    assert (store.labels("file")["fs.uid"], store.labels("file")["fs.gid"], store.values("file")) == ("1234", "99", [b"1"] * 3)
    found = (mount().path / "file").stat()
    assert (found.st_uid, found.st_gid) == (1234, 99)


@pytest.mark.deep
def test_a_script_and_a_program_run_from_the_mount(top, other):
    shell("printf '#!/bin/sh\\necho moo\\n' >script; chmod +x script; cp /bin/echo program", top)
    assert shell("./script; ./program baa", other) == "moo\nbaa\n"


@pytest.mark.deep
def test_locks_work_within_one_mount(store, top, other):
    store.put("file")
    with opened(top / "file", "r+") as first, opened(top / "file", "r+") as second, opened(other / "file", "r+") as remote:
        fcntl.flock(first, fcntl.LOCK_EX)
        with fails(errno.EAGAIN):
            fcntl.flock(second, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.flock(remote, fcntl.LOCK_EX | fcntl.LOCK_NB)
        fcntl.lockf(first, fcntl.LOCK_EX)
        script = "! /usr/bin/python3 -c 'import fcntl; fcntl.lockf(open(\"file\", \"r+\"), fcntl.LOCK_EX | fcntl.LOCK_NB)' 2>&1"
        assert "BlockingIOError" in shell(script, top)


def test_statfs_reports_space_and_the_name_limit(top):
    found = os.statvfs(top)
    assert found.f_namemax == 255
    assert 0 < found.f_bavail <= found.f_bfree <= found.f_blocks


@pytest.mark.deep
def test_a_listing_of_several_pages_has_each_name_once(store, top):
    store.pool("many", shards=1)
    names = [f"{number:05}{suffix}" for number in range(2600) for suffix in ("", "-x", ".d")]
    keys = [f"many/{name}/inner" if name.endswith(".d") else f"many/{name}" for name in names]
    store.put_empty([*keys, *(f"many/{name}/inner" for name in names[::3])])
    assert [(entry.name, entry.is_dir()) for entry in sorted(os.scandir(top / "many"), key=lambda entry: entry.name)] == [
        (name, not name.endswith("-x")) for name in names]


@pytest.mark.deep
def test_a_folder_can_be_emptied_while_it_is_read(store, top):
    store.pool("many", shards=1)
    store.put_empty([f"many/{number:0200}" for number in range(400)])
    for entry in os.scandir(top / "many"):
        os.unlink(entry)
    assert store.names() == listing(top / "many") == []
