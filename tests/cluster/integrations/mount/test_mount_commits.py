"""One version for each close or fsync, and nothing in between."""

import os
import random
import subprocess

import pytest
from gateway_tools import Watch
from harness import Busy
from mount_kit import MIB, listing, opened, shell
from sluice_cli import run_cli
from waiting import wait_for

SCRIPTS = {
    "echo one >file": [b"one\n"],
    "echo one >file; echo two >file; echo three >>file": [b"one\n", b"two\n", b"two\nthree\n"],
    "{ echo one; echo two; } >file": [b"one\ntwo\n"],
    "{ echo one; /bin/echo two; (echo three); echo four | cat; } >file": [b"one\ntwo\nthree\nfour\n"],
    "/bin/echo one >file 2>&1": [b"one\n"],
    "exec 3>file; echo one >&3; /bin/true; echo two >&3; exec 3>&-": [b"one\ntwo\n"],
    "for i in 1 2 3; do /bin/echo $i; done >>file": [b"1\n2\n3\n"],
    "echo one | tee file >/dev/null": [b"one\n"],
    ": >file": [b""],
    "echo one >file; : >file": [b"one\n", b""],
    "touch file": [b""],
}


@pytest.mark.parametrize("program", ["bash", "dash"])
def test_a_redirection_commits_one_version(store, top, program):
    for number, script in enumerate(SCRIPTS):
        shell(script.replace("file", f"file{number}"), top, program)
    assert {script: store.values(f"file{number}") for number, script in enumerate(SCRIPTS)} == SCRIPTS


def test_nothing_is_visible_elsewhere_before_close_or_fsync(store, top, other):
    store.put("old", b"before")
    with opened(top / "old", "w") as old, opened(top / "new", "w") as new:
        for file in old, new:
            file.write(b"half")
        assert (listing(top), (top / "new").stat().st_size) == (["new", "old"], 4)
        assert store.contents() == {"old": b"before"}
        assert (listing(other), (other / "old").read_bytes()) == (["old"], b"before")
        os.fsync(new.fileno())
        os.fdatasync(new.fileno())
        assert store.values("new") == [b"half"]
        for file in old, new:
            file.write(b" and half")
    assert store.values("old") == [b"before", b"half and half"]
    assert store.values("new") == [b"half", b"half and half"]


def test_a_reader_in_the_same_mount_sees_uncommitted_bytes_and_commits_nothing(store, top):
    with opened(top / "file", "w") as file:
        file.write(b"half")
        assert (top / "file").read_bytes() == b"half"
        assert shell("cat file", top) == "half"
        assert store.history("file") == []
    assert store.values("file") == [b"half"]


@pytest.mark.deep
def test_a_file_that_was_not_changed_commits_nothing(store, top):
    store.put("file", b"1")
    for mode in "r", "r+", "a":
        with opened(top / "file", mode) as file:
            os.fsync(file.fileno())
    assert store.values("file") == [b"1"]


def test_the_last_close_of_duplicated_descriptors_commits(store, top):
    with opened(top / "file", "w") as first:
        first.write(b"one ")
        second = os.dup(first.fileno())
    try:
        assert store.history("file") == []
        os.write(second, b"two")
    finally:
        os.close(second)
    assert store.values("file") == [b"one two"]


def test_a_child_that_closes_its_copy_first_commits_nothing(store, top):
    with opened(top / "file", "w") as file:
        file.write(b"parent\n")
        subprocess.run(["echo", "child"], stdout=file, check=True)
        assert store.history("file") == []
        file.write(b"parent\n")
    assert store.values("file") == [b"parent\nchild\nparent\n"]


def test_a_child_that_closes_its_copy_last_commits(store, top):
    with opened(top / "file", "w") as file:
        file.write(b"parent\n")
        child = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=file)
    with child:
        assert store.history("file") == []
        child.communicate(b"child\n")
    assert store.values("file") == [b"parent\nchild\n"]


