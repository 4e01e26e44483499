"""Runs `sluice run` or `sluice up --site`, and finds the processes below it."""

import contextlib
import os
import pathlib
import signal

from sluice_cli import start_cli
from waiting import wait_for


def descendants(pid):
    """The command lines of the living processes below one, by their IDs."""
    found = {}
    for task in pathlib.Path(f"/proc/{pid}/task").glob("*"):
        with contextlib.suppress(OSError):
            for child in map(int, (task / "children").read_text().split()):
                with contextlib.suppress(OSError):
                    if line := pathlib.Path(f"/proc/{child}/cmdline").read_text().replace("\0", " ").strip():
                        found |= {child: line} | descendants(child)
    return found


def is_alive(pid):
    try:
        return pathlib.Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0] != "Z"
    except OSError:
        return False


class Supervisor:
    """Starts the CLI with these arguments. At the end, SIGTERM must stop it and all of its processes."""

    def __init__(self, log, *arguments, **options):
        self.log, self.arguments, self.options, self.process = log, arguments, options, None

    def start(self):
        with self.log.open("a") as output:
            self.process = start_cli(*self.arguments, stdout=output, stderr=output, **self.options)
        return self

    def said(self, text):
        return self.log.read_text().count(text)

    def await_log(self, text, count=1, seconds=120):
        wait_for(lambda: self.said(text) >= count or self.process.poll() is not None, seconds, f"the log lacks {text!r}")
        assert self.said(text) >= count, self.log.read_text()

    def reload(self, outcome="site: running"):
        before = self.said(outcome)
        self.process.send_signal(signal.SIGHUP)
        self.await_log(outcome, before + 1)

    def pid_of(self, name):
        """The process whose command line ends with `name`, or None."""
        return next((pid for pid, line in descendants(self.process.pid).items() if line.endswith(" " + name)), None)

    def kill_all(self):
        pids = [self.process.pid, *descendants(self.process.pid)]
        for pid in pids:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)
        self.process.wait()
        wait_for(lambda: not any(map(is_alive, pids)), what="a killed process lives")

    def __enter__(self):
        return self.start()

    def __exit__(self, kind, *_):
        pids = descendants(self.process.pid)
        self.process.terminate()
        try:
            status = self.process.wait(90)
        finally:
            self.process.kill()
            print(self.log.read_text()[-8000:])
        if kind is None:
            assert status == 0
            wait_for(lambda: not any(map(is_alive, pids)), 30, "a process has outlived its supervisor")
