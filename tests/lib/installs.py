"""Installs tools on first use. Several processes may ask for the same tool at once, and any of them may be killed."""

import contextlib
import fcntl
import os
import pathlib
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator


class Unavailable(Exception):
    """A tool cannot run on this machine."""


@contextlib.contextmanager
def locked(folder: pathlib.Path) -> Iterator[None]:
    folder.mkdir(parents=True, exist_ok=True)
    descriptor = os.open(folder, os.O_RDONLY)
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX)
        yield
    finally:
        os.close(descriptor)


def once(folder: pathlib.Path, inputs: object, fill: Callable[[pathlib.Path], None]) -> pathlib.Path:
    """Empties the folder and calls fill(folder), unless a call with the same inputs has completed."""
    folder = folder.resolve()
    mark = folder / "complete"
    with locked(folder):
        if not mark.exists() or mark.read_text() != repr(inputs):
            mark.unlink(missing_ok=True)
            for entry in folder.iterdir():  # the folder itself holds the lock
                if entry.is_dir() and not entry.is_symlink():
                    shutil.rmtree(entry)
                else:
                    entry.unlink()
            fill(folder)
            mark.write_text(repr(inputs))
    return folder


def from_pypi(folder: pathlib.Path, *arguments: str) -> pathlib.Path:
    """A virtual environment, filled by `pip install` with these arguments."""

    def fill(venv: pathlib.Path) -> None:
        pip = ["pip", "--python", f"{venv}/bin/python", "--disable-pip-version-check", "install", "--quiet", "--retries=1", "--no-compile"]
        for command in ["venv", "--without-pip", str(venv)], [*pip, *arguments]:
            done = subprocess.run([sys.executable, "-m", *command], capture_output=True, text=True, check=False)
            if done.returncode != 0:
                raise Unavailable(f"cannot install {venv.name}: {' '.join(done.stderr.splitlines()[-1:])}")

    return once(folder, arguments, fill)
