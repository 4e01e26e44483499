"""One suite, run over REST and over gRPC."""

import os
import subprocess
import time

import pytest
from harness import BUILD, Cluster
from samples import sample_arguments
from transports import TABLE

CHUNK = 4 << 20


@pytest.fixture
def client(store, transport):
    return store.admin(transport)


def ok(result):
    assert result.code == "ok", result
    return result.body


def invalid_arguments():
    """For each parameter with limits, a value beyond them."""
    for name, operation in TABLE.items():
        for parameter in operation["parameters"]:
            bad = {"key": "a//b", "pool": "a/../b", "name": "n" * 256, "prefix": "p" * 1025, "fraction": 1.0}.get(parameter["type"])
            # A stream has no pages, so gRPC takes any limit for one.
            paged = parameter["name"] != "limit" or name == "listObjects"
            if parameter["type"] in ("number", "numbers") and parameter["high"] < 2**31 and paged:
                bad = parameter["high"] + 1 if parameter["type"] == "number" else [parameter["high"] + 1]
            if bad is not None and operation["rpc"] and parameter["field"]:
                yield pytest.param(name, parameter["name"], bad, id=f"{name}-{parameter['name']}")


@pytest.mark.parametrize(("name", "parameter", "value"), list(invalid_arguments()))
def test_both_refuse_a_bad_argument_with_the_same_words(store, name, parameter, value):
    arguments = sample_arguments(TABLE[name]) | {parameter: value}
    rest, grpc = (store.admin(transport).call(name, **arguments) for transport in ("rest", "grpc"))
    assert (rest.code, rest.detail) == ("invalid_argument", grpc.detail)
    assert grpc.code == rest.code


@pytest.mark.parametrize(("name", "arguments", "words"), [
    ("getObject", {"key": "k", "version": 1, "at": 1_798_198_414 * 10**9}, "exclude each other"),
    ("listObjects", {"delimiter": "//"}, "one ASCII character"),
    ("snapshot", {"keys": []}, "at least one key"),
    ("snapshot", {"keys": ["a", "a//b"]}, "keys[1]: the key is malformed"),
    ("batch", {"operations": [("a", b""), ("a//b", b"")]}, "operations[1]: the key is malformed"),
    ("putObject", {"key": "k", "data": b"", "idempotency_key": "i" * 256}, "1 to 255 bytes"),
    ("watch", {"key": "a//b"}, "empty"),
    ("getHistory", {"key": "k", "versions": "3-1"}, "ascending ranges"),
    ("putPool", {"prefix": "p", "policy": []}, "not a JSON object"),
    ("replayLambda", {"name": "n", "version": 3}, "version needs a key"),
    ("recoverCluster", {"keep": [1]}, "generation is missing"),
    ("transferLead", {}, "leadership to transfer"),
    ("addNode", {"addresses": ["nowhere"]}, "tcp:HOST:PORT"),
    ("getUpload", {"key": "k", "upload": "7"}, "must be the ID"),
])
def test_a_request_that_makes_no_sense_names_the_cause(client, name, arguments, words):
    result = client.call(name, **arguments)
    assert result.code == "invalid_argument" and words in result.detail, result


def test_objects_and_their_past(client, transport):
    key = f"{transport}/objects/cow"
    first = ok(client.call("putObject", key=f"/{key}", data=b"a"))
    assert (first["key"], first["version"]) == (key, 1)
    assert client.call("putObject", key=key, data=b"x", if_version=7).code == "condition_failed"
    assert ok(client.call("patchObject", key=key, data=b"b", if_version=1))["version"] == 2
    assert ok(client.call("getObject", key=key))["data"] == b"ab"
    assert ok(client.call("getObject", key=key, at=int(first["time_ns"])))["data"] == b"a"
    assert ok(client.call("listObjects", prefix=f"{transport}/", delimiter="/"))["prefixes"].count(f"{transport}/objects/") == 1
    assert ok(client.call("snapshot", keys=[key, f"{key}/none"]))["missing"] == [f"{key}/none"]
    assert ok(client.call("batch", operations=[(key, b"c")]))["results"][0]["version"] == 3
    last = ok(client.call("deleteObject", key=key))
    assert client.call("getObject", key=key).code == "deleted"
    assert client.call("triggerEvent", key=key, data=b"").code == "method_not_allowed"

    def versions(name, **arguments):
        return [each["version"] for each in ok(client.call(name, **arguments))]

    assert versions("getHistory", key=key, order="desc", limit=3) == [4, 3, 2]
    assert versions("getHistory", key=key, versions="1,3-4") == [1, 3, 4]
    start, end = int(first["time_ns"]), int(last["time_ns"])
    assert versions("getHistory", key=key, step=end - start, **{"from": start, "to": end}) == [1, 4]
    assert versions("getRange", prefix=f"{transport}/objects/") == [1, 2, 3, 4]


