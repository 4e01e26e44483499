"""Starts core nodes and gateways as real processes, for tests that kill, stop and starve them."""

import contextlib
import functools
import http.client
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time

from folders import BUILD
from folders import ROOT as ROOT
from sluice_cli import run_cli
from waiting import wait_for

PORTS = range(12000, 32000)  # below those that the kernel gives to outgoing connections
PORTS_PER_BLOCK = 25
port_blocks = []  # the sockets that reserve this process's blocks
spare_ports = []
os.register_at_fork(after_in_child=spare_ports.clear)


def reserve_ports():
    """A block of ports belongs to the process that has bound its name, until that process ends."""
    firsts = PORTS[::PORTS_PER_BLOCK]
    for first in random.SystemRandom().sample(firsts, len(firsts)):
        claim = socket.socket(socket.AF_UNIX)
        try:
            claim.bind(f"\0sluice-test-ports-{first}")
        except OSError:
            claim.close()
            continue
        port_blocks.append(claim)
        return range(first, first + PORTS_PER_BLOCK)
    raise RuntimeError(f"running tests have reserved all ports from {PORTS[0]} to {PORTS[-1]}")


def free_ports(count):
    """Ports that no other caller gets while this process runs, even before a server listens on them or while it is down."""
    ports = []
    while len(ports) < count:
        try:
            port = spare_ports.pop()
        except IndexError:
            spare_ports.extend(reserve_ports())
            continue
        with contextlib.suppress(OSError), socket.socket() as tried:
            tried.bind(("127.0.0.1", port))
            ports.append(port)
    return ports


class Answer:
    def __init__(self, status, headers, body):
        self.status, self.headers, self.body = status, headers, body

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def code(self):
        """The stable code of problem+json, or None."""
        try:
            return self.json.get("code")
        except ValueError:
            return None


class Http:
    """One keep-alive connection; opens it again when it broke."""

    def __init__(self, port, timeout=30):
        self.port, self.timeout, self.connection = port, timeout, None

    def call(self, method, path, body=None, **headers):
        headers = {name.replace("_", "-"): value for name, value in headers.items()}
        # Beside other tests, writing this much can take longer than the gateway's default timeout.
        if isinstance(body, bytes) and len(body) >= 16 << 20 and not any(name.lower().endswith("-timeout") for name in headers):
            headers["Sluice-Processing-Timeout"] = "25s"
        if self.connection is None:
            self.connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=self.timeout)
        try:
            self.connection.request(method, path, body=body, headers=headers)
            answer = self.connection.getresponse()
            return Answer(answer.status, answer.headers, answer.read())
        except (OSError, http.client.HTTPException):
            self.connection.close()
            self.connection = None
            raise

    def put(self, key, body, **headers):
        return self.call("PUT", f"/v1/objects/{key}", body, **headers)

    def get(self, key, query="", **headers):
        return self.call("GET", f"/v1/objects/{key}{query}", **headers)


class Process:
    def __init__(self, name, command, log, env=None):
        self.name, self.command, self.log, self.env = name, [str(part) for part in command], log, env
        self.child = None

    def start(self):
        with open(self.log, "ab") as log:
            self.child = subprocess.Popen(self.command, stdout=log, stderr=log, env={**os.environ, **(self.env or {})})
        return self

    def kill(self, sign=signal.SIGKILL):
        if self.child and self.child.poll() is None:
            self.child.send_signal(sign)
            if sign in (signal.SIGKILL, signal.SIGTERM):
                self.child.wait(30)
            if sign == signal.SIGSTOP:
                os.waitid(os.P_PID, self.child.pid, os.WSTOPPED)  # on a busy machine some of its threads run on for a while

    def running(self):
        return self.child is not None and self.child.poll() is None


