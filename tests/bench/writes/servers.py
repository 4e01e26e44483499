"""Sluice, Redis or NATS JetStream on this machine, and the load that write_load puts on them."""

import contextlib
import dataclasses
import json
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from site import addsitedir
from typing import Any

addsitedir(str(pathlib.Path(__file__).resolve().parents[2] / "lib"))

from cpu_time import cpu_seconds
from folders import ROOT as ROOT
from harness import Cluster, free_ports
from stream_kit import make_pool
from table import Options
from waiting import wait_for

KIB, MIB, GIB = 1 << 10, 1 << 20, 1 << 30
PREFIX = "bench/"
# By default, retention would not begin within a short run.
SHORT_HISTORY = ("--history-ms-min", 1000)
Figures = dict[str, float]


def stop(*_: object) -> None:
    """The handler of SIGTERM. A second signal must not interrupt the removal of servers and their data."""
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    sys.exit(1)


@dataclasses.dataclass
class Server:
    program: pathlib.Path
    protocol: str
    addresses: list[str]
    pids: list[int]
    fixed: Mapping[str, object] = dataclasses.field(default_factory=dict, kw_only=True)  # options of every load

    def command(self, **load: object) -> list[str]:
        """`load` names the options of write_load."""
        flags = [f"--{name.replace('_', '-')}" + ("" if value is True else f"={value}") for name, value in {"prefix": PREFIX, **load, **self.fixed}.items()]
        return [str(self.program), *flags, self.protocol, *self.addresses]

    def parts(self, **load: object) -> list[Figures]:
        return [json.loads(line) for line in subprocess.run(self.command(**load), stdout=subprocess.PIPE, text=True, check=True).stdout.splitlines()]

    def load(self, **load: object) -> Figures:
        figures = self.parts(**load)[-1]
        return {**figures, **self.after_load(), "busy_after_s": self.settle()}

    def after_load(self) -> Figures:
        return {}

    def fill(self, **load: object) -> None:
        """A load of which every put must succeed."""
        figures = self.load(**load)
        if figures["refused"] or figures["failed"]:
            raise RuntimeError(f"{figures['refused']:,.0f} puts were refused and {figures['failed']:,.0f} failed")

    def caught_up(self) -> bool:
        raise NotImplementedError

    def replicated_load(self, **load: object) -> Figures:
        """Like `load`, but the clock runs until all three copies have the data."""
        figures, ended = self.parts(**load)[-1], time.monotonic()
        wait_for(self.caught_up, 60, "the replicas do not catch up", interval=0.002)
        figures["rate"] = figures["count"] / (figures["seconds"] + time.monotonic() - ended)
        self.after_load()
        return {**figures, "busy_after_s": self.settle()}

    def settle(self) -> float:
        """Waits for work that the load left behind, which would slow the next turn. Returns its CPU seconds."""
        first = used = cpu_seconds(self.pids)
        for _ in range(100):
            time.sleep(0.1)
            before, used = used, cpu_seconds(self.pids)
            if used - before < 0.025:
                break
        return used - first


@dataclasses.dataclass
class Sluice(Server):
    cluster: Cluster

    def pool(self, prefix: str, **policy: object) -> None:
        make_pool(self.cluster, prefix.rstrip("/"), **policy)
        wait_for(lambda: all(shard["leader"] for shard in self.cluster.status()["shards"]), 30, "a shard has no leader")

    def caught_up(self) -> bool:
        return not any(replica.get("lag") for shard in self.cluster.status()["shards"] for replica in shard["replicas"])

    def stop_nodes(self, how: signal.Signals = signal.SIGTERM) -> None:
        for node in self.cluster.nodes.values():
            node.kill(how)

    def start_nodes(self) -> None:
        """Returns once the nodes listen on tcp and every shard of the pool has taken a put."""
        self.pids = [node.start().child.pid for node in self.cluster.nodes.values()]
        for address in self.addresses:
            wait_for(lambda address=address: socket.create_connection(("127.0.0.1", address.split(":")[-1])), 60, "a node does not listen").close()
        wait_for(lambda: self.parts(prefix=f"{PREFIX}-", bytes=8, count=100)[-1]["count"] == 100, 60, "the nodes take no puts")

    def written_bytes(self) -> int:
        return sum(int(pathlib.Path(f"/proc/{pid}/io").read_text().split("\nwrite_bytes:")[1].split()[0]) for pid in self.pids)


def last_release(options: Options) -> pathlib.Path:
    """Its build folder. That of the compatibility tests serves only if it is optimized."""
    build = pathlib.Path(os.environ.get("SLUICE_RELEASED", options.build / "released"), options.release, "build")
    if (build / "sluiced").exists() and "-O2" in (build / "flags").read_text().split():
        return build
    subprocess.run([ROOT / "scripts/released", "--optimized", options.release], env={**os.environ, "BUILD": str(options.build)}, stdout=2, check=True)
    return options.build / f"released-optimized-{options.release}/build"


@contextlib.contextmanager
def sluice(options: Options, *flags: object, nodes: int = 3, fabric: str = "tcp", build: pathlib.Path | None = None) -> Iterator[Sluice]:
    build = build or options.build
    with tempfile.TemporaryDirectory(prefix="sluice-bench-", dir=options.disk) as directory:
        cluster = Cluster(nodes=nodes, fabric=fabric, directory=directory, sluiced_options=flags)
        for process in (*cluster.nodes.values(), cluster.gateway):
            process.command[0] = str(build / pathlib.Path(process.command[0]).name)
        with cluster:
            # A node that is not there yet would not lead its share of a new pool's shards.
            wait_for(lambda: [node["reachable"] for node in cluster.status()["nodes"]] == [True] * nodes, 30, "a node is missing")
            yield Sluice(build / "tests/bench/write_load", "sluice", list(cluster.addresses.values()), [node.child.pid for node in cluster.nodes.values()], cluster)