@pytest.mark.parametrize("order", [("rest", "grpc"), ("grpc", "rest")])
def test_a_write_that_is_retried_over_the_other_transport_is_applied_once(store, order):
    key = f"retried/{order[0]}"
    writes = [("putObject", {"data": b"a"}), ("putObject", {"data": b"b", "if_version": 1}),
              ("patchObject", {"data": b"c", "if_version": 2}), ("deleteObject", {"if_version": 3})]
    for version, (name, arguments) in enumerate(writes, 1):
        first, again = (ok(store.admin(each).call(name, key=key, idempotency_key=str(version), **arguments)) for each in order)
        assert (first["version"], again["version"], again["replayed"]) == (version, version, True)
    batches = [ok(store.admin(each).call("batch", operations=[(key, b"d")], idempotency_key="batch")) for each in order]
    assert [each["results"][0]["version"] for each in batches] == [5, 5]
    assert store.admin(order[1]).call("putObject", key=key, data=b"other", idempotency_key="1").code == "idempotency_mismatch"


def test_an_upload_is_resumed_and_committed(client, transport):
    key, value = f"{transport}/upload", os.urandom(CHUNK + 5)
    upload = ok(client.call("createUpload", key=key))["upload"]
    assert client.call("appendToUpload", key=key, upload=upload, offset=1, data=b"x").code == "invalid_argument"
    assert ok(client.call("appendToUpload", key=key, upload=upload, data=value[:CHUNK]))["offset"] == CHUNK
    ok(client.call("appendToUpload", key=key, upload=upload, offset=CHUNK, data=value[CHUNK:]))
    assert ok(client.call("getUpload", key=key, upload=upload))["offset"] == len(value)
    assert ok(client.call("tryUpload", key=key, upload=upload, step="try"))["upload"] == upload
    assert client.call("tryUpload", key=f"{key}/other", upload=upload, step="try").code == "not_found"
    assert ok(client.call("putObject", key=key, upload=upload, offset=len(value), data=b""))["size"] == len(value)
    assert ok(client.call("getObject", key=key))["data"] == value
    dropped = ok(client.call("createUpload", key=key))["upload"]
    ok(client.call("abortUpload", key=key, upload=dropped))
    assert client.call("getUpload", key=key, upload=dropped).code == "not_found"


def test_aggregates(client, transport):
    prefix, step = f"{transport}/meters/", f"{2**62}ns"
    for name, value in ("a", b"2"), ("a", b"9"), ("a", b"null"), ("a", b"1"), ("a", b"4"), ("b", b"5"):
        ok(client.call("putObject", key=prefix + name, data=b'{"t":%s}' % value))
    series, = ok(client.call("aggregateKey", key=prefix + "a", step=step, member="t", clock="object"))["series"]
    assert [series["steps"][0][name] for name in ("count", "skipped", "min", "max", "sum", "mean", "first", "last")] == [4, 1, 1, 9, 16, 4, 2, 4]
    first = ok(client.call("aggregatePrefix", prefix=prefix, step=step, member="t", limit=1))
    rest = ok(client.call("aggregatePrefix", prefix=prefix, step=step, member="t", cursor=first["cursor"]))
    assert first["series"] == [series] and [each["key"] for each in rest["series"]] == [prefix + "b"]
    assert rest["at_ns"] == first["at_ns"] and not rest.get("cursor")


