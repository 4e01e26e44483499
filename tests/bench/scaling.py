#!/usr/bin/python3
"""Measures what a node costs as a cluster in three zones grows, all on this host. Prints a Markdown table."""

import argparse
import json
import pathlib
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cpu_time import cpu_seconds
from harness import BUILD, Cluster, Process, free_ports

# The nodes compete for a few cores, and must not take that for failures.
OPTIONS = ("--peer-timeout-ms", 2000, "--segment-bytes", "4M")
MAP_CHANGES = 10
SECONDS = 5


def zone_of(number):
    return {"SLUICE_LABELS": f"zone=z{number % 3}"}


def settled(cluster):
    time.sleep(0.5)
    status = cluster.status()
    shards = (status["map_group"], *status["shards"])
    return sum(node["membership"] == "up" for node in status["nodes"]) == len(cluster.nodes) and all(
        shard["state"] == "ok" and all(each["wanted"] and each["member"] for each in shard["replicas"]) for shard in shards)


def grow(cluster, count):
    for number in range(len(cluster.nodes) + 1, count + 1):
        command = [BUILD / "sluiced", "--id", number, "--data", cluster.directory / f"node{number}",
                   "--listen", f"tcp:127.0.0.1:{free_ports(1)[0]}", "--join", cluster.addresses[1], *OPTIONS]
        cluster.nodes[number] = Process(f"node{number}", command, cluster.directory / f"node{number}.log", zone_of(number)).start()
        if number % 3 == 0 or number == count:
            cluster.wait_for(lambda: settled(cluster), 120, "the replicas keep moving")


def cost(cluster, work):
    """The CPU seconds of an average node during the work, and the seconds that it took."""
    pids = [node.child.pid for node in cluster.nodes.values()]
    cpu, began = cpu_seconds(pids), time.monotonic()
    work()
    return (cpu_seconds(pids) - cpu) / len(cluster.nodes), time.monotonic() - began


def private_mib(node):
    fields = dict(line.split(":", 1) for line in pathlib.Path(f"/proc/{node.child.pid}/status").read_text().splitlines())
    return sum(int(fields[name].split()[0]) for name in ("RssAnon", "RssShmem")) / 1024


def trickle(cluster):
    client, ends, number = cluster.http(), time.monotonic() + SECONDS, 0
    while time.monotonic() < ends:
        client.put(f"k{number}", bytes(1024))
        number += 1
        time.sleep(0.01)


def change_map(cluster):
    for number in range(MAP_CHANGES):
        policy = json.dumps({"retention": {"count": 10 + number}})
        assert cluster.http().call("PUT", "/v1/pools/%2F", policy, Content_Type="application/json").status == 200


def row(cluster):
    time.sleep(SECONDS)  # leadership returns to the preferred nodes
    idle, idle_s = cost(cluster, lambda: time.sleep(SECONDS))
    changes, _ = cost(cluster, lambda: change_map(cluster))
    active, active_s = cost(cluster, lambda: trickle(cluster))
    memory = sum(map(private_mib, cluster.nodes.values())) / len(cluster.nodes)
    return f"| {len(cluster.nodes)} | {idle / idle_s:.1%} | {active / active_s:.1%} | {changes / MAP_CHANGES * 1e3:.0f} ms | {memory:.0f} MiB |"


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--nodes", type=int, nargs="+", default=[3, 6, 9, 12])
    parser.add_argument("--shards", type=int, default=64, help="of the root pool")
    arguments = parser.parse_args()
    cluster = Cluster(fabric="tcp", sluiced_options=(*OPTIONS, "--root-shards", arguments.shards))
    for number, node in cluster.nodes.items():
        node.env = zone_of(number)
    print("| Nodes | CPU, idle | CPU, light load | CPU time per map change | Private memory |\n|---|---|---|---|---|")
    with cluster:
        for count in sorted(arguments.nodes):
            grow(cluster, count)
            print(row(cluster), flush=True)


if __name__ == "__main__":
    main()
