"""A connection that ends in the middle of a request or response is freed, also while an older connection is idle."""

import contextlib
import socket

import pytest
from gateway_tools import Watch, connect, gateway, metric, read_to_end
from harness import Cluster, Http


@pytest.fixture
def process(shared_store):
    """A gateway with one idle connection, and room for two more."""
    with gateway(shared_store, "--connections", 3, "--drain-timeout", "1m") as started:
        idle = Http(started.port)
        assert idle.call("GET", "/healthz").status == 200
        with contextlib.closing(idle.connection):
            yield started


def test_watchers_that_leave_make_room_for_others(process):
    observer = Http(process.port)
    for _ in range(3):
        watch = Watch(process.port, "key=nothing")
        assert watch.status == 200 and metric(observer, "sluice_http_connections") == 3
        watch.connection.close()
        Cluster.wait_for(lambda: metric(observer, "sluice_http_connections") == 2, 20, "the connection is not freed")


def test_a_shutdown_ends_a_watch_over_http_1_0_while_an_upload_goes_on(process):
    """Only the end of the connection tells such a client that the stream has ended."""
    with connect(process.port) as upload, connect(process.port) as watch:
        upload.sendall(b"PUT /v1/objects/closed/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n"
                       b"Expect: 100-continue\r\nContent-Length: 1\r\n\r\n")
        assert upload.recv(100).startswith(b"HTTP/1.1 100")
        watch.sendall(b"GET /v1/watch?key=nothing HTTP/1.0\r\n\r\n")
        with watch.makefile("rb") as lines:
            assert any(line.startswith(b"data:") for line in lines)
            process.child.terminate()
            assert b"event: error" not in lines.read()
        upload.sendall(b"1")
        assert read_to_end(upload).startswith(b"HTTP/1.1 201")


@pytest.mark.parametrize("rest", [b"Content-Le", b"Content-Length: 9\r\n\r\n", b"Content-Length: 9\r\n\r\npart", b"Transfer-Encoding: chunked\r\n\r\n4\r\npart\r\n"],
                         ids=["in-headers", "after-headers", "in-body", "after-chunk"])
def test_an_upload_ends_if_the_close_arrives_with_its_last_bytes(process, rest):
    with connect(process.port) as upload:
        upload.sendall(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        assert upload.recv(4096).startswith(b"HTTP/1.1 200")
        upload.sendall(b"PUT /v1/objects/closed/b HTTP/1.1\r\nHost: localhost\r\n" + rest, socket.MSG_MORE)
        upload.shutdown(socket.SHUT_WR)
        upload.settimeout(20)  # after 30 s, the limit on slow bodies would close it
        assert b"HTTP/1.1" not in read_to_end(upload)
    assert Http(process.port).call("GET", "/v1/objects/closed/b").status == 404