class Cluster:
    """`nodes` core nodes over `fabric` and one gateway, in a directory of their own."""

    default_options = ()  # conftest.py sets them for tests; benchmarks have none
    build = BUILD  # the folder of the CLI

    def __init__(self, nodes=3, fabric="shm", directory=None, sluiced_options=()):
        self.own = directory is None
        self.directory = pathlib.Path(directory or tempfile.mkdtemp(prefix="sluice-test-"))
        self.http_port, self.grpc_port, *ports = free_ports(2 + nodes)
        mark = f"sluice-test-{os.getpid()}-{self.http_port}"
        self.addresses = {i: f"shm:{mark}-{i}" if fabric == "shm" else f"tcp:127.0.0.1:{ports[i - 1]}" for i in range(1, nodes + 1)}
        peers = [part for i, address in self.addresses.items() for part in ("--peer", f"{i}={address}")]
        self.nodes = {
            i: Process(f"node{i}", [BUILD / "sluiced", "--id", i, "--data", self.directory / f"node{i}", "--listen", address, "--allow-inprocess", "yes",
                                    *self.default_options, *peers, *sluiced_options], self.directory / f"node{i}.log")
            for i, address in self.addresses.items()
        }
        self.gateway = Process("gateway", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{self.http_port}", "--grpc", f"127.0.0.1:{self.grpc_port}",
                                           "--nodes", ",".join(self.addresses.values())], self.directory / "gateway.log")

    def use(self, build):
        """Takes the nodes, the gateway and the CLI from another build folder. Running processes stay as they are."""
        self.build = build
        for node in self.nodes.values():
            node.command[0] = str(build / "sluiced")
        self.gateway.command[0] = str(build / "sluice-gateway")
        return self

    def start(self, wait=True):
        for node in self.nodes.values():
            node.start()
        self.gateway.start()
        if wait:
            self.wait_ready()
            # A majority takes writes, but most tests count on every node. One may never come.
            with contextlib.suppress(AssertionError):
                self.wait_for(self.is_complete, 5, "a node does not register")
        return self

    def is_complete(self):
        """Whether all nodes have registered. A released cluster then rises from level 1."""
        state = self.status()
        return state.get("level") != 1 and all(node.get("incarnation") != "0" for node in state.get("nodes", ()))

    @functools.cached_property
    def url(self):
        return f"http://127.0.0.1:{self.http_port}"

    def cli(self, *arguments, **options):
        """`run_cli` with this cluster's gateway."""
        return run_cli(*arguments, url=self.url, **{"build": self.build, **options})

    def http(self, timeout=30):
        return Http(self.http_port, timeout)

    def wait_ready(self, seconds=20):
        """Until a write succeeds."""
        def ready():
            return self.http(5).put("_ready", b"1").status in (200, 201)
        self.wait_for(ready, seconds, "the cluster takes no writes")

    wait_for = staticmethod(wait_for)

    def status(self):
        return self.http().call("GET", "/v1/cluster").json

    def wait_for_preferred_leaders(self):
        """A new cluster moves leaders after about three seconds. A test that needs them to stay waits for that."""
        self.wait_for(lambda: all(each["leader"] == each["replicas"][0]["node"] for each in self.status()["shards"]), 30, "leaders keep moving")

    def leader_of(self, key):
        """The node that leads the shard of a key, which is made where it is missing."""
        http_client = self.http()
        if http_client.get(key).status == 404:
            http_client.put(key, b"probe")
        shard = http_client.call("GET", f"/v1/objects?prefix={key}&limit=1").json["objects"][0]["shard"]
        for each in self.status()["shards"]:
            if each["id"] == shard:
                return each["leader"]
        raise KeyError(shard)

    def stop(self):
        self.gateway.kill(signal.SIGTERM)
        for node in self.nodes.values():
            node.kill(signal.SIGCONT)
            node.kill(signal.SIGTERM)
        for process in [*self.nodes.values(), self.gateway]:
            process.kill()

    def __enter__(self):
        try:
            return self.start()
        except BaseException:
            self.__exit__(*sys.exc_info())
            raise

    def __exit__(self, kind, error, trace):
        self.stop()
        if kind is not None:
            for process in [*self.nodes.values(), self.gateway]:
                with contextlib.suppress(OSError):
                    tail = pathlib.Path(process.log).read_text(errors="replace").splitlines()[-25:]
                    print(f"--- {process.name}", *tail, sep="\n", file=sys.stderr)
        if self.own:
            shutil.rmtree(self.directory, ignore_errors=True)


class Busy:
    """Threads that work while the body of a with statement runs: each calls `run` with its argument, which looks at self.stopping."""

    def __init__(self, run, arguments):
        self.stopping = threading.Event()
        self.threads = [threading.Thread(target=run, args=(argument,), daemon=True) for argument in arguments]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_):
        self.stopping.set()
        for thread in self.threads:
            thread.join(60)


class Writers(Busy):
    """Puts of rising numbers under a few keys each; remembers what was acknowledged and the longest pause between two acknowledgements."""

    def __init__(self, cluster, count=4, keys=8, keyed_every=1):
        """Each `keyed_every`th write carries an Idempotency-Key: a shard remembers a limited number of them (docs/reference/limits.md), and refuses what is beyond."""
        super().__init__(self.run, range(count))
        self.cluster, self.keys, self.keyed_every = cluster, keys, keyed_every
        self.acknowledged, self.longest, self.errors, self.total = {}, 0.0, {}, 0
        self.lock = threading.Lock()
        self.last = None

    def run(self, writer):
        http_client, number = self.cluster.http(), 0
        while not self.stopping.is_set():
            number += 1
            key = f"w{writer}/k{number % self.keys}"
            try:
                keyed = {"Idempotency_Key": f"{writer}-{number}"} if number % self.keyed_every == 0 else {}
                answer = http_client.put(key, str(number).encode(), Sluice_Timeout="10s", **keyed)
            except (OSError, http.client.HTTPException) as error:
                self.note_error(type(error).__name__)
                continue
            if answer.status in (200, 201):
                self.note(key, answer.json["version"], number)
            else:
                self.note_error(answer.code or answer.status)
                time.sleep(0.01)

    def note(self, key, version, number):
        now = time.monotonic()
        with self.lock:
            if self.last is not None:
                self.longest = max(self.longest, now - self.last)
            self.last = now
            self.total += 1
            self.acknowledged[key, version] = number

    def note_error(self, what):
        with self.lock:
            self.errors[what] = self.errors.get(what, 0) + 1

    def reset_pause(self):
        with self.lock:
            self.longest, self.last = 0.0, time.monotonic()

    def pause(self):
        with self.lock:
            since = time.monotonic() - self.last if self.last else 0.0
            return max(self.longest, since)

    def verify(self, http_client):
        """Every acknowledged write is there, under the version that was acknowledged."""
        missing = []
        for (key, version), number in self.acknowledged.items():
            answer = http_client.get(key, f"?version={version}")
            if answer.status != 200 or answer.body != str(number).encode():
                missing.append((key, version, number, answer.status, answer.body[:60]))
        assert not missing, f"{len(missing)} acknowledged writes are lost or wrong, the first: {missing[:3]}"


class Empty(Cluster):
    """A cluster in which nothing was written yet, as one has to be that takes a backup back."""

    def wait_ready(self, seconds=20):
        def ready():
            state = self.status()  # a released cluster starts at level 1
            return self.http(5).call("GET", "/readyz").status == 200 and all(shard["leader"] for shard in state["shards"]) and state["level"] > 1
        self.wait_for(ready, seconds, "the cluster is not ready")


class Skip(Exception):
    """Skips a test, with the reason. It is for helpers that also run outside pytest."""
