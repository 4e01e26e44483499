"""How many bytes each change moves between the mount and the gateway."""

import errno
import os
import random

import pytest
from mount_kit import KIB, MIB, append, fails, opened
from mount_proxy import LOSE_RESPONSE, PASS
from waiting import wait_for

HEADERS = 32 * KIB  # for all requests or responses of one change
TAIL = 256 * KIB  # what the mount may read to tell whether a version extends a file
SIZES = [2 * MIB, pytest.param(70 * MIB, marks=pytest.mark.deep)]


@pytest.mark.parametrize("size", SIZES)
def test_appends_attributes_and_renames_do_not_move_the_value(store, proxy, proxied, size):
    value, added = random.Random(size).randbytes(size), random.Random(0).randbytes(100 * KIB)
    store.put("file", value)
    store.pool("pool", shards=1)
    store.put("pool/present")
    path = proxied / "file"
    changes = {"append": lambda: append(path, added), "chmod": lambda: path.chmod(0o600), "mtime": lambda: os.utime(path, (1, 1)),
               "attribute": lambda: os.setxattr(path, "user.cow", b"2716"), "append after them": lambda: append(path, added),
               "content type": lambda: os.setxattr(path, "user.sluice.content_type", b"text/x-cow"),
               "rename": lambda: path.rename(proxied / "renamed"), "rename to a pool": lambda: (proxied / "renamed").rename(proxied / "pool/file")}
    for name, change in changes.items():
        proxy.reset()
        change()
        payload = len(added) if name.startswith("append") else 0
        assert payload < proxy.sent < payload + HEADERS, name
        assert proxy.received < HEADERS + (2 * TAIL if payload else 0), name
    assert store.get("pool/file") == value + added + added
    assert len(store.history("file")) == len(changes)


@pytest.mark.deep
def test_each_fsync_of_a_growing_file_sends_only_the_new_bytes(store, proxy, proxied):
    with opened(proxied / "log", "a") as file:
        for _ in range(4):
            proxy.reset()
            file.write(bytes(500 * KIB))
            os.fsync(file.fileno())
            assert 500 * KIB < proxy.sent < 500 * KIB + HEADERS
    assert [each["size"] for each in store.history("log")] == [number * 500 * KIB for number in (1, 2, 3, 4)]


@pytest.mark.deep
def test_a_rewrite_downloads_nothing_and_a_write_into_the_middle_sends_the_whole_file(store, proxy, proxied):
    store.put("file", bytes(2 * MIB))
    (proxied / "file").write_bytes(b"x" * MIB)
    assert MIB < proxy.sent < MIB + HEADERS
    assert proxy.received < HEADERS
    proxy.reset()
    with opened(proxied / "file", "r+") as file:
        file.write(b"y")
    assert MIB < proxy.sent < MIB + HEADERS
    assert store.get("file") == b"y" + b"x" * (MIB - 1)


@pytest.mark.deep
def test_a_large_file_is_uploaded_once_and_while_it_is_written(store, proxy, proxied):
    value = random.Random(2).randbytes(100 * MIB)
    with open(proxied / "file", "wb") as file:
        file.write(value)
        file.flush()
        wait_for(lambda: proxy.sent > 32 * MIB, 30, "the upload does not start")
        assert store.history("file") == []
    assert len(value) < proxy.sent < len(value) + MIB
    assert store.values("file") == [value]


@pytest.mark.deep
def test_a_sequential_read_fetches_ahead_and_fetches_each_byte_about_once(store, proxy, proxied):
    value = random.Random(3).randbytes(48 * MIB)
    store.put("file", value)
    with open(proxied / "file", "rb") as file:
        start = b"".join(file.read(128 * KIB) for _ in range(64))
        wait_for(lambda: proxy.received > len(start) + MIB, 30, "nothing is fetched ahead")
        assert start + file.read() == value
    assert proxy.received < 1.5 * len(value)


@pytest.mark.deep
def test_a_small_read_of_a_large_file_fetches_a_small_part(store, proxy, proxied):
    value = random.Random(4).randbytes(48 * MIB)
    store.put("file", value)
    with opened(proxied / "file", "r") as file:
        assert os.pread(file.fileno(), 10, 30 * MIB + 5) == value[30 * MIB + 5:][:10]
    assert proxy.received < 8 * MIB


@pytest.mark.deep
@pytest.mark.parametrize(("change", "expected"), [
    (lambda path: append(path, b"+"), {"file": [b"1", b"1+"]}),
    (lambda path: append(path.with_name("new"), b"+"), {"new": [b"+"]}),
    (lambda path: path.write_bytes(b"2"), {"file": [b"1", b"2"]}),
    (lambda path: path.chmod(0o600), {"file": [b"1", b"1"]}),
    (lambda path: path.unlink(), {"file": [b"1", None]}),
    (lambda path: path.rename(path.with_name("new")), {"file": [b"1", None], "new": [b"1"]}),
    (lambda path: path.with_name("new").mkdir(), {"new": [b""]}),
    (lambda path: path.with_name("new").symlink_to("x"), {"new": [b"x"]}),
    (lambda path: opened(path.with_name("new"), "x").close(), {"new": [b""]}),
], ids=["append", "append to a new file", "rewrite", "chmod", "unlink", "rename", "mkdir", "symlink", "O_EXCL"])
def test_a_change_whose_response_is_lost_succeeds_and_is_applied_once(store, proxy, proxied, change, expected):
    for number in range(10):
        store.put(f"{number}/file", b"1")
        proxy.at_write(number, LOSE_RESPONSE)
        change(proxied / f"{number}/file")
        assert {name: store.values(f"{number}/{name}") for name in expected} == expected
        if not proxy.holding.is_set():
            break
    assert 0 < number < 9


@pytest.mark.deep
@pytest.mark.parametrize(("mode", "start"), [("a", b"start "), ("a", None), ("w", None), ("x", None)])
def test_a_commit_that_failed_with_eio_but_was_applied_is_not_doubled(store, mount, proxy, mode, start):
    if start:
        store.put("file", start)
    with opened(mount("--timeout", 1, port=proxy.port).path / "file", mode) as file:
        file.write(b"one ")
        proxy.rule = lambda method, _: PASS if method in ("GET", "HEAD") else LOSE_RESPONSE
        with fails(errno.EIO):
            os.fsync(file.fileno())
        wait_for(lambda: store.get("file") == (start or b"") + b"one ", 30, "the commit is not applied")
        proxy.rule = lambda *_: PASS
        file.write(b"two")
        wait_for(lambda: os.fsync(file.fileno()) is None, 10, "the commit keeps failing")
    assert store.get("file") == (start or b"") + b"one two"
