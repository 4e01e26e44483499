"""Several mounts and API clients that use the same files."""

import concurrent.futures
import errno
import os
import random
import subprocess
import threading
import time

import pytest
from mount_kit import KIB, MIB, append, fails, listing, opened, shell
from mount_proxy import HOLD, PASS
from waiting import wait_for


def withhold_watches(proxy):
    proxy.rule = lambda _, target: HOLD if target.startswith("/v1/watch") else PASS
    proxy.break_all()


def together(function, arguments):
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as threads:
        return list(threads.map(function, arguments))


@pytest.mark.parametrize("watch", ["with the watch", "without the watch"])
def test_an_open_shows_every_earlier_commit(store, top, proxy, proxied, watch):
    if watch == "without the watch":
        withhold_watches(proxy)
    path = proxied / "file"
    for number in range(4):
        with fails(errno.ENOENT):
            path.read_bytes()
        assert listing(proxied) == []
        for value in b"a" * 5000, b"b" * 5000, b"c" * 9000, b"d":
            if number % 2:
                store.put("file", value)
            else:
                (top / "file").write_bytes(value)
            with opened(path, "r") as file:
                assert (os.fstat(file.fileno()).st_size, file.readall()) == (len(value), value)
            assert listing(proxied) == ["file"]
        store.delete("file")


@pytest.mark.deep
def test_a_name_can_change_its_type(store, top):
    store.put("target", b"through the link")
    for _ in range(2):
        store.put("name", b"file")
        assert (top / "name").read_bytes() == b"file"
        store.delete("name")
        store.put("name/inner", b"inner")
        wait_for((top / "name").is_dir, 30, "the name stays a file")
        assert (listing(top / "name"), (top / "name/inner").read_bytes()) == (["inner"], b"inner")
        store.delete("name/inner")
        store.put("name", b"target", Content_Type="inode/symlink")
        wait_for((top / "name").is_symlink, 30, "the name stays a folder")
        assert (top / "name").read_bytes() == b"through the link"


def test_an_open_follows_the_latest_version_of_a_link(store, proxy, proxied):
    withhold_watches(proxy)
    for name in "one", "two":
        store.put(f"{name}/file", name.encode())
        store.put("current", name.encode(), Content_Type="inode/symlink")
        assert (proxied / "current/file").read_text() == name
    store.put("current", b"no link")
    assert (proxied / "current").read_bytes() == b"no link"


def test_an_open_for_writing_starts_from_the_latest_commit(store, proxy, proxied):
    withhold_watches(proxy)
    (proxied / "file").write_bytes(b"old")
    store.put("file", b"a newer value")
    with opened(proxied / "file", "r+") as file:
        file.write(b"A")
    assert store.get("file") == b"A newer value"
    store.delete("file")
    append(proxied / "file", b"again")
    assert store.get("file") == b"again"
    store.delete("file")
    (proxied / "file").write_bytes(b"")
    assert store.get("file") == b""


@pytest.mark.deep
def test_without_the_watch_the_cache_expires(store, proxy, proxied):
    withhold_watches(proxy)
    store.put("grows", b"1")
    store.put("goes")
    assert [(proxied / name).exists() for name in ("grows", "goes", "comes")] == [True, True, False]
    store.put("grows", b"123")
    store.delete("goes")
    store.put("comes")
    wait_for(lambda: ((proxied / "grows").stat().st_size, (proxied / "goes").exists(), (proxied / "comes").exists()) == (3, False, True), 15, "the cache does not expire")


@pytest.mark.deep
@pytest.mark.alone
def test_the_watch_updates_attributes_before_they_expire(store, proxy, proxied):
    wait_for(lambda: proxy.watches, 30, "the mount does not watch")
    delays = []
    for size in range(1, 10):
        store.put("file", bytes(size))
        began = time.monotonic()
        wait_for(lambda size=size: (proxied / "file").stat().st_size == size, 30, "the size stays")
        delays.append(time.monotonic() - began)
    # Expiry alone would delay every round but the first by about the lifetime of the cache.
    assert sorted(delays)[3] < 0.5


