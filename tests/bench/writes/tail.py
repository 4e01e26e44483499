"""The row that shows what large persistent puts do to the p99 of small ones, and what the disk alone does."""

import concurrent.futures
import contextlib
import json
import mmap
import os
import pathlib
import statistics
import subprocess
import tempfile
import threading
import time
from collections.abc import Iterator

import servers
from servers import KIB, MIB, Figures, Sluice
from table import Line, Options, alternate

LARGE, PAGE = 8 * MIB, 4 * KIB
FILE_BYTES = 64 * MIB
LEAD_S = 0.3  # the large writes start this much earlier


def small_puts(ours: Sluice, seconds: float) -> Figures:
    figures = ours.parts(prefix="both/small/", bytes=KIB, depth=1, seconds=seconds)[-1]
    if figures["refused"] or figures["failed"]:
        raise RuntimeError("a small put was not acknowledged")
    return figures


def beside_large_puts(ours: Sluice, seconds: float) -> Figures:
    with subprocess.Popen(ours.command(prefix="both/large/", bytes=LARGE, keys=4, depth=1, seconds=seconds + 2 * LEAD_S), stdout=subprocess.PIPE) as large:
        time.sleep(LEAD_S)
        before, began = ours.written_bytes(), time.monotonic()
        figures = small_puts(ours, seconds)
        figures["disk_rate"] = (ours.written_bytes() - before) / (time.monotonic() - began)
        figures["large_rate"] = json.loads(large.communicate()[0])["rate"]
    ours.settle()
    return figures


class RawFile:
    """Synced writes that bypass the page cache, into blocks that were written before."""

    def __init__(self, path: pathlib.Path, block_bytes: int) -> None:
        self.fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_DIRECT | os.O_DSYNC)
        self.block, self.offset = mmap.mmap(-1, LARGE), 0
        self.block.write(os.urandom(LARGE))
        for _ in range(FILE_BYTES // LARGE):
            self.write()
        self.block.resize(block_bytes)

    def write(self) -> None:
        self.offset = (self.offset + os.pwrite(self.fd, self.block, self.offset)) % FILE_BYTES

    def close(self) -> None:
        os.close(self.fd)

    def p99_us(self, seconds: float) -> float:
        taken, ends = [], time.monotonic() + seconds
        while (began := time.monotonic()) < ends:
            self.write()
            taken.append(time.monotonic() - began)
        return sorted(taken)[int(len(taken) * 0.99)] * 1e6

    def stream(self, rate: float, stop: threading.Event) -> float:
        """Writes `rate` bytes a second, and returns the rate that it reached."""
        began, total = time.monotonic(), 0
        while not stop.wait(max(0.0, began + total / rate - time.monotonic())):
            self.write()
            total += len(self.block)
        return total / (time.monotonic() - began)


def beside_raw_writes(small: RawFile, large: list[RawFile], rate: float, seconds: float) -> Figures:
    stop = threading.Event()
    with concurrent.futures.ThreadPoolExecutor(len(large)) as threads:
        streams = [threads.submit(file.stream, rate / len(large), stop) for file in large]
        try:
            time.sleep(LEAD_S)
            p99 = small.p99_us(seconds)
        finally:
            stop.set()
    return {"p99_us": p99, "disk_rate": sum(stream.result() for stream in streams)}


def tail(options: Options) -> Iterator[Line]:
    seconds = 2 * options.seconds
    with servers.sluice(options) as ours, tempfile.TemporaryDirectory(prefix="raw-bench-", dir=options.disk) as directory, contextlib.ExitStack() as stack:
        ours.pool("both", kind="persistent", shards=1)
        small, *large = (stack.enter_context(contextlib.closing(RawFile(pathlib.Path(directory, str(number)), size))) for number, size in enumerate((PAGE, LARGE, LARGE, LARGE)))
        small_puts(ours, LEAD_S)
        raw: list[Figures] = []

        def beside() -> Figures:
            figures = beside_large_puts(ours, seconds)
            raw.append(beside_raw_writes(small, large, figures["disk_rate"], seconds))
            return figures

        turns = alternate(options.rounds, {"alone": lambda: small_puts(ours, seconds / 2), "beside": beside, "raw alone": lambda: {"p99_us": small.p99_us(seconds / 4)}})
    turns["raw beside"] = raw
    p99 = {name: [turn["p99_us"] for turn in each] for name, each in turns.items()}

    def median(name: str, what: str) -> float:
        return statistics.median(turn[what] for turn in turns[name])

    puts = Line("p99 of 1 KiB persistent puts beside 8 MiB puts in one shard, against alone", p99["beside"], p99["alone"], " µs", at_most=5,
                note=f"{median('beside', 'rate'):,.0f} small puts/s ({median('alone', 'rate'):,.0f} alone), the slowest of a turn {median('beside', 'max_us') / 1000:,.0f} ms; "
                     f"{median('beside', 'large_rate'):.1f} large puts/s; the nodes wrote {median('beside', 'disk_rate') / MIB:,.0f} MiB/s")
    writes = Line("The same for raw synced 4 KiB writes", p99["raw beside"], p99["raw alone"], " µs", note=f"The large writes reached {median('raw beside', 'disk_rate') / MIB:,.0f} MiB/s")
    yield from (puts, writes)


ROWS = {"tail": tail}
