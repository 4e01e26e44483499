#!/usr/bin/env python3
"""Measures what a cached model adds to each event, beside reading the model in each run.

Three copies of a lambda take turns: one uses no model, one a resource, and one `get`. Events come one at a time. A figure
is the median over the rounds of the difference to the first copy. The target for the resource is 50 us.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parents[1] / "cluster"), str(HERE.parents[1] / "cluster" / "lambdas")]

from harness import BUILD, ROOT, Cluster  # noqa: E402
from reads_kit import put, status, upload  # noqa: E402

TARGET_US = 50
WAYS = "none", "resource", "get"


def cpu_ns(pid):
    """Of all threads of a process and of its descendants."""
    total = 0
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        try:
            total += int((task / "schedstat").read_text().split()[0])
            total += sum(cpu_ns(child) for child in (task / "children").read_text().split())
        except (FileNotFoundError, ProcessLookupError):
            pass
    return total


def event_key(cluster, way, remote):
    """A key for the lambda, on a shard that has the leader of the model's shard, or another one."""
    keys = (f"frames/{way}/{number}" for number in range(100))
    return next(key for key in keys if (cluster.leader_of(key) != cluster.leader_of("models/m")) == remote)


def drive(cluster, name, key, events):
    """Mean run time, and the nodes' and sandboxes' CPU time, in microseconds per event."""
    def cpu():
        return sum(cpu_ns(node.child.pid) for node in cluster.nodes.values())

    client, before = cluster.http(), status(cluster, name)
    began = cpu()
    for _ in range(events):
        assert client.put(key, b"x").status < 300
        time.sleep(0.0005)
    used = cpu() - began
    cluster.wait_for(lambda: status(cluster, name)["queued"] == 0, 120, "events wait")
    after = status(cluster, name)
    assert after["failures"] == 0, after["last_error"]
    return (after["run_ns"] - before["run_ns"]) / events / 1000, used / events / 1000


def measure(cluster, what, language, isolation, options, remote=False):
    keys = {way: event_key(cluster, way, remote) for way in WAYS}
    source = (BUILD / "tests/bench/touch.so") if language == "C" else HERE / "touch.py"
    for way in WAYS:
        upload(cluster, way, source.read_bytes(), source.suffix[1:], isolation=isolation, config={"prefix": f"frames/{way}/"}, load_timeout_ms=60_000)
        drive(cluster, way, keys[way], 1)
    # Reading a large model from another node takes long, so `get` has fewer events.
    rounds = [{way: drive(cluster, way, keys[way], 1 if way == "get" else options.events) for way in WAYS} for _ in range(options.rounds)]
    if keys != {way: event_key(cluster, way, remote) for way in WAYS}:
        print("models   a leader changed during the next measurement, so it mixes both cases", flush=True)
    run, cpu, get = (statistics.median(each[way][figure] - each["none"][figure] for each in rounds) for way, figure in (("resource", 0), ("resource", 1), ("get", 0)))
    print(f"models   {what:24} {language:6} {isolation:9}  a resource adds {run:6.1f} us to a run ({'met' if run < TARGET_US else 'MISSED'}: {TARGET_US}) "
          f"and {cpu:6.1f} us of CPU; a get adds {get:9,.0f} us", flush=True)
    for way in WAYS:
        cluster.http().call("DELETE", f"/v1/lambdas/{way}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bytes", type=int, default=64 << 20, help="size of the model")
    parser.add_argument("--events", type=int, default=500, help="in each round")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    (BUILD / "tests/bench").mkdir(parents=True, exist_ok=True)
    subprocess.run(["cc", "-O2", "-shared", "-fPIC", f"-I{ROOT}", "-o", BUILD / "tests/bench/touch.so", HERE / "touch.c"], check=True)
    print(f"models   a model of {options.bytes:,} bytes", flush=True)
    for nodes in 1, 3:
        with Cluster(nodes=nodes, sluiced_options=["--lambda-workers", "1"]) as cluster:
            client = cluster.http()
            for pool, kind, shards in ("frames", "volatile", nodes), ("models", "persistent", 1):
                client.call("PUT", f"/v1/pools/{pool}", json.dumps({"kind": kind, "shards": shards}), Content_Type="application/json")
            put(client, "models/m", b"\1" * options.bytes)
            if nodes == 1:
                for language in "C", "Python":
                    for isolation in "inprocess", "process":
                        measure(cluster, "one node", language, isolation, options)
                continue
            measure(cluster, "three nodes, same leader", "Python", "process", options)
            measure(cluster, "three, another leader", "Python", "process", options, remote=True)


if __name__ == "__main__":
    main()
