"""Reads the processor time of other processes."""

import contextlib
import ctypes
import os
import pathlib
import time
from collections.abc import Iterable

LIBC = ctypes.CDLL(None)


def cpu_seconds(pids: Iterable[int], descendants: bool = False) -> float:
    """The sum over all their threads, ended ones too. `descendants` adds the processes below them that still run."""
    total, clock = 0.0, ctypes.c_int()
    for pid in pids:
        if error := LIBC.clock_getcpuclockid(pid, ctypes.byref(clock)):
            raise OSError(error, f"process {pid}: {os.strerror(error)}")
        total += time.clock_gettime(clock.value)
        for children in pathlib.Path(f"/proc/{pid}/task").glob("*/children") if descendants else ():
            with contextlib.suppress(OSError):  # the thread has ended
                for child in children.read_text().split():
                    with contextlib.suppress(OSError):
                        total += cpu_seconds([int(child)], descendants)
    return total
