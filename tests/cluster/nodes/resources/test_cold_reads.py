"""No read of the disk holds up the reactor. slow_disk.c names the thread of each read that has to wait."""

import base64
import collections
import concurrent.futures
import contextlib
import json
import random
import signal

import pytest
from gateway_tools import Watch
from harness import Cluster
from lambda_upload import install_lambda
from sluice_cli import AS_COPY
from waiting import wait_for

PATIENCE_S = 60
EVENT_NS = 1_700_000_000 * 10**9
KEYS = 1000
COPY = """
from sluice_lambda import on_prefix

@on_prefix("old/frame/")
def copy(event, context):
    if event.deleted:
        return
    context.put("copies/" + event.key, bytes(event.value) + context.get("old/journal").value[:5])
"""


class Store:
    """Nodes with the smallest cache, and a pool with every form of stored value."""

    def __init__(self, cluster, folder):
        self.cluster, self.folder, self.http = cluster, folder, cluster.http(PATIENCE_S)
        draw = random.Random(1)
        self.call("PUT", "pools/old", {"shards": 1})
        self.began = int(self.call("PUT", "objects/old/journal", b"start" * 200).json["time_ns"])
        for first in range(0, KEYS, 200):
            self.call("POST", "batch", {"operations": [
                {"op": "put", "key": self.key(i), "data": base64.b64encode(draw.randbytes(40)).decode()} for i in range(first, first + 200)]})
        for i in range(40):
            late = 5 * (i % 7 == 4)
            self.call("PUT", "objects/old/sensor", b"%d" % i, Sluice_Object_Time=str(EVENT_NS + (i - late) * 1000 + i),
                      **({"If_Match": "*"} if late else {}))  # after a backdated put, a new leader would read all keys into its cache
            self.time = self.call("PUT", f"objects/old/value/{i % 3}", draw.randbytes(1024)).json["time_ns"]
        self.frames = [draw.randbytes(size) for size in (100_000, 600_000, 1_500_000)]
        for i, frame in enumerate(self.frames):
            self.call("PUT", f"objects/old/frame/{i}", frame)
            self.call("PATCH", "objects/old/journal", b"line %d" % i, Content_Type="application/vnd.sluice.append")
        self.call("PUT", "objects/old/text", b"compressible " * 9000)
        self.call("DELETE", "objects/old/value/1")

    @staticmethod
    def key(number):
        return f"old/key/{number:04}/{random.Random(number).randbytes(20).hex()}"

    def call(self, method, path, body=None, **headers):
        if isinstance(body, dict):
            body, headers = json.dumps(body), {"Content_Type": "application/json"}
        response = self.http.call(method, f"/v1/{path}", body, Sluice_Timeout="30s", **headers)
        assert response.status < 300, (path, response.status, response.body)
        return response

    def empty_caches(self):
        for name in ("reads", "forgetful"):
            (self.folder / name).unlink(missing_ok=True)
        for node in self.cluster.nodes.values():
            node.kill(signal.SIGTERM)
        for node in self.cluster.nodes.values():
            node.start()
        self.cluster.wait_ready(PATIENCE_S)
        wait_for(lambda: self.http.put("old/zz", b"hot").status < 300 and all(each["figures"] for each in self.cluster.status()["nodes"]), PATIENCE_S, "no leader")
        (self.folder / "reads").touch()

    def reads(self, thread):
        return collections.Counter(line.split()[1] for line in (self.folder / "reads").read_text().splitlines() if line.startswith(f"{thread} "))

    def expect_no_wait(self, what):
        assert not self.reads("reactor"), f"{what} made the reactor wait for the disk"


@contextlib.contextmanager
def filled(nodes, folder, preload):
    cluster = Cluster(nodes=nodes, sluiced_options=("--cache-bytes", 1 << 20, "--history-ms-min", 100))
    for node in cluster.nodes.values():
        node.env = {"LD_PRELOAD": preload("slow_disk"), "SLOW_DISK": str(folder)}
    with cluster:
        yield Store(cluster, folder)
        assert not any("corrupt" in node.log.read_text() for node in cluster.nodes.values())


@pytest.fixture(scope="module")
def store(tmp_path_factory, preload):
    with filled(1, tmp_path_factory.mktemp("disk"), preload) as made:
        yield made


def read_everything(store):
    def get(path, **headers):
        response = store.http.call("GET", f"/v1/{path}", Sluice_Timeout="30s", **headers)
        assert response.status in (200, 206, 404), (path, response.body)
        return path, response.status, response.body if response.status < 300 else response.code

    watch = Watch(store.cluster.http_port, f"prefix=old/frame/&from={store.time}")
    yield "a watch", [watch.next() for _ in store.frames]
    watch.connection.close()
    for path in (store.key(500), store.key(700) + "/absent", f"old/sensor?clock=object&at={EVENT_NS + 13_500}", "old/value/0?version=3",
                 f"old/value/2?at={store.time}", "old/value/1", "old/journal", "old/text", "old/frame/0"):
        yield get(f"objects/{path}")
    yield get("objects/old/frame/2", Range="bytes=700000-700099")
    yield get(f"cause/{store.key(900)}")
    yield "a listing", store.call("GET", f"objects?prefix=old/&limit=1000&at={store.time}").json["objects"]
    for path in ("history/old/sensor?clock=object&", "history/old/value/0?", "history/old/journal?", f"history?prefix=old/&from={store.began}&to={store.time}&"):
        yield get(f"{path}data=true", Accept="application/x-ndjson")