@pytest.mark.parametrize("follow", ["-f", pytest.param("-F", marks=pytest.mark.deep)])
def test_tail_follows_a_remote_writer(store, top, other, scratch, follow):
    expected = b"line 0\n"
    store.put("log", expected)
    with (scratch / "output").open("wb") as output, subprocess.Popen(["tail", follow, "-s", "0.02", top / "log"], stdout=output) as tail:
        try:
            for number in range(1, 6):
                wait_for(lambda expected=expected: (scratch / "output").read_bytes() == expected, 30, f"tail does not print line {number - 1}")
                expected += (line := f"line {number}\n".encode())
                if number % 2:
                    append(other / "log", line)
                else:
                    store.put("log", expected)
            wait_for(lambda: (scratch / "output").read_bytes() == expected, 30, "tail does not print the last line")
        finally:
            tail.kill()


@pytest.mark.parametrize("replacement", [b"short", b"n" * 600 * KIB, b"n" * 900 * KIB, None], ids=["shorter", "same size", "longer", "deleted"])
def test_an_open_file_keeps_its_version_when_the_object_is_replaced(store, top, replacement):
    value = random.Random(1).randbytes(600 * KIB)
    store.put("file", value)
    with opened(top / "file", "r") as file:
        start = file.read(10)
        if replacement is None:
            store.delete("file")
            assert listing(top) == []
        else:
            store.put("file", replacement)
            assert (top / "file").read_bytes() == replacement
        assert start + file.readall() == value
        assert os.fstat(file.fileno()).st_size == len(value)


@pytest.mark.deep
def test_a_longer_version_that_differs_in_the_last_256_kib_does_not_extend_a_file(store, top):
    value = bytes(MIB)
    store.put("file", value)
    with opened(top / "file", "r") as file:
        replacement = bytes(MIB - 256 * KIB) + b"x" + bytes(MIB)
        store.put("file", replacement)
        assert (top / "file").read_bytes() == replacement
        assert file.readall() == value


@pytest.mark.deep
def test_an_open_file_is_stale_once_retention_removes_its_version(store, top):
    store.pool("brief", shards=1, retention={"count": 1})
    store.put("brief/file", bytes(32 * MIB))
    with opened(top / "brief/file", "r") as file:
        store.put("brief/file", b"new")
        wait_for(lambda: store.call("HEAD", "objects", "brief/file", "?version=1").status == 410, 30, "retention keeps the version")
        with fails(errno.ESTALE):
            os.pread(file.fileno(), 10, 24 * MIB)


@pytest.mark.parametrize("exists", [True, False])
def test_appends_of_files_that_are_open_in_two_mounts_both_survive(store, top, other, exists):
    start = b"start " if exists else b""
    if exists:
        store.put("log", start)
    with opened(top / "log", "a") as first, opened(other / "log", "a") as second:
        for _ in range(2):
            first.write(b"first ")
            second.write(b"second ")
        os.fsync(second.fileno())
        os.fsync(first.fileno())
        second.write(b"end")
    assert store.values("log")[exists:] == [start + b"second second " + more for more in (b"", b"first first ", b"first first end")]
    assert (top / "log").read_bytes() == (other / "log").read_bytes() == store.get("log")


@pytest.mark.parametrize("count", [8, pytest.param(80, marks=pytest.mark.deep)])
def test_racing_appends_all_survive_in_order(store, top, other, count):
    def write(writer):
        for number in range(count):
            append((top, other)[writer % 2] / "log", f"{writer} {number}\n".encode())

    together(write, range(4))
    lines = store.get("log").decode().splitlines()
    assert len(lines) == 4 * count
    for writer in range(4):
        assert [line for line in lines if line.startswith(f"{writer} ")] == [f"{writer} {number}" for number in range(count)]
    assert (top / "log").read_bytes() == (other / "log").read_bytes() == store.get("log")


@pytest.mark.deep
def test_large_appends_from_two_mounts_arrive_in_one_piece_each(store, top, other):
    store.put("log", b"start")
    with open(top / "log", "ab") as first, open(other / "log", "ab") as second:
        first.write(b"1" * 66 * MIB)
        second.write(b"2" * 3 * MIB)
    assert store.get("log") == b"start" + b"2" * 3 * MIB + b"1" * 66 * MIB
    assert len(store.history("log")) == 3


