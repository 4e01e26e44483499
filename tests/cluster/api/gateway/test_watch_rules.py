"""What a watch refuses and how, and what its two transports share."""

import json
import time
import urllib.parse

import grpc
import pytest
from gateway_tools import Watch, connect, gateway
from harness import BUILD, Cluster, Http, Process, free_ports

BROWSER = {"Accept": "text/event-stream", "Cache-Control": "no-cache"}
H2_SETTINGS, H2_PING, H2_GOAWAY, H2_ACK = 4, 6, 7, 1


@pytest.mark.parametrize("fields", [
    {"key": "a//b"}, {"key": "a/"}, {"key": "a/../b"}, {"key": ""}, {"prefix": "a" * 1025}, {"regex": "("}, {"key": "a", "from": "x" * 513},
    {"key": "a", "content_type": "image"}, {"key": "a", "min_size": 2, "max_size": 1},
], ids=lambda fields: urllib.parse.urlencode(fields)[:30])
def test_both_transports_refuse_a_malformed_watch_in_the_same_words(shared_store, stubs, fields):
    rest = Watch(shared_store.http_port, urllib.parse.urlencode(fields))
    with pytest.raises(grpc.RpcError) as refusal:
        next(stubs.Client(f"127.0.0.1:{shared_store.grpc_port}").store.Watch(stubs.pb.WatchRequest(**fields), timeout=20))
    assert (rest.status, refusal.value.code()) == (400, grpc.StatusCode.INVALID_ARGUMENT)
    assert rest.problem["detail"] == refusal.value.details()


def test_both_transports_share_one_subscription(shared_store, stubs):
    with gateway(shared_store) as own:
        client = stubs.Client(f"127.0.0.1:{own.grpc_port}")
        rest, call = Watch(own.port, "glob=/shared/*"), client.store.Watch(stubs.pb.WatchRequest(glob="/shared/*"), timeout=20)
        call.initial_metadata()
        assert b"\nsluice_watches_upstream 1\n" in Http(own.port).call("GET", "/metrics").body
        client.put("shared/a", b"1")
        assert rest.next()[1]["key"] == next(event.object.key for event in call if event.object.key) == "shared/a"
        call.cancel()


def test_a_transient_failure_is_an_event_for_browsers_and_a_status_for_others(tmp_path):
    port, absent = free_ports(2)
    alone = Process("gateway", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--nodes", f"tcp:127.0.0.1:{absent}"],
                    tmp_path / "gateway.log").start()
    try:
        Cluster.wait_for(lambda: Http(port).call("GET", "/healthz").status == 200, 20, "the gateway does not start")

        def watch(query, **headers):
            return Http(port).call("GET", f"/v1/watch?{query}", Sluice_Timeout="50ms", **headers)

        assert watch("prefix=a").status == watch("prefix=a", Accept="text/event-stream").status == 503
        assert watch("key=a//b", **BROWSER).status == 400
        cursor = str(time.time_ns())
        answer = watch("prefix=a", Last_Event_ID=cursor, **BROWSER)
        assert (answer.status, answer.headers["Content-Type"]) == (200, "text/event-stream")
        assert answer.body.endswith(b"\n\n")
        fields = dict(line.split(": ", 1) for line in answer.body.decode().splitlines() if line)
        assert json.loads(fields.pop("data"))["code"] == "unavailable"
        assert fields == {"retry": "1000", "id": cursor, "event": "error"}
    finally:
        alone.kill()


def h2_frame(kind, flags=0, payload=b""):
    return len(payload).to_bytes(3, "big") + bytes([kind, flags, 0, 0, 0, 0]) + payload


@pytest.mark.long
def test_a_grpc_client_may_ping_every_few_seconds(shared_store):
    """gRPC's default ends the connection at the fourth ping."""
    with connect(shared_store.grpc_port) as connection, connection.makefile("rb") as frames:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + h2_frame(H2_SETTINGS))
        for pause in (0, 5.5, 5.5, 5.5, 0):
            time.sleep(pause)
            connection.sendall(h2_frame(H2_PING, payload=bytes(8)))
            while (head := frames.read(9))[3:5] != bytes([H2_PING, H2_ACK]):
                payload = frames.read(int.from_bytes(head[:3], "big"))
                assert head and head[3] != H2_GOAWAY, payload
                if head[3:5] == bytes([H2_SETTINGS, 0]):
                    connection.sendall(h2_frame(H2_SETTINGS, H2_ACK))
            frames.read(8)
