#!/usr/bin/python3
"""Python handlers on large values, beside a released commit: what it costs that each handler has its own copy.

One client calls a lambda in `sluice up`, in a closed loop on volatile pools. The builds take turns. The table shows the
medians of the rounds' p50, and of the ratios within each round, for the call and for the handler alone."""

import argparse
import contextlib
import http.client
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from harness import BUILD, ROOT, Http, Process, free_ports
from sluice_cli import run_cli
from waiting import wait_for

READ_RATIO_MAX = 1.1
HANDLERS = {
    "reads a header": "event.value[0]",
    "reads all": "numpy.frombuffer(event.value, numpy.uint8).sum()",
    "reads all of a get": "numpy.frombuffer(context.get('fixed').value, numpy.uint8).sum()",
    "hands on": "context.put('kept/frame', event.value)",
    "fills a buffer": "context.put('kept/frame', numpy.invert(numpy.frombuffer(event.value, numpy.uint8), out=context.array(event.size)))",
}
SOURCE = """
import time, numpy
from sluice_lambda import on_key

@on_key("in/frame")
def handle(event, context):
    began = time.perf_counter_ns()
    %s
    del event
    context.put("out/took", str(time.perf_counter_ns() - began))
"""


@contextlib.contextmanager
def store(build: pathlib.Path, folder: pathlib.Path) -> Iterator[int]:
    port, grpc = free_ports(2)
    folder.mkdir()
    process = Process("sluice", [build / "sluice", "up", "--data", folder / "data", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}",
                                 "--history-ms-min", "1000"], folder / "log")
    process.start()
    try:
        wait_for(lambda: Http(port).call("GET", "/v1/cluster").json["level"] > 1, 30, "the store does not start")
        for prefix in "in", "kept", "out":
            run_cli("pool", "put", prefix, "--kind", "volatile", "--history-count", "1", url=f"http://127.0.0.1:{port}", build=build)
        yield port
    finally:
        process.kill()


def measure(port: int, frame: bytes, seconds: float) -> tuple[float, float]:
    """The p50 of the calls and of the handler, in microseconds."""
    link, calls, runs, end = http.client.HTTPConnection("127.0.0.1", port), [], [], time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        link.request("POST", "/v1/call/in/frame?result=out/", frame)
        response = link.getresponse()
        body = response.read()
        assert response.status == 200, body
        calls.append((time.monotonic() - began) * 1e6)
        runs.append(int(body) / 1e3)
        time.sleep(0.002)  # within what retention frees
    link.close()
    return statistics.median(calls), statistics.median(runs)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--release", default="dc834382", help="the released commit to compare with")
    parser.add_argument("--against", type=pathlib.Path, help="a build folder to use instead of building that commit")
    parser.add_argument("--bytes", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=0.7)
    given = parser.parse_args()
    if given.against is None:
        subprocess.run([ROOT / "scripts/released", "--optimized", given.release], env=os.environ | {"BUILD": str(BUILD)}, check=True)
    builds, frame = (BUILD, given.against or BUILD / f"released-optimized-{given.release}/build"), os.urandom(given.bytes)
    print("| Handler | Isolation | Call, µs | Release | Ratio | Handler, µs | Release |\n|---|---|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder = pathlib.Path(name)
        ports = [stack.enter_context(store(build, folder / str(number))) for number, build in enumerate(builds)]
        for isolation in "inprocess", "process":
            for what, line in HANDLERS.items():
                (folder / "handle.py").write_text(SOURCE % line)
                for port, build in zip(ports, builds, strict=True):
                    assert Http(port).put("fixed", frame).status < 300
                    run_cli("lambda", "put", folder / "handle.py", "--isolation", isolation, url=f"http://127.0.0.1:{port}", build=build)
                    measure(port, frame, 2)
                rounds = [[measure(port, frame, given.seconds) for port in ports] for _ in range(given.rounds)]
                ratios = [ours[0] / theirs[0] for ours, theirs in rounds]
                (call, run), (old_call, old_run) = ([statistics.median(each[side][part] for each in rounds) for part in (0, 1)] for side in (0, 1))
                missed = " **missed**" * (what != "fills a buffer" and statistics.median(ratios) > READ_RATIO_MAX)
                print(f"| {what} | {isolation} | {call:.0f} | {old_call:.0f} | {statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f}){missed} "
                      f"| {run:.0f} | {old_run:.0f} |", flush=True)


if __name__ == "__main__":
    main()
