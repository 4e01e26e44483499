"""ack=delivered: the response does not wait for the disks, and nothing sees the write before they have it."""

import concurrent.futures
import contextlib
import json
import pathlib
import subprocess
from collections.abc import Iterator

import pytest
from harness import Answer, Cluster
from sluice_cli import run_cli

PATIENCE_S = 60
POOL = "early"


@pytest.fixture(scope="module")
def stall_library(tmp_path_factory: pytest.TempPathFactory) -> str:
    library = tmp_path_factory.mktemp("preload") / "stalled_disk.so"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("stalled_disk.c")], check=True)
    return str(library)


@contextlib.contextmanager
def running(library: str, nodes: int) -> Iterator[Cluster]:
    """No leader can be elected while the disks stall, so a long peer timeout keeps a busy machine from asking for one."""
    cluster = Cluster(nodes=nodes, sluiced_options=("--peer-timeout-ms", 5000, "--peer-timeout-max-ms", 5000))
    for node in cluster.nodes.values():
        node.env = {"LD_PRELOAD": library, "STALL_FILE": str(cluster.directory / "stall")}
    with cluster:
        assert cluster.http().call("PUT", f"/v1/pools/{POOL}", b'{"shards": 1, "lateness": 2000000000}', Content_Type="application/json").status == 200
        cluster.wait_for(lambda: cluster.http().put(f"{POOL}/other", b"other").status < 300, PATIENCE_S, "the pool takes no writes")
        cluster.wait_for_preferred_leaders()
        assert cluster.http().put(f"{POOL}/other", b"other").status == 200
        yield cluster


@pytest.fixture(scope="module", params=[1, pytest.param(3, marks=pytest.mark.deep)])
def cluster(request: pytest.FixtureRequest, stall_library: str) -> Iterator[Cluster]:
    with running(stall_library, request.param) as started:
        yield started


@contextlib.contextmanager
def stalled(cluster: Cluster) -> Iterator[None]:
    (cluster.directory / "stall").touch()
    try:
        yield
    finally:
        (cluster.directory / "stall").unlink()


def put(cluster: Cluster, key: str, value: bytes, **headers: str) -> Answer:
    return cluster.http(2 * PATIENCE_S).put(f"{key}?ack=delivered", value, **{"Sluice_Timeout": f"{PATIENCE_S}s", **headers})


def test_every_interface_gets_its_response_while_no_disk_writes(cluster: Cluster) -> None:
    import grpc_stubs
    import sluice

    key, url = f"{POOL}/interfaces", f"http://127.0.0.1:{cluster.http_port}"
    stub = grpc_stubs.Client(f"127.0.0.1:{cluster.grpc_port}")
    with stalled(cluster), stub.channel, sluice.Client(url, timeout=PATIENCE_S) as python:
        rest = put(cluster, key, b"rest")
        assert (rest.status, rest.json["version"], rest.json["durable"]) == (201, 1, False)
        written = stub.put(key, b"grpc", ack=grpc_stubs.pb.ACK_DELIVERED)
        assert (written.version, written.durable) == (2, False)
        cli = json.loads(run_cli("put", key, "--ack", "delivered", "--json", "--url", url, input=b"cli").stdout)
        assert (cli["version"], cli["durable"]) == (3, False)
        made = [python.delete(key, ack="delivered"), python.put(key, b"python", ack="delivered"),
                *python.batch([sluice.Put(key, b"batch"), sluice.Put(key + "2", b"batch")], ack="delivered")]
        assert [(each.version, each.durable) for each in made] == [(4, False), (5, False), (6, False), (1, False)]
    assert cluster.http().get(key).body == b"batch"
    first = cluster.http().get(key, "?version=1")
    assert (first.body, first.headers["Sluice-Time"]) == (b"rest", rest.headers["Sluice-Time"])


def test_concurrent_puts_of_one_key_get_the_versions_that_they_were_told(cluster: Cluster) -> None:
    key = f"{POOL}/contended"
    with stalled(cluster), concurrent.futures.ThreadPoolExecutor(8) as threads:
        responses = list(threads.map(lambda number: put(cluster, key, b"%d" % number).json, range(40)))
    assert sorted(each["version"] for each in responses) == list(range(1, 41))
    for number, each in enumerate(responses):
        assert each["durable"] is False
        assert cluster.http().get(key, f"?version={each['version']}").body == b"%d" % number


