"""The gateway writes short events to the socket itself, and long ones through libmicrohttpd. The stream stays whole."""

import contextlib
import http.client
import json
import signal
import socket
import ssl
import subprocess

import pytest
from gateway_tools import gateway
from harness import Cluster


@pytest.fixture(params=["http", pytest.param("https", marks=pytest.mark.deep), pytest.param("http-1.0", marks=pytest.mark.deep)])
def edge(request, shared_store, tmp_path):
    """A gateway whose `watch(key)` returns a response with a small receive buffer."""
    options = ["--drain-timeout", "100ms"]
    if request.param == "https":
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost", "-keyout", "key", "-out", "cert"],
                       cwd=tmp_path, check=True, capture_output=True)
        options += ["--tls-certificate", tmp_path / "cert", "--tls-key", tmp_path / "key"]

    def watch(key):
        connection = socket.socket()
        connection.settimeout(20)
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        connection.connect(("127.0.0.1", process.port))
        if request.param == "https":
            connection = ssl.create_default_context(cafile=tmp_path / "cert").wrap_socket(connection, server_hostname="localhost")
        stack.enter_context(connection)
        version = "1.0" if request.param == "http-1.0" else "1.1"
        connection.sendall(f"GET /v1/watch?key={key}&data=true HTTP/{version}\r\nHost: localhost\r\n\r\n".encode())
        response = stack.enter_context(http.client.HTTPResponse(connection))
        response.begin()
        return response

    with gateway(shared_store, *options) as process, contextlib.ExitStack() as stack:
        process.watch = watch
        process.key = f"writes/{request.node.originalname}/{request.param}"
        Cluster.wait_for(lambda: watch("writes/ready").status == 200, 20, "the gateway is not ready")
        yield process


def next_version(response):
    for line in response:
        if line.startswith(b"data: ") and b'"version"' in line:
            return json.loads(line[6:])["version"]
    return None


def put_each(store, key, quick, sizes):
    """Waits until `quick` has each event, so that the gateway writes them one at a time."""
    versions = []
    for size in sizes:
        versions.append(store.http().put(key, bytes(size)).json["version"])
        assert next_version(quick) == versions[-1]
    return versions


def test_a_client_whose_socket_fills_up_gets_every_event_once(shared_store, edge):
    slow, quick = edge.watch(edge.key), edge.watch(edge.key)
    for sizes in ([9000] * 24, [1, 40000, 1, 11000, 12000, 1], [7000] * 30):
        versions = put_each(shared_store, edge.key, quick, sizes)
        assert [next_version(slow) for _ in versions] == versions


@pytest.mark.deep
def test_a_client_that_stopped_reading_does_not_hold_up_the_shutdown(shared_store, edge):
    _, gone, quick = (edge.watch(edge.key) for _ in range(3))
    put_each(shared_store, edge.key, quick, [9000] * 24)
    gone.fp.raw._sock.shutdown(socket.SHUT_RDWR)
    edge.child.send_signal(signal.SIGTERM)
    assert next_version(quick) is None
    assert edge.child.wait(30) == 0, edge.log.read_text()
