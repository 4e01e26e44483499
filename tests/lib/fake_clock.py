"""A wall clock that a test can step, for the processes that it starts with `FakeClock.env`. It uses libfaketime."""

import atexit
import functools
import pathlib
import shutil
import subprocess

from harness import Skip

YEAR = 365 * 86400


@functools.cache
def preload():
    """The variables that load libfaketime. All processes share the segment of one `faketime` command, which removes it
    at exit; otherwise each killed process would leave its own in /dev/shm."""
    if shutil.which("faketime") is None:
        raise Skip("faketime is not installed (Debian package faketime)")
    for _ in range(5):  # it fails if a segment with its process id was left behind
        holder = subprocess.Popen(["faketime", "-m", "-f", "+0", "sh", "-c", "printenv LD_PRELOAD FAKETIME_SHARED; exec cat"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        atexit.register(holder.communicate)
        library, shared = (holder.stdout.readline().strip() for _ in range(2))
        if shared:
            return {"LD_PRELOAD": library, "FAKETIME_SHARED": shared}
    raise RuntimeError("faketime does not start")


class FakeClock:
    """Processes notice a change within two seconds. Their monotonic clocks are not affected."""

    def __init__(self, path, seconds=0):
        self.path = pathlib.Path(path)
        self.env = {**preload(), "FAKETIME_TIMESTAMP_FILE": str(self.path), "FAKETIME_CACHE_DURATION": "1",
                    "FAKETIME_DONT_FAKE_MONOTONIC": "1", "FAKETIME_FORCE_MONOTONIC_FIX": "0", "NO_FAKE_STAT": "1"}
        self.set(seconds)

    def set(self, seconds):
        """Puts the clock `seconds` ahead of this machine's."""
        temporary = self.path.with_suffix(".new")
        temporary.write_text(f"{seconds:+}\n")
        temporary.rename(self.path)
