#!/usr/bin/python3
"""What lambdas cost in disk syncs, and in processor time beside Redis Streams. Nodes have two workers.

  rate     events for each sync's time while a lambda works off a backlog
  latency  syncs in a row from a put until a get shows the last result, at rest; the median of the rounds
  idle     syncs a second of a node with four pools that keep a week of history, and four lambdas
  wear     syncs a second of a node that takes 100 readings a second and converts each, by its least commit interval
  cpu      processor time for an event with one write, against Redis with `appendfsync always` and a Python consumer
  evidence processor time for a run with two reads and one write, against a node that does not record its reads

A preloaded library makes each sync take --ms longer, so time divided by that is the number of syncs in a row."""

import argparse
import concurrent.futures
import contextlib
import importlib.util
import os
import pathlib
import random
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from site import addsitedir

addsitedir(str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
addsitedir(str(pathlib.Path(__file__).resolve().parent / "lib"))

from cpu_time import cpu_seconds
from harness import BUILD, free_ports
from lambda_upload import install_lambda, lambda_status
from syncs import Counted
from waiting import wait_for

PUT = "context.put('out/' + event.key, '1')"
STATE = "context.state.put(event.key, str(event.version)); "
# Keys, the handler's body, and options.
RATES: dict[str, tuple[int, str, dict]] = {
    "100 keys": (100, PUT, {}),
    "100 keys with state": (100, STATE + PUT, {}),
    "One key with state": (1, STATE + PUT, {}),
    "Batches of 64, writes to 8 shards": (100, PUT, {"batch": 64}),
}
ON = "context.put(NEXT, event.value)"
# Stages, the body of each, and the pool.
PIPELINES = {
    "1 stage": (1, ON, "all"),
    "3 stages": (3, ON, "all"),
    "5 stages": (5, ON, "all"),
    "3 stages with state": (3, STATE + ON, "all"),
    "10 writes to one shard": (1, "[context.put(f'one/side/{n}', 'x') for n in range(9)]; " + ON, "one"),
    "10 writes to 8 shards": (1, "[context.put(f'all/side/{n}', 'x') for n in range(9)]; " + ON, "all"),
}
RATE_EVENTS, RATE_SYNCS = 20000, 30
CPU_EVENTS = 100000
READS = "sensors/barn-north/scale", "herd/cows/0417/profile"
READER_IN_C = """
#include <stdio.h>
#include "api/sluice_lambda.h"
static int run(struct sluice_context *context, const struct sluice_event *event, void *closure) {
    const struct sluice_host *host = closure;
    struct sluice_lambda_object found;
    char key[64];
    snprintf(key, sizeof(key), "out/%s", event->object.key);
    return host->get(context, "FIRST", &found) || host->get(context, "SECOND", &found) || host->put(context, key, "1", 1, "text/plain");
}
int sluice_lambda_initialize(const struct sluice_host *host, const char *config, void **state) {
    (void)config, (void)state;
    return host->watch(host, SLUICE_PREFIX, "in/", run, (void *)host);
}
""".replace("FIRST", READS[0]).replace("SECOND", READS[1])
CONSUMER = """
import redis, sys
client, left, state = redis.Redis(port=int(sys.argv[1])), int(sys.argv[2]), sys.argv[3] == "state"
while left > 0:
    for _, entries in client.xreadgroup("group", "worker", {"in": ">"}, count=100, block=1000):
        batch = client.pipeline(transaction=True)
        for _, fields in entries:
            if state:
                batch.set(b"state/" + fields[b"key"], fields[b"value"])
            batch.xadd(b"out/" + fields[b"key"], {"value": "1"})
        batch.xack("in", "group", *[number for number, _ in entries]).execute()
        left -= len(entries)
"""


def install(cluster: Counted, name: str, prefix: str, body: str, **options: object) -> None:
    install_lambda(cluster, name, f"from sluice_lambda import on_prefix\n@on_prefix({prefix!r})\ndef run(event, context):\n    {body}\n", **{"isolation": "inprocess", **options})


def rate(nodes: int, options: argparse.Namespace) -> dict[str, float]:
    """The backlog is written while the lambda is disabled."""
    figures = {}
    with Counted(nodes) as cluster:
        for number, (title, (count, body, settings)) in enumerate(RATES.items()):
            name, keys = f"r{number}", [f"r{number}/{n}" for n in range(count)]
            install(cluster, name, f"{name}/", body, **settings)
            cluster.cli("lambda", "disable", name)
            cluster.bulk(keys * (RATE_EVENTS // count))
            cluster.disk.set(options.ms)
            cluster.cli("lambda", "enable", name)
            wait_for(lambda name=name: cluster.written(f"out/{name}/") > 0, 60, interval=0.2)
            first = done = cluster.written(f"out/{name}/")
            began = time.monotonic()
            while done < RATE_EVENTS and time.monotonic() - began < RATE_SYNCS * options.ms / 1000:
                time.sleep(3 * options.ms / 1000)
                done = cluster.written(f"out/{name}/")
            figures[title] = (done - first) / (time.monotonic() - began) * options.ms / 1000
            cluster.disk.set(0)
            cluster.cli("lambda", "rm", "--yes", name)
    return figures


def syncs_in_a_row(cluster: Counted, keys: list[str], ms: int) -> float:
    client, value, began = cluster.http(), os.urandom(1000), time.monotonic()
    client.put(keys[0], value)
    wait_for(lambda: client.get(keys[-1]).body == value, 60, interval=0.002)
    return (time.monotonic() - began) * 1000 / ms


def latency(nodes: int, options: argparse.Namespace) -> dict[str, float]:
    figures = {}
    with Counted(nodes) as cluster:
        cluster.cli("pool", "put", "all")
        cluster.cli("pool", "put", "one", "--shards", 1)
        for number, (title, (stages, body, pool)) in enumerate(PIPELINES.items()):
            keys = [f"{pool}/p{number}/s{stage}/x" for stage in range(stages + 1)]
            for stage in range(stages):
                install(cluster, f"p{number}s{stage}", keys[stage][:-1], f"NEXT = {keys[stage + 1]!r}; {body}")
            syncs_in_a_row(cluster, keys, 1)  # a feed's first commit also fences its shards
            cluster.disk.set(options.ms)
            times = []
            for _ in range(options.rounds):
                time.sleep(0.6 + 2 * random.random())
                times.append(syncs_in_a_row(cluster, keys, options.ms))
            cluster.disk.set(0)
            figures[title] = statistics.median(times)
    return figures


def syncs_per_second(cluster: Counted, seconds: float) -> float:
    began, before = time.monotonic(), cluster.syncs()
    time.sleep(seconds)
    return (cluster.syncs() - before) / (time.monotonic() - began)


def idle(nodes: int, _: argparse.Namespace) -> dict[str, float]:
    with Counted(nodes) as cluster:
        for number in range(4):
            cluster.cli("pool", "put", f"barn{number}", "--history-age", "7d")
            install(cluster, f"door{number}", f"barn{number}/", PUT)
            cluster.bulk([f"barn{number}/door"] * 2)
        time.sleep(10)
        return {"Syncs a second": syncs_per_second(cluster, 60)}


def sense(cluster: Counted, sensor: int, until: float) -> None:
    client, due = cluster.http(), time.monotonic() + random.random()
    while due < until:
        time.sleep(max(0.0, due - time.monotonic()))
        client.put(f"sensors/{sensor}", b"21.5")
        due += 1


def wear(nodes: int, _: argparse.Namespace) -> dict[str, float]:
    figures = {}
    for interval_ms in 0, 100:
        with Counted(nodes, ("--commit-interval-ms", interval_ms)) as cluster, concurrent.futures.ThreadPoolExecutor(100) as pool:
            install(cluster, "convert", "sensors/", PUT)
            sensors = [pool.submit(sense, cluster, sensor, time.monotonic() + 13) for sensor in range(100)]
            time.sleep(2)
            figures[f"Interval of {interval_ms} ms"] = syncs_per_second(cluster, 10)
            for sensor in sensors:
                sensor.result()
    return figures


def backlog_cpu(cluster: Counted, events: int) -> float:
    """The processor time for a backlog of the lambda "cpu"."""
    cluster.cli("lambda", "disable", "cpu")
    cluster.bulk([f"in/{n % 100}" for n in range(events)])
    time.sleep(2)
    pids = [node.child.pid for node in cluster.nodes.values()]
    before = cpu_seconds(pids, descendants=True)
    cluster.cli("lambda", "enable", "cpu")
    wait_for(lambda: lambda_status(cluster, "cpu")["effects"] >= events, 600, interval=0.5)
    return cpu_seconds(pids, descendants=True) - before


def sluice_cpu(nodes: int, state: bool) -> float:
    with Counted(nodes) as cluster:
        install(cluster, "cpu", "in/", STATE * state + PUT)
        return backlog_cpu(cluster, CPU_EVENTS)


def redis_cpu(nodes: int, state: bool) -> float:
    """With three nodes, the server has two replicas."""
    redis = importlib.import_module("redis")
    ports = free_ports(nodes)
    with contextlib.ExitStack() as stack:
        servers = []
        for port in ports:
            command = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--appendonly", "yes", "--appendfsync", "always",
                       "--repl-diskless-sync-delay", "0", "--dir", stack.enter_context(tempfile.TemporaryDirectory())]
            command += ["--replicaof", "127.0.0.1", str(ports[0])] * (port != ports[0])
            servers.append(stack.enter_context(subprocess.Popen(command, stdout=subprocess.DEVNULL)))
            stack.callback(servers[-1].kill)
        time.sleep(2)
        client = redis.Redis(port=ports[0])
        client.xgroup_create("in", "group", mkstream=True)
        batch = client.pipeline(transaction=False)
        for number in range(CPU_EVENTS):
            batch.xadd("in", {"key": f"in/{number % 100}", "value": "21.5"})
        batch.execute()
        time.sleep(1)
        before = cpu_seconds([server.pid for server in servers])
        consumer = subprocess.Popen([sys.executable, "-c", CONSUMER, str(ports[0]), str(CPU_EVENTS), "state" * state])
        _, status, usage = os.wait4(consumer.pid, 0)
        if status != 0:
            raise SystemExit("the Redis consumer has failed")
        return cpu_seconds([server.pid for server in servers]) - before + usage.ru_utime + usage.ru_stime


def cpu(nodes: int, options: argparse.Namespace) -> dict[str, float]:
    if shutil.which("redis-server") is None or importlib.util.find_spec("redis") is None:
        print("skipped: cpu needs redis-server and python3-redis")
        return {}
    figures = {}
    for title, state in ("One write", False), ("With state", True):
        rounds = [(sluice_cpu(nodes, state), redis_cpu(nodes, state)) for _ in range(options.rounds)]
        figures[f"{title}: Sluice, µs"] = statistics.median(ours for ours, _ in rounds) / CPU_EVENTS * 1e6
        figures[f"{title}: against Redis"] = statistics.median(ours / theirs for ours, theirs in rounds)
    return figures


def reader_cpu(nodes: int, language: str, events: int, records: bool) -> float:
    cluster = Counted(nodes, ("--allow-compiler", "yes"))
    for node in cluster.nodes.values():
        node.command[0] = str(BUILD / ("sluiced" if records else "sluiced-without-evidence"))
    with cluster:
        cluster.bulk([*READS])
        if language == "C":
            install_lambda(cluster, "cpu", READER_IN_C, "c", isolation="inprocess")
        else:
            install(cluster, "cpu", "in/", "".join(f"context.get({key!r}); " for key in READS) + PUT)
        seconds = backlog_cpu(cluster, events)
        run = cluster.http().call("GET", "/v1/cause/out/in/0").json["run"]
        assert len(run["reads"]) == len(READS) if records else run is None, run
        return seconds


def evidence(nodes: int, options: argparse.Namespace) -> dict[str, float]:
    figures = {}
    for language in "C", "Python":
        rounds = [[reader_cpu(nodes, language, options.events, records) for records in (True, False)] for _ in range(options.rounds)]
        figures[f"{language}: µs"] = statistics.median(ours for ours, _ in rounds) / options.events * 1e6
        figures[f"{language}: ratio (target: 1.10)"] = statistics.median(ours / bare for ours, bare in rounds)
    return figures


def main() -> None:
    parts = {part.__name__: part for part in (rate, latency, idle, wear, cpu, evidence)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", type=lambda text: text.split(","), default=list(parts), help=", ".join(parts))
    parser.add_argument("--nodes", type=int, nargs="+", default=[1, 3])
    parser.add_argument("--ms", type=int, default=100, help="what a sync takes longer, for rate and latency")
    parser.add_argument("--events", type=int, default=CPU_EVENTS, help="the backlog, for evidence")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    for part in options.parts:
        columns = [parts[part](nodes, options) for nodes in options.nodes]
        print(f"{part:<40}" + "".join(f"{f'{nodes} nodes':>10}" for nodes in options.nodes))
        for title in columns[0]:
            print(f"  {title:<38}" + "".join(f"{column[title]:>10.2f}" for column in columns), flush=True)


if __name__ == "__main__":
    main()
