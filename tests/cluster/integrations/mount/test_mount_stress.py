"""Many threads and processes use a few names in two mounts at once, while the gateway pauses and the kernel forgets inodes.

The seed fixes what each thread does, but not how the threads interleave. SLUICE_SEED and MOUNT_STRESS_SECONDS
choose another run.
"""

import collections
import concurrent.futures
import contextlib
import errno
import itertools
import mmap
import multiprocessing
import os
import random
import signal
import time

import pytest
from mount_kit import KIB, LIBC, MIB, Store, opened
from mount_proxy import FAIL_RESPONSE, PASS
from waiting import wait_for

pytestmark = pytest.mark.deep

SEED, SECONDS = int(os.environ.get("SLUICE_SEED", "1")), float(os.environ.get("MOUNT_STRESS_SECONDS", "6"))
THREADS = 3
REMOUNT = 32 | 2 | 4 | 1024  # MS_REMOUNT, and the mount's own MS_NOSUID, MS_NODEV and MS_NOATIME
# What a call may return when another client changes its names.
RACES = {errno.ENOENT, errno.EEXIST, errno.ENOTEMPTY, errno.EISDIR, errno.ENOTDIR, errno.ESTALE, errno.EBUSY}


class Worker:
    """One thread. Each role returns what the store must have in the end."""

    def __init__(self, name, top, port, prefix, until):
        self.name, self.top, self.store, self.until = name, top, Store(port, prefix), until
        self.random = random.Random(f"{SEED} {name}")

    def steps(self):
        return itertools.takewhile(lambda step: step < 3 or time.monotonic() < self.until, itertools.count())

    def append_records(self):
        records = []
        for step in self.steps():
            records.append(f"{self.name} {step} {'.' * self.random.choice([0, 50, 9000])}\n".encode())
            with opened(self.top / "log", "a") as file:
                file.write(records[-1])
                if self.random.random() < 0.2:
                    os.fsync(file.fileno())
            assert records[-1] in self.store.get("log"), "close returned before the commit"
        return records

    def read_what_grows(self):
        """Only API clients write this file. A reader keeps it open, so the mount follows its versions."""
        with opened(self.top / "grows", "r"):
            for step in self.steps():
                record = f"{self.name} {step}\n".encode()
                self.store.append("grows", record)
                value = (self.top / "grows").read_bytes()
                assert record in value, "an open does not show an earlier commit"
                assert self.store.get("grows").startswith(value)

    def replace_and_read(self):
        for step in self.steps():
            value = f"{self.name} {step:6}\n".encode() * 700
            if step % 3 == 0:
                (self.top / self.name).write_bytes(value)
                (self.top / self.name).rename(self.top / "replaced")
            elif step % 3 == 1:
                self.store.put("replaced", value)
            seen = (self.top / "replaced").read_bytes()
            assert seen == seen[:seen.index(b"\n") + 1] * 700, "a reader sees a mix of versions"

    def edit(self, file, model):
        offset, data = self.random.randrange(len(model) + 5000), self.random.randbytes(self.random.choice([1, 5000, 70 * KIB]))
        offset = MIB if self.random.random() < 0.02 else offset
        match self.random.randrange(7):
            case 0 | 1:
                os.pwrite(file, data, offset)
                model[:] = model.ljust(offset, b"\0")
                model[offset:offset + len(data)] = data
            case 2:
                os.ftruncate(file, offset // 2)
                model[:] = model[:offset // 2].ljust(offset // 2, b"\0")
            case 3 if offset < len(model):
                with mmap.mmap(file, 0) as memory:
                    memory[offset] = model[offset] = data[0]
            case 4:
                os.fsync(file)
            case 5:
                os.fchmod(file, self.random.choice([0o600, 0o644]))
                os.setxattr(file, "user.mark", data[:4].hex().encode())
                assert os.getxattr(file, "user.mark") == data[:4].hex().encode()
            case 6:
                os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
        assert os.pread(file, len(model) + 1, 0) == model

    def edit_own_files(self, folder):
        """No other thread uses these files, but one renames their folder."""
        models, names = {}, [f"{self.name}.{number}" for number in range(3)]
        for _ in self.steps():
            name, target = self.random.sample(names, 2)
            file = os.open(name, os.O_RDWR | os.O_CREAT, dir_fd=folder)
            model = models.setdefault(name, bytearray())
            for _ in range(self.random.randrange(5)):
                self.edit(file, model)
                if name in models and self.random.random() < 0.15:
                    os.rename(name, target, src_dir_fd=folder, dst_dir_fd=folder)
                    models[target] = models.pop(name)
                    name, target = target, name
                elif name in models and self.random.random() < 0.1:
                    os.unlink(name, dir_fd=folder)
                    del models[name]
            os.close(file)
            again = os.open(".", os.O_RDONLY, dir_fd=folder)
            assert {each for each in os.listdir(again) if each in names} == set(models)
            os.close(again)
        return models

    def write_a_large_file(self, folder):
        """It is uploaded in the background, and renamed meanwhile."""
        block = self.random.randbytes(MIB + 1)
        with open(os.open("large.new", os.O_WRONLY | os.O_CREAT, dir_fd=folder), "wb") as file:
            for number in range(70):
                file.write(block)
                if number == 67:
                    os.rename("large.new", "large", src_dir_fd=folder, dst_dir_fd=folder)
        return {"large": block * 70}

    def rename_the_folder(self):
        for _ in self.steps():
            for source, target in ("here", "there"), ("there", "here"):
                time.sleep(self.random.random() / 2)
                (self.top / source).rename(self.top / target)

    def change_anything(self):
        def name():
            return "/".join(["any", *self.random.choices("ab", k=self.random.randint(1, 3))])

        def while_open(path):
            with opened(path, self.random.choice(["a", "w", "r+", "x"])) as file:
                file.write(self.random.randbytes(5000))
                self.random.choice(calls)(self.random.choice([path, path.parent if path.parent.name != "any" else path]))
                file.write(b"end")

        calls = [while_open, while_open, os.mkdir, os.mkdir, os.rmdir, os.unlink, os.listdir, os.stat, lambda path: path.read_bytes(),
                 lambda path: path.rename(self.top / name()), lambda path: path.chmod(0o755), lambda path: os.truncate(path, 100),
                 lambda path: os.setxattr(path, "user.mark", b"1"), lambda _: self.store.put(name(), self.random.randbytes(5000)),
                 lambda _: self.store.call("DELETE", "objects", name())]
        for _ in self.steps():
            try:
                self.random.choice(calls)(self.top / name())
            except OSError as error:
                if error.errno not in RACES | {errno.EINVAL, errno.EOPNOTSUPP}:  # a move into itself; a folder with an @object
                    raise


def run_threads(roles, *arguments):
    with concurrent.futures.ThreadPoolExecutor(len(roles)) as threads:
        calls = [threads.submit(getattr(Worker(name, *arguments), role), *more) for name, role, *more in roles]
    return [call.result() for call in calls]


def files_below(top):
    """By their keys."""
    paths = [os.path.join(folder, name) for folder, _, names in os.walk(top) for name in names]
    return {os.path.relpath(path, top).removesuffix("/@object"): (top / path).read_bytes() for path in paths}


def test_concurrent_use_loses_and_repeats_nothing(cluster, store, mount):
    mounts = [mount(), mount()]
    tops = [each.path for each in mounts]
    for name in "here", "here/inner", "any":
        (tops[0] / name).mkdir()
    store.put("grows", b"start\n")
    store.put("replaced", b"start\n" * 700)
    store.put("any/keeps the folder")
    with contextlib.ExitStack() as stack:
        folder = os.open(tops[0] / "here/inner", os.O_RDONLY)
        stack.callback(os.close, folder)
        plan = [(top, role, THREADS) for top in tops for role in ("append_records", "replace_and_read", "change_anything")]
        plan += [(tops[1], "read_what_grows", THREADS), (tops[0], "rename_the_folder", 1),
                 (tops[0], "edit_own_files", THREADS, folder), (tops[0], "write_a_large_file", 1, folder)]
        processes = stack.enter_context(concurrent.futures.ProcessPoolExecutor(len(plan), multiprocessing.get_context("fork")))
        until, calls = time.monotonic() + SECONDS, collections.defaultdict(list)
        for number, (top, role, threads, *more) in enumerate(plan):
            roles = [(f"w{number}-{thread}", role, *more) for thread in range(threads)]
            calls[role].append(processes.submit(run_threads, roles, top, store.port, store.prefix, until))
        stack.callback(cluster.gateway.kill, signal.SIGCONT)
        while time.monotonic() < until:
            time.sleep(1)
            for top in tops:  # The kernel drops the mount's unused inodes. Only root may ask for that.
                LIBC.mount(None, bytes(top), None, REMOUNT, None)
            cluster.gateway.kill(signal.SIGSTOP)
            time.sleep(0.1)
            cluster.gateway.kill(signal.SIGCONT)
    if failures := [str(call.exception().__cause__)[-700:] for role in calls for call in calls[role] if call.exception()]:
        pytest.fail("\n".join(failures))
    results = {role: [result for call in calls[role] for result in call.result()] for role in calls}

    lines = store.get("log").splitlines(keepends=True)
    assert len(lines) == sum(map(len, results["append_records"]))
    for records in results["append_records"]:
        assert [line for line in lines if line.split()[0] == records[0].split()[0]] == records
    edited = {f"here/inner/{name}": value for models in results["edit_own_files"] + results["write_a_large_file"] for name, value in models.items()}
    assert [name for name in store.names() if name.startswith(("here/inner/", "there"))] == sorted(edited)
    for name, value in edited.items():
        wait_for(lambda name=name, value=value: store.get(name) == value, 30, f"the store has other bytes in {name}")
    store.delete("here/inner/large")

    def agrees(top):
        with contextlib.suppress(OSError):  # a name keeps its type until the watch has caught up
            return files_below(top) == {name: value for name, value in store.contents().items() if value or store.latest(name)["content_type"] != "inode/directory"}

    for each in mounts:
        wait_for(lambda each=each: agrees(each.path), 30, "a mount differs from the store")
        assert (each.unmount(), each.saved()) == (0, {})


def test_appends_appear_once_although_responses_fail(store, mount, proxy):
    """The store applies each append, but the mount gets an error for some."""
    tops, chance = [mount(port=proxy.port).path for _ in range(2)], random.Random(SEED)
    store.put("log")
    proxy.rule = lambda method, _: FAIL_RESPONSE if method == "PATCH" and chance.random() < 0.3 else PASS
    until, confirmed = time.monotonic() + SECONDS / 3, []

    def write(number):
        worker = Worker(f"w{number}", tops[number % 2], store.port, store.prefix, until)
        for step in worker.steps():
            records = [f"{number} {step} {part} {'.' * worker.random.choice([0, 5000])}\n".encode() for part in range(2)]
            try:
                with opened(worker.top / "log", "a") as file:
                    file.write(records[0])
                    with contextlib.suppress(OSError):
                        os.fsync(file.fileno())
                    file.write(records[1])
                confirmed.extend(records)
            except OSError as error:
                if error.errno not in (errno.EIO, errno.ESTALE):
                    raise

    with concurrent.futures.ThreadPoolExecutor(6) as threads:
        list(threads.map(write, range(6)))
    counts = collections.Counter(store.get("log").splitlines(keepends=True))
    assert [record[:20] for record in confirmed if record not in counts] == []
    assert [record[:20] for record, count in counts.items() if count > 1 or record.count(b" ") != 3] == []
