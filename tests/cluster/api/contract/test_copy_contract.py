"""Copies of ordinary values, over REST, over gRPC and in Python."""

import asyncio
import json

import grpc
import pytest
from grpc_stubs import pb
from harness import Http

import sluice

TAKEN = "2020-01-02T03:04:05.000000000Z"


def call(store, method, path, body=None, who=("admin", ""), **headers):
    return Http(store.http_port).call(method, f"/v1/{path}", body, Authorization=f"Bearer {store.tokens[who]}", **headers)


def copy(store, key, query, body=None, **headers):
    return call(store, "PUT", f"objects/{key}?copy={query}", body, **headers)


def seen(store, key):
    answer = call(store, "GET", f"objects/{key}")
    return answer.body, *(answer.headers[name] for name in ("Content-Type", "Content-Encoding", "Sluice-Labels", "Sluice-Object-Time"))


def grpc_copy(store, source, request=None, **target):
    client = store.admin("grpc")
    method = client.channel.unary_unary("/sluice.v1.Store/Copy", pb.CopyRequest.SerializeToString, pb.Written.FromString)
    return method(pb.CopyRequest(source=source, target=pb.PutRequest(**target), **(request or {})), metadata=client.metadata, timeout=30)


@pytest.fixture(scope="module")
def source(store):
    assert call(store, "PUT", "objects/from", b"old").status == 201
    assert call(store, "PUT", "objects/from", b"new", Content_Type="text/plain", Content_Encoding="br", Sluice_Labels="a=1", Sluice_Object_Time=TAKEN,
                If_Match="*").status == 200
    return "from"


@pytest.mark.parametrize(("headers", "wanted"), [
    ({}, ("text/plain", "br", "a=1", TAKEN)),
    ({"Content_Type": "application/x-www-form-urlencoded"}, ("text/plain", "br", "a=1", TAKEN)),
    ({"Content_Type": "a/b"}, ("a/b", None, "a=1", TAKEN)),
    ({"Content_Type": "a/b", "Content_Encoding": "gzip"}, ("a/b", "gzip", "a=1", TAKEN)),
    ({"Sluice_Labels": "b=2"}, ("text/plain", "br", "b=2", TAKEN)),
    ({"Sluice_Labels": ""}, ("text/plain", "br", None, TAKEN)),
    ({"Sluice_Object_Time": TAKEN.replace("2020", "2021")}, ("text/plain", "br", "a=1", TAKEN.replace("2020", "2021"))),
])
def test_a_copy_keeps_what_the_request_does_not_replace(store, source, headers, wanted):
    assert copy(store, "to", source, **headers).json["size"] == 3
    assert seen(store, "to") == (b"new", *wanted)


def test_versions_conditions_and_other_pools(store, source):
    assert call(store, "PUT", "pools/fleeting", json.dumps({"kind": "volatile", "shards": 1})).status == 200
    first = copy(store, "fleeting/a", f"{source}&copy_version=1", If_None_Match="*")
    assert (first.status, seen(store, "fleeting/a")) == (201, (b"old", "application/octet-stream", None, None, None))
    assert [copy(store, "fleeting/a", source, **condition).status
            for condition in ({"If_None_Match": "*"}, {"If_Match": '"99"'}, {"If_Match": f'"99", {first.headers["ETag"]}'})] == [412, 412, 200]
    assert copy(store, "fleeting/a", f"fleeting/a&copy_version={first.headers['ETag'][1:-1]}").status == 200
    assert seen(store, "fleeting/a")[0] == b"old"
    assert call(store, "PUT", "objects/empty", b"").status == 201
    assert copy(store, "void", "empty").json["size"] == 0


@pytest.mark.parametrize(("query", "body", "headers", "status"), [
    ("nothing", None, {}, 404), ("nothing", None, {"Idempotency_Key": "k"}, 404), ("from&copy_version=9", None, {}, 404),
    ("from&copy_version=7.1", None, {}, 410), ("", None, {}, 400), ("a//b", None, {}, 400), ("from&copy_version=0", None, {}, 400),
    ("from", b"x", {}, 400), ("from", [b"chunked"], {}, 400), ("from&upload=" + "1" * 32, None, {}, 400), ("from", None, {"Content_Encoding": "gzip"}, 400),
])
def test_a_refused_copy_stores_nothing(store, source, query, body, headers, status):
    assert copy(store, "refused", query, body, **headers).status == status
    assert call(store, "GET", "objects/refused").status == 404


