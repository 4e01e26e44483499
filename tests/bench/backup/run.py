#!/usr/bin/env python3
"""Measures backups and restores of one node beside `cp` and `sync` of its data directory.

The targets: 3 times as long as the copy; an incremental backup that follows what changed; memory that does not grow
with the store; and at most twice the p99 of puts during a backup.
"""

import argparse
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from site import addsitedir
from typing import Any, NamedTuple

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from bundle_kit import folder as bundle
from bundle_kit import lambda_files, wheel
from cpu_time import cpu_seconds
from harness import BUILD, Busy, Empty
from lambda_upload import install_lambda, lambda_status
from slow_disk import slow_disk
from sluice_cli import start_cli
from waiting import wait_for

MIB = 1 << 20
COUNTER = """
from sluice_lambda import on_prefix

@on_prefix("state/")
def count(event, context):
    context.state.put(event.key, str(int(context.state.get(event.key, 0)) + 1))
"""


class Store(Empty):
    def __init__(self, directory: pathlib.Path) -> None:
        directory.mkdir()
        super().__init__(nodes=1, directory=directory)
        self.disk = slow_disk(self)

    def pids(self) -> list[int]:
        return [self.nodes[1].child.pid, self.gateway.child.pid]

    def load(self, *options: object) -> dict[str, float]:
        command = [BUILD / "tests/bench/write_load", *map(str, options), "sluice", self.addresses[1]]
        figures: dict[str, float] = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout.splitlines()[-1])
        assert not figures["failed"] and not figures["refused"], figures
        return figures


class Cost(NamedTuple):
    seconds: float
    cpu_seconds: float
    peak_mib: float
    output: bytes


def status_mib(pid: int, field: str) -> float:
    return int(pathlib.Path(f"/proc/{pid}/status").read_text().split(field + ":")[1].split()[0]) / 1024


def finish(process: subprocess.Popen[bytes]) -> tuple[bytes, Any]:
    output = process.stdout.read() if process.stdout else b""
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    assert process.returncode == 0, process.args
    return output, usage


def copy(store: Store) -> Cost:
    source, target = store.directory / "node1", store.directory / "copy"
    began = time.monotonic()
    store.nodes[1].kill(signal.SIGSTOP)  # or files would vanish during the copy
    _, usage = finish(subprocess.Popen(["sh", "-c", 'cp -r --reflink=never "$0" "$1" && find "$1" -exec sync {} +', source, target]))
    seconds = time.monotonic() - began
    store.nodes[1].kill(signal.SIGCONT)
    size = sum(path.stat().st_blocks * 512 for path in target.rglob("*"))
    shutil.rmtree(target)
    return Cost(seconds, usage.ru_utime + usage.ru_stime, 0, str(size).encode())


