"""Applies one seeded sequence of file operations to a local folder and to a mount, and compares every result."""

import contextlib
import errno
import mmap
import os
import pathlib
import random
import stat
import zlib
from typing import Any

from mount_kit import KIB, MIB, RENAME_NOREPLACE, rename2

NAMES = ["a", "a.b", "a-", "b", "é %+"]  # "-" and "." sort before the slash of "a/"
OLD = 1_600_000_000 * 10**9  # utime sets earlier times; later ones come from clocks, and differ between the sides
DESCRIPTORS = 6


def digest(data: bytes) -> tuple[int, int]:
    return len(data), zlib.crc32(data)


def describe(found: os.stat_result) -> tuple[Any, ...]:
    if stat.S_ISDIR(found.st_mode):
        return (stat.filemode(found.st_mode),)
    return stat.filemode(found.st_mode), found.st_size, found.st_nlink, found.st_mtime_ns if found.st_mtime_ns < OLD else "recent"


def target(link: pathlib.Path) -> str:
    """An append that races with the creation of a link can leave a zero byte in its target."""
    try:
        return os.readlink(link)
    except OSError as error:
        return f"error {error.errno}"


def tree(top: pathlib.Path, exact_times: bool = False) -> dict[str, Any]:
    """The type, mode, size, time and contents of everything below a folder."""
    found = {}
    for folder, folders, files in os.walk(top, onerror=lambda error: found.update({error.filename: error})):
        for path in (pathlib.Path(folder, name) for name in folders + files):
            contents = target(path) if path.is_symlink() else None if path.is_dir() else digest(path.read_bytes())
            found[str(path.relative_to(top))] = (contents, *describe(path.lstat()), *([path.lstat().st_mtime_ns] if exact_times else []))
    return found


class Side:
    """One folder and its open descriptors. Each public method is an operation that returns something comparable."""

    def __init__(self, top: pathlib.Path):
        self.top = top
        self.descriptors: dict[int, int] = {}

    def _adopt(self, slot: int, descriptor: int) -> None:
        try:
            self.close(slot)
        finally:
            self.descriptors[slot] = descriptor

    def open(self, slot: int, path: str, flags: int, mode: int) -> None:
        self._adopt(slot, os.open(self.top / path, flags, mode))
        is_file = False
        try:
            is_file = stat.S_ISREG(os.fstat(self.descriptors[slot]).st_mode)
        finally:
            if not is_file:
                self.close(slot)

    def dup(self, slot: int, target: int) -> None:
        self._adopt(target, os.dup(self.descriptors[slot]))

    def close(self, slot: int) -> None:
        if slot in self.descriptors:
            os.close(self.descriptors.pop(slot))

    def write(self, slot: int, seed: int, size: int) -> int:
        return os.write(self.descriptors[slot], random.Random(seed).randbytes(size))

    def pwrite(self, slot: int, seed: int, size: int, offset: int) -> int:
        return os.pwrite(self.descriptors[slot], random.Random(seed).randbytes(size), offset)

    def read(self, slot: int, size: int) -> Any:
        return digest(os.read(self.descriptors[slot], size))

    def pread(self, slot: int, size: int, offset: int) -> Any:
        return digest(os.pread(self.descriptors[slot], size, offset))

    def seek_end(self, slot: int) -> int:
        return os.lseek(self.descriptors[slot], 0, os.SEEK_END)

    def ftruncate(self, slot: int, size: int) -> None:
        unchanged = os.fstat(self.descriptors[slot]).st_size == size
        os.ftruncate(self.descriptors[slot], size)
        if unchanged:  # file systems differ in whether that changes the mtime
            os.utime(self.descriptors[slot])

    def fsync(self, slot: int) -> None:
        os.fsync(self.descriptors[slot])

    def fstat(self, slot: int) -> Any:
        return describe(os.fstat(self.descriptors[slot]))

    def fchmod(self, slot: int, mode: int) -> None:
        os.fchmod(self.descriptors[slot], mode)

    def futime(self, slot: int, time: int) -> None:
        os.utime(self.descriptors[slot], ns=(time, time))

    def map_read(self, slot: int) -> Any:
        if os.fstat(self.descriptors[slot]).st_size == 0:
            return None
        with mmap.mmap(self.descriptors[slot], 0, prot=mmap.PROT_READ) as memory:
            return digest(memory[:])

    def map_write(self, slot: int, seed: int, size: int, offset: int, sync: bool) -> None:
        if os.fstat(self.descriptors[slot]).st_size == 0:
            return
        with mmap.mmap(self.descriptors[slot], 0) as memory:
            offset %= len(memory)
            data = random.Random(seed).randbytes(min(size, len(memory) - offset))
            memory[offset:offset + len(data)] = data
            if sync:
                memory.flush()
        # POSIX leaves open when a write through a map changes the mtime.
        os.utime(self.descriptors[slot])

    def write_file(self, path: str, seed: int, size: int, mode: str) -> None:
        with open(self.top / path, mode) as file:
            file.write(random.Random(seed).randbytes(size))

    def read_file(self, path: str) -> Any:
        return digest((self.top / path).read_bytes())

    def truncate(self, path: str, size: int) -> None:
        # File systems differ in whether the mtime changes if the size does not.
        if (self.top / path).stat().st_size != size or (self.top / path).is_dir():
            os.truncate(self.top / path, size)

    def stat(self, path: str, follow: bool) -> Any:
        return describe(os.stat(self.top / path, follow_symlinks=follow))

    def chmod(self, path: str, mode: int) -> None:
        os.chmod(self.top / path, mode)

    def utime(self, path: str, time: int) -> None:
        os.utime(self.top / path, ns=(time, time), follow_symlinks=False)

    def list(self, path: str) -> Any:
        with os.scandir(self.top / path) as entries:
            return sorted((entry.name, entry.is_symlink(), entry.is_dir(follow_symlinks=False)) for entry in entries)

    def mkdir(self, path: str, mode: int) -> None:
        os.mkdir(self.top / path, mode)

    def rmdir(self, path: str) -> None:
        os.rmdir(self.top / path)

    def unlink(self, path: str) -> None:
        os.unlink(self.top / path)

    def symlink(self, path: str, target: str) -> None:
        os.symlink(target, self.top / path)

    def readlink(self, path: str) -> str:
        return os.readlink(self.top / path)

    def rename(self, path: str, target: str, flags: int) -> None:
        rename2(self.top / path, self.top / target, flags)


