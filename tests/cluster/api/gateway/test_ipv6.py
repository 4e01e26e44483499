"""Nodes and gateways that listen as the chart's `ipv6` makes them serve both address families."""

import http.client
import os
import socket
import subprocess
import sys
from contextlib import closing

from harness import ROOT, Cluster, free_ports


def serve_both_families():
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    health, = free_ports(1)
    cluster = Cluster(nodes=1, fabric="tcp", sluiced_options=("--health", f"[::]:{health}", "--insecure"))
    cluster.gateway.command += ["--insecure"]
    for process in cluster.nodes[1], cluster.gateway:
        words = [str(word) for word in process.command]
        process.command = [word.replace("127.0.0.1", "[::]" if option in ("--listen", "--grpc") else "[::1]")
                           for option, word in zip(["", *words], words, strict=False)]
    with cluster:
        assert cluster.http().put("farm/cow", b"moo").status == 201
        for host in "127.0.0.1", "::1":
            socket.create_connection((host, cluster.grpc_port), 30).close()
            for port in health, cluster.http_port:
                with closing(http.client.HTTPConnection(host, port, timeout=30)) as connection:
                    connection.request("GET", "/healthz")
                    assert connection.getresponse().status == 200


def test_listeners_on_the_ipv6_wildcard_serve_both_families():
    """In a network namespace, because these listeners have no tokens."""
    subprocess.run(["unshare", "-n" if os.geteuid() == 0 else "-rn", sys.executable, __file__],
                   env={**os.environ, "PYTHONPATH": str(ROOT / "tests/lib")}, timeout=120, check=True)


if __name__ == "__main__":
    serve_both_families()
