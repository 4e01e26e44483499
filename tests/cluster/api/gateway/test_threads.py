"""A gateway with several threads behaves as one. Connections that are opened one after another go to different threads."""

import contextlib
import itertools
import json
import os
import pathlib
import select
import signal
import struct
import subprocess
import time

import grpc
import pytest
from gateway_tools import Watch, connect, gateway, metric, read_to_end
from harness import BUILD, Cluster, Empty, Http
from waiting import wait_for

THREADS = 3
RECORDS_BLOCK = 2


def one_client_per_thread(port):
    """Also waits until all earlier connections have ended, so that every thread gets one."""
    clients = [Http(port)]
    wait_for(lambda: metric(clients[0], "sluice_http_connections") == 1, 20, "earlier connections stay open")
    clients += [Http(port) for _ in range(THREADS - 1)]
    assert all(client.call("GET", "/healthz").status == 200 for client in clients)
    return clients


def begin_put(port, key, size, sent):
    connection = connect(port)
    connection.sendall(f"PUT /v1/objects/{key} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: {size}\r\n\r\n".encode()
                       + bytes(sent))
    return connection


@pytest.fixture(scope="module")
def threaded(shared_store):
    with gateway(shared_store, "--threads", THREADS) as process:
        yield process


def test_connections_and_calls_spread_evenly(threaded, stubs):
    """Each thread that has a watcher holds one subscription at the store."""
    observer = Http(threaded.port)
    wait_for(lambda: metric(observer, "sluice_http_connections") == 1, 20, "earlier connections stay open")
    watches = [Watch(threaded.port, "key=spread/rest") for _ in range(2 * THREADS)]
    assert metric(observer, "sluice_watches_upstream") == THREADS
    client = stubs.Client(f"127.0.0.1:{threaded.grpc_port}")
    calls = [client.store.Watch(stubs.pb.WatchRequest(key="spread/grpc"), timeout=20) for _ in range(THREADS)]
    for call in calls:
        call.initial_metadata()
    assert metric(observer, "sluice_watches_upstream") == 2 * THREADS
    observer.put("spread/rest", b"1")
    observer.put("spread/grpc", b"1")
    for watch in watches:
        assert watch.next()[1]["key"] == "spread/rest"
        watch.connection.close()
    for call in calls:
        assert next(event.object.key for event in call if event.object.key) == "spread/grpc"
        call.cancel()
    observer.connection.close()


def test_every_thread_reports_the_metrics_of_all(threaded):
    clients = one_client_per_thread(threaded.port)
    for client in clients:
        assert client.call("GET", "/v1/holds/none").status == 404
    for client in clients:
        wait_for(lambda c=client: metric(c, 'sluice_http_requests_total{route="/v1/holds/{name}",status="404"}') == THREADS, 20,
                 "the requests of other threads are missing")
        assert metric(client, "sluice_http_connections") == THREADS
    for client in clients:
        client.connection.close()


def test_a_request_reflects_the_responses_of_other_threads(threaded):
    clients = one_client_per_thread(threaded.port)
    for turn in range(2 * THREADS):
        first, second, third = (clients[(turn + i) % THREADS] for i in range(3))
        pool = json.dumps({"kind": "volatile", "shards": 1}).encode()
        assert first.call("PUT", f"/v1/pools/threads{turn}", pool, Content_Type="application/json").status == 200
        written = second.put(f"threads{turn}/a", b"1")
        assert written.status == 201 and not written.json["durable"]
        assert third.get(f"threads{turn}/a").body == b"1"
        assert int(first.put("threads/later", b"1").json["time_ns"]) > int(written.json["time_ns"])
        assert second.call("DELETE", f"/v1/pools/threads{turn}?force=true").status in (200, 204)
    for client in clients:
        client.connection.close()


def test_an_upload_continues_on_other_threads(threaded):
    clients, value = one_client_per_thread(threaded.port), os.urandom((8 << 20) + 5)
    upload = clients[0].call("POST", "/v1/uploads/threads/large").json["upload"]
    assert clients[1].call("PATCH", f"/v1/uploads/threads/large?upload={upload}&offset=0", value[:8 << 20]).status == 200
    assert int(clients[0].call("GET", f"/v1/uploads/threads/large?upload={upload}").json["offset"]) == 8 << 20
    assert clients[2].put(f"threads/large?upload={upload}&offset={8 << 20}", value[8 << 20:]).status == 201
    assert clients[1].get("threads/large").body == value
    for client in clients:
        client.connection.close()


