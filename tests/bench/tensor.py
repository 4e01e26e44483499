#!/usr/bin/python3
"""Loads a time tensor of 1,000 frames into NumPy, beside curl fetching the same history and discarding it."""

import argparse
import pathlib
import statistics
import subprocess
import tempfile
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

import numpy
import sluice
from harness import ROOT, Cluster

FRAMES = 1000
TARGET = 0.7
SHAPES = {"10K": (100, 100), "100K": (160, 208, 3), "1M": (480, 640, 3)}


def curl_seconds(url, size):
    """By curl's own clock, so without the start of its process."""
    output = subprocess.run(["curl", "-fsS", "--noproxy", "*", "-o", "/dev/null", "-H", "Accept: multipart/mixed", "-w", "%{time_total} %{size_download}", url],
                            capture_output=True, text=True, check=True).stdout
    seconds, received = output.replace(",", ".").split()
    assert int(received) > size, output
    return float(seconds)


def tensor_seconds(url, key, frame):
    """With a new connection and an empty cache."""
    began = time.perf_counter()
    with sluice.Client(url) as client:
        array = client.tensor(key).numpy()
    seconds = time.perf_counter() - began
    assert array.reshape(FRAMES, -1)[:, 0].tolist() == [i % 256 for i in range(FRAMES)] and (array[-1] == frame).all()
    return seconds


def compare(url, name, rounds):
    key, frame = f"bench/{name}", numpy.random.default_rng(1).integers(0, 256, SHAPES[name], "u1")
    with sluice.Client(url, timeout=60) as client:
        for i in range(FRAMES):
            frame.flat[0] = i % 256
            client.put(key, frame)
    size = FRAMES * frame.nbytes
    pairs = [(curl_seconds(f"{url}/v1/history/{key}", size), tensor_seconds(url, key, frame)) for _ in range(rounds + 1)][1:]  # the first warms up
    ratios = sorted(curl / tensor for curl, tensor in pairs)
    curl_rate, tensor_rate = (size / 1e6 / statistics.median(seconds) for seconds in zip(*pairs, strict=True))
    ratio = statistics.median(ratios)
    print(f"tensor   {FRAMES:,} frames of {frame.nbytes:,} bytes: {tensor_rate:,.0f} MB/s, curl {curl_rate:,.0f} MB/s; ratio {ratio:.2f} "
          f"({ratios[0]:.2f} to {ratios[-1]:.2f}, {rounds} rounds); target: {TARGET} or more" + ("" if ratio >= TARGET else "   MISSED"), flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--sizes", default=",".join(SHAPES), help="frame sizes, of: %(default)s")
    parser.add_argument("--disk", default=str(ROOT / "build"), help="directory for the store's data")
    options = parser.parse_args()
    if options.rounds < 1 or not set(options.sizes.split(",")) <= SHAPES.keys():
        parser.error(f"--rounds must be at least 1, and --sizes a list of {', '.join(SHAPES)}")
    for name in options.sizes.split(","):
        with tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=options.disk) as directory, Cluster(nodes=1, directory=directory) as cluster:
            compare(f"http://127.0.0.1:{cluster.http_port}", name, options.rounds)


if __name__ == "__main__":
    main()