class Chooser:
    """Chooses operations by looking at the local side. Most are valid there, and the others provoke errors."""

    def __init__(self, seed: int, local: Side):
        self.random, self.local = random.Random(seed), local

    def existing(self, folders: bool | None = None) -> str:
        paths = sorted(os.path.relpath(os.path.join(folder, name), self.local.top) for folder, inner, files in os.walk(self.local.top)
                       for name in (inner if folders else files if folders is False else inner + files))
        return self.random.choice(paths) if paths and self.random.random() < 0.9 else self.anywhere()

    def anywhere(self) -> str:
        return "/".join(self.random.choices(NAMES, k=self.random.randint(1, 3)))

    def new(self) -> str:
        folder = self.existing(folders=True) + "/" if self.random.random() < 0.7 else ""
        return (folder if folder.count("/") < 4 else "") + self.random.choice(NAMES)

    def size(self) -> int:
        return self.random.randint(1, self.random.choices([20, 5000, 300 * KIB, 2 * MIB], [8, 8, 3, 1])[0])

    def on_descriptor(self) -> tuple[Any, ...]:
        choice, slot, seed = self.random.choice, self.random.choice(sorted(self.local.descriptors)), self.random.randrange(1000)
        offset = choice([0, self.size(), os.fstat(self.local.descriptors[slot]).st_size])
        return choice([
            *[("write", slot, seed, self.size()), ("pwrite", slot, seed, self.size(), offset), ("pread", slot, 4 * MIB, 0), ("close", slot)] * 2,
            ("read", slot, self.size()), ("pread", slot, self.size(), offset), ("seek_end", slot), ("ftruncate", slot, offset), ("fsync", slot),
            ("fstat", slot), ("fchmod", slot, self.mode()), ("futime", slot, self.random.randrange(OLD)), ("map_read", slot),
            ("map_write", slot, seed, self.size(), offset, choice([True, False])), ("dup", slot, self.random.randrange(DESCRIPTORS)),
        ])

    def mode(self) -> int:
        return self.random.choice([0o700, 0o755, 0o741])

    def flags(self) -> int:
        choice = self.random.choice
        access = choice([os.O_RDONLY, os.O_WRONLY, os.O_RDWR, os.O_RDWR, os.O_RDWR])
        return access | choice([0, os.O_CREAT, os.O_CREAT, os.O_CREAT | os.O_EXCL]) | (choice([0, 0, os.O_APPEND, os.O_TRUNC]) if access else 0)

    def on_path(self) -> tuple[Any, ...]:
        choice, seed = self.random.choice, self.random.randrange(1000)
        file, folder, either, new = self.existing(False), self.existing(True), self.existing(), self.new()
        return choice([
            *[("open", self.random.randrange(DESCRIPTORS), choice([file, new]), self.flags(), self.mode())] * 5,
            *[("write_file", choice([file, new]), seed, self.size(), choice(["wb", "ab", "xb"])), ("read_file", file), ("mkdir", new, self.mode())] * 2,
            *[("rename", choice([file, folder]), choice([either, new, new]), choice([0, 0, 0, RENAME_NOREPLACE]))] * 4,
            *[("unlink", choice([file, file, either]))] * 2,
            ("truncate", file, choice([0, self.size()])), ("stat", either, choice([True, False])), ("chmod", either, self.mode()),
            ("utime", either, self.random.randrange(OLD)), ("list", choice([".", folder])), ("rmdir", choice([folder, either])),
            ("symlink", new, self.anywhere()), ("readlink", either),
        ])

    def next(self) -> tuple[Any, ...]:
        return self.on_descriptor() if self.local.descriptors and self.random.random() < 0.45 else self.on_path()


def outcome(side: Side, name: str, *arguments: Any) -> Any:
    try:
        return getattr(side, name)(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def compare(seed: int, steps: int, local_top: pathlib.Path, mounted_top: pathlib.Path) -> None:
    """Raises at the first result that differs. Closes all descriptors."""
    local, mounted = Side(local_top), Side(mounted_top)
    chooser, trace = Chooser(seed, local), []
    with contextlib.ExitStack() as stack:
        for slot in range(DESCRIPTORS):
            stack.callback(local.close, slot)
            stack.callback(mounted.close, slot)
        for step in range(steps):
            operation = chooser.next()
            expected, found = outcome(local, *operation), outcome(mounted, *operation)
            trace.append(f"{step}: {operation} -> {expected}")
            assert found == expected, "\n".join([f"seed {seed}: the mount returned {found} in the last step", *trace[-60:]])
