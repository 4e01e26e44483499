"""What the gateway's tests share: further gateways, raw sockets, the CLI and event streams."""

import contextlib
import http.client
import json
import re
import socket

from harness import BUILD, Cluster, Http, Process, free_ports


@contextlib.contextmanager
def gateway(cluster, *options, build=BUILD, prefix=()):
    """Another gateway of the cluster, with `port` and `grpc_port`."""
    port, grpc_port = free_ports(2)
    command = [*prefix, build / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc_port}",
               "--nodes", ",".join(cluster.addresses.values()), *options]
    process = Process("gateway", command, cluster.directory / f"gateway-{port}.log").start()
    process.port, process.grpc_port = port, grpc_port
    try:
        Cluster.wait_for(lambda: "serving gRPC" in process.log.read_text(), 20, "the gateway does not start")
        if "--tls-key" not in options:
            Cluster.wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 20, "the gateway is not ready")
        yield process
    finally:
        process.kill()
        process.child.wait()


def connect(port):
    return socket.create_connection(("127.0.0.1", port), 20)


def read_to_end(connection):
    return b"".join(iter(lambda: connection.recv(1 << 16), b""))


def metric(client, name):
    return int(re.search(rf"^{re.escape(name)} (\d+)$", client.call("GET", "/metrics").body.decode(), re.MULTILINE)[1])


class Watch:
    """A stream of server-sent events. `cursor` is the last id that was read."""

    def __init__(self, port, query, cursor=None, headers=None):
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=20)
        self.connection.request("GET", f"/v1/watch?{query}", headers={**({"Last-Event-ID": cursor} if cursor else {}), **(headers or {})})
        self.response = self.connection.getresponse()
        self.status, self.cursor = self.response.status, cursor
        self.problem = None if self.status == 200 else json.load(self.response)

    def next(self):
        """The type and data of the next event that is not progress."""
        kind, progress = None, 0
        for line in self.response:
            name, _, text = line.decode().rstrip("\n").partition(": ")
            if name == "id":
                self.cursor = text
            elif name == "event":
                kind = text
                progress += kind == "progress"
                assert progress < 20, "only progress events arrive"
            elif name == "data" and kind != "progress":
                return kind, json.loads(text)
        return "end", None
