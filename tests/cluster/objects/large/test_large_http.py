"""Values over 64 MiB through PUT, GET and Range, and what every other reader shows of them."""

import json
import socket

import pytest
from harness import Cluster
from large_kit import CHUNK, MIB, SIZE, Gateway, append, begin, commit, content, same, stored

VALUE = content(1)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        http = started.http()
        assert http.put("big/a", b"small").status == 201
        written = http.put("big/a", VALUE, Content_Type="model/onnx", traceparent="00-" + "ab" * 16 + "-" + "cd" * 8 + "-01")
        assert (written.status, written.json["version"], written.json["size"]) == (200, 2, SIZE)
        yield started


def test_a_large_value_reads_back_whole(cluster):
    answer = cluster.http().get("big/a")
    assert (answer.status, answer.headers["Content-Type"], answer.headers["ETag"]) == (200, "model/onnx", '"2"')
    assert same(answer.body, VALUE)


@pytest.mark.parametrize(("text", "first", "end"), [
    ("0-0", 0, 1), (f"{CHUNK - 1}-{CHUNK}", CHUNK - 1, CHUNK + 1), ("-5", SIZE - 5, SIZE), (f"{SIZE - 3}-{SIZE + 99}", SIZE - 3, SIZE),
    *(pytest.param(*each, marks=pytest.mark.deep) for each in [
        ("7-", 7, SIZE), (f"9-{SIZE - 2}", 9, SIZE - 1), (f"-{SIZE - 1}", 1, SIZE), (f"-{SIZE + 1}", 0, SIZE), (f"1-{64 * MIB}", 1, 64 * MIB + 1)])])
def test_a_range_has_exactly_its_bytes(cluster, text, first, end):
    answer = cluster.http().get("big/a", Range=f"bytes={text}")
    assert (answer.status, answer.headers["Content-Range"]) == (206, f"bytes {first}-{end - 1}/{SIZE}")
    assert same(answer.body, VALUE[first:end])


def test_conditions_and_metadata_have_the_real_size(cluster):
    http = cluster.http()
    head = http.call("HEAD", "/v1/objects/big/a")
    assert (head.headers["Content-Length"], head.headers["Content-Type"]) == (str(SIZE), "model/onnx")
    beyond = http.get("big/a", Range=f"bytes={SIZE}-")
    assert (beyond.status, beyond.headers["Content-Range"]) == (416, f"bytes */{SIZE}")
    assert [http.get("big/a", If_None_Match='"2"').status, http.get("big/a", "?since=2").status, http.get("big/a", If_Match='"1"').status] == [304, 304, 412]
    listed = http.call("GET", "/v1/objects?prefix=big/a").json["objects"][0]
    assert (listed["size"], listed["content_type"], listed["traceparent"][3:7]) == (SIZE, "model/onnx", "abab")
    assert http.get("big/a", f"?at={listed['time_ns']}", Range="bytes=5-9").body == VALUE[5:10]
    assert http.get("big/a", "?version=2", Range="bytes=5-9", If_Range='"2"').body == VALUE[5:10]


def test_readers_of_many_values_say_that_they_leave_it_out(cluster):
    http = cluster.http()
    for path in "/v1/history/big/a?data=true", "/v1/history?prefix=big/a&data=true":
        refused = http.call("GET", path, Accept="application/x-ndjson")
        assert (refused.status, f"version 2 has {SIZE} bytes" in refused.json["detail"]) == (413, True)
        small, large = [json.loads(line) for line in http.call("GET", path + "&truncate=true", Accept="application/x-ndjson").body.splitlines()][:2]
        assert "data" in small
        assert "data" not in large
        assert (large["size"], large["truncated"], large["url"]) == (SIZE, True, "/v1/objects/big/a?version=2")
    assert http.call("GET", "/v1/history/big/a", Accept="multipart/mixed").status == 413
    assert f"Sluice-Truncated-Size: {SIZE}\r\n".encode() in http.call("GET", "/v1/history/big/a?truncate=true", Accept="multipart/mixed").body
    for document in {"keys": ["big/a"]}, {"prefixes": ["big/a"]}:
        assert http.call("POST", "/v1/snapshot", json.dumps(document)).status == 413
    with socket.create_connection(("127.0.0.1", cluster.http_port), 30) as watch:
        watch.sendall(f"GET /v1/watch?key=big/a&from=1&data=true&min_size={SIZE}&content_type=model/onnx HTTP/1.0\r\n\r\n".encode())
        event = next(json.loads(line[5:]) for line in watch.makefile("rb") if line.startswith(b'data: {"key"'))
    assert (event["version"], event["size"], event["truncated"]) == (2, SIZE, True)


def test_a_merge_patch_is_refused(cluster):
    answer = cluster.http().call("PATCH", "/v1/objects/big/a", b"{}", Content_Type="application/merge-patch+json")
    assert (answer.status, answer.json["detail"]) == (413, "a value over 64 MiB takes only appends, and none in a batch; put it whole")


