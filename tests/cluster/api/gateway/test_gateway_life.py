"""Readiness, connection limits and shutdown."""

import contextlib
import http.client
import signal
import socket
import time

import pytest
from gateway_tools import Watch, connect, gateway, read_to_end
from harness import Cluster, Http

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + bytes([0, 0, 0, 4, 0, 0, 0, 0, 0])
UPLOAD = b"PUT /v1/objects/%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: 4\r\nExpect: 100-continue\r\n\r\n"


def probes(cluster):
    return [cluster.http().call("GET", path).status for path in ("/healthz", "/readyz?require=node", "/readyz")]


@pytest.mark.deep
def test_readiness_follows_frozen_nodes():
    with Cluster(fabric="tcp") as cluster:
        for frozen in 1, 2, 3:
            cluster.nodes[frozen].kill(signal.SIGSTOP)
            if frozen == 1:
                time.sleep(4)  # the heartbeats from before have expired
            expected = {1: [200, 200, 200], 2: [200, 200, 503], 3: [200, 503, 503]}[frozen]
            cluster.wait_for(lambda expected=expected: probes(cluster) == expected, 15, f"no {expected} with {frozen} frozen")
        for node in cluster.nodes.values():
            node.kill(signal.SIGCONT)
        cluster.wait_for(lambda: probes(cluster) == [200, 200, 200], 20, "not ready again")


def test_idle_grpc_connections_leave_descriptors_for_everything_else(shared_store, stubs):
    def is_served(connection):
        with contextlib.suppress(ConnectionError):
            connection.sendall(PREFACE)
            return connection.recv(1) != b""
        return False

    with gateway(shared_store, prefix=["prlimit", "--nofile=256:256"]) as limited, contextlib.ExitStack() as stack:
        idle = [stack.enter_context(connect(limited.grpc_port)) for _ in range(400)]
        assert sum(map(is_served, idle)) == 32
        client = Http(limited.port)
        assert client.put("descriptors", b"x").status == 201
        assert b"sluice_grpc_connections_refused_total 368\n" in client.call("GET", "/metrics").body
        assert "the limit of 32 is reached" in limited.log.read_text()
        stack.close()
        store = stubs.Client(f"127.0.0.1:{limited.grpc_port}").store
        assert store.Get(stubs.pb.GetRequest(key="descriptors"), timeout=20, wait_for_ready=True).data == b"x"


def begin_upload(process, key):
    connection = connect(process.port)
    connection.sendall(UPLOAD % key)
    assert connection.recv(100).startswith(b"HTTP/1.1 100")
    connection.sendall(b"ab")
    return connection


def begin_history(process):
    """A download that is far larger than the socket buffers."""
    connection = http.client.HTTPConnection("127.0.0.1", process.port, timeout=20)
    connection.connect()
    connection.sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
    connection.request("GET", "/v1/history/film?data=true", headers={"Accept": "application/x-ndjson"})
    return connection.getresponse()


def terminate(process):
    process.child.terminate()
    Cluster.wait_for(lambda: "shutting down" in process.log.read_text(), 10, "the gateway does not drain")


@pytest.fixture(scope="module")
def film(shared_store):
    for _ in range(24):
        shared_store.http().put("film", bytes(1 << 20))


def test_a_shutdown_ends_watches_and_lets_transfers_finish(shared_store, stubs, film):
    with gateway(shared_store, "--drain-timeout", "1m") as process, begin_upload(process, b"drained") as upload:
        watch, history = Watch(process.port, "key=nothing"), begin_history(process)
        client = stubs.Client(f"127.0.0.1:{process.grpc_port}", [("grpc.http2.bdp_probe", 0)])
        versions = client.store.History(stubs.pb.HistoryRequest(key="film", data=True))
        next(versions)
        terminate(process)
        assert watch.next() == ("end", None)
        upload.sendall(b"cd")
        assert read_to_end(upload).startswith(b"HTTP/1.1 201")
        assert history.read().count(b"\n") == 24
        assert sum(1 for _ in versions) == 23
        assert process.child.wait(20) == 0
        assert "cut" not in process.log.read_text()


@pytest.mark.parametrize("timeout, signals", [("200ms", 1), ("1m", 2)])
def test_a_shutdown_logs_what_it_cuts_and_no_client_takes_it_for_complete(shared_store, film, timeout, signals):
    with gateway(shared_store, "--drain-timeout", timeout) as process, begin_upload(process, b"cut"):
        history = begin_history(process)
        for _ in range(signals):
            terminate(process)
        assert process.child.wait(20) == 0
        with pytest.raises((http.client.IncompleteRead, ConnectionError)):
            history.read()
        log = process.log.read_text()
    assert 'cuts off PUT "/v1/objects/cut"' in log and 'cuts off GET "/v1/history/film?data=true"' in log
    assert shared_store.http().get("cut").status == 404