def command(store: Store, *arguments: object) -> Cost:
    """The processor time and the added peak memory are those of the node, the gateway and the command together."""
    for pid in store.pids():
        pathlib.Path(f"/proc/{pid}/clear_refs").write_text("5")
    before, cpu, began = sum(status_mib(pid, "VmRSS") for pid in store.pids()), cpu_seconds(store.pids()), time.monotonic()
    output, usage = finish(start_cli(*arguments, url=store.url, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
    seconds = time.monotonic() - began
    peak = sum(status_mib(pid, "VmHWM") for pid in store.pids()) - before + usage.ru_maxrss / 1024
    return Cost(seconds, cpu_seconds(store.pids()) - cpu + usage.ru_utime + usage.ru_stime, peak, output)


def write(store: Store, kind: str, count: int) -> None:
    shape = {"readings": ["--keys=1", "--readings"], "state": [f"--keys={count}", "--readings"], "frames": ["--keys=16", f"--bytes={MIB}", "--depth=16"]}
    store.load(f"--prefix={kind}/", *shape[kind], "--warm=0", f"--count={count}")
    if kind == "state":
        wait_for(lambda: lambda_status(store, "count")["queued"] == 0, 3600, "the lambda does not catch up", interval=1)


def p99_of_puts(store: Store, folder: pathlib.Path, seconds: float, during_backups: bool) -> float:
    def back_up(_: object) -> None:
        while not backups.stopping.is_set():
            store.cli("backup", "--keep", 1, "--full-every", "1ms", folder)

    if during_backups:
        store.cli("backup", folder)
    backups = Busy(back_up, [None] * during_backups)
    with backups:  # each deletes the one before
        return store.load("--prefix=puts/", "--rate=500", "--warm=0.5", f"--seconds={seconds}")["p99_us"] / 1000


def show(name: str, cost: Cost, baseline: Cost, more: str = "") -> None:
    print(f"  {name:12} {cost.seconds:6.2f} s, {cost.seconds / baseline.seconds:5.1f} times the copy; "
          f"processor {cost.cpu_seconds:6.2f} s; memory +{cost.peak_mib:4.0f} MiB; load {os.getloadavg()[0]:.1f}{more}", flush=True)


@contextlib.contextmanager
def scratch(disk: str | None) -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=disk) as folder:
        yield pathlib.Path(folder)


def measure(source: Store, kind: str, count: int, sync_ms: int, options: argparse.Namespace) -> None:
    with scratch(options.disk) as folder, Store(folder / "target") as target:
        baseline = copy(source)
        print(f"{kind}, {count:,}, syncs of {sync_ms} ms more: the copy of {int(baseline.output) / MIB:.0f} MiB takes {baseline.seconds:.2f} s, "
              f"processor {baseline.cpu_seconds:.2f} s", flush=True)
        for store in source, target:
            store.disk.set(sync_ms)
        full = command(source, "backup", "--json", folder / "chain")
        show("backup", full, baseline, f"; {int(json.loads(full.output)['bytes']) / MIB:.1f} MiB")
        restored = command(target, "restore", folder / "chain")
        assert restored.output.split()[0].decode() == json.loads(full.output)["versions"], restored.output
        show("restore", restored, baseline)
        if count == vars(options)[kind]:
            write(source, kind, max(count // 100, 1))
            later = command(source, "backup", "--json", "--since", folder / "chain", folder / "chain")
            show("1% more", later, baseline, f"; {int(json.loads(later.output)['bytes']) / int(json.loads(full.output)['bytes']):.1%} of the full backup's size")
            quiet, busy = (p99_of_puts(source, folder / "more", options.seconds, during) for during in (False, True))
            print(f"  p99 of puts  {quiet:.1f} ms, and {busy:.1f} ms during backups: {busy / quiet:.1f} times; load {os.getloadavg()[0]:.1f}", flush=True)
        for store in source, target:
            store.disk.set(0)


def measure_files(mib: int, disk: str | None) -> None:
    with scratch(disk) as folder, Store(folder / "source") as source:
        (folder / "model").write_bytes(os.urandom(mib * MIB))
        source.cli("put", "models/large", folder / "model")
        source.cli("lambda", "put", bundle(folder / "app", lambda_files("app") | wheel("large", "1", {"large/weights": os.urandom(mib * MIB)})))
        full = command(source, "backup", "--json", "--keep", 1, folder / "chain")
        write(source, "readings", 100)
        later = command(source, "backup", "--json", "--keep", 1, folder / "chain")
        sizes = [int(json.loads(each.output)["bytes"]) for each in (full, later)]
        print(f"a model and a wheel of {mib} MiB each: the full backup has {sizes[0] / MIB:.0f} MiB; after 100 readings, "
              f"an incremental one has {sizes[1] / 1024:.0f} KiB and takes {later.seconds:.2f} s", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--readings", type=int, default=1_000_000, help="small versions of one key; 0 leaves a row out")
    parser.add_argument("--state", type=int, default=100_000, help="keys for each of which a lambda keeps state")
    parser.add_argument("--frames", type=int, default=2000, help="values of 1 MiB")
    parser.add_argument("--files", type=int, default=32, help="MiB of a model, and of a wheel")
    parser.add_argument("--seconds", type=float, default=5, help="of puts")
    parser.add_argument("--disk", help="folder for the nodes and the backups")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    for kind in filter(vars(options).get, ("readings", "state", "frames")):
        whole = vars(options)[kind]
        for count, delays in (whole // 4, [0]), (whole, [0, 20]):  # a quarter shows whether memory grows with the store
            with scratch(options.disk) as folder, Store(folder / "source") as source:
                if kind == "state":
                    install_lambda(source, "count", COUNTER)
                write(source, kind, count)
                for sync_ms in delays:
                    measure(source, kind, count, sync_ms, options)
    if options.files:
        measure_files(options.files, options.disk)


if __name__ == "__main__":
    main()
