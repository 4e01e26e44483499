"""A throwaway store for tests, and local runs of lambdas. With pytest, use the fixture `sluice_store`."""

from __future__ import annotations

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import weakref

from sluice_lambda._local.objects import Run, Write
from sluice_lambda._local.running import load_lambda, run_lambda

from ._client import Client
from ._errors import NotFound
from ._objects import Object

__all__ = ["Run", "Store", "Write", "load_lambda", "run_lambda"]

START_SECONDS = 60
POLL_SECONDS = 0.02
LAMBDA_SETTINGS = ("SLUICE_PYTHON_ENVIRONMENTS", "SLUICE_LAMBDA_ENV")


def _find_program(program: str | os.PathLike[str] | None) -> str:
    name = program or os.environ.get("SLUICE_PROGRAM") or "sluice"
    found = shutil.which(name)
    if found is None:
        raise FileNotFoundError(f"cannot find the program {name}; install Sluice, or set SLUICE_PROGRAM to build/sluice")
    return os.path.abspath(found)


def _free_addresses() -> tuple[str, str]:
    with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
        return f"127.0.0.1:{first.getsockname()[1]}", f"127.0.0.1:{second.getsockname()[1]}"


def _environment() -> dict[str, str]:
    """Without the settings for the user's real store."""
    return {name: value for name, value in os.environ.items() if not name.startswith("SLUICE_") or name in LAMBDA_SETTINGS}


def _stop(process: subprocess.Popen[bytes], directory: pathlib.Path, owner: int) -> None:
    if os.getpid() != owner:
        return
    process.send_signal(signal.SIGINT)
    try:
        process.wait(10)
    except subprocess.TimeoutExpired:  # a lambda in the node's process does not return
        process.kill()
        process.wait()
    shutil.rmtree(directory, ignore_errors=True)


class Store(Client):
    """Starts an empty store on loopback, and is a client of it. `close` stops it and removes its data."""

    run_lambda = run_lambda

    def __init__(self, program: str | os.PathLike[str] | None = None, *, nodes: int = 1) -> None:
        program = self._program = _find_program(program)
        for attempts_left in 2, 1, 0:  # another process can take a port before the store does
            if self._start(program, nodes):
                break
            log = self.log()
            self._stop()
            if not attempts_left:
                raise RuntimeError(f"{program} up did not start:\n{log}")
        super().__init__(self.url, token="", timeout=30)

    def __reduce__(self) -> tuple[type[Client], tuple[str], dict[str, object]]:
        """A copy is a plain client, which cannot stop the store."""
        return Client, (self.url,), {"_transport": self._transport, "_source": self._source}

    def _start(self, program: str, nodes: int) -> bool:
        http, grpc = _free_addresses()
        self.url = f"http://{http}"
        directory = pathlib.Path(tempfile.mkdtemp(prefix="sluice-test-"))
        self._log = directory / "log"
        with self._log.open("wb") as log:
            process = subprocess.Popen([program, "up", "--data", directory / "data", "--http", http, "--grpc", grpc, "--nodes", str(nodes)],
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=_environment())
        self._stop = weakref.finalize(self, _stop, process, directory, os.getpid())
        deadline = time.monotonic() + START_SECONDS
        while process.poll() is None and time.monotonic() < deadline:
            if "Ctrl-C" in self.log():
                return True
            time.sleep(POLL_SECONDS)
        return False

    def close(self) -> None:
        super().close()
        self._stop()

    def log(self) -> str:
        """What the store has printed so far."""
        return self._log.read_text(errors="replace")

    def cli(self, *arguments: str | os.PathLike[str]) -> str:
        """Runs the `sluice` command against this store and returns its output: `cli("lambda", "put", folder)`."""
        done = subprocess.run([self._program, *arguments], env={**_environment(), "SLUICE_URL": self.url},
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, errors="replace", check=False)
        if done.returncode != 0:
            raise AssertionError(f"sluice exited with status {done.returncode}: {done.stderr.strip()}")
        return done.stdout

    def wait_for(self, key: str, *, version: int = 1, timeout: float = 30) -> Object:
        """The latest version of a key, once its number has reached `version`.

        Raises AssertionError after `timeout` seconds, or as soon as a run of a lambda has failed."""
        __tracebackhide__ = True
        deadline = time.monotonic() + timeout
        while True:
            with contextlib.suppress(NotFound):
                if (found := self.get(key)).version >= version:
                    return found
            lambdas = self.list_lambdas()
            for each in lambdas:
                if each.get("failures") or each["state"] == "failed":
                    raise AssertionError(f"the lambda {each['name']} failed: {each.get('error') or each.get('last_error')}")
            if time.monotonic() > deadline:
                counts = ", ".join(f"{each['name']} got {each.get('events', 0)} events" for each in lambdas) or "there is no lambda"
                raise AssertionError(f"{key} did not reach version {version} within {timeout} s; {counts}")
            time.sleep(POLL_SECONDS)
