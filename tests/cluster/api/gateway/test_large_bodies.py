"""The gateway reads large bodies past libmicrohttpd's buffer. No byte may change its place or its request."""

import base64
import contextlib
import hashlib
import http.client
import random
import socket

import pytest
from harness import Cluster

VALUE = random.Random(1).randbytes(1_000_003)


@pytest.fixture(scope="module")
def cluster():
    cluster = Cluster(nodes=1)
    cluster.gateway.command += ["--memory", "16M"]
    with cluster:
        yield cluster


def put(key, value):
    digest = base64.b64encode(hashlib.sha256(value).digest()).decode()
    return f"PUT /v1/objects/{key} HTTP/1.1\r\nHost: localhost\r\nContent-Digest: sha-256=:{digest}:\r\nContent-Length: {len(value)}\r\n\r\n".encode() + value


def connect(cluster):
    return socket.create_connection(("127.0.0.1", cluster.http_port), 60)


def statuses(connection, count):
    found = []
    with connection.makefile("rb") as stream:
        for _ in range(count):
            found.append(int(stream.readline().split()[1]))
            stream.read(int(http.client.parse_headers(stream)["Content-Length"]))
    return found


def test_pipelined_bodies_stay_apart(cluster):
    sizes = [len(VALUE), 1, 262_144, 0, *range(20_000, 34_000, 701)]
    with connect(cluster) as connection:
        connection.sendall(b"".join(put(f"pipelined/{size}", VALUE[:size]) for size in sizes))
        assert statuses(connection, len(sizes)) == [201] * len(sizes)
    assert all(cluster.http().get(f"pipelined/{size}").body == VALUE[:size] for size in sizes)


def test_many_bodies_arrive_in_pieces_and_some_break_off(cluster):
    draw, values = random.Random(2), [VALUE[number:number + 100_000] for number in range(100)]
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(cluster)) for _ in values]
        unsent = {number: put(f"pieces/{number}", value)[:None if number % 5 else 50_000] for number, value in enumerate(values)}
        while unsent:
            number, size = draw.choice(list(unsent)), draw.randrange(1, 20_000)
            connections[number].sendall(unsent[number][:size])
            if rest := unsent.pop(number)[size:]:
                unsent[number] = rest
            elif number % 5 == 0:
                connections[number].close()
        for number, value in enumerate(values):
            if number % 5:
                assert statuses(connections[number], 1) == [201]
                assert cluster.http().get(f"pieces/{number}").body == value
            else:
                assert cluster.http().get(f"pieces/{number}").status == 404


def test_a_body_that_is_refused_midway_leaves_the_connection_usable(cluster):
    with connect(cluster) as other, connect(cluster) as connection:
        other.sendall(put("unfinished", VALUE)[:-1])  # its memory must not turn the 413 into a 429
        connection.sendall(put("refused", VALUE * 17) + put("next", VALUE))
        assert statuses(connection, 2) == [413, 201]
    assert cluster.http().get("refused").status == 404
    assert cluster.http().get("next").body == VALUE
