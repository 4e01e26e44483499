"""Where a body ends, and what happens to one that is too large or slow."""

import json
import os
import re
import ssl
import subprocess

import pytest
from gateway_tools import connect, gateway, read_to_end
from harness import Http
from relay import Relay
from sluice_cli import run_cli

HIDDEN = b"PUT /v1/objects/hidden HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx"
SIZE = len(HIDDEN)


@pytest.mark.parametrize("version, headers", [
    ("1.1", f"Content-Length: 0\r\nContent-Length: {SIZE}"),
    ("1.1", f"Content-Length: {SIZE}\r\nContent-Length: 0"),
    ("1.1", f"Content-Length: 2\r\ncontent-length: {SIZE + 2}"),
    ("1.1", f"Content-Length: 0, {SIZE}"),
    ("1.1", f"Content-Length: +{SIZE}"),
    ("1.1", "Content-Length: -1"),
    ("1.1", "Content-Length:"),
    ("1.1", f"Content-Length : {SIZE}"),
    ("1.1", f"Content-Length\v: {SIZE}"),
    ("1.1", f"Content-Length:\r\n {SIZE}"),
    ("1.1", f"Content-Length: 0\r\n {SIZE}"),
    ("1.1", f"Other: a\r\n Content-Length: {SIZE}"),
    ("1.1", f"Other: a\rContent-Length: {SIZE}"),
    ("1.1", "Content-Length: 0\r\nTransfer-Encoding: chunked"),
    ("1.1", "Transfer-Encoding: gzip, chunked"),
    ("1.1", "Transfer-Encoding: identity"),
    ("1.1", "Transfer-Encoding: chunked\r\nTransfer-Encoding: identity"),
    ("1.1", "Transfer-Encoding: chunked"),
    ("1.0", "Connection: keep-alive\r\nTransfer-Encoding: chunked"),
])
def test_a_framing_error_closes_the_connection(shared_store, version, headers):
    with connect(shared_store.http_port) as connection:
        connection.sendall(f"PUT /v1/objects/framed HTTP/{version}\r\nHost: localhost\r\n{headers}\r\n\r\n".encode() + HIDDEN)
        responses = read_to_end(connection)
    assert set(re.findall(rb"HTTP/1.1 (\d+)", responses)) == {b"400"}, responses
    assert [shared_store.http().get(key).status for key in ("framed", "hidden")] == [404, 404]


def test_a_refused_request_with_sound_framing_keeps_the_connection(shared_store):
    with connect(shared_store.http_port) as connection:
        connection.sendall(b"PUT /v1/objects/kept?ack=no HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx"
                           b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        responses = read_to_end(connection)
    assert responses.startswith(b"HTTP/1.1 400") and b"HTTP/1.1 200" in responses


@pytest.mark.parametrize("tls", [False, True])
def test_an_oversized_body_gets_413_however_it_is_framed(shared_store, tmp_path, tls):
    options = ["--value-limit", "1M"]
    if tls:
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=localhost", "-keyout", "key", "-out", "cert"],
                       cwd=tmp_path, check=True, capture_output=True)
        options += ["--tls-certificate", tmp_path / "cert", "--tls-key", tmp_path / "key"]
    mebibyte = bytes(1 << 20)
    chunk = b"100000\r\n" + mebibyte + b"\r\n"
    bodies = [
        (f"Content-Length: {24 << 20}", mebibyte * 24),
        (f"Content-Length: {24 << 20}\r\nExpect: 100-continue", b""),
        (f"Content-Length: {24 << 20}\r\nExpect: 100-continue", mebibyte * 24),
        ("Content-Length: " + "9" * 30, mebibyte),
        ("Transfer-Encoding: chunked\r\nConnection: close", chunk + b"1\r\nx\r\n0\r\n\r\n"),
        ("Transfer-Encoding: chunked", chunk * 24 + b"0\r\n\r\n"),
        ("Transfer-Encoding: chunked", chunk * 3),
    ]
    with gateway(shared_store, *options) as small:
        for headers, body in bodies:
            connection = connect(small.port)
            if tls:
                connection = ssl.create_default_context(cafile=tmp_path / "cert").wrap_socket(connection, server_hostname="localhost")
            with connection:
                # Like most clients, this one sends everything before it reads.
                connection.sendall(f"PUT /v1/objects/large HTTP/1.1\r\nHost: localhost\r\n{headers}\r\n\r\n".encode() + body)
                head, _, problem = read_to_end(connection).partition(b"\r\n\r\n")
            assert head.startswith(b"HTTP/1.1 413"), (headers, head)
            assert "999" in headers or "1048576 bytes" in json.loads(problem)["detail"]
    assert shared_store.http().get("large").status == 404


def test_the_timeout_of_the_cli_does_not_count_the_upload(shared_store, tmp_path):
    value = os.urandom(250_000)
    (tmp_path / "photo").write_bytes(value)
    with Relay(shared_store.http_port, bytes_per_second=100_000) as relay:
        relay.chunk_bytes = 8192
        run_cli("put", "slow", tmp_path / "photo", "--timeout", "2", url=relay.url)
    assert Http(shared_store.http_port).get("slow").body == value
