"""Prints the MQTT figures of docs/reference/benchmarks.md. It runs only if named: pytest -s THIS_FILE."""

import os
import subprocess
import time

import pytest
from harness import Cluster
from mqtt_kit import Site
from slow_disk import slow_disk


@pytest.mark.parametrize(("nodes", "size", "count"), [(1, 200, 5000), (3, 200, 5000), (3, 100_000, 1000)])
def test_backlog(tmp_path, nodes, size, count):
    with Cluster(nodes) as cluster, Site(cluster, tmp_path) as site:
        cluster.wait_for_preferred_leaders()
        inward, outward = site.bridge("--subscribe", "in/#"), site.bridge("--publish", f"{site.name}/out")
        inward.up().stop()
        outward.up().stop()
        device, value = site.device(), os.urandom(size)
        for _ in range(count):
            device.send("in/a", value)
            site.write("out/a", value)
        started = time.monotonic()
        inward.start()
        site.flush(device)
        stored = count / (time.monotonic() - started)

        client = ["mosquitto_sub", "-h", "127.0.0.1", "-p", str(site.broker.port), "-i", "counter", "-c", "-q", "1", "-t", "out/#"]
        subprocess.run([*client, "-E"], check=True)
        started = time.monotonic()
        outward.start()
        subprocess.run([*client, "-C", str(count)], stdout=subprocess.DEVNULL, check=True, timeout=600)
        print(f"\n{nodes} nodes, {size} bytes: {stored:.0f} stored/s, {count / (time.monotonic() - started):.0f} published/s")


@pytest.mark.parametrize(("nodes", "topics", "in_flight"), [(1, 1, 100), (1, 1000, 100), (3, 1, 100), (3, 1000, 100), (3, 1000, 20)])
def test_backlog_with_syncs_of_20_ms(tmp_path, nodes, topics, in_flight, count=10000):
    cluster = Cluster(nodes)
    disk = slow_disk(cluster)
    with cluster, Site(cluster, tmp_path) as site:
        cluster.wait_for_preferred_leaders()
        site.start_broker("set_tcp_nodelay false")  # Mosquitto's default
        bridge = site.bridge("--subscribe", "in/#", f"--in-flight={in_flight}")
        bridge.up().stop()
        device, values = site.device(), [os.urandom(200) for _ in range(count)]
        for number, value in enumerate(values):
            device.send(f"in/{number % topics}", value)
        disk.set(20)
        started = time.monotonic()
        bridge.start()
        site.flush(device)
        print(f"\n{nodes} nodes, {topics} topics, {in_flight} in flight: {count / (time.monotonic() - started):.0f} stored/s")
        assert all(site.values(f"in/{topic}") == values[topic::topics] for topic in range(topics))