@pytest.mark.parametrize(("mode", "won"), [("w", b"A"), ("r+", b"A123")])
def test_the_last_commit_wins_with_its_whole_file(store, top, other, mode, won):
    store.put("file", b"0123")
    with opened(top / "file", mode) as last:
        last.write(b"A")
        with opened(other / "file", "r+") as first:
            os.pwrite(first.fileno(), b"BBB", 3)
    assert store.values("file") == [b"0123", b"012BBB", won]
    assert (top / "file").read_bytes() == (other / "file").read_bytes() == won


@pytest.mark.deep
def test_a_write_at_the_end_without_o_append_wins_with_its_whole_file(store, top):
    store.put("file", b"0123")
    with opened(top / "file", "r+") as file:
        os.pwrite(file.fileno(), b"4", 4)
        store.put("file", b"another")
    assert store.values("file") == [b"0123", b"another", b"01234"]


@pytest.mark.deep
def test_a_commit_after_a_remote_delete_wins(store, top):
    store.put("file", b"0123")
    with opened(top / "file", "r+") as file:
        file.write(b"A")
        store.delete("file")
        listing(top)
    assert store.values("file") == [b"0123", None, b"A123"]


@pytest.mark.deep
def test_chmod_does_not_undo_a_remote_write(store, proxy, proxied):
    withhold_watches(proxy)
    (proxied / "file").write_bytes(b"old")
    store.put("file", b"newer", Sluice_Labels="cow=2716")
    (proxied / "file").chmod(0o600)
    assert (store.get("file"), store.labels("file")["cow"], int(store.labels("file")["fs.mode"], 8)) == (b"newer", "2716", 0o600)


def test_o_excl_is_exclusive_from_the_open_on(store, top, other):
    with opened(top / "lock", "x") as file:
        with fails(errno.EEXIST):
            opened(other / "lock", "x")
        assert store.history("lock") == []
        file.write(b"mine")
    with fails(errno.EEXIST):
        opened(other / "lock", "x")
    (top / "lock").unlink()
    wait_for(lambda: not (other / "lock").exists(), 30, "the lock file stays")
    opened(other / "lock", "x").close()
    assert store.values("lock") == [b"mine", None, b""]


@pytest.mark.deep
@pytest.mark.parametrize("release", ["unlink", "rename"])
def test_a_lock_file_that_is_removed_while_open_is_free_again(top, other, release):
    with opened(top / "lock", "x"):
        if release == "unlink":
            (top / "lock").unlink()
        else:
            (top / "lock").rename(top / "config")
        opened(other / "lock", "x").close()
    assert listing(top) == (["lock"] if release == "unlink" else ["config", "lock"])


@pytest.mark.deep
@pytest.mark.parametrize("create", [lambda path: opened(path, "x").close(), os.mkdir, lambda path: os.symlink("x", path)], ids=["O_EXCL", "mkdir", "symlink"])
def test_one_of_several_racing_creators_wins(store, top, other, create):
    barrier, rounds = threading.Barrier(4), 40

    def race(folder):
        won = []
        for number in range(rounds):
            barrier.wait(60)
            try:
                create(folder / str(number))
                won.append(number)
            except FileExistsError:
                pass
        return won

    assert sorted(sum(together(race, [top, other] * 2), [])) == list(range(rounds))
    assert [len(store.history(str(number))) for number in range(rounds)] == [1] * rounds


@pytest.mark.deep
def test_a_lock_file_protects_a_counter(store, top, other):
    store.put("counter", b"0\n")
    script = """for i in $(seq 20); do
        until (set -C; : >lock) 2>/dev/null; do sleep 0.01; done
        read -r count <counter; echo $((count + 1)) >counter; rm lock
    done"""
    together(lambda folder: shell(script, folder), [top, other])
    assert store.contents() == {"counter": b"40\n"}


@pytest.mark.deep
def test_an_append_leaves_a_link_alone_that_has_replaced_its_file(top, other):
    (top / "log").write_bytes(b"first ")
    descriptor = os.open(top / "log", os.O_WRONLY | os.O_APPEND)
    os.write(descriptor, b"second")
    (other / "link").symlink_to("elsewhere")
    (other / "link").rename(other / "log")
    time.sleep(4.1)  # by then the event has arrived, or the mount has stopped trusting its watch
    with fails(errno.ESTALE):
        os.close(descriptor)
    assert os.readlink(top / "log") == "elsewhere"
