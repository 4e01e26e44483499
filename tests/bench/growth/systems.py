"""Sluice and dask.distributed behind one interface: nodes of two workers, handlers that sleep, and their results."""

import collections
import contextlib
import dataclasses
import functools
import itertools
import json
import logging
import os
import pathlib
import tempfile
import threading
import time
from collections.abc import Iterator
from typing import Any, NamedTuple, Protocol

from harness import Cluster
from lambda_upload import install_lambda

import sluice

WORKERS = 2
PAYLOAD = os.urandom(20_000 - 100)


class Result(NamedTuple):
    key: str
    due: float
    node: int
    done: float


@dataclasses.dataclass(frozen=True)
class Handler:
    prefix: str
    seconds: float
    order: str
    urgent: bool = False


def frame(due: float, slow_node: int) -> bytes:
    return json.dumps({"due": due, "slow": slow_node}).encode().ljust(100) + PAYLOAD


class System(Protocol):
    def deploy(self, handler: Handler) -> None: ...
    def put(self, key: str, value: bytes) -> None: ...
    def finish(self, handler: Handler) -> list[Result]: ...


class Sluice:
    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.names: dict[Handler, str] = {}
        self.numbers = itertools.count()
        self.connections = threading.local()

    def deploy(self, handler: Handler) -> None:
        name = self.names[handler] = f"handler{next(self.numbers)}"
        config = {"prefix": handler.prefix, "seconds": handler.seconds, "into": f"results/{name}/"}
        code = pathlib.Path(__file__).with_name("handler.py").read_text()
        install_lambda(self.cluster, name, code, config=config, order=handler.order, isolation="process")

    def put(self, key: str, value: bytes) -> None:
        if not hasattr(self.connections, "http"):
            self.connections.http = self.cluster.http()
        response = self.connections.http.put(key, value)
        assert response.status in (200, 201), response.body

    def finish(self, handler: Handler) -> list[Result]:
        name = self.names.pop(handler)
        self.cluster.cli("lambda", "rm", name)
        versions = sluice.Client(self.cluster.url).history(prefix=f"results/{name}/", values=True)
        return [Result._make([*json.loads(each.value or b""), each.time_ns / 1e9]) for each in versions]


@contextlib.contextmanager
def start_sluice(nodes: int) -> Iterator[System]:
    cluster = Cluster(nodes=nodes, fabric="tcp", sluiced_options=("--lambda-workers", WORKERS, "--lambda-env", "NODE"))
    for number, node in cluster.nodes.items():
        node.env = {"NODE": str(number)}
    with cluster:
        cluster.wait_for_preferred_leaders()
        yield Sluice(cluster)


def dask_task(value: bytes, seconds: float) -> tuple[float, int, float]:
    import distributed

    head, node = json.loads(value[:100]), int(distributed.get_worker().name) + 1
    time.sleep(seconds * (5 if head["slow"] == node else 1))
    return head["due"], node, time.time()


class Dask:
    """The client keeps each key's order: it submits a frame when the key's previous task has ended."""

    def __init__(self, client: Any) -> None:
        self.client = client
        self.lock = threading.RLock()
        self.results: dict[Handler, list[tuple[str, Any]]] = {}
        self.waiting: dict[str, collections.deque[bytes]] = collections.defaultdict(collections.deque)
        self.running: dict[str, Any] = {}

    def deploy(self, handler: Handler) -> None:
        self.results[handler] = []

    def put(self, key: str, value: bytes) -> None:
        with self.lock:
            handler = next(each for each in self.results if key.startswith(each.prefix))
            if handler.order == "latest":
                self.waiting[key].clear()
            self.waiting[key].append(value)
            self.submit(handler, key)

    def submit(self, handler: Handler, key: str) -> None:
        if key not in self.running and self.waiting[key]:
            self.running[key] = self.client.submit(dask_task, self.waiting[key].popleft(), handler.seconds, pure=False, priority=int(handler.urgent))
            self.running[key].add_done_callback(functools.partial(self.ended, handler, key))

    def ended(self, handler: Handler, key: str, future: Any) -> None:
        with self.lock:
            del self.running[key]
            self.results[handler].append((key, future))
            self.submit(handler, key)

    def finish(self, handler: Handler) -> list[Result]:
        with self.lock:
            self.waiting.clear()
        while self.running:
            time.sleep(0.05)
        ended = self.results.pop(handler)
        values = self.client.gather([future for _, future in ended])
        return [Result(key, *value) for (key, _), value in zip(ended, values, strict=True)]


@contextlib.contextmanager
def start_dask(nodes: int) -> Iterator[System]:
    import distributed

    with (
        tempfile.TemporaryDirectory() as directory,
        distributed.LocalCluster(n_workers=nodes, threads_per_worker=WORKERS, host="127.0.0.1", dashboard_address="127.0.0.1:0",
                                 scheduler_kwargs={"dashboard": False}, local_directory=directory, silence_logs=logging.ERROR) as cluster,
        distributed.Client(cluster) as client,
    ):
        yield Dask(client)