@pytest.mark.deep
def test_the_steps_of_a_restore_may_come_to_different_threads():
    with Cluster(nodes=1) as source:
        assert all(source.http().put(f"farm/{i}", b"moo").status == 201 for i in range(20))
        stream = source.http().call("GET", "/v1/backup?image=false").body
    with Empty(nodes=1) as target, gateway(target, "--threads", THREADS) as process:
        clients = itertools.cycle(one_client_per_thread(process.port))
        backup = f"backup={stream[16:32].hex()}"
        run = f"until={time.time_ns()}&{backup}"
        assert next(clients).call("POST", f"/v1/restore?step=begin&{run}").status == 200
        while stream:
            (kind,), (size,) = struct.unpack_from("<H", stream, 6), struct.unpack_from("<I", stream, 32)
            block, stream = stream[:64 + size], stream[64 + size:]
            if kind == RECORDS_BLOCK:
                assert next(clients).call("POST", f"/v1/restore?cut=0&{backup}", block).status == 200
        assert next(clients).call("POST", f"/v1/restore?step=end&{run}").status == 200
        assert [len(next(clients).call("GET", "/v1/objects?prefix=farm/").json["objects"]) for _ in range(THREADS)] == [20] * THREADS


def test_a_second_process_on_the_same_ports_is_refused(shared_store, threaded):
    for ports in ((threaded.port, 0), (0, threaded.grpc_port)):
        second = subprocess.run([BUILD / "sluice-gateway", "--threads", "2", "--nodes", shared_store.addresses[1],
                                 "--listen", f"127.0.0.1:{ports[0]}", "--grpc", f"127.0.0.1:{ports[1]}"],
                                capture_output=True, text=True, timeout=60, check=False)
        assert second.returncode == 1 and "cannot listen on" in second.stderr


def test_the_limits_hold_for_the_process(shared_store, stubs):
    with gateway(shared_store, "--threads", THREADS, "--memory", 300_000, "--connections", 4) as limited:
        clients = one_client_per_thread(limited.port)
        rpc = stubs.Client(f"127.0.0.1:{limited.grpc_port}")
        holder = begin_put(limited.port, "limits/held", 200_001, 200_000)
        wait_for(lambda: metric(clients[0], "sluice_http_memory_bytes") >= 200_000, 20, "the body is not counted")
        assert [client.put("limits/more", bytes(200_000)).status for client in clients] == [429] * THREADS
        with pytest.raises(grpc.RpcError) as refusal:
            rpc.put("limits/more", bytes(200_000))
        assert refusal.value.code() == grpc.StatusCode.RESOURCE_EXHAUSTED

        with begin_put(limited.port, "limits/fifth", 0, 0) as fifth, holder:
            assert not select.select([fifth], [], [], 0.2)[0]
            holder.sendall(b"1")
            assert read_to_end(holder).startswith(b"HTTP/1.1 201")
            assert read_to_end(fifth).startswith(b"HTTP/1.1 201")
        wait_for(lambda: metric(clients[0], "sluice_http_memory_bytes") == 0, 20, "the memory is not given back")
        rpc.put("limits/more", bytes(200_000))


@pytest.mark.parametrize("finish", [True, False])
def test_a_shutdown_drains_every_thread(shared_store, stubs, finish):
    with gateway(shared_store, "--threads", THREADS, "--drain-timeout", "1m") as process, contextlib.ExitStack() as stack:
        clients = one_client_per_thread(process.port)
        uploads = [stack.enter_context(begin_put(process.port, f"drain/{finish}{i}", 2, 1)) for i in range(THREADS)]
        wait_for(lambda: metric(clients[0], "sluice_http_in_flight") == THREADS + 1, 20, "the uploads do not begin")
        watches = [Watch(process.port, "key=nothing") for _ in range(THREADS)]
        rpc = stubs.Client(f"127.0.0.1:{process.grpc_port}")
        calls = [rpc.store.Watch(stubs.pb.WatchRequest(key="nothing"), timeout=30) for _ in range(THREADS)]
        for call in calls:
            call.initial_metadata()
        process.child.terminate()
        assert [watch.next() for watch in watches] == [("end", None)] * THREADS
        for call in calls:
            with pytest.raises(grpc.RpcError, match="this gateway is closing its streams"):
                list(call)
        assert [client.call("GET", "/readyz").status for client in clients] == [503] * THREADS
        if finish:
            for upload in uploads:
                upload.sendall(b"2")
                assert read_to_end(upload).startswith(b"HTTP/1.1 201")
        else:
            process.child.send_signal(signal.SIGINT)
        assert process.child.wait(20) == 0
        assert pathlib.Path(process.log).read_text().count("cuts off PUT") == (0 if finish else THREADS)
