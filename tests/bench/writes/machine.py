"""The row with the limits of this machine, against which to read the other rows."""

import concurrent.futures
import mmap
import os
import socket
import statistics
import tempfile
import time
from collections.abc import Iterator

from servers import KIB, MIB
from table import Line, Options, Row


def synced_writes(options: Options, size: int, count: int, overwrite: bool) -> list[float]:
    """The seconds that each write takes, bypassing the page cache."""
    with tempfile.NamedTemporaryFile(dir=options.disk) as file, mmap.mmap(-1, size) as block:
        block.write(os.urandom(size))
        fd, taken = os.open(file.name, os.O_WRONLY | os.O_DIRECT | os.O_DSYNC), []
        try:
            for number in range(2 * count if overwrite else count):
                began = time.perf_counter()
                os.pwrite(fd, block, number % count * size)
                taken.append(time.perf_counter() - began)
        finally:
            os.close(fd)
    return taken[-count:]


def loopback_rate() -> float:
    """Bytes per second over one connection, in messages too large for the processor's private caches."""
    message, count = os.urandom(8 * MIB), 64
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()) as sender, \
            concurrent.futures.ThreadPoolExecutor(1) as thread, listener.accept()[0] as receiver:
        buffer, began = bytearray(message), time.perf_counter()
        thread.map(sender.sendall, [message] * count)
        return sum(receiver.recv_into(buffer, 0, socket.MSG_WAITALL) for _ in range(count)) / (time.perf_counter() - began)


def limits(options: Options) -> Iterator[Line]:
    rounds = range(options.rounds)
    yield Line("Machine: synced overwrite of 4 KiB, p50, µs", [1e6 * statistics.median(synced_writes(options, 4 * KIB, 200, True)) for _ in rounds])
    yield Line("Machine: synced append of 1 MiB, p50, µs", [1e6 * statistics.median(synced_writes(options, MIB, 30, False)) for _ in rounds])
    yield Line("Machine: synced appends of 8 MiB, MiB/s", [8 / statistics.mean(synced_writes(options, 8 * MIB, 32, False)) for _ in rounds])
    yield Line("Machine: one TCP stream over loopback, MiB/s", [loopback_rate() / MIB for _ in rounds])


ROWS: dict[str, Row] = {"machine": limits}