def test_progress(client, transport):
    prefix, until = f"{transport}/scales", time.time_ns()
    policy = {"shards": 1, "lateness": "1h", "sources": [prefix, "other"]}
    assert ok(client.call("putPool", prefix=prefix, policy=policy))["sources"] == policy["sources"]
    assert ok(client.call("reportProgress", name=prefix, until=until))["pools"] == [prefix]
    (pool,) = ok(client.call("listProgress", source=prefix))["pools"]
    assert (pool["prefix"], pool["slowest"], [int(each.get("until_ns", 0)) for each in pool["sources"]]) == (prefix, "other", [until, 0])
    assert client.call("reportProgress", name="nobody", until=until).code == "not_found"


def test_pools(client, transport):
    prefix = f"{transport}/events"
    pool = ok(client.call("putPool", prefix=prefix, policy={"kind": "trigger", "shards": 2}))
    assert (pool["prefix"], pool["kind"], pool["shards"]) == (prefix, "trigger", 2)
    assert ok(client.call("getPool", prefix="/"))["prefix"] == ""
    assert prefix in [each["prefix"] for each in ok(client.call("listPools"))["pools"]]
    assert ok(client.call("triggerEvent", key=f"{prefix}/bell", data=b"1"))["key"] == f"{prefix}/bell"
    patched = ok(client.call("patchPool", prefix=prefix, policy={"event_time_unit": "ms"}))
    assert (patched["kind"], patched["event_time_unit"]) == ("trigger", "ms")
    ok(client.call("deletePool", prefix=prefix))
    assert client.call("getPool", prefix=prefix).code == "not_found"


def test_holds(client, transport):
    at = int(ok(client.call("putObject", key=f"{transport}/held", data=b""))["time_ns"])
    assert int(ok(client.call("putHold", name=transport, at=at))["at_ns"]) == at
    assert int(ok(client.call("getHold", name=transport))["at_ns"]) == at
    ok(client.call("createHold", name="now"))
    assert [each["name"] for each in ok(client.call("listHolds"))["holds"]] == [transport, "now"]
    for name in (transport, "now"):
        ok(client.call("deleteHold", name=name))
    assert client.call("getHold", name="now").code == "not_found"


def test_mirrors(store, client, transport):
    token, source, target = store.tokens["write", ""], f"{transport}/barn/", f"{transport}/site/"
    definition = {"prefix": source, "into": target, "to": f"http://127.0.0.1:{store.http_port}", "token": token, "heartbeat": "100ms"}
    assert ok(client.call("putMirror", name=transport, definition=definition))["role"] == "source"
    at, _ = (int(ok(client.call("putObject", key=f"{source}gate", data=data))["time_ns"]) for data in (b"closed", b"open"))
    assert ok(client.call("getObject", key=f"{target}gate", at=at, clock="source"))["data"] == b"closed"
    assert [each["size"] for each in ok(client.call("listObjects", prefix=target, at=at, clock="source"))["objects"]] == [6]
    assert [each["size"] for each in ok(client.call("snapshot", prefixes=[target], at=at, clock="source"))["objects"]] == [6]
    assert client.call("getHistory", key=f"{target}gate", clock="source").code == "invalid_argument"
    assert client.call("putObject", key=f"{target}gate", data=b"").code == "forbidden"
    assert ok(client.call("getMirror", name=transport))["into"] == target
    mirrors = ok(client.call("listMirrors"))["mirrors"]
    assert sorted(each["role"] for each in mirrors) == ["source", "target"] and token not in str(mirrors)
    ok(client.call("deleteMirror", name=transport))
    assert client.call("getMirror", name=transport).code == "not_found"


def test_signing_keys(client):
    private = subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519"], capture_output=True, check=True).stdout
    public = subprocess.run(["openssl", "pkey", "-pubout"], input=private, capture_output=True, check=True).stdout.decode()
    ok(client.call("putLambdaKey", name="release", public_key=public))
    try:
        assert ok(client.call("getLambdaKey", name="release"))["public_key"] == public.splitlines()[1]
        assert [each["name"] for each in ok(client.call("listLambdaKeys"))["keys"]] == ["release"]
    finally:
        ok(client.call("deleteLambdaKey", name="release"))


