"""Rows of the gateway: server-sent events beside nats-server, and gRPC beside etcd. Each side has one server."""

import base64
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import re
import statistics
import struct
import subprocess
import tempfile
from collections.abc import Iterator

import servers
from harness import Cluster, Http, free_ports  # servers has put it on the path
from servers import KIB, Figures, cpu_seconds, wait_for
from table import Line, Options, Row, alternate

WATCHERS = 10_000
KEY = "bench/seen"
# Connections, and calls in flight on each.
SHAPES = ((64, 1), (4, 16))
PUTS_PER_SECOND, GETS_PER_SECOND = 6, 8000  # how long a turn is, roughly


@contextlib.contextmanager
def one_node(options: Options, threads: int = 1) -> Iterator[Cluster]:
    with tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=options.disk) as directory:
        cluster = Cluster(nodes=1, fabric="tcp", directory=directory)
        for process in (*cluster.nodes.values(), cluster.gateway):
            process.command[0] = str(options.build / pathlib.Path(process.command[0]).name)
        cluster.gateway.command += ["--threads", str(threads)] if threads > 1 else []
        with cluster:
            yield cluster


def request(method: str, path: str, body: str = "") -> str:
    return f"{method} {path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(body)}\r\n\r\n{body}"


def fan_out(options: Options, port: int, subscribe: str, ready: str, event: str, put: str) -> Figures:
    puts = max(3, round(options.seconds * PUTS_PER_SECOND))
    command = [str(part) for part in (options.build / "tests/bench/watchers", port, WATCHERS, subscribe, ready, event, port, put, puts)]
    return dict(json.loads(subprocess.run(command, input="\n", stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()[-1]))


def sluice_watchers(options: Options, threads: int) -> Figures:
    with one_node(options, threads) as cluster:
        return fan_out(options, cluster.http_port, request("GET", f"/v1/watch?key={KEY}"), "event: progress", "event: put",
                       request("PUT", f"/v1/objects/{KEY}", "value"))


def nats_watchers(options: Options) -> Figures:
    port, monitor = free_ports(2)
    with servers.running(["nats-server", "-a", "127.0.0.1", "-p", port, "-m", monitor]):
        wait_for(lambda: Http(monitor).call("GET", "/healthz").status == 200, 15, "nats-server does not start")
        return fan_out(options, port, "SUB seen 1\r\nPING\r\n", "PONG", "MSG seen", "PUB seen 5\r\nvalue\r\n")


def watchers(options: Options) -> Iterator[Line]:
    """Sluice commits each put to disk first, and nats-server stores nothing. By default, nats-server uses all cores."""
    cores = min(len(os.sched_getaffinity(0)), 64)
    gateways = {"one thread": 1, f"`--threads {cores}`": cores}
    turns = alternate(options.rounds, {**{name: functools.partial(sluice_watchers, options, threads) for name, threads in gateways.items()},
                                       "nats-server": functools.partial(nats_watchers, options)})
    last = {name: [turn["last_ms"] for turn in each] for name, each in turns.items()}
    first = {name: statistics.median(turn["first_ms"] for turn in each) for name, each in turns.items()}
    for name in gateways:
        yield Line(f"Put to the last of {WATCHERS:,} SSE watchers, {name}, against nats-server", last[name], last["nats-server"], unit=" ms",
                   at_most=1, note=f"The first has the event after {first[name]:.1f} ms, with nats-server after {first['nats-server']:.1f} ms")


@dataclasses.dataclass
class Getter:
    url: str
    serializable_field: int  # of the request: 1 there asks for a read of the local replica
    pids: list[int]
    value: bytes
    directory: pathlib.Path

    def arguments(self, serializable: bool) -> list[str]:
        """For nghttp and h2load. Both protocols have the key in field 1."""
        message = bytes([1 << 3 | 2, len(KEY)]) + KEY.encode() + (bytes([self.serializable_field << 3, 1]) if serializable else b"")
        body = self.directory / "request"
        body.write_bytes(struct.pack(">BI", 0, len(message)) + message)
        return ["-d", str(body), "-H", "content-type: application/grpc", "-H", "te: trailers", self.url]

    def response_bytes(self, arguments: list[str]) -> int:
        body, frames = (subprocess.run(["nghttp", *flags, *arguments], stdout=subprocess.PIPE, check=True).stdout for flags in ((), ("-nv",)))
        if self.value not in body or b" grpc-status: 0\n" not in frames:
            raise RuntimeError(f"{self.url} does not return the value: {frames.decode()}")
        return len(body)

    def gets_per_cpu_second(self, serializable: bool, shape: tuple[int, int], count: int) -> float:
        arguments = self.arguments(serializable)
        size = self.response_bytes(arguments)
        before = cpu_seconds(self.pids)
        output = subprocess.run(["h2load", f"-c{shape[0]}", f"-m{shape[1]}", f"-n{count}", *arguments], stdout=subprocess.PIPE, text=True, check=True).stdout
        used = cpu_seconds(self.pids) - before
        # A failed gRPC call has HTTP status 200 too, but no message. So the bytes of all messages are counted.
        if f" {count} succeeded" not in output or re.findall(r"\((\d+)\) data", output) != [str(count * size)]:
            raise RuntimeError(f"not all of {count} responses have {size} bytes: {output}")
        return count / used


@contextlib.contextmanager
def etcd(options: Options, value: bytes) -> Iterator[Getter]:
    port, peer_port = free_ports(2)
    client, peer = f"http://127.0.0.1:{port}", f"http://127.0.0.1:{peer_port}"
    put = json.dumps({"key": base64.b64encode(KEY.encode()).decode(), "value": base64.b64encode(value).decode()}).encode()
    with tempfile.TemporaryDirectory(prefix="etcd-bench-", dir=options.disk) as directory, servers.running([
            "etcd", "--name", "m", "--data-dir", f"{directory}/m", "--listen-client-urls", client, "--advertise-client-urls", client,
            "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"m={peer}", "--log-level", "error"]) as pid:
        wait_for(lambda: Http(port).call("POST", "/v3/kv/put", put).status == 200, 30, "etcd does not start")
        yield Getter(f"{client}/etcdserverpb.KV/Range", 7, [pid], value, pathlib.Path(directory))


def grpc(options: Options) -> Iterator[Line]:
    """Sluice's CPU time is that of the gateway and the node together."""
    value, count = os.urandom(KIB), max(2000, round(options.seconds * GETS_PER_SECOND))
    with one_node(options) as cluster, etcd(options, value) as theirs:
        cluster.http().put(KEY, value)
        pids = [process.child.pid for process in (cluster.gateway, *cluster.nodes.values())]
        ours = Getter(f"http://127.0.0.1:{cluster.grpc_port}/sluice.v1.Store/Get", 4, pids, value, cluster.directory)
        for getter in (ours, theirs):
            getter.gets_per_cpu_second(True, SHAPES[0], 2000)
        for serializable in (True, False):
            for shape in SHAPES:
                turns = alternate(options.rounds, {name: functools.partial(getter.gets_per_cpu_second, serializable, shape, count)
                                                   for name, getter in (("Sluice", ours), ("etcd", theirs))})
                yield Line(f"{'Serializable' if serializable else 'Linearizable'} gRPC gets per CPU second, {shape[0]} connections with {shape[1]} in "
                           "flight each, against etcd", turns["Sluice"], turns["etcd"], at_least=1.5 if serializable else None)


ROWS: dict[str, Row] = {"watchers": watchers, "grpc": grpc}
