#!/usr/bin/env python3
"""Measures `sluice mount`: a large file beside curl, small files beside `rclone mount`, and `ls` of growing folders.

Each read and each listing uses a new mount, so neither the kernel nor the mount has anything cached. Each write is timed
until the server has it. Sluice then has it on disk; rclone's WebDAV server does not sync.
"""

import argparse
import concurrent.futures
import contextlib
import functools
import itertools
import os
import pathlib
import signal
import socket
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from site import addsitedir
from typing import Any

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import Cluster, Process, free_ports
from mount_kit import MIB, Mount, Server, Store, why_not_mountable
from waiting import wait_for

CURL_TARGET = 0.7
LINEAR_TARGET = 1.5  # the time per entry in the largest folder, relative to the smallest
SMALL = os.urandom(1024)
HOURS = 4 * 3600
RCLONE_MODES = {
    "no cache": ["--vfs-cache-mode", "off"],
    "upload at close": ["--vfs-cache-mode", "writes", "--vfs-write-back", "0s"],
    "16 uploads in the background": ["--vfs-cache-mode", "writes", "--vfs-write-back", "1ms", "--transfers", "16"],
}


def seconds(call: Callable[..., Any], *arguments: Any) -> float:
    began = time.monotonic()
    call(*arguments)
    return time.monotonic() - began


def run(*command: Any) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL)


def report(what: str, ratios: list[float], met: bool, figures: str) -> None:
    print(f"mount    {what:28} {'met   ' if met else 'MISSED'}  {statistics.median(ratios):6.2f} ({min(ratios):.2f} to {max(ratios):.2f}, "
          f"{len(ratios)} rounds)  {figures}", flush=True)


@contextlib.contextmanager
def new_cluster(options: argparse.Namespace) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(dir=options.disk) as folder, Cluster(nodes=options.nodes, directory=pathlib.Path(folder).resolve()) as cluster:
        if options.nodes > 1:
            cluster.wait_for_preferred_leaders()
        yield cluster


@contextlib.contextmanager
def mounted(cluster: Cluster) -> Iterator[pathlib.Path]:
    with contextlib.closing(Mount(cluster.directory / "mount", cluster.http_port, seconds=HOURS)) as mount:
        yield mount.path
        mount.unmount()


def large_round(options: argparse.Namespace, source: pathlib.Path, order: list[str]) -> dict[tuple[str, str], float]:
    """A new cluster for each round keeps the disk from filling up."""
    times = {}
    with new_cluster(options) as cluster:
        curl, url = ["curl", "-fsS", "--noproxy", "*"], f"http://127.0.0.1:{cluster.http_port}/v1/objects"
        for tool in order:
            os.sync()
            with mounted(cluster) as top:
                command = [*curl, "-T", source, f"{url}/curl"] if tool == "curl" else ["dd", f"if={source}", f"of={top}/mount", "bs=1M", "status=none"]
                times["write", tool] = seconds(run, *command)
        os.sync()
        run(*curl, f"{url}/mount")  # both tools find the node's caches in the same state
        for tool in order:
            with mounted(cluster) as top:
                command = [*curl, f"{url}/mount"] if tool == "curl" else ["dd", f"if={top}/mount", "bs=1M", "status=none"]
                times["read", tool] = seconds(run, *command)
        with mounted(cluster) as top:
            run("cmp", source, top / "mount")
    return times


def part_large(options: argparse.Namespace) -> None:
    with tempfile.NamedTemporaryFile(dir=options.disk) as source:
        for _ in range(options.mib):
            source.write(os.urandom(MIB))
        source.flush()
        orders = itertools.islice(itertools.cycle([["curl", "mount"], ["mount", "curl"]]), options.rounds)
        rounds = [large_round(options, pathlib.Path(source.name), order) for order in orders]
    for what in "write", "read":
        ratios = [times[what, "curl"] / times[what, "mount"] for times in rounds]
        mount, curl = (options.mib / statistics.median(times[what, tool] for times in rounds) for tool in ("mount", "curl"))
        report(f"{what} {options.mib} MiB", ratios, statistics.median(ratios) >= CURL_TARGET,
               f"of curl's rate; {mount:,.0f} and {curl:,.0f} MiB/s; target {CURL_TARGET}")


def create_files(folder: pathlib.Path, count: int) -> None:
    folder.mkdir()
    for number in range(count):
        (folder / f"{number:06}").write_bytes(SMALL)


def time_ls(folder: pathlib.Path, count: int, *flags: str) -> float:
    began = time.monotonic()
    lines = subprocess.run(["ls", *flags, folder], check=True, stdout=subprocess.PIPE).stdout.splitlines()
    taken = time.monotonic() - began
    assert len(lines) == count + ("-l" in flags), f"ls printed {len(lines)} lines for {count} files"
    return taken


