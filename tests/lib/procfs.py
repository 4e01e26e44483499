"""Reads /proc, where a thread or process can end between any two calls."""

import os
import pathlib


def read(path: str) -> str | None:
    """Returns None if the file's thread or process has ended."""
    try:
        return pathlib.Path(path).read_text(errors="replace")
    except (FileNotFoundError, ProcessLookupError):
        return None


def read_each(folder: str, name: str) -> dict[int, str]:
    return {int(entry): text for entry in os.listdir(folder) if entry.isdigit() and (text := read(f"{folder}/{entry}/{name}")) is not None}


def thread_files(pid: int, name: str) -> dict[int, str]:
    """The file `name` of each of the process's threads, by thread id."""
    return read_each(f"/proc/{pid}/task", name)


def children_of(pid: int) -> list[int]:
    return [child for child, stat in read_each("/proc", "stat").items() if int(stat.rsplit(")", 1)[1].split()[1]) == pid]


def state_of(pid: int) -> str:
    """The state letter of proc(5). A process that no longer exists has X."""
    stat = read(f"/proc/{pid}/stat")
    return "X" if stat is None else stat.rsplit(")", 1)[1].split()[0]
