"""Labels and label filters mean the same over REST and over gRPC."""

import itertools

import pytest
from grpc_stubs import pb
from harness import Http

LABELS = {"cow": "2716", "name": "Zoë, 100%", "none": ""}


def rest_call(store, method, path, body=None, **headers):
    return Http(store.http_port).call(method, path, body, Authorization=f"Bearer {store.tokens['admin', '']}", **headers)


def test_grpc_writes_and_returns_labels(store):
    grpc, key = store.admin("grpc"), "labeled/cow"
    assert store.admin("rest").call("putPool", prefix="labeled", policy={"shards": 1}).code == "ok"
    first = grpc.start("putObject", key=key, data=b"a", labels=LABELS, idempotency_key="once")
    again = rest_call(store, "PUT", f"/v1/objects/{key}", b"a", Sluice_Labels="none=,name=Zo%C3%AB%2C%20100%25,cow=2716", Idempotency_Key="once")
    assert again.headers["Idempotency-Replayed"] == "true" and again.json["labels"] == dict(first.labels) == LABELS
    found = [grpc.start("getObject", key=key), *grpc.start("listObjects", prefix=key).objects, *grpc.start("snapshot", keys=[key]).objects,
             *grpc.start("getHistory", key=key), *grpc.start("getRange", prefix=key), grpc.start("patchObject", key=key, data=b"b")]
    assert [dict(each.labels) for each in found] == [LABELS] * 6
    assert dict(grpc.start("patchObject", key=key, data=b"c", labels={"cow": "7"}).labels) == {"cow": "7"}

    request = pb.BatchRequest(operations=[pb.Operation(put=pb.PutRequest(key="labeled/a")), pb.Operation(put=pb.PutRequest(key="labeled/b", labels={"b": "1"})),
                                          pb.Operation(patch=pb.PatchRequest(key=key, codec=pb.APPEND, labels={"cow": "8"}))])
    batch = grpc.channel.unary_unary("/sluice.v1.Store/Batch", pb.BatchRequest.SerializeToString, pb.BatchResponse.FromString)
    assert [dict(each.labels) for each in batch(request, metadata=grpc.metadata, timeout=30).results] == [{}, {"b": "1"}, {"cow": "8"}]

    watch = grpc.start("watch", prefix="labeled/", label=["cow", "cow!=2716"], **{"from": str(first.time_ns)})
    puts = itertools.islice((event.object for event in watch if event.type == pb.WatchEvent.PUT), 2)
    assert [dict(each.labels) for each in puts] == [{"cow": "7"}, {"cow": "8"}]
    watch.cancel()


def test_filters(store, transport):
    client, prefix = store.admin(transport), f"filtered-{transport}/"
    for key, labels in ("a", "cow=1"), ("b", "cow=1,seen="), ("c", "cow=1"), ("c", "cow=2"), ("c", "cow=1,barn=x"), ("d", ""):
        assert rest_call(store, "PUT", f"/v1/objects/{prefix}{key}", b"", Sluice_Labels=labels).status < 300
    wanted = ["cow=1", "!seen"]
    found = (client.call("listObjects", prefix=prefix, label=wanted).body["objects"], client.call("getRange", prefix=prefix, label=wanted).body,
             client.call("getHistory", key=prefix + "c", label=wanted).body)
    assert [[f"{each['key'][-1]}{each['version']}" for each in versions] for versions in found] == [["a1", "c3"], ["a1", "c1", "c3"], ["c1", "c3"]]


@pytest.mark.parametrize(("name", "arguments"), [("listObjects", {}), ("getHistory", {"key": "k"}), ("getRange", {}), ("watch", {"prefix": "k"})])
def test_a_bad_filter_is_refused(store, transport, name, arguments):
    result = store.admin(transport).call(name, label=["cow=1", "a=1\nb"], **arguments)
    assert result.code == "invalid_argument" and "control characters" in result.detail


@pytest.mark.parametrize("name", ["putObject", "patchObject", "triggerEvent"])
def test_grpc_refuses_bad_labels(store, name):
    for labels, words in ({"a": "1\nb=2"}, "control characters"), ({"a=1": ""}, "name"), ({"a": "x" * 1022}, "1,024 bytes"):
        result = store.admin("grpc").call(name, key="k", labels=labels)
        assert result.code == "invalid_argument" and words in result.detail