def test_lambdas_and_graphs(store, client):
    config = {"from": "contract/in/", "to": "contract/out/"}
    ok(store.admin("rest").call("putObject", key="contract/code", data=(BUILD / "lambdas/relay.so").read_bytes()))

    def upload(**manifest):
        return ok(client.call("uploadLambda", name="relay", manifest={"object": "contract/code", "config": config, **manifest}))

    first = upload(**{"from": "0", "to": "now"})["version"]
    ok(client.call("cancelBackfill", name="relay"))
    assert ok(client.call("getLambda", name="relay"))["backfill"]["cancelled"]
    assert ok(client.call("configureLambda", name="relay", config=config | {"to": "contract/elsewhere/"}))["version"] == first + 1
    assert ok(client.call("rollbackLambda", name="relay"))["version"] == first + 2
    assert ok(client.call("patchLambda", name="relay", manifest={"max_hops": 9}))["version"] == first + 3
    checked = upload(dry_run=True, max_hops=0)
    assert (checked["current"]["max_hops"], checked["settings"]["max_hops"]) == (9, 0)
    entries = [{"kind": "lambda", "name": "relay", "value": checked["settings"]}, {"kind": "pool", "name": "previewed", "value": {"shards": 2}}]
    assert ok(client.call("preview", preview={"entries": entries}))["pools"][0]["shards"] == 2
    assert ok(store.client("rest", store.tokens["admin", "team"]).call("preview", preview={"entries": entries}))["refused"] == 1
    upload()
    assert ok(client.call("getLambda", name="relay"))["max_hops"] == 9
    ok(client.call("disableLambda", name="relay"))
    Cluster.wait_for(lambda: ok(client.call("getLambda", name="relay"))["state"] == "disabled", 20, "it is not disabled")
    ok(client.call("enableLambda", name="relay"))
    upload(canary=0.1)
    assert ok(client.call("shareWithCanary", name="relay", share=0.5))["canary"]["share"] == 0.5
    ok(client.call("dropCanary", name="relay"))
    assert client.call("promoteCanary", name="relay").code == "not_found"
    assert [ok(client.call(name, name="relay"))["events"] for name in ("replayLambda", "skipLambda")] == [0, 0]
    ok(client.call("replayLambda", name="relay", pins={"contract/code": 1}))
    assert client.call("replayLambda", name="relay", pins={"contract/no-model": "latest"}).code == "unprocessable"
    graph = {"vertices": [{"name": "copy", "prefix": "graph/in/", "lambda": "relay", "config": {"from": "graph/in/", "to": "graph/out/"}},
                          {"name": "copied", "prefix": "graph/out/"}], "edges": [{"from": "copy", "to": "copied"}]}
    ok(client.call("putGraph", name="line", graph=graph))
    assert ok(client.call("getGraph", name="line"))["name"] == "line"
    assert [each["name"] for each in ok(client.call("listGraphs"))["graphs"]] == ["line"]
    assert client.call("deleteLambda", name="relay").code == "conflict"
    ok(client.call("deleteGraph", name="line"))
    ok(client.call("deleteLambda", name="relay"))
    assert ok(client.call("listLambdas"))["lambdas"] == []


def test_members(client, transport):
    node = {"rest": 10, "grpc": 20}[transport]
    added = ok(client.call("addNode", id=node))
    assert (added["node"], added["state"]) == (node, "joining")
    assert node in [each["id"] for each in ok(client.call("getCluster"))["nodes"]]
    assert client.call("replaceNode", id=63, **{"with": 62}).code == "not_found"
    assert ok(client.call("removeNode", id=node, force=True, domain="host"))["node"] == node
    assert ok(client.call("transferLead", shard=0, to=1))["shards"] == []
    assert client.call("recoverCluster", keep=[1], generation=7).code == "conflict"
    for operation, setting in ("disableBalancing", False), ("enableBalancing", True):
        assert ok(client.call(operation))["balancing"] is ok(client.call("getCluster"))["balancing"] is setting
