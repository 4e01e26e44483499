#!/usr/bin/python3
"""Python handlers on large values, beside a released commit: what it costs that each handler has its own copy.

A value passes through ten stages of one lambda in `sluice up`, on a volatile pool; a new event through one. The figure is the time from one
stage's write to the next one's. The builds take turns; the table shows the medians of the rounds' p50, and of the ratios
within each round."""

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
# What a stage passes on. With a get, that is a small value. "early" is put before the node has a lambda, so it is not in
# shared memory.
HANDLERS = {
    "Reads all of a get that is not shared": "str(read(context.get('early')).sum())",
    "Reads all of a get": "str(read(context.get('fixed')).sum())",
    "Reads one byte of a get": "str(read(context.get('fixed'))[0])",
    "Reads all of its event, and hands it on": "(read(event).sum(), event.value)[1]",
    "Reads all of a new event": "str(read(event).sum())",
    "Hands its event on": "event.value",
    "Fills an output buffer": "numpy.invert(read(event), out=context.array(event.size))",
}
SOURCE = """
import numpy
from sluice_lambda import on_prefix

def read(found):
    return numpy.frombuffer(found.value, numpy.uint8)

@on_prefix("chain/stage/")
def handle(event, context):
    if event.hops < %(stages)d:
        context.put(f"chain/stage/{event.hops + 1}", %(line)s)
    else:
        context.put("chain/took", str((event.time_ns - event.origin_time_ns) / %(stages)d / 1e3))
"""


@contextlib.contextmanager
def store(build: pathlib.Path, folder: pathlib.Path) -> Iterator[int]:
    port, grpc = free_ports(2)
    folder.mkdir()
    process = Process("sluice", [build / "sluice", "up", "--data", folder / "data", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}",
                                 "--history-ms-min", "1000"], folder / "log")
    process.start()
    try:
        wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 30, "the store does not start")
        run_cli("pool", "put", "chain", "--kind", "volatile", "--history-age", "1s", url=f"http://127.0.0.1:{port}", build=build)
        yield port
    finally:
        process.kill()


def measure(port: int, frame: bytes, seconds: float) -> float:
    """The p50 of a stage, in microseconds."""
    link, stages, end = http.client.HTTPConnection("127.0.0.1", port), [], time.monotonic() + seconds
    while time.monotonic() < end:
        link.request("POST", "/v1/call/chain/stage/0?result=chain/took", frame)
        response = link.getresponse()
        body = response.read()
        assert response.status == 200, body
        stages.append(float(body))
        time.sleep(0.02)  # within what retention frees
    link.close()
    return statistics.median(stages)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--release", default="d1baca53", help="the released commit to compare with")
    parser.add_argument("--against", type=pathlib.Path, help="a build folder to use instead of building that commit")
    parser.add_argument("--bytes", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=21)
    parser.add_argument("--seconds", type=float, default=0.3)
    parser.add_argument("--only", default="", help="the handlers whose title has this text")
    given = parser.parse_args()
    if given.against is None:
        subprocess.run([ROOT / "scripts/released", "--optimized", given.release], env=os.environ | {"BUILD": str(BUILD)}, check=True)
    builds, frame = (BUILD, given.against or BUILD / f"released-optimized-{given.release}/build"), os.urandom(given.bytes)
    print("| Handler | Isolation | Stage | Release | Ratio |\n|---|---|---|---|---|")
    with tempfile.TemporaryDirectory() as name, contextlib.ExitStack() as stack:
        folder = pathlib.Path(name)
        ports = [stack.enter_context(store(build, folder / str(number))) for number, build in enumerate(builds)]
        assert all(Http(port).put("early", frame).status < 300 for port in ports)
        for isolation in "inprocess", "process":
            for what, line in [each for each in HANDLERS.items() if given.only in each[0]]:
                (folder / "handle.py").write_text(SOURCE % {"line": line, "stages": 1 if "new event" in what else 10})
                for port, build in zip(ports, builds, strict=True):
                    run_cli("lambda", "put", folder / "handle.py", "--isolation", isolation, url=f"http://127.0.0.1:{port}", build=build)
                    assert Http(port).put("fixed", frame).status < 300
                    measure(port, frame, 2)
                rounds = [[measure(port, frame, given.seconds) for port in ports] for _ in range(given.rounds)]
                ratios = [ours / theirs for ours, theirs in rounds]
                stage, released = (statistics.median(side) for side in zip(*rounds, strict=True))
                missed = " **missed**" * (what.startswith("Reads") and statistics.median(ratios) > READ_RATIO_MAX)
                print(f"| {what} | {isolation} | {stage:.0f} µs | {released:.0f} µs "
                      f"| {statistics.median(ratios):.2f} ({min(ratios):.2f}–{max(ratios):.2f}){missed} |", flush=True)


if __name__ == "__main__":
    main()
