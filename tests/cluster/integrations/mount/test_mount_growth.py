"""Several programs read a file while another client extends it. MOUNT_GROWTH_LINES makes the runs longer."""

import concurrent.futures
import contextlib
import os
import signal
import threading

import pytest
from mount_kit import is_mounted, opened

LINES = [b"line %d\n" % number for number in range(int(os.environ.get("MOUNT_GROWTH_LINES", "400")))]
WHOLE = b"".join(LINES)


def append(store, lines):
    for line in lines:
        store.append("log", line)


def tail(file, _):
    offset = file.tell()
    data = file.read(4096)
    assert data == WHOLE[offset:offset + len(data)]


def reopen(_, path):
    data = path.read_bytes()
    assert data == WHOLE[:len(data)]


def stat(file, path):
    earlier, later = os.fstat(file.fileno()), path.stat()
    assert earlier.st_ino == later.st_ino, "tail -F would start again"
    assert earlier.st_size <= later.st_size


def list_folder(_, path):
    assert os.listdir(path.parent) == ["log"]


@contextlib.contextmanager
def repeating(path, *actions):
    """Each action repeats in a thread with its own open file."""
    done = threading.Event()

    def repeat(action, file):
        while not done.is_set():
            action(file, path)

    with contextlib.ExitStack() as stack:
        files = [stack.enter_context(opened(path, "r")) for _ in actions]
        threads = stack.enter_context(concurrent.futures.ThreadPoolExecutor(len(actions)))
        stack.callback(done.set)
        calls = [threads.submit(repeat, action, file) for action, file in zip(actions, files, strict=True)]
        yield
    for call in calls:
        call.result()


@pytest.mark.parametrize("actions", [
    pytest.param([tail, tail, tail, stat, list_folder], id="open-files"),
    pytest.param([tail, reopen, reopen, reopen], id="new-opens"),
    pytest.param([tail] * 80, id="more-readers-than-workers", marks=pytest.mark.long),
])
@pytest.mark.deep
def test_readers_get_only_what_was_written(store, top, actions):
    store.put("log", LINES[0])
    with repeating(top / "log", *actions):
        append(store, LINES[1:])
    assert (top / "log").read_bytes() == WHOLE


@pytest.mark.deep
def test_the_first_read_after_an_open_has_every_earlier_commit(store, top):
    store.put("log")
    with repeating(top / "log", tail, stat, reopen):
        for line in LINES:
            store.append("log", line)
            file = os.open(top / "log", os.O_RDONLY)  # Python's open would call fstat
            data = os.read(file, len(WHOLE))
            os.close(file)
            assert data.endswith(line)


@pytest.mark.deep
def test_readers_get_no_zeros_while_their_own_mount_appends_too(store, top):
    def read(file, _):
        assert b"\0" not in file.read(4096)

    def write(_, path):
        with opened(path, "a") as file:
            file.write(b"own\n")

    store.put("log", LINES[0])
    with repeating(top / "log", read, read, read, write):
        append(store, LINES[1:])
    assert (top / "log").read_bytes() == store.get("log")
    assert store.get("log").replace(b"own\n", b"") == WHOLE


@pytest.mark.deep
def test_a_signal_ends_a_mount_that_follows_a_file(store, mount):
    for _ in range(10):
        store.put("log", LINES[0])
        mounted = mount()
        with contextlib.suppress(OSError), repeating(mounted.path / "log", tail, reopen, reopen, reopen):
            append(store, LINES[1:30])
            mounted.kill(signal.SIGTERM)
        assert (mounted.process.returncode, is_mounted(mounted.path)) == (0, False)