def test_a_copy_needs_to_read_the_source_and_to_write_the_target(store, source):
    assert copy(store, "team/own", source).status == 201
    assert [copy(store, key, origin, who=who).status for key, origin, who in (
        ("team/b", source, ("write", "team")), ("outside", "team/own", ("write", "team")), ("team/b", "team/own", ("read", "")),
        ("team/b", "_sluice/tokens/a", ("write", "")), ("team/b", "team/own", ("write", "team")))] == [403, 403, 403, 403, 201]


def test_a_retry_is_replayed_whatever_has_become_of_the_source(store):
    assert copy(store, "moved", "moving", Idempotency_Key="once").status == 404
    assert call(store, "PUT", "objects/moving", b"first", Content_Type="a/b").status == 201
    first = copy(store, "moved", "moving", Idempotency_Key="once")
    for method, path, body in ("PUT", "objects/moving", b"second"), ("DELETE", "objects/moving", None), ("POST", "purge/moving", None):
        assert call(store, method, path, body).status == 200
        again = copy(store, "moved", "moving", Idempotency_Key="once")
        assert (again.status, again.json, again.headers["Idempotency-Replayed"]) == (201, first.json, "true")
    assert grpc_copy(store, "moving", key="moved", idempotency_key="once").version == first.json["version"]
    assert copy(store, "moved", "other", Idempotency_Key="once").status == 422
    assert call(store, "PUT", "objects/moved", b"first", Content_Type="a/b", Idempotency_Key="once").status == 422


def test_a_quota_counts_a_copy(store, source):
    assert call(store, "PUT", "quotas/rationed", json.dumps({"objects": 1})).status == 200
    store.wait_for(lambda: call(store, "GET", "quotas/rationed").json["state"] == "live", 30, "the quota is not live")
    assert copy(store, "rationed/a", source).status == 201
    store.wait_for(lambda: copy(store, "rationed/b", source).status == 507 or not call(store, "DELETE", "objects/rationed/b"), 30, "no copy is refused")


def test_grpc(store, source):
    assert grpc_copy(store, source, key="rpc", if_absent=True).created
    assert seen(store, "rpc") == (b"new", "text/plain", "br", "a=1", TAKEN)
    grpc_copy(store, source, {"clear_labels": True}, key="rpc", content_type="a/b")
    assert seen(store, "rpc") == (b"new", "a/b", None, None, TAKEN)
    assert dict(grpc_copy(store, source, {"version": 1}, key="rpc", labels={"b": "2"}).labels) == {"b": "2"}
    assert seen(store, "rpc")[0] == b"old"
    for origin, request, target, code in (("nothing", {}, {}, "NOT_FOUND"), (source, {}, {"data": b"x"}, "INVALID_ARGUMENT"), (source, {"epoch": 2}, {}, "INVALID_ARGUMENT"),
                                          (source, {"clear_labels": True}, {"labels": {"a": ""}}, "INVALID_ARGUMENT")):
        with pytest.raises(grpc.RpcError) as raised:
            grpc_copy(store, origin, request, key="rpc", **target)
        assert raised.value.code().name == code


def test_python(store, source):
    url, token = f"http://127.0.0.1:{store.http_port}", store.tokens["admin", ""]
    with sluice.Client(url, token=token) as client:
        odd = client.put("py/a b+c&d=é%", b"one", labels={"a": 1})
        client.put(odd.key, b"two")
        assert client.copy(odd, "py/b", if_absent=True).labels == {"a": "1"}
        assert client.copy(odd.key, "py/b", "a/b", version=1, labels={}).labels == {}
        assert seen(store, "py/b") == (b"one", "a/b", None, None, None)
        with pytest.raises(sluice.NotFound):
            client.copy("nothing", "py/b")

    async def run():
        async with sluice.AsyncClient(url, token=token) as client:
            return await client.copy(source, "py/c")

    assert asyncio.run(run()).size == 3
