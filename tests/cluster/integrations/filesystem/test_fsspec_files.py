"""Reading and writing single files through fsspec."""

import concurrent.futures
import contextlib
import errno
import gzip
import hashlib
import json
import multiprocessing
import os
import pickle
import random
import tracemalloc
from datetime import timedelta

import fsspec
import pytest
import sluice
from harness import Cluster, Http, Process, free_ports
from relay import Relay

MIB = 1 << 20


@contextlib.contextmanager
def fails(number):
    with pytest.raises(OSError) as caught:
        yield
    assert caught.value.errno == number, caught.value


def test_close_commits_one_version_and_nothing_else(fs, store, top):
    with fsspec.open(f"sluice://{top}/farm/herd.csv", "w") as file:
        file.write("cow\n")
        file.flush()
        file.write("Berta\n")
        assert not fs.exists(top)
    assert [(each.key, each.version, each.content_type) for each in store.list(top)] == [(f"{top}/farm/herd.csv", 1, "text/csv")]
    assert fs.cat(f"{top}/farm/herd.csv") == b"cow\nBerta\n"


@pytest.mark.parametrize("opener", [
    lambda fs, path: fs.open(path, "wb"), lambda fs, path: fs.open(path, "a"), lambda fs, path: fs.open(path, "wb", compression="gzip"),
    lambda fs, path: fsspec.open(f"sluice://{path}", "w", compression="gzip"), lambda fs, path: contextlib.closing(fs.open(path, "wb"))])
def test_a_block_that_raises_commits_nothing(fs, store, top, opener):
    store.put(top, b"old")
    with pytest.raises(KeyError) as caught, opener(fs, top) as file:
        file.write("new" if hasattr(file, "encoding") else b"new")
        raise KeyError
    del file
    assert caught.value.__notes__ == [f"sluice://{top} was not written"]
    assert store.head(top).version == 1


def test_other_exceptions_do_not_discard_a_file(fs, top):
    class Report(contextlib.AbstractContextManager):
        def __exit__(self, *_):
            fs.write_text(f"{top}/report", "x")
            return True

    def sink():
        with fs.open(f"{top}/sink", "w") as file:
            yield file.write("x")

    with Report():
        raise KeyError
    file = fs.open(f"{top}/handler", "w")
    try:
        raise KeyError
    except KeyError:
        file.write("x")
        file.close()
    with pytest.raises(SystemExit), fs.open(f"{top}/exit", "w") as file:
        file.write("x")
        raise SystemExit(0)
    with pytest.raises(KeyError), fs.open(f"{top}/committed", "wb") as file:
        file.write(b"x")
        file.commit()
        raise KeyError
    next(sink())
    fs.open(f"{top}/unclosed", "w").write("x")
    assert fs.cat(top, recursive=True) == {f"{top}/{name}": b"x" for name in ("report", "handler", "exit", "committed", "sink", "unclosed")}


def test_a_transaction_delays_its_commits(fs, top):
    with fs.transaction:
        fs.write_text(f"{top}/kept", "x")
        assert not fs.exists(top)
    with pytest.raises(KeyError), fs.transaction:
        fs.write_text(f"{top}/dropped", "x")
        raise KeyError
    assert fs.find(top) == [f"{top}/kept"]


def test_a_rewrite_keeps_the_labels_but_not_the_mtime(fs, store, top):
    store.put(top, b"{}", "application/json", labels={"fs.mode": "600", "fs.mtime": "1000000000.500000000", "fs.size": 2, "cow": 7})
    assert fs.modified(top).timestamp() == 1000000000.5
    fs.pipe(top, b"[]")
    info = fs.info(top)
    assert (info["labels"], info["content_type"], info["mtime"]) == ({"fs.mode": "600", "cow": "7"}, "application/json", store.head(top).time_ns / 1e9)
    fs.pipe_file(top, b"", content_type="text/plain", labels={"a": "b"})
    assert (store.head(top).labels, store.head(top).content_type) == ({"a": "b"}, "text/plain")


def test_appends_send_only_their_bytes_and_all_survive(store, relay, top):
    fs = fsspec.filesystem("sluice", url=relay.url)
    first, second = fs.open(top, "ab"), fs.open(top, "ab")
    for file, text in (first, b"1"), (second, b"2"):
        file.write(text)
        file.close()
    relay.requests.clear()
    with fs.open(top, "ab") as file:
        assert file.tell() == 2
        file.write(b"3")
    fs.touch(top, truncate=False)
    assert [line.split()[0] for line in relay.requests if f"/v1/objects/{top}" in line and "HEAD" not in line] == ["PATCH"]
    assert (store.get(top).value, store.head(top).version) == (b"123", 3)


