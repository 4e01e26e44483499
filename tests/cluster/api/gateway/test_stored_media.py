"""A value is stored and served as what it was meant to be."""

import base64
import email
import gzip
import json

import pytest
from gateway_tools import Watch
from harness import Empty
from mixed import Released, upgrade
from sluice_cli import run_cli

PACKED = gzip.compress(b'{"celsius":38.5}')
GZIP = {"Content_Type": "application/json", "Content_Encoding": "gzip"}


def media(entry):
    return entry["content_type"], entry.get("content_encoding")


def parts(response):
    return email.message_from_bytes(f"Content-Type: {response.headers['Content-Type']}\r\n\r\n".encode() + response.body).get_payload()


@pytest.mark.parametrize("method, kind", [("PUT", "text/plain"), ("PATCH", "application/vnd.sluice.append")])
def test_a_partial_upload_is_refused(shared_store, method, kind):
    http = shared_store.http()
    http.put("video", b"0123456789")
    refused = http.call(method, "/v1/objects/video", b"6789", Content_Type=kind, Content_Range="bytes 6-9/10")
    assert refused.status == 400 and "Content-Range" in refused.json["detail"]
    assert http.get("video").body == b"0123456789"


def test_rest_returns_the_encoding_wherever_it_serves_the_value(shared_store):
    http, expected = shared_store.http(), ("application/json", "gzip")
    watch = Watch(shared_store.http_port, "prefix=rest/&content_type=application/json&data=true")
    tag = http.put("rest/a", PACKED, traceparent=f"00-{'1' * 32}-{'2' * 16}-01", **GZIP).headers["ETag"]
    for response in (http.get("rest/a"), http.get("rest/a", "?version=1"), http.get("rest/a", Range="bytes=0-3"),
                     http.get("rest/a", If_None_Match=tag), http.get("rest/a", "?since=1"), http.call("HEAD", "/v1/objects/rest/a")):
        assert (response.headers["Content-Type"], response.headers["Content-Encoding"]) == expected
    assert http.get("rest/a").body == PACKED
    assert media(watch.next()[1]) == expected
    assert media(http.call("GET", "/v1/objects?prefix=rest/").json["objects"][0]) == expected
    assert media(http.call("GET", "/v1/history/rest/a").json["versions"][0]) == expected
    assert media(http.call("GET", "/v1/history/rest/a?data=true", Accept="application/x-ndjson").json) == expected
    assert media(http.call("POST", "/v1/snapshot", b'{"keys":["rest/a"]}').json["objects"][0]) == expected
    [part] = parts(http.call("GET", "/v1/history/rest/a?data=true", Accept="multipart/mixed"))
    assert (part["Content-Type"], part["Content-Encoding"]) == expected
    http.put("rest/a", b"{}", Content_Type="application/json", Content_Encoding="identity")
    assert "Content-Encoding" not in http.get("rest/a").headers


def test_a_batch_and_the_cli_can_state_an_encoding(shared_store, tmp_path):
    http, port = shared_store.http(), shared_store.http_port
    put = {"op": "put", "key": "stated/a", "data": base64.b64encode(PACKED).decode(), "content_encoding": "gzip, br"}
    assert http.call("POST", "/v1/batch", json.dumps({"operations": [put]})).status == 200
    assert http.get("stated/a").headers["Content-Encoding"] == "gzip, br"
    (tmp_path / "b").write_bytes(PACKED)
    run_cli("put", "stated/b", tmp_path / "b", "-t", "text/csv; charset=utf-8", "--content-encoding", "gzip", url=f"http://127.0.0.1:{port}")
    assert media(json.loads(run_cli("get", "stated/b", "--json", url=f"http://127.0.0.1:{port}").stdout)) == ("text/csv; charset=utf-8", "gzip")


def test_an_encoding_that_cannot_be_kept_is_refused(shared_store):
    http = shared_store.http()
    assert http.put("unkept", b"x", Content_Encoding='gzip; a="b"').status == 400
    assert http.put("unkept", b"x", Content_Type="a/" + "b" * 233, Content_Encoding="gzip").status == 400
    assert http.put("unkept", b"x", Content_Type="a/" + "b" * 232, Content_Encoding="gzip").status == 201
    assert http.call("PATCH", "/v1/objects/unkept", PACKED, Content_Type="application/vnd.sluice.append", Content_Encoding="gzip").status == 415
    assert http.call("POST", "/v1/batch", PACKED, **GZIP).status == 415
    assert http.get("unkept").body == b"x"