def test_reads_give_the_same_results_even_if_the_kernel_caches_nothing(store):
    expected = list(read_everything(store))
    store.empty_caches()
    (store.folder / "forgetful").touch()
    for found, wanted in zip(read_everything(store), expected, strict=True):
        assert found == wanted
        store.expect_no_wait(found[0])
    assert set(store.reads("fetch")) == {".sst", ".blob", ".values"}


@pytest.mark.parametrize("clock", ["commit", "event"])
def test_aggregates_leave_the_disk_to_other_threads(store, clock):
    def aggregate():
        return store.cluster.cli("aggregate", "--prefix", "old/", "--step", "1d", "--clock", clock, "--at", store.time, "--json").stdout

    expected = aggregate()
    store.empty_caches()
    (store.folder / "forgetful").touch()
    assert aggregate() == expected and '"max":39' in expected and store.reads("fetch")
    store.expect_no_wait("an aggregate")


def test_hot_requests_pass_cold_ones_while_the_disk_is_blocked(store):
    store.empty_caches()
    store.call("PUT", "objects/elsewhere", b"")
    (store.folder / "reads").write_text("")
    with concurrent.futures.ThreadPoolExecutor() as threads:
        (store.folder / "blocked").touch()
        try:
            get = threads.submit(store.cluster.http(PATIENCE_S).get, "old/frame/0", Sluice_Timeout="30s")
            waiting = wait_for(lambda: store.reads("fetch").total(), PATIENCE_S, "the get does not reach the disk")
            store.call("PUT", "objects/old/zz", b"same shard")
            put = threads.submit(store.cluster.http(PATIENCE_S).put, store.key(300), b"new", Sluice_Timeout="30s")
            wait_for(lambda: store.reads("fetch").total() > waiting, PATIENCE_S, "the put does not reach the disk")
            store.call("PUT", "objects/elsewhere", b"another shard")
            assert store.call("GET", "objects/old/zz").body == b"same shard"
            assert not get.done() and not put.done()
        finally:
            (store.folder / "blocked").unlink()
        assert get.result().body == store.frames[0] and int(put.result().json["version"]) == 2
    store.expect_no_wait("a request")


def back_up(store):
    store.cluster.cli("backup", store.folder / "image")


def copy_versions(store):
    store.cluster.cli("backup", AS_COPY, store.folder / "copy")


def backfill(store):
    install_lambda(store.cluster, "copy", COPY, **{"from": str(store.began)})
    wait_for(lambda: store.http.get("copies/old/frame/2").body == store.frames[2] + b"start", PATIENCE_S, "the lambda does not catch up")


def count_quota(store):
    store.call("PUT", "quotas/old/key", {"objects": str(2 * KEYS)})
    wait_for(lambda: int(store.call("GET", "quotas/old/key").json["used"]["objects"]) == KEYS, PATIENCE_S, "the objects are not counted")


def expire(store):
    store.cluster.cli("pool", "set", "--yes", "old", "--ttl", "1s", "--history-age", "1s")
    wait_for(lambda: store.http.get("old/text", "?version=1").status == 410, PATIENCE_S, "the objects stay")


@pytest.mark.deep
def test_background_work_leaves_the_disk_to_other_threads(tmp_path, preload):
    with filled(1, tmp_path, preload) as store:
        for work in (back_up, copy_versions, backfill, count_quota, expire):
            store.empty_caches()
            work(store)
            assert store.reads("export" if work is back_up else "fetch")
            store.expect_no_wait(work.__name__)


@pytest.mark.deep
def test_no_replica_waits_for_the_disk_to_apply_a_write(tmp_path, preload):
    with filled(3, tmp_path, preload) as store:
        store.empty_caches()
        store.cluster.wait_for_preferred_leaders()
        for number in range(0, KEYS, 100):
            assert int(store.call("PUT", f"objects/{store.key(number)}", b"new").json["version"]) == 2
        store.call("PUT", "objects/old/sensor", b"40", Sluice_Object_Time=str(EVENT_NS + 50_000))
        store.call("PATCH", "objects/old/journal", b"end", Content_Type="application/vnd.sluice.append")
        store.call("POST", "purge/old/value/0")
        store.call("POST", "batch", {"operations": [{"op": "delete", "key": store.key(i)} for i in range(50, KEYS, 100)]})
        for _ in range(2):  # followers apply a write when the next one arrives
            store.call("PUT", "objects/old/zz", b"")
        assert store.reads("fetch")
        store.expect_no_wait("a write")
