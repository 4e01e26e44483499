"""A wall clock that a test can step, for the processes that it starts with `FakeClock.env`. It uses libfaketime."""

import functools
import pathlib
import shutil
import subprocess

from harness import Skip

YEAR = 365 * 86400


@functools.cache
def library():
    if shutil.which("faketime") is None:
        raise Skip("faketime is not installed (Debian package faketime)")
    return subprocess.check_output(["faketime", "-m", "-f", "+0", "printenv", "LD_PRELOAD"], text=True).strip()


class FakeClock:
    """Processes notice a change within two seconds. Their monotonic clocks are not affected."""

    def __init__(self, path, seconds=0):
        self.path = pathlib.Path(path)
        self.env = {"LD_PRELOAD": library(), "FAKETIME_TIMESTAMP_FILE": str(self.path), "FAKETIME_CACHE_DURATION": "1",
                    "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1",
                    "FAKETIME_DISABLE_SHM": "1"}
        self.set(seconds)

    def set(self, seconds):
        """Puts the clock `seconds` ahead of this machine's."""
        temporary = self.path.with_suffix(".new")
        temporary.write_text(f"{seconds:+}\n")
        temporary.rename(self.path)
