#!/usr/bin/python3
"""Compares the HTTP throughput of this gateway, with one and more threads, with that of the released gateway.

All gateways use the same node, and take turns in every round, in rotating order. The released programs come from
`scripts/released --optimized d1baca53`."""

import argparse
import contextlib
import json
import pathlib
import statistics
import subprocess
import sys
from collections.abc import Iterator
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cpu_time import cpu_seconds
from harness import BUILD, Cluster, Http, Process, free_ports

VALUE_BYTES = 1024
KEYS = 1000  # as many as http_load uses
LOADS = [(method, clients) for method in ("GET", "PUT") for clients in (1, 64)]


@contextlib.contextmanager
def gateway(cluster: Cluster, build: pathlib.Path, *options: object) -> Iterator[tuple[int, int]]:
    """Yields its port and its process ID."""
    port, = free_ports(1)
    command = [build / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--nodes", cluster.addresses[1], *options]
    process = Process("gateway", command, cluster.directory / f"gateway-{port}.log").start()
    try:
        Cluster.wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 20, "a gateway does not start")
        yield port, process.child.pid
    finally:
        process.kill()


def measure(port: int, pid: int, method: str, clients: int, seconds: float) -> tuple[float, float]:
    """Requests per second, and the gateway's CPU microseconds per request."""
    command = [BUILD / "tests/bench/http_load", "127.0.0.1", port, clients, seconds, method, "/v1/objects/bench/%k"]
    before = cpu_seconds([pid])
    done = subprocess.run([str(part) for part in command + [VALUE_BYTES] * (method == "PUT")], capture_output=True, text=True, check=False)
    if done.returncode != 0 or (figures := json.loads(done.stdout.splitlines()[-1])).get("failed"):
        sys.exit(f"{method} requests failed: {done.stdout}{done.stderr}")
    return figures["rate"], (cpu_seconds([pid]) - before) * 1e6 / (figures["rate"] * seconds)


def report(title: str, results: dict[str, list[tuple[float, float]]]) -> None:
    print(title)
    for name, rounds in results.items():
        ratios = [rate / base for (rate, _), (base, _) in zip(rounds, results["released"], strict=True)]
        print(f"  {name:12} {statistics.median(rate for rate, _ in rounds):>9,.0f}/s"
              f"   {statistics.median(ratios):.2f} x released ({min(ratios):.2f} to {max(ratios):.2f})"
              f"   {statistics.median(cpu for _, cpu in rounds):5.1f} us of gateway CPU per request", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=2)
    parser.add_argument("--rounds", type=int, default=6)
    parser.add_argument("--threads", type=int, nargs="+", default=[1, 2])
    options = parser.parse_args()
    released = BUILD / "released-optimized-d1baca53/build"
    if not (released / "sluice-gateway").exists():
        sys.exit(f"the released commit is not built in {released}; run scripts/released --optimized d1baca53")
    with Cluster(nodes=1) as cluster, contextlib.ExitStack() as stack:
        client = cluster.http()
        # A volatile pool keeps the disk out of the measurement.
        assert client.call("PUT", "/v1/pools/bench", b'{"kind": "volatile"}', Content_Type="application/json").status == 200
        assert all(client.put(f"bench/{key:06}", bytes(VALUE_BYTES)).status == 201 for key in range(KEYS))
        gateways = [("released", stack.enter_context(gateway(cluster, released)))]
        gateways += [(f"--threads {count}", stack.enter_context(gateway(cluster, BUILD, "--threads", count))) for count in options.threads]
        for method, clients in LOADS:
            results: dict[str, list[tuple[float, float]]] = {name: [] for name, _ in gateways}
            for turn in range(options.rounds):
                first = turn % len(gateways)
                for name, (port, pid) in gateways[first:] + gateways[:first]:
                    results[name].append(measure(port, pid, method, clients, options.seconds))
            report(f"{method}, {clients} connections, {VALUE_BYTES} bytes", results)


if __name__ == "__main__":
    main()
