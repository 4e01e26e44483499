"""Runs the `sluice` command."""

import os
import subprocess

from folders import BUILD

FAILURE = range(1, 256)
# A backup that leaves anything out is a copy of versions instead of an image. Few tests have mirrors.
AS_COPY = "--no-mirrors"


def environment(url=None, **variables):
    """This process's environment without the user's own settings for Sluice."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith("SLUICE_")}
    return inherited | ({"SLUICE_URL": url} if url else {}) | {name: str(value) for name, value in variables.items()}


def start_cli(*arguments, url=None, env=None, build=BUILD, before=(), **options):
    """Starts the CLI of the folder `build` and returns its Popen, which takes the options.

    `env` adds variables. `before` is a command that runs the CLI, such as prlimit.
    """
    command = [part if isinstance(part, bytes) else str(part) for part in (*before, build / "sluice", *arguments)]
    return subprocess.Popen(command, env=environment(url, **(env or {})), **{"stdin": subprocess.DEVNULL, **options})


def run_cli(*arguments, status=0, input=None, text=True, timeout=300, **options):
    """Runs the CLI to its end and returns the CompletedProcess. Takes the options of `start_cli`.

    `status` is the exit status to assert, a collection of them such as FAILURE, or None for any.
    `input` is text or bytes. The output is bytes with text=False.
    """
    __tracebackhide__ = True
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE} | ({} if input is None else {"stdin": subprocess.PIPE})
    with start_cli(*arguments, **pipes | options) as process:
        try:
            output = process.communicate(input.encode() if isinstance(input, str) else input, timeout)
        finally:
            process.kill()
    expected = status is None or process.returncode in ([status] if isinstance(status, int) else status)
    assert expected, f"sluice {arguments}: exit status {process.returncode}: {output[1]!r}; output: {output[0]!r:.2000}"
    return subprocess.CompletedProcess(process.args, process.returncode, *(each.decode() if text and each is not None else each for each in output))