class Rclone:
    """`rclone serve webdav` on a local folder, and mounts of it."""

    def __init__(self, program: str, folder: pathlib.Path):
        self.folder, self.served, self.port = folder, folder / "served", free_ports(1)[0]
        self.served.mkdir(parents=True)
        self.command = [program, "--config", str(folder / "rclone.conf"), "--cache-dir", str(folder / "cache")]
        self.version = subprocess.check_output([*self.command, "version"], text=True).splitlines()[0]
        self.paced = "--webdav-pacer-min-sleep" not in subprocess.check_output([*self.command, "help", "flags"], text=True)
        self.server = Process("webdav", [*self.command, "serve", "webdav", "--addr", f"127.0.0.1:{self.port}", self.served], folder / "log").start()
        wait_for(lambda: socket.create_connection(("127.0.0.1", self.port)).close() is None, 30, "rclone does not serve")  # type: ignore[func-returns-value]

    def close(self) -> None:
        self.server.kill()

    @contextlib.contextmanager
    def mounted(self, mode: str) -> Iterator[pathlib.Path]:
        command = [*self.command, "mount", "--webdav-url", f"http://127.0.0.1:{self.port}", *RCLONE_MODES[mode],
                   *([] if self.paced else ["--webdav-pacer-min-sleep", "0s"]), ":webdav:"]
        with contextlib.closing(Server(self.folder / "mount", command, {**os.environ, "no_proxy": "127.0.0.1"}, HOURS)) as mount:
            yield mount.path
            mount.unmount()

    def time_creation(self, mode: str, name: str, count: int) -> float:
        with self.mounted(mode) as top:
            began = time.monotonic()
            create_files(top / name, count)
            for number in range(count):
                path = self.served / name / f"{number:06}"
                wait_for(functools.partial(is_complete, path), 600, f"rclone does not upload {path}")
            return time.monotonic() - began


def is_complete(path: pathlib.Path) -> bool:
    return path.stat().st_size == len(SMALL)


def part_small(options: argparse.Namespace) -> None:
    count = options.files
    with new_cluster(options) as cluster, contextlib.closing(Rclone(options.rclone, cluster.directory / "rclone")) as rclone:
        trial = {mode: rclone.time_creation(mode, mode, min(count, 200)) for mode in RCLONE_MODES}
        mode = min(trial, key=trial.__getitem__)
        print(f"mount    {rclone.version} in its fastest mode, {mode}; files a second in a trial: "
              + ", ".join(f"{name} {min(count, 200) / taken:,.0f}" for name, taken in trial.items()), flush=True)
        if rclone.paced:
            print("mount    this rclone waits 10 ms between WebDAV requests; --rclone PROGRAM takes a later one, in which that is turned off", flush=True)
        times: dict[str, list[tuple[float, float]]] = {"create": [], "ls -l": []}
        for name in map(str, range(options.small_rounds)):
            with mounted(cluster) as top:
                created = seconds(create_files, top / name, count)
            times["create"].append((created, rclone.time_creation(mode, name, count)))
            with mounted(cluster) as top, rclone.mounted(mode) as peer:
                times["ls -l"].append((time_ls(top / name, count, "-l"), time_ls(peer / name, count, "-l")))
    for what, pairs in times.items():
        ratios = [theirs / ours for ours, theirs in pairs]
        ours, theirs = (count / statistics.median(column) for column in zip(*pairs, strict=True))
        report(f"{what} {count:,} files", ratios, statistics.median(ratios) > 1, f"of rclone's rate; {ours:,.0f} and {theirs:,.0f} files/s; target above 1")


def fill(cluster: Cluster, folder: str, count: int) -> None:
    def put(first: int) -> None:
        store = Store(cluster.http_port, folder)
        for number in range(first, count, 8):
            store.put(f"{number:06}", b"1")

    with concurrent.futures.ThreadPoolExecutor(8) as threads:
        list(threads.map(put, range(8)))


def part_ls(options: argparse.Namespace) -> None:
    counts = [options.entries // 10, options.entries * 3 // 10, options.entries]
    with new_cluster(options) as cluster:
        for count in counts:
            fill(cluster, str(count), count)
        for flags in [], ["-l"]:
            times: dict[int, list[float]] = {count: [] for count in counts}
            for _, count in itertools.product(range(options.rounds), counts):
                with mounted(cluster) as top:
                    times[count].append(time_ls(top / str(count), count, *flags) / count)
            ratios = [largest / smallest for largest, smallest in zip(times[counts[-1]], times[counts[0]], strict=True)]
            figures = ", ".join(f"{statistics.median(times[count]) * count:.2f} s for {count:,}" for count in counts)
            report(" ".join(["ls", *flags, f"{counts[-1]:,} entries"]), ratios, statistics.median(ratios) <= LINEAR_TARGET,
                   f"of the time per entry of {counts[0]:,}; {figures}; target {LINEAR_TARGET} or less")


def main() -> None:
    parts = {"large": part_large, "small": part_small, "ls": part_ls}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", nargs="+", choices=parts, default=list(parts))
    parser.add_argument("--mib", type=int, default=1024, help="size of the large file")
    parser.add_argument("--files", type=int, default=10_000, help="number of small files, of 1 KiB each")
    parser.add_argument("--entries", type=int, default=100_000, help="entries of the largest folder")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--small-rounds", type=int, default=1, help="rounds of the small files, which can take rclone minutes")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--rclone", default="rclone", metavar="PROGRAM")
    parser.add_argument("--disk", help="folder for the nodes, the spool and rclone's files")
    options = parser.parse_args()
    if reason := why_not_mountable():
        print(f"skipped: mount: {reason}")
        return
    for name in options.only:
        parts[name](options)


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    main()