def test_an_early_response_says_what_a_replay_says(cluster: Cluster) -> None:
    key = f"{POOL}/late"
    headers = {"Idempotency_Key": "late", "Sluice_Object_Time": "2001-01-01T00:00:00Z", "Sluice_Labels": "cow=2716"}
    with stalled(cluster):
        early = put(cluster, key, b"late", **headers)
    replay = put(cluster, key, b"late", **headers)
    assert early.json["late"] is True
    assert (early.status, early.json) == (replay.status, {**replay.json, "durable": False})


def test_reads_wait_for_the_write_and_none_sees_it_early(cluster: Cluster) -> None:
    key, client = f"{POOL}/read", cluster.http()
    assert client.put(key, b"old").status == 201
    paths = [f"/v1/objects/{key}", f"/v1/history/{key}", f"/v1/objects?prefix={key}"]
    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        with stalled(cluster):
            written = put(cluster, key, b"new")
            assert written.json["durable"] is False
            reader = threads.submit(cluster.http(2 * PATIENCE_S).get, key, Sluice_Timeout=f"{PATIENCE_S}s")
            for path in paths:
                assert client.call("GET", path, Sluice_Timeout="100ms").status in (503, 504), path
            after = client.get(key, "?consistency=stable", Sluice_Timeout="100ms", Sluice_After=written.headers["Sluice-Time"])
            assert after.status in (503, 504)
            assert client.get(f"{POOL}/other").body == b"other"
            assert not reader.done()
        assert reader.result().body == b"new"


def test_what_cannot_be_predicted_waits_for_the_disks(cluster: Cluster) -> None:
    key = f"{POOL}/fallback"
    with concurrent.futures.ThreadPoolExecutor(2) as threads:
        with stalled(cluster):
            first = put(cluster, key, b"one", Idempotency_Key="once")
            assert first.json["durable"] is False
            replay = threads.submit(put, cluster, key, b"one", Idempotency_Key="once")
            conditional = threads.submit(put, cluster, key, b"two", If_Match=first.headers["ETag"])
            assert cluster.http().put(f"{key}/default", b"", Sluice_Timeout="100ms").status in (503, 504)
            assert not replay.done() and not conditional.done()
        assert (replay.result().json["version"], replay.result().headers["Idempotency-Replayed"]) == (1, "true")
        assert conditional.result().json["version"] == 2
    assert "durable" not in replay.result().json and "durable" not in conditional.result().json


def test_an_acknowledged_delete_has_made_room_in_its_quota(cluster: Cluster) -> None:
    prefix, client = f"{POOL}/limited", cluster.http(2 * PATIENCE_S)
    assert client.put(f"{prefix}/old", b"old").status == 201
    assert client.call("PUT", f"/v1/quotas/{prefix}", b'{"objects": 1}', Content_Type="application/json").status < 300
    cluster.wait_for(lambda: client.call("GET", f"/v1/quotas/{prefix}").json["state"] == "live", PATIENCE_S, "the quota is not counted")
    assert put(cluster, f"{prefix}/new", b"new").status == 507

    def replace() -> tuple[int, int]:
        deleted = client.call("DELETE", f"/v1/objects/{prefix}/old?ack=delivered", Sluice_Timeout=f"{PATIENCE_S}s")
        return deleted.status, put(cluster, f"{prefix}/new", b"new").status

    with concurrent.futures.ThreadPoolExecutor(1) as threads:
        with stalled(cluster):
            replaced = threads.submit(replace)
            concurrent.futures.wait([replaced], timeout=0.2)
        assert replaced.result() == (200, 201)


@pytest.mark.deep
def test_the_write_survives_a_leader_that_dies_before_any_disk_has_it(stall_library: str) -> None:
    key = f"{POOL}/survivor"
    with running(stall_library, 3) as cluster:
        leader = cluster.nodes[cluster.leader_of(f"{POOL}/other")]
        with stalled(cluster):
            written = put(cluster, key, b"kept")
            assert written.json["durable"] is False
            leader.kill()
        cluster.wait_for(lambda: cluster.http().get(key).status < 500, PATIENCE_S, "no new leader")
        found = cluster.http().get(key)
        assert (found.body, found.headers["ETag"], found.headers["Sluice-Time"]) == (b"kept", '"1"', written.headers["Sluice-Time"])