@pytest.mark.parametrize("kind", ["volatile", "trigger"])
def test_only_persistent_pools_take_them(cluster, kind):
    http = cluster.http()
    assert http.call("PUT", f"/v1/pools/{kind}", json.dumps({"kind": kind, "shards": 1})).status < 300
    with socket.create_connection(("127.0.0.1", cluster.http_port), 30) as raw:
        raw.sendall(f"PUT /v1/objects/{kind}/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: {SIZE}\r\n\r\n".encode() + VALUE[:4 * CHUNK])
        answer = raw.makefile("rb").read()
    assert answer.startswith(b"HTTP/1.1 413")
    assert b"need a persistent pool" in answer


def test_the_limit_is_checked_before_the_body(cluster):
    assert cluster.http().put("huge", None, Content_Length=str((16 << 30) + 1)).json["detail"].endswith(f"the limit is {16 << 30} bytes")
    assert "202 bytes" in cluster.http().put("huge", None, Content_Length=str(SIZE), Content_Type="a/" + "b" * 201).json["detail"]
    with Gateway(cluster, "--value-limit", "5M") as low:
        assert low.http().put("huge", None, Content_Length=str(5 * MIB + 1)).status == 413
        upload = begin(low.http(), "huge")
        assert append(low.http(), "huge", upload, CHUNK, None, Content_Length=str(MIB + 1)).status == 413


def test_an_upload_can_be_repeated_but_not_changed(cluster):
    http, value = cluster.http(), VALUE[:CHUNK + 10]
    upload = begin(http, "parts")
    assert append(http, "parts", upload, CHUNK, b"gap").status == 409
    assert [append(http, "parts", upload, 0, value[:CHUNK]).json["offset"] for _ in range(2)] == [CHUNK, CHUNK]
    assert "other bytes at offset 0" in append(http, "parts", upload, 0, b"changed").json["detail"]
    assert append(http, "parts", upload, 5, b"unaligned").status == 400
    assert append(http, "other", upload, CHUNK, b"another key").status == 404
    assert commit(http, "parts", upload, 0).status == 409
    assert http.get("parts").status == 404
    assert commit(http, "parts", upload, CHUNK, value[CHUNK:], If_Match='"7"').status == 412
    assert [commit(http, "parts", upload, len(value)).json["version"] for _ in range(2)] == [1, 1]
    assert http.call("PATCH", "/v1/objects/parts", b"!", Content_Type="application/vnd.sluice.append").status == 200
    assert same(http.get("parts").body, value + b"!")


def test_an_aborted_upload_is_gone(cluster):
    http = cluster.http()
    upload = begin(http, "aborted")
    assert http.call("DELETE", f"/v1/uploads/aborted?upload={upload}").status == 200
    assert [http.call("GET", f"/v1/uploads/aborted?upload={upload}").status, commit(http, "aborted", upload, 0).status] == [404, 404]
    assert http.call("GET", "/v1/uploads/aborted?upload=../x").status == 400


@pytest.mark.deep
@pytest.mark.parametrize("size", [64 * MIB, 64 * MIB + 1, 72 * MIB])
def test_a_body_of_unknown_length_is_chunked_only_beyond_64_mib(cluster, size):
    http, value, before = cluster.http(), content(size, size), len(stored(cluster))
    assert http.put("piped", (value[at:at + 700_001] for at in range(0, size, 700_001))).json["size"] == size
    assert same(http.get("piped").body, value)
    assert (len(stored(cluster)) > before) == (size > 64 * MIB)


@pytest.mark.deep
def test_a_retry_with_the_same_idempotency_key_makes_one_version(cluster):
    http = cluster.http()
    first, again = (http.put("once", VALUE, Idempotency_Key="k") for _ in range(2))
    assert (first.json["version"], again.json["version"], again.json["size"], again.headers["Idempotency-Replayed"]) == (1, 1, SIZE, "true")
    assert http.put("once", content(2), Idempotency_Key="k").code == "idempotency_mismatch"


@pytest.mark.deep
@pytest.mark.parametrize("policy", [{"replicas": 5}, {"replicas": 1, "selector": "!edge"}])
def test_the_chunks_are_placed_as_the_objects_pool_is(cluster, policy):
    http, prefix = cluster.http(), f"placed{policy['replicas']}"
    assert http.call("PUT", f"/v1/pools/{prefix}", json.dumps({**policy, "shards": 1})).status < 300
    upload = begin(http, f"{prefix}/a")
    assert f"_sluice/large-{upload[:8]}/u/{upload}" in stored(cluster)
    assert policy.items() <= http.call("GET", f"/v1/pools/_sluice/large-{upload[:8]}").json.items()
    assert not [pool for pool in http.call("GET", "/v1/pools").json["pools"] if pool["prefix"].startswith("_sluice")]
