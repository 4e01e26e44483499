#!/usr/bin/env python3
"""Measures the gateway's memory while one large object is put and read with curl, beside a plain copy to the same disk.

The figure is the gateway's peak resident memory, less what it had before; the target is 256 MiB.
"""

import argparse
import hashlib
import os
import pathlib
import subprocess
import tempfile
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))

from harness import Cluster  # noqa: E402

TARGET_MIB = 256


def memory_mib(process, field):
    lines = pathlib.Path(f"/proc/{process.child.pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) / 1024


def timed(command, **options):
    began = time.monotonic()
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, **options)
    return time.monotonic() - began


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mib", type=int, default=2048, help="size of the object")
    parser.add_argument("--nodes", type=int, default=1)
    parser.add_argument("--disk", help="folder for the object and the nodes")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=options.disk) as folder, Cluster(nodes=options.nodes, directory=folder) as cluster:
        path, copy, digest = pathlib.Path(folder, "object"), pathlib.Path(folder, "copy"), hashlib.sha256()
        with path.open("wb") as file:
            for _ in range(options.mib):
                digest.update(block := os.urandom(1 << 20))
                file.write(block)
            os.fsync(file.fileno())
        disk = timed(["dd", f"if={path}", f"of={copy}", "bs=4M", "oflag=dsync", "status=none"])
        copy.unlink()
        curl, before = ["curl", "-fsS", "--noproxy", "*", f"http://127.0.0.1:{cluster.http_port}/v1/objects/large"], memory_mib(cluster.gateway, "VmRSS")
        for what, arguments in ("put", ["-T", path]), ("get", []), ("put of unknown length", ["-T", "-"]):
            with path.open("rb") as file:
                seconds = timed([*curl, *arguments], stdin=file)
            extra = memory_mib(cluster.gateway, "VmHWM") - before
            print(f"object   {what:22} {options.mib} MiB  {'met   ' if extra < TARGET_MIB else 'MISSED'}  the gateway's peak so far is {extra:4.0f} MiB more; "
                  f"{options.mib / seconds:5.0f} MiB/s, {disk / seconds:.2f} of a synchronous copy", flush=True)
        with subprocess.Popen(curl, stdout=subprocess.PIPE) as reader:
            assert hashlib.file_digest(reader.stdout, "sha256").digest() == digest.digest(), "the object reads back differently"


if __name__ == "__main__":
    main()
