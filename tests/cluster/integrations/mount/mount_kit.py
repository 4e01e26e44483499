"""Mounts that cannot hang their caller, and a client that checks them through the REST API."""

import contextlib
import ctypes
import errno
import functools
import json
import mmap
import os
import pathlib
import shutil
import signal
import stat
import subprocess
import tempfile
import urllib.parse
from collections.abc import Iterator
from typing import Any

from harness import BUILD, Answer, Http
from waiting import wait_for


KIB, MIB = 1 << 10, 1 << 20
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
LIBC = ctypes.CDLL(None, use_errno=True)

# Killing a FUSE server fails every call that waits for it. The guard is a process because a page fault on a mapped file
# holds the interpreter's lock, and because it must outlive a test run that is killed.
GUARD = 'read -r -t "$1" || { echo "the guard killed the mount" >&2; kill -9 "$2"; fusermount3 -uz "$3"; }'


@functools.cache
def why_not_mountable() -> str | None:
    """Finds out without the program under test, whose failure to mount must not become a skip."""
    helper = shutil.which("fusermount3")
    if helper is None:
        return "fusermount3 is not installed"
    try:
        device = os.open("/dev/fuse", os.O_RDWR)
    except OSError as error:
        return f"cannot open /dev/fuse: {error.strerror}"
    with tempfile.TemporaryDirectory() as folder, open(device, "rb"):
        if os.geteuid() != 0:
            return None if os.stat(helper).st_mode & stat.S_ISUID else "fusermount3 is not setuid"
        if LIBC.mount(b"probe", folder.encode(), b"fuse", 0, f"fd={device},rootmode=40000,user_id=0,group_id=0".encode()):
            return f"may not mount: {os.strerror(ctypes.get_errno())}"
        LIBC.umount2(folder.encode(), 2)  # MNT_DETACH
    return None


def is_mounted(path: pathlib.Path) -> bool:
    return f" {path} " in pathlib.Path("/proc/self/mountinfo").read_text()


def environment(port: int, token: str | None = None) -> dict[str, str]:
    inherited = {name: value for name, value in os.environ.items() if name != "SLUICE_TOKEN"}
    return {**inherited, "SLUICE_URL": f"http://127.0.0.1:{port}", **({"SLUICE_TOKEN": token} if token else {})}


class Server:
    """A FUSE server in the foreground, which is killed after `seconds`. Its mount point is `path`, in a new `folder`."""

    def __init__(self, folder: pathlib.Path, command: list[Any], env: dict[str, str] | None = None, seconds: int = 150):
        self.path, self.output = folder / "top", folder / "stderr"
        self.path.mkdir(parents=True, exist_ok=True)
        with self.output.open("ab") as output:
            self.process = subprocess.Popen([*map(str, command), self.path], stdout=output, stderr=output, env=env)
            self.guard = subprocess.Popen(["bash", "-c", GUARD, "guard", str(seconds), str(self.process.pid), self.path],
                                          stdin=subprocess.PIPE, stderr=output, start_new_session=True)
        try:
            wait_for(lambda: is_mounted(self.path) or self.process.poll() is not None, 30, "nothing is mounted")
            assert self.process.poll() is None, self.log()
        except BaseException:
            self.close()
            raise

    def log(self) -> str:
        return self.output.read_text(errors="replace")

    def wait(self) -> int:
        """The exit status."""
        status = self.process.wait(60)
        if self.guard.returncode is None:
            self.guard.communicate(b"\n")
        return status

    def unmount(self) -> int:
        subprocess.run(["fusermount3", "-u", self.path], check=True, timeout=60)
        return self.wait()

    def kill(self, sign: int = signal.SIGKILL) -> int:
        self.process.send_signal(sign)
        return self.wait()

    def close(self) -> None:
        self.kill()
        if is_mounted(self.path):
            subprocess.run(["fusermount3", "-uz", self.path], check=True, timeout=60)

    def memory_mib(self, field: str) -> float:
        lines = pathlib.Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


class Mount(Server):
    def __init__(self, folder: pathlib.Path, port: int, *options: Any, token: str | None = None, seconds: int = 150):
        self.spool = folder / "spool"
        self.spool.mkdir(parents=True, exist_ok=True)
        super().__init__(folder, [BUILD / "sluice", "mount", "--spool", self.spool, *options], environment(port, token), seconds)

    def saved(self) -> dict[str, bytes]:
        """The files in the spool folder."""
        return {path.name: path.read_bytes() for path in self.spool.rglob("*") if path.is_file()}