@pytest.mark.deep
def test_a_background_job_that_outlives_its_shell_commits(store, top, scratch):
    os.mkfifo(scratch / "go")
    shell(f"exec 2>/dev/null >file; echo shell; (cat {scratch}/go &)", top)
    assert store.history("file") == []
    (scratch / "go").write_bytes(b"job\n")
    wait_for(lambda: store.history("file"), 30, "nothing is committed")
    assert store.values("file") == [b"shell\njob\n"]


@pytest.mark.deep
def test_close_commits_while_other_threads_start_programs(store, top):
    def start_programs(_):
        while not busy.stopping.is_set():
            subprocess.run(["true"], close_fds=False, check=True)

    busy = Busy(start_programs, range(2))
    with busy:
        for number in range(100):
            (top / "file").write_bytes(b"%d" % number)
            assert store.get("file") == b"%d" % number


@pytest.mark.deep
def test_close_commits_while_another_process_has_the_file_open(store, top):
    store.put("log")
    with opened(top / "log", "a") as file:
        other = subprocess.Popen(["sh", "-c", 'exec 3>>"$0" 4>&3; echo; exec cat', top / "log"], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        other.stdout.readline()
        file.write(b"line")
    with other:
        assert store.get("log") == b"line"


@pytest.mark.deep
def test_a_process_that_exits_without_close_has_committed_when_it_is_reaped(store, top):
    for number in range(10):
        shell(f"exec 3>file; echo {number} >&3", top, "dash")
        assert store.values("file")[number:] == [f"{number}\n".encode()]


@pytest.mark.parametrize("command", ["cp", "cp -p", *(pytest.param(each, marks=pytest.mark.deep) for each in ("cp -a", "cp --sparse=always"))])
def test_cp_commits_one_version(store, top, scratch, command):
    value = random.Random(1).randbytes(MIB) + bytes(300_000)
    (scratch / "source").write_bytes(value)
    shell(f"{command} {scratch}/source file; {command} file copy; {command} {scratch}/source copy", top)
    assert store.values("file") == [value]
    assert store.values("copy") == [value, value]


@pytest.mark.parametrize("size", [2 * MIB, pytest.param(70 * MIB, marks=pytest.mark.deep)])
def test_a_watcher_sees_only_whole_files(store, top, size):
    watch = Watch(store.port, f"prefix={store.prefix}/")
    for mode in "w", "a", "x":
        with opened(top / ("exclusive" if mode == "x" else "file"), mode) as file:
            for _ in range(size // MIB if mode == "w" else 1):
                file.write(bytes(MIB))
    (top / "folder").mkdir()
    (top / "file").unlink()
    store.put("end")
    events = [watch.next() for _ in range(6)]
    watch.connection.close()
    by_key = {}
    for kind, event in events:
        by_key.setdefault(event["key"].removeprefix(store.key("")), []).append((kind, event["size"]))
    assert by_key == {"file": [("put", size), ("put", size + MIB), ("delete", 0)], "exclusive": [("put", MIB)], "folder": [("put", 0)], "end": [("put", 0)]}


@pytest.mark.deep
def test_a_lambda_sees_only_whole_files(store, top, scratch):
    (scratch / f"{store.prefix}.py").write_text(f"""
from sluice_lambda import on_prefix

@on_prefix("{store.prefix}/in/")
def measure(event, context):
    context.put("{store.prefix}/out/" + str(event.version), bytes(event.value))
""")
    run_cli("lambda", "put", scratch / f"{store.prefix}.py", url=f"http://127.0.0.1:{store.port}")
    shell("mkdir in; { echo one; /bin/echo two; sleep 0.1; echo three; } >in/file; echo four >>in/file", top)
    wait_for(lambda: store.get("out/1") and store.get("out/2"), 30, "the lambda does not run")
    run_cli("lambda", "rm", store.prefix, url=f"http://127.0.0.1:{store.port}")
    assert (store.get("out/1"), store.get("out/2")) == (b"one\ntwo\nthree\n", b"one\ntwo\nthree\nfour\n")
    assert len(store.history("in/file")) == 2