def test_grpc_keeps_and_returns_the_encoding(shared_store, stubs):
    client, pb = stubs.Client(f"127.0.0.1:{shared_store.grpc_port}"), stubs.pb
    client.put("grpc/a", PACKED, content_type="application/json", content_encoding="gzip")
    client.store.Batch(pb.BatchRequest(operations=[pb.Operation(put=pb.PutRequest(key="grpc/b", data=PACKED, content_encoding="br"))]))
    for found in (client.get("grpc/a"), *client.store.History(pb.HistoryRequest(key="grpc/a", data=True))):
        assert (found.content_type, found.content_encoding, found.data) == ("application/json", "gzip", PACKED)
    assert shared_store.http().get("grpc/b").headers["Content-Encoding"] == "br"


@pytest.mark.parametrize("field", ["content_type", "content_encoding"])
@pytest.mark.parametrize("text", ["a/b\r\nETag: 1", "a\n", "a/\x7f", "a/é"])
def test_grpc_refuses_what_no_header_can_hold(shared_store, stubs, field, text):
    with stubs.fails(stubs.CODE.INVALID_ARGUMENT):
        stubs.Client(f"127.0.0.1:{shared_store.grpc_port}").put("unprintable", b"x", **{field: text})


@pytest.mark.parametrize("kind", ["text/Html", "image/svg+Xml", "text/xsl", "application/pdf", "text/plain, text/html"])
def test_every_stored_object_is_sandboxed(shared_store, kind):
    http = shared_store.http()
    http.put("page", b"<script>", Content_Type=kind)
    for response in (http.get("page"), http.get("page", Range="bytes=0-3"), http.call("GET", "/v1/history/page?data=true", Accept="multipart/mixed")):
        assert (response.headers["Content-Security-Policy"], response.headers["X-Content-Type-Options"]) == ("sandbox", "nosniff")


def test_a_volatile_put_is_not_durable(shared_store, stubs, tmp_path):
    http, port = shared_store.http(), shared_store.http_port
    run_cli("pool", "put", "memory", "--kind", "volatile", url=f"http://127.0.0.1:{port}")
    assert http.call("PUT", "/v1/objects/memory/a?ack=persisted", b"x").json["durable"] is False
    assert "durable" not in http.call("PUT", "/v1/objects/disk?ack=persisted", b"x").json
    client = stubs.Client(f"127.0.0.1:{shared_store.grpc_port}")
    assert [client.put(key, b"x", ack=stubs.pb.ACK_PERSISTED).durable for key in ("memory/a", "disk")] == [False, True]
    (tmp_path / "a").write_text("x")
    assert "in memory only" in run_cli("put", "memory/a", tmp_path / "a", "--ack", "persisted", url=f"http://127.0.0.1:{port}").stderr


def test_a_backup_keeps_the_encoding(tmp_path, backup_kind):
    with Empty(nodes=1) as source, Empty(nodes=1) as target:
        source.http().put("a", PACKED, **GZIP)
        run_cli("backup", *backup_kind, tmp_path / "backups", url=source.url)
        run_cli("restore", tmp_path / "backups", url=target.url)
        restored = target.http().get("a")
        assert (restored.headers["Content-Type"], restored.headers["Content-Encoding"], restored.body) == ("application/json", "gzip", PACKED)


def test_a_line_break_that_the_released_gateway_stored_stays_out_of_headers(stubs, released):
    with Released(released) as cluster:
        stubs.Client(f"127.0.0.1:{cluster.grpc_port}").put("broken", b"x", content_type="a/b\r\n\r\nother")
        upgrade(cluster)
        http = cluster.http()
        [part] = parts(http.call("GET", "/v1/history/broken?data=true", Accept="multipart/mixed"))
        assert (part["Content-Type"], part.get_payload()) == ("application/octet-stream", "x")
        assert http.get("broken").headers["Content-Type"] == "application/octet-stream"
