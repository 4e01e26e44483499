"""The errno of each mistake, of each operation that is not supported, and of each limit."""

import ctypes
import errno
import os
import socket
import stat
import struct

import pytest
from mount_kit import LIBC, MIB, RENAME_EXCHANGE, RENAME_NOREPLACE, fails, listing, opened, rename2

# Owner rw, user 1234 r, group r, mask r, others r.
ACL = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in [(1, 6, -1), (2, 4, 1234), (4, 4, -1), (16, 4, -1), (32, 4, -1)])


def fallocate(path, flags, length):
    with opened(path, "r+") as file:
        if LIBC.fallocate(file.fileno(), flags, ctypes.c_int64(0), ctypes.c_int64(length)):
            raise OSError(ctypes.get_errno(), "fallocate")


def bind(path):
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))


def outcomes(calls):
    found = {}
    for name, call in calls.items():
        try:
            call()
            found[name] = "success"
        except OSError as error:
            found[name] = errno.errorcode[error.errno]
    return found


def check(store, expected):
    """All calls fail with their errno, and none changes the store."""
    before = {name: store.history(name) for name in store.names()}
    calls = {name: call for group in expected.values() for name, call in group.items()}
    assert outcomes(calls) == {name: errno.errorcode[code] for code, group in expected.items() for name in group}
    assert {name: store.history(name) for name in store.names()} == before


def test_mistakes_get_the_errno_of_a_local_file_system(store, top):
    for name in "file", "second", "folder/file", "full/file":
        store.put(name, b"1")
    file, folder, missing = top / "file", top / "folder", top / "missing"
    check(store, {
        errno.ENOENT: {"open": missing.read_bytes, "stat": missing.stat, "unlink": missing.unlink, "rmdir": missing.rmdir,
                       "create below": (missing / "file").touch, "mkdir below": (missing / "folder").mkdir,
                       "rename": lambda: missing.rename(file), "a part of a name": (top / "fol").stat},
        errno.EEXIST: {"O_EXCL": lambda: opened(file, "x"), "O_EXCL on a folder": lambda: opened(folder, "x"), "mkdir": folder.mkdir,
                       "mkdir on a file": file.mkdir, "symlink": lambda: file.symlink_to("x"),
                       "RENAME_NOREPLACE": lambda: rename2(file, top / "second", RENAME_NOREPLACE)},
        errno.ENOTDIR: {"below a file": (file / "x").touch, "rmdir a file": file.rmdir, "folder onto file": lambda: folder.rename(file)},
        errno.EISDIR: {"write": lambda: folder.write_bytes(b""), "unlink a folder": folder.unlink, "file onto folder": lambda: file.rename(folder)},
        errno.ENOTEMPTY: {"rmdir with files": folder.rmdir, "onto a folder with files": lambda: folder.rename(top / "full")},
        errno.EINVAL: {"into itself": lambda: folder.rename(folder / "inner"), "readlink": lambda: os.readlink(file)},
    })


def test_unsupported_operations_get_the_errno_in_the_manual(store, top):
    store.put("file", b"1")
    store.put("second", b"2")
    file, new = top / "file", top / "new"
    check(store, {
        errno.EPERM: {"link": lambda: os.link(file, new), "device": lambda: os.mknod(new, stat.S_IFCHR | 0o600, os.makedev(1, 3)),
                      "FIFO": lambda: os.mkfifo(new), "socket": lambda: bind(new)},
        errno.EINVAL: {"RENAME_EXCHANGE": lambda: rename2(file, top / "second", RENAME_EXCHANGE)},
        errno.EOPNOTSUPP: {"O_TMPFILE": lambda: os.open(top, os.O_TMPFILE | os.O_RDWR),
                           "ACL": lambda: os.setxattr(file, "system.posix_acl_access", ACL),
                           "punch a hole": lambda: fallocate(file, 3, 1), "keep the size": lambda: fallocate(file, 1, 9),
                           **({"trusted": lambda: os.setxattr(file, "trusted.cow", b"1")} if os.geteuid() == 0 else {})},
    })
    fallocate(file, 0, 4)
    os.mknod(new, stat.S_IFREG | 0o644)
    assert (store.get("file"), store.get("new")) == (b"1\0\0\0", b"")


@pytest.mark.parametrize(("name", "code"), [("\udcff", errno.EINVAL), ("a\nb", errno.EINVAL), ("x" * 256, errno.ENAMETOOLONG),
                                            *(pytest.param(name, errno.EINVAL, marks=pytest.mark.deep) for name in ("\x7f", "\x01", "a\udcc3"))],
                         ids=lambda value: ascii(value)[:12])
def test_a_name_that_no_key_can_have_is_refused(store, top, name, code):
    store.put("file", b"1")
    path = top / name
    check(store, {code: {"create": lambda: opened(path, "w"), "O_EXCL": lambda: opened(path, "x"), "mkdir": path.mkdir,
                         "symlink": lambda: path.symlink_to("x"), "rename": lambda: (top / "file").rename(path)}})
    assert listing(top) == ["file"]


def test_a_key_has_at_most_1024_bytes_with_the_prefix(store, top):
    folder = "/".join(["d" * 250] * 4)
    longest = f"{folder}/" + "f" * (1024 - len(store.key(folder)) - 1)
    (top / folder).mkdir(parents=True)
    (top / longest).write_bytes(b"1")
    assert store.get(longest) == b"1"
    path = top / (longest + "f")
    check(store, {errno.ENAMETOOLONG: {"create": lambda: opened(path, "w"), "mkdir": path.mkdir, "rename": lambda: (top / longest).rename(path),
                                       "rename an enclosing folder": lambda: (top / ("d" * 250)).rename(top / ("e" * 251))}})
    assert listing(top / folder) == [longest.rpartition("/")[2]]


def test_a_file_has_at_most_16_gib(store, top):
    with opened(top / "file", "w") as file:
        with fails(errno.EFBIG):
            os.pwrite(file.fileno(), b"1", 16 << 30)
        with fails(errno.EFBIG):
            file.truncate((16 << 30) + 1)
        file.write(b"small")
    assert store.values("file") == [b"small"]


@pytest.mark.deep
def test_a_file_in_a_volatile_pool_has_at_most_64_mib(store, top):
    store.pool("fast", kind="volatile", shards=1)
    store.put("fast/file", b"before")
    with fails(errno.EFBIG), open(top / "fast/file", "wb") as file:
        file.write(bytes(64 * MIB + 1))
    assert store.values("fast/file") == [b"before"]
    (top / "fast/file").write_bytes(bytes(64 * MIB))
    assert store.latest("fast/file")["size"] == 64 * MIB
    store.call("DELETE", "pools", "fast", "?force=true")