class Store:
    """The keys below one prefix, by their names relative to it."""

    def __init__(self, port: int, prefix: str):
        self.port, self.prefix, self.http = port, prefix, Http(port, 60)

    def key(self, name: str) -> str:
        return f"{self.prefix}/{name}" if self.prefix else name

    def call(self, method: str, route: str, name: str, query: str = "", body: Any = None, **headers: str) -> Answer:
        return self.http.call(method, f"/v1/{route}/{urllib.parse.quote(self.key(name))}{query}", body, **headers)

    def change(self, method: str, route: str, name: str, body: Any = None, **headers: str) -> Any:
        answer = self.call(method, route, name, body=body, **headers)
        assert answer.status < 300, answer.body
        return answer.json if answer.body else None

    def put(self, name: str, value: bytes = b"", **headers: str) -> Any:
        return self.change("PUT", "objects", name, value, **headers)

    def put_empty(self, names: list[str]) -> None:
        """The names must be in one shard."""
        for first in range(0, len(names), 1000):
            operations = [{"op": "put", "key": self.key(name), "data": ""} for name in names[first:first + 1000]]
            answer = self.http.call("POST", "/v1/batch", json.dumps({"operations": operations}), Content_Type="application/json")
            assert answer.status == 200, answer.body

    def append(self, name: str, value: bytes) -> None:
        self.change("PATCH", "objects", name, value, Content_Type="application/vnd.sluice.append")

    def delete(self, name: str) -> Any:
        return self.change("DELETE", "objects", name)

    def pool(self, name: str, **policy: Any) -> None:
        self.change("PUT", "pools", name, json.dumps(policy), Content_Type="application/json")

    def get(self, name: str, query: str = "") -> bytes | None:
        answer = self.call("GET", "objects", name, query)
        assert answer.status in (200, 404), answer.body
        return answer.body if answer.status == 200 else None

    def history(self, name: str) -> list[Any]:
        answer = self.call("GET", "history", name, "?limit=10000")
        assert answer.status in (200, 404), answer.body
        return answer.json["versions"] if answer.status == 200 else []

    def values(self, name: str) -> list[bytes | None]:
        """The value of each version, and None for a delete."""
        return [None if each["deleted"] else self.get(name, f"?version={each['version']}") for each in self.history(name)]

    def latest(self, name: str) -> Any:
        return self.history(name)[-1]

    def labels(self, name: str) -> dict[str, str]:
        return self.latest(name).get("labels", {})

    def names(self) -> list[str]:
        page = self.http.call("GET", f"/v1/objects?limit=10000&prefix={urllib.parse.quote(self.key(''))}").json
        assert "cursor" not in page
        return [each["key"].removeprefix(self.key("")) for each in page["objects"]]

    def contents(self) -> dict[str, bytes | None]:
        return {name: self.get(name) for name in self.names()}


@contextlib.contextmanager
def fails(code: int) -> Iterator[None]:
    try:
        yield
    except OSError as error:
        assert errno.errorcode[error.errno] == errno.errorcode[code]
    else:
        raise AssertionError(f"expected {errno.errorcode[code]}, but the call succeeded")


def opened(path: pathlib.Path, mode: str) -> Any:
    """A file on which each method is one system call."""
    return open(path, mode + "b", buffering=0)


def append(path: pathlib.Path, data: bytes) -> None:
    with open(path, "ab") as file:
        file.write(data)


@contextlib.contextmanager
def mapped(path: pathlib.Path) -> Iterator[Any]:
    """A shared map of a file whose descriptor is already closed. Python's own mmap keeps a duplicate open."""
    LIBC.mmap.restype = ctypes.c_void_p
    with opened(path, "r+") as file:
        size = os.fstat(file.fileno()).st_size
        address = LIBC.mmap(None, ctypes.c_size_t(size), mmap.PROT_READ | mmap.PROT_WRITE, mmap.MAP_SHARED, file.fileno(), ctypes.c_long(0))
        assert address != ctypes.c_void_p(-1).value, os.strerror(ctypes.get_errno())
    try:
        yield (ctypes.c_char * size).from_address(address)
    finally:
        LIBC.munmap(ctypes.c_void_p(address), ctypes.c_size_t(size))


def rename2(source: pathlib.Path, target: pathlib.Path, flags: int) -> None:
    here = -100  # AT_FDCWD
    if LIBC.renameat2(here, bytes(source), here, bytes(target), flags):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def shell(script: str, folder: pathlib.Path, program: str = "bash") -> str:
    """Runs a script in a folder, and returns its output."""
    done = subprocess.run([program, "-ec", f'cd "$0"\n{script}', folder], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          errors="replace", timeout=140, check=False)
    assert done.returncode == 0, f"{script}\nexited with {done.returncode}:\n{done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout


def listing(path: pathlib.Path) -> list[str]:
    return sorted(os.listdir(path))