def test_only_one_exclusive_creation_succeeds(fs, top):
    first, second = fs.open(top, "xb"), fs.open(top, "xb")
    first.write(b"first")
    first.close()
    for action in second.close, lambda: fs.open(top, "x"), lambda: fs.pipe_file(top, b"", mode="create"):
        with pytest.raises(FileExistsError):
            action()
    assert second.closed and fs.cat(top) == b"first"


def test_an_open_file_keeps_its_version_also_in_a_pickle(fs, store, top):
    store.put(top, b"0123456789")
    with fs.open(top, block_size=2) as file:
        assert file.read(2) == b"01"
        store.put(top, b"other")
        store.delete(top)
        assert pickle.loads(pickle.dumps(file)).read() == b"23456789"
        assert (file.seek(-2, os.SEEK_END), file.read(5), file.read(5)) == (8, b"89", b"")
        store.purge(top)
        file.seek(0)
        with fails(errno.ESTALE):
            file.read()


def test_ranges_and_lines_are_those_of_a_local_file(fs, relay, top):
    generator = random.Random(1)
    value = b"\n".join(b"x" * generator.choice([0, 3, 50, 3000]) for _ in range(200))
    fs.pipe(top, value)
    for start, end in (None, None), (3, 7), (-5, None), (2, -2), (7, 3), (10**9, None), (-10**9, 10**9):
        assert fs.cat_file(top, start, end) == value[start:end]
    with fsspec.filesystem("sluice", url=relay.url).open(top, block_size=20000) as file:
        assert list(file) == value.splitlines(keepends=True)
    assert relay.received < 1.2 * len(value)


def test_a_content_encoding_stays_in_place(fs, store, top):
    store.put(top, packed := gzip.compress(b"{}"), "application/json", content_encoding="gzip")
    assert (fs.cat(top), fs.info(top)["content_encoding"]) == (packed, "gzip")


def test_the_past(fs, store, top):
    first = store.put(f"{top}/a", b"1")
    store.put(f"{top}/a", b"22")
    now = fsspec.filesystem("sluice", at=timedelta(0))
    store.put(f"{top}/b", b"3")
    store.delete(f"{top}/a")
    then = fsspec.filesystem("sluice", at=first.time)
    assert then.cat(top, recursive=True) == {f"{top}/a": b"1"}
    assert pickle.loads(pickle.dumps(now)).cat(f"{top}/*") == {f"{top}/a": b"22"}
    assert pickle.loads(pickle.dumps(now)) == now != fs
    assert [[each["size"] for each in system.versions(f"{top}/a")] for system in (fs, then)] == [[1, 2], [1]]
    with fsspec.open(f"sluice://{top}/a", version=2) as file:
        assert file.read() == b"22"
    with pytest.raises(FileNotFoundError, match="version 9"):
        fs.open(f"{top}/a", version=9)
    for change in then.touch, then.rm, then.mkdir, then.rmdir, then.rm_file, lambda path: then.mv(path, path + "2"):
        with fails(errno.EROFS):
            change(f"{top}/a")


def test_mistakes_name_their_cause(fs, top):
    for path, number in (f"{top}/../a", errno.EINVAL), (f"{top}/a\n", errno.EINVAL), ("\udcff", errno.EINVAL), ("é" * 513, errno.ENAMETOOLONG):
        with fails(number):
            fs.pipe(path, b"")
        assert not fs.exists(path)
    fs.pipe(longest := top.ljust(1024, "x"), b"1")
    assert fs.size(longest) == 1
    with pytest.raises(TypeError, match="tokne"):
        fsspec.filesystem("sluice", tokne="x")
    with pytest.raises(ValueError, match="without \\+"):
        fs.open(top, "r+b")
    with pytest.raises(FileNotFoundError, match=f"sluice://{top}"):
        fs.open(top)


def test_an_outage_is_not_a_missing_file(top):
    fs = fsspec.filesystem("sluice", url=f"127.0.0.1:{free_ports(1)[0]}", timeout=0.01)
    for call in fs.exists, fs.isdir, fs.isfile, fs.find, fs.glob, fs.open, lambda path: list(fs.walk(path)):
        with pytest.raises(ConnectionError):
            call(top)


