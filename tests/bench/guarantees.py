#!/usr/bin/env python3
"""Measures what exactly-once commits and state cost, in paired rounds.

    SLUICE_BUILD=build tests/bench/guarantees.py [--rounds N] [--released BUILD]

stages: five relay lambdas on a volatile pool, against the last release (`scripts/released --optimized d1baca53` builds it).
state: a counter per key in C, against a lambda that puts one object per event. Both write to persistent pools.
"""

import argparse
import contextlib
import json
import pathlib
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from harness import BUILD, ROOT, Cluster  # noqa: E402

LAYOUTS = ((1, "shm"), (3, "shm"), (3, "tcp"))
STAGES = 5


@contextlib.contextmanager
def cluster_of(build: pathlib.Path, nodes: int, fabric: str, shards: int) -> Iterator[Cluster]:
    """A cluster of that build's programs, with the volatile pool `in`."""
    cluster = Cluster(nodes=nodes, fabric=fabric)
    for process in (*cluster.nodes.values(), cluster.gateway):
        process.command[0] = str(build / pathlib.Path(process.command[0]).name)
    with cluster:
        policy = json.dumps({"kind": "volatile", "shards": shards}).encode()
        answer = cluster.http().call("PUT", "/v1/pools/in", policy, Content_Type="application/json")
        assert answer.status == 200, answer.body
        yield cluster


def upload(cluster: Cluster, file: pathlib.Path, name: str, config: dict[str, str]) -> None:
    cluster.cli("lambda", "put", str(file), "--name", name, "--isolation", "inprocess", "--config", json.dumps(config), "--timeout", "60")
    cluster.wait_for(lambda: cluster.http().call("GET", f"/v1/lambdas/{name}").json["state"] == "active", 30, f"{name} is not active")


def tool(cluster: Cluster, name: str, *arguments: object) -> dict[str, float]:
    command = [str(part) for part in (BUILD / "tests/bench" / name, *arguments, *cluster.addresses.values())]
    figures: dict[str, float] = json.loads(subprocess.run(command, check=True, capture_output=True).stdout.splitlines()[-1])
    return figures


def report(what: str, unit: str, target: str, rounds: int, ours: Callable[[], float], peer: Callable[[], float]) -> None:
    ours()
    peer()
    pairs = [(ours(), peer()) for _ in range(rounds)]
    ratios = sorted(a / b for a, b in pairs)
    a, b = (statistics.median(column) for column in zip(*pairs, strict=True))
    print(f"{what}: {a:,.0f} against {b:,.0f} {unit}, ratio {statistics.median(ratios):.2f} ({ratios[0]:.2f} to {ratios[-1]:.2f}); target {target}", flush=True)


def stages(released: pathlib.Path, nodes: int, fabric: str, shards: int, rounds: int) -> None:
    def latency(build: pathlib.Path) -> float:
        with cluster_of(build, nodes, fabric, shards) as cluster:
            for stage in range(STAGES):
                upload(cluster, build / "lambdas/relay.so", f"stage{stage}", {"from": f"in/{stage}/", "to": f"in/{stage + 1}/"})
            return tool(cluster, "stages", 300, "in", STAGES)["p50_us"]

    report(f"stages, {nodes} nodes, {fabric}, {shards} shards", "us", "at most 1.1", rounds, lambda: latency(BUILD), lambda: latency(released))


def state(nodes: int, fabric: str, rounds: int) -> None:
    with cluster_of(BUILD, nodes, fabric, 4) as cluster:
        counter = cluster.directory / "counter.so"
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-I", str(ROOT), "-o", str(counter), str(ROOT / "tests/bench/counter/counter.c")], check=True)

        def runs() -> tuple[int, int]:
            status = cluster.http().call("GET", "/v1/lambdas/counter").json
            assert status["failures"] == status["skipped"] == 0, status
            return status["runs"] - status["conflicts"], status["queued"]

        def rate(config: dict[str, str]) -> float:
            """Events a second while the lambda works off a burst on 1,000 keys."""
            upload(cluster, counter, "counter", config)
            before, began = runs()[0], time.monotonic()
            tool(cluster, "core_load", "put", 64, 0.15, 64, "in/")
            while (now := runs())[1] > 0:
                time.sleep(0.02)
            return (now[0] - before) / (time.monotonic() - began)

        report(f"state, {nodes} nodes, {fabric}", "events/s", "at least 0.7", rounds, lambda: rate({"keeps": "state"}), lambda: rate({}))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--released", type=pathlib.Path, default=BUILD / "released-optimized-d1baca53/build")
    options = parser.parse_args()
    for nodes, fabric in LAYOUTS:
        stages(options.released.resolve(), nodes, fabric, 4, options.rounds)
        state(nodes, fabric, options.rounds)


if __name__ == "__main__":
    main()
