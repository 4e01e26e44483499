#!/usr/bin/python3
"""Measures what a cached model adds to each event, beside reading the model in each run.

Two copies of a lambda take turns: one uses no model, and one a resource. Events come one at a time. A figure is the
median over the rounds of the difference between their means; the target is 50 us. A third copy uses `get`, which is limited to 64 MiB, on that much of the model.
"""

import argparse
import json
import pathlib
import statistics
import subprocess
import time
from site import addsitedir

HERE = pathlib.Path(__file__).resolve().parent
addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from cpu_time import cpu_seconds
from harness import BUILD, ROOT, Cluster  # noqa: E402
from lambda_upload import install_lambda
from reads_kit import put, status

TARGET_US = 50
WAYS = "none", "resource", "get"


def event_key(cluster, way, remote):
    """A key for the lambda, on a shard that has the leader of the model's shard, or another one."""
    keys = (f"frames/{way}/{number}" for number in range(100))
    return next(key for key in keys if (cluster.leader_of(key) != cluster.leader_of("models/m")) == remote)


def drive(cluster, name, key, events):
    """Per event: the run time and the CPU time of nodes and sandboxes, in microseconds, and the nodes' reads."""
    client = cluster.http()

    def cpu():
        return cpu_seconds((node.child.pid for node in cluster.nodes.values()), descendants=True)

    def send(count):
        began = cpu()
        for _ in range(count):
            assert client.put(key, b"x").status < 300
            time.sleep(0.0005)
        used = cpu() - began
        cluster.wait_for(lambda: status(cluster, name)["queued"] == 0, 120, "events wait")
        now = status(cluster, name)
        assert now["failures"] == 0, now["last_error"]
        return now["run_ns"], sum(node["figures"]["reads"] for node in cluster.status()["nodes"]), used

    # After a pause, the sandbox is stopped and the model's shard needs a disk write to close time.
    (run_before, reads_before, _), (run_after, reads_after, used) = send(min(events, 5)), send(events)
    return (run_after - run_before) / events / 1000, used / events * 1e6, (reads_after - reads_before) / events


def measure(cluster, what, language, isolation, options, remote=False):
    keys = {way: event_key(cluster, way, remote) for way in WAYS}
    source = (BUILD / "tests/bench/touch.so") if language == "C" else HERE / "touch.py"
    for way in WAYS:
        install_lambda(cluster, way, source.read_bytes(), source.suffix[1:], isolation=isolation, config={"prefix": f"frames/{way}/"}, load_timeout_ms=60_000)
    rounds = [{way: drive(cluster, way, keys[way], options.events) for way in ("none", "resource")} for _ in range(options.rounds)]
    get = drive(cluster, "get", keys["get"], 3)[0]
    if keys != {way: event_key(cluster, way, remote) for way in WAYS}:
        print("models   a leader changed during the next measurement, so it mixes both cases", flush=True)
    run, cpu, reads = (statistics.median(each["resource"][figure] - each["none"][figure] for each in rounds) for figure in range(3))
    print(f"models   {what:24} {language:6} {isolation:9}  {'met   ' if max(run, cpu) < TARGET_US else 'MISSED'}  a resource adds {run:6.1f} us to a run, "
          f"{cpu:6.1f} us of CPU and {reads:.2f} reads; a run with a get of up to 64 MiB takes {get / 1000:,.1f} ms", flush=True)
    for way in WAYS:
        cluster.http().call("DELETE", f"/v1/lambdas/{way}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bytes", type=int, default=100_000_000, help="size of the model")
    parser.add_argument("--events", type=int, default=200, help="in each round")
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
            put(client, "models/part", b"\1" * min(options.bytes, 64 << 20))
            if nodes == 1:
                for language in "C", "Python":
                    for isolation in "inprocess", "process":
                        measure(cluster, "one node", language, isolation, options)
                continue
            measure(cluster, "three nodes, same leader", "Python", "process", options)
            measure(cluster, "three, another leader", "Python", "process", options, remote=True)


if __name__ == "__main__":
    main()