@contextlib.contextmanager
def released(options: Options, *flags: object, nodes: int = 3) -> Iterator[Sluice]:
    """The servers of the last release, under the same load generator as ours."""
    with sluice(options, *flags, nodes=nodes, build=last_release(options)) as server:
        yield dataclasses.replace(server, program=options.build / "tests/bench/write_load")


@contextlib.contextmanager
def running(command: Sequence[object]) -> Iterator[int]:
    with subprocess.Popen([str(part) for part in command], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as child:
        try:
            yield child.pid
        finally:
            child.kill()


def redis_info(port: int) -> dict[str, str]:
    with socket.create_connection(("127.0.0.1", port), 30) as connection, connection.makefile("rb") as answer:
        connection.sendall(b"INFO\r\n")
        text = answer.read(int(answer.readline()[1:])).decode()
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


@dataclasses.dataclass
class Redis(Server):
    replicas: list[int]

    def lag_bytes(self) -> int:
        written = int(redis_info(int(self.addresses[0]))["master_repl_offset"])
        return max(0, written - min(int(redis_info(port)["slave_repl_offset"]) for port in self.replicas))

    def caught_up(self) -> bool:
        return self.lag_bytes() == 0

    def after_load(self) -> Figures:
        """A primary that has lost a replica does less work, so its figure would not count."""
        lag = self.lag_bytes()
        wait_for(self.caught_up, 60, "Redis's replicas do not catch up")
        info = redis_info(int(self.addresses[0]))
        if (info["connected_slaves"], info["sync_full"], info["sync_partial_ok"]) != ("2", "2", "0"):
            raise RuntimeError("a replica of Redis was disconnected during the run")
        return {"lag_bytes": lag}

    def with_wait(self) -> "Redis":
        return dataclasses.replace(self, protocol="redis-wait")


@contextlib.contextmanager
def redis(options: Options, persistent: bool) -> Iterator[Redis]:
    primary, *replicas = ports = free_ports(3)
    with contextlib.ExitStack() as stack:
        pids = []
        for port in ports:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="redis-bench-", dir=options.disk))
            pids.append(stack.enter_context(running([
                "redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", directory, "--save", "", "--repl-diskless-sync-delay", 0,
                "--client-output-buffer-limit", "replica 0 0 0",
                *(("--appendonly", "yes", "--appendfsync", "always") if persistent else ()),
                *(("--replicaof", "127.0.0.1", primary) if port != primary else ())])))
            wait_for(lambda port=port: redis_info(port), 15, "redis-server does not start")
        server = Redis(options.build / "tests/bench/write_load", "redis", [str(primary)], pids, replicas)
        wait_for(lambda: all(redis_info(port)["master_link_status"] == "up" for port in replicas), 30, "Redis's replicas do not connect")
        server.with_wait().load(count=1)  # the primary streams to a replica only after its first acknowledgement
        yield server


def jetstream(port: int, subject: str, body: object = None) -> dict[str, Any]:
    payload = "" if body is None else json.dumps(body)
    with socket.create_connection(("127.0.0.1", port), 1) as connection, connection.makefile("rb") as answer:
        connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB answer 1\r\nPUB $JS.API.{subject} answer {len(payload)}\r\n{payload}\r\n'.encode())
        for line in answer:
            if line.startswith(b"MSG "):
                return dict(json.loads(answer.readline()))
    raise ConnectionError("nats-server closed the connection")


@contextlib.contextmanager
def nats(options: Options, persistent: bool) -> Iterator[Server]:
    """One stream with three replicas. In memory it keeps 512 MiB, as a volatile pool does by default."""
    ports, routes = free_ports(3), free_ports(3)
    stream = {"name": "bench", "subjects": ["bench.>"], "num_replicas": 3, "storage": "file" if persistent else "memory", "max_bytes": -1 if persistent else 512 * MIB}
    with contextlib.ExitStack() as stack:
        directory = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="nats-bench-", dir=options.disk)))
        pids = []
        for port, route in zip(ports, routes, strict=True):
            (directory / f"{port}.conf").write_text(json.dumps({
                "server_name": str(port), "listen": f"127.0.0.1:{port}", "max_payload": 2 * MIB, "jetstream": {"store_dir": str(directory / str(port))},
                "cluster": {"name": "bench", "listen": f"127.0.0.1:{route}", "routes": [f"nats://127.0.0.1:{each}" for each in routes if each != route]}}, indent=1))
            pids.append(stack.enter_context(running(["nats-server", "-c", directory / f"{port}.conf"])))
        wait_for(lambda: "error" not in jetstream(ports[0], "STREAM.CREATE.bench", stream), 60, "JetStream does not create the stream")
        wait_for(lambda: jetstream(ports[0], "STREAM.INFO.bench")["cluster"]["leader"], 30, "the stream has no leader")
        leader = jetstream(ports[0], "STREAM.INFO.bench")["cluster"]["leader"]
        yield Server(options.build / "tests/bench/write_load", "nats", [leader], pids, fixed={"prefix": "bench.", "connections": 1})
