#!/usr/bin/python3
"""Measures calls of three sandboxed Python stages in `sluice up`, beside three chained FastAPI services on uvicorn.

Every stage changes the value, and every result is checked. Both systems are called through Python's http.client over
kept connections; a third row uses `client.call`, which adds an idempotency key. The systems take turns.
"""

import argparse
import contextlib
import functools
import http.client
import os
import pathlib
import statistics
import subprocess
import sys
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from site import addsitedir

HERE = pathlib.Path(__file__).resolve().parent
addsitedir(str(HERE.parents[1] / "lib"))

from harness import BUILD, free_ports
from waiting import wait_for

from sluice.testing import Store

Call = Callable[[bytes], bytes | None]
STAGE = """
from sluice_lambda import config, on_prefix

SOURCE, TARGET = config()["from"], config()["to"]

@on_prefix(SOURCE)
def stage(event, context):
    value = event.value
    context.put(TARGET + event.key[len(SOURCE):], bytes([value[0] + 1]) + value[1:])
"""


def poster(address: str, path: str, caller: int) -> Call:
    connection, target = http.client.HTTPConnection(address), path.format(caller)

    def post(value: bytes) -> bytes:
        connection.request("POST", target, value)
        return connection.getresponse().read()

    return post


def start_services(stack: contextlib.ExitStack, *, speedups: bool) -> str:
    address, engine = "", ["--loop=uvloop", "--http=httptools"] if speedups else ["--loop=asyncio", "--http=h11"]
    for port in free_ports(3):
        command = [sys.executable, "-m", "uvicorn", "service:app", "--port", str(port), "--log-level", "warning", "--timeout-keep-alive", "600", *engine]
        process = stack.enter_context(subprocess.Popen(command, cwd=HERE, env={**os.environ, "NEXT_URL": address and f"http://{address}/"}))
        stack.callback(process.kill)
        address = f"127.0.0.1:{port}"
        wait_for(lambda address=address: poster(address, "/", 0)(b"0"), 60, "uvicorn does not start")
    return address


def start_store(stack: contextlib.ExitStack) -> Store:
    store = stack.enter_context(Store(BUILD / "sluice"))
    store.put_pool("calls", kind="volatile")
    for stage in range(3):
        store.put_lambda(source=STAGE, name=f"stage{stage}", isolation="process", config={"from": f"calls/{stage}/", "to": f"calls/{stage + 1}/"})
    store.call("calls/0/first", b"0", result="calls/3/")
    return store


def measure(connect: Callable[[int], Call], size: int, callers: int, seconds: float) -> tuple[float, float]:
    """The p50 in milliseconds, and the calls per second, after a warm-up of a third of the time."""
    start = time.perf_counter() + seconds / 3

    def loop(caller: int) -> list[float]:
        call, filling, times = connect(caller), os.urandom(size - 9), []
        while time.perf_counter() < start + seconds:
            value = b"\0" + os.urandom(8) + filling
            began = time.perf_counter()
            result = call(value)
            ended = time.perf_counter()
            if result != b"\3" + value[1:]:
                raise SystemExit(f"a wrong result: {(result or b'')[:400]!r}")
            if start <= ended < start + seconds:
                times.append(ended - began)
        return times

    with ThreadPoolExecutor(callers) as threads:
        times = [each for part in threads.map(loop, range(callers)) for each in part]
    return statistics.median(times or [seconds]) * 1000, len(times) / seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--speedups", action="store_true", help="give uvicorn uvloop and httptools, which its Debian package does not install")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        store = start_store(stack)
        systems: dict[str, Callable[[int], Call]] = {
            "FastAPI": functools.partial(poster, start_services(stack, speedups=options.speedups), "/"),
            "Sluice": functools.partial(poster, store.url.removeprefix("http://"), "/v1/call/calls/0/{}?result=calls/3/"),
            "client.call": lambda caller: lambda value: store.call(f"calls/0/{caller}", value, result="calls/3/").value,
        }
        print(f"{'bytes':>7} {'callers':>7}  {'system':<12} {'p50 ms':>8} {'calls/s':>8}  against FastAPI")
        for size, callers in (1000, 1), (100_000, 1), (1000, 32), (100_000, 32):
            rounds = [{name: measure(connect, size, callers, options.seconds) for name, connect in systems.items()} for _ in range(options.rounds)]
            medians = {name: [statistics.median(each[name][column] for each in rounds) for column in (0, 1)] for name in systems}
            for name, (p50, rate) in medians.items():
                slower, faster = p50 / medians["FastAPI"][0], rate / max(medians["FastAPI"][1], 1)
                verdict = (f"p50 {slower:.2f} (target: at most 0.5){' MISSED' * (slower > 0.5)}" if callers == 1
                           else f"rate {faster:.2f} (target: at least 2){' MISSED' * (faster < 2)}")
                print(f"{size:>7} {callers:>7}  {name:<12} {p50:>8.2f} {rate:>8.0f}  {verdict if name != 'FastAPI' else ''}", flush=True)


if __name__ == "__main__":
    main()