def test_a_forked_child_reads_but_does_not_commit_its_parents_file(fs, store, top):
    def child():
        assert fs.cat(f"{top}/read") == b"1"
        with fails(errno.EBADF):
            file.write(b"child")
        file.close()

    fs.pipe(f"{top}/read", b"1")
    with fs.open(f"{top}/written", "wb") as file:
        file.write(b"parent")
        process = multiprocessing.get_context("fork").Process(target=child)
        process.start()
        process.join()
        assert process.exitcode == 0 and not fs.exists(f"{top}/written")
    assert store.get(f"{top}/written").value == b"parent"


@pytest.mark.deep
def test_threads_share_a_file_system(fs, top):
    def append(number):
        with fs.open(top, "a") as file:
            print(number, file=file)

    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(append, range(64)))
    assert sorted(map(int, fs.cat(top).split())) == list(range(64))


@pytest.mark.deep
def test_a_large_file_streams_in_bounded_memory(fs, top):
    piece, written, read = random.Random(1).randbytes(3 * MIB + 1), hashlib.sha1(), hashlib.sha1()
    tracemalloc.start()
    try:
        with fs.open(top, "wb") as file:
            for number in range(60):
                written.update(data := piece[number:])
                file.write(data)
            assert not fs.exists(top)
        with fs.open(top) as file:
            while data := file.read(MIB):
                read.update(data)
        peak = tracemalloc.get_traced_memory()[1]
    finally:
        tracemalloc.stop()
    assert read.digest() == written.digest() and peak < 140 * MIB
    with pytest.raises(KeyError), fs.open(top, "wb") as file:
        file.write(bytes(65 * MIB))
        raise KeyError
    assert fs.info(top)["version"] == 1
    with fs.open(top, "ab") as file:
        file.write(b"end")
    fs.mv(top, f"{top}.moved")
    assert fs.tail(f"{top}.moved", 5) == piece[-2:] + b"end"


@pytest.mark.deep
def test_a_file_whose_write_failed_is_never_committed(fs, store, top):
    store.put_pool(top, kind="volatile")
    for mode in "wb", "ab":
        file = fs.open(f"{top}/a", mode)
        file.write(b"start")
        with fails(errno.EFBIG):
            file.write(bytes(64 * MIB))
        with fails(errno.EIO):
            file.close()
    assert not fs.exists(top)


@pytest.mark.deep
def test_open_files_outlive_a_leader_and_their_connections():
    with Cluster(nodes=3) as cluster, Relay(cluster.url) as relay:
        fs, value = fsspec.filesystem("sluice", url=relay.url, timeout=60), random.Random(1).randbytes(MIB)
        fs.pipe("log", value)
        with fs.open("log", block_size=1000) as reader, fs.open("log", "ab") as writer:
            writer.write(start := reader.read(10))
            cluster.nodes[cluster.leader_of("log")].kill()
            relay.allowances = [100000]
            assert start + reader.read() == value
            relay.allowances = [0]  # the response to the append is lost
        assert fs.cat("log") == value + start


@pytest.mark.deep
def test_a_token_for_a_prefix(tmp_path):
    tokens = [{"token": "root-token-0123456789", "role": "admin"}, {"token": "barn-token-0123456789", "role": "write", "prefix": "farm/barn/"}]
    (tmp_path / "tokens.json").write_text(json.dumps({"tokens": tokens}))
    with Cluster(nodes=1) as cluster:
        url = f"127.0.0.1:{(port := free_ports(1)[0])}"
        command = [cluster.gateway.command[0], "--listen", url, "--nodes", cluster.addresses[1], "--tokens", tmp_path / "tokens.json"]
        gateway = Process("gateway", command, tmp_path / "gateway.log").start()
        try:
            cluster.wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 20, "the gateway is not ready")
            options = {"url": url, "token": tokens[1]["token"]}
            with fsspec.open("sluice://farm/barn/a", "wb", **options) as file:
                file.write(b"1")
            fs = fsspec.filesystem("sluice", **options)
            fs.makedirs("farm/barn/b/c")
            assert fsspec.filesystem("sluice", at=timedelta(0), **options).ls("farm/barn", detail=False) == ["farm/barn/a", "farm/barn/b"]
            for call in fs.ls, fs.open, fs.touch, fs.exists, fs.mkdir, fs.rm, fsspec.filesystem("sluice", url=url, token="").open:
                with pytest.raises(PermissionError) as caught:
                    call("farm/yard")
                assert isinstance(caught.value.__cause__, sluice.Error)
            fs.rm("farm/barn", recursive=True)
            assert fs.ls("farm/barn") == []
        finally:
            gateway.kill()
