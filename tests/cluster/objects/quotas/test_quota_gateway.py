"""Who may see and set a quota, and the request rate, on both transports."""

import json
import re
import signal
import time

import pytest
from harness import Http
from quota_kit import VALUE, put, put_json, set_quota, wait_for_usage

# isort: split
from gateway_tools import connect, gateway

GRANTS = {"root": ("admin", ""), "own": ("admin", "own/"), "reader": ("read", "own/sub/"), "rival": ("admin", "rival/"), "scraper": ("metrics", "")}


def bearer(name):
    return {"Authorization": f"Bearer {name}-0123456789abcdef"}


@pytest.fixture(scope="module")
def guarded(quota_store):
    tokens = quota_store.directory / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": f"{name}-0123456789abcdef", "role": role, "prefix": prefix} for name, (role, prefix) in GRANTS.items()]}))
    tokens.chmod(0o600)
    with gateway(quota_store, "--tokens", tokens) as process:
        yield process


def until_refused(request):
    """Returns the refusal, how many requests passed before it, and the seconds that all took."""
    began = time.monotonic()
    for passed in range(10_000):
        if (answer := request()).status == 429:
            return answer, passed, time.monotonic() - began
    raise AssertionError("no request was refused")


def test_an_admin_divides_its_share_but_cannot_change_it(guarded):
    http = Http(guarded.port)
    assert put_json(http, "quotas/own", {"objects": 5}, **bearer("root")).status == 200
    assert put_json(http, "quotas/rival", {"objects": 5}, **bearer("root")).status == 200
    for prefix in ("own", "rival/sub", "owner/sub"):
        assert put_json(http, f"quotas/{prefix}", {}, **bearer("own")).status == 403
        assert http.call("DELETE", f"/v1/quotas/{prefix}", **bearer("own")).status == 403
    for disguise in ("own/", "own/.", "own/x/..", "own//", "/own"):
        assert put_json(http, f"quotas/{disguise}", {}, **bearer("own")).status in (400, 403)
    assert put_json(http, "quotas/own/sub", {"objects": 1}, **bearer("own")).status == 200
    assert http.call("GET", "/v1/quotas/own", **bearer("own")).json["objects"] == 5
    assert http.call("GET", "/v1/quotas/own", **bearer("reader")).status == 403
    assert http.call("GET", "/v1/quotas/none", **bearer("reader")).status == 403
    for name, prefixes in {"own": ["own", "own/sub"], "reader": ["own/sub"], "rival": ["rival"]}.items():
        assert [each["prefix"] for each in http.call("GET", "/v1/quotas", **bearer(name)).json["quotas"]] == prefixes
        assert sorted(set(re.findall(r'sluice_quota_used{prefix="(.*?)"', http.call("GET", "/metrics", **bearer(name)).body.decode()))) == prefixes
    assert b'sluice_quota_limit{prefix="own",resource="objects"} 5\n' in http.call("GET", "/metrics", **bearer("scraper")).body
    assert http.call("DELETE", "/v1/quotas/own/sub", **bearer("own")).status == 200


def test_the_rate_limits_one_prefix_and_is_refused_before_the_body(quota_store):
    http = quota_store.http()
    set_quota(http, "slow", rate=5)
    refusal, passed, seconds = until_refused(lambda: http.get("slow/a"))
    assert 5 <= passed <= 5 + 5 * seconds + 1
    assert (refusal.code, refusal.headers["Retry-After"]) == ("rate_limited", "1")
    assert "the quota of slow allows 5 requests per second" in refusal.json["detail"]
    assert {http.get(key).status for key in ("slow", "slower/a") for _ in range(10)} == {404}
    assert {http.call("GET", "/v1/quotas/slow").status for _ in range(10)} == {200}
    assert int(re.search(rb'sluice_quota_refused_total{prefix="slow",resource="rate"} (\d+)', http.call("GET", "/metrics").body)[1]) == 1

    def first_line_without_a_body():
        with connect(quota_store.http_port) as connection:
            connection.sendall(b"PUT /v1/objects/slow/big HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: 50000000\r\nExpect: 100-continue\r\n\r\n")
            return connection.recv(4096)

    quota_store.wait_for(lambda: any(first_line_without_a_body().startswith(b"HTTP/1.1 429") for _ in range(20)), 30, "no 429 comes before the body")
    quota_store.wait_for(lambda: http.get("slow/a").status == 404, 30, "the bucket does not refill")


@pytest.mark.parametrize(("name", "method", "path", "body"), [
    ("listed", "GET", "/v1/objects?prefix=listed/", None),
    ("past", "GET", "/v1/history?prefix=past/", None),
    ("cut", "POST", "/v1/snapshot", {"keys": ["elsewhere", "cut/a", "cut/b", "cut/c"]}),
])
def test_a_request_counts_once_however_it_names_the_prefix(quota_store, name, method, path, body):
    http = quota_store.http()
    set_quota(http, name, rate=2)
    _, passed, seconds = until_refused(lambda: http.call(method, path, body and json.dumps(body), Content_Type="application/json"))
    assert 2 <= passed <= 2 + 2 * seconds + 1


def test_a_forbidden_request_takes_nothing_from_the_rate(guarded):
    http = Http(guarded.port)
    assert put_json(http, "quotas/own/paced", {"rate": 1}, **bearer("own")).status == 200
    assert {http.get("own/paced/a", **bearer("rival")).status for _ in range(10)} == {403}
    assert http.get("own/paced/a", **bearer("own")).status == 404
    assert http.call("DELETE", "/v1/quotas/own/paced", **bearer("own")).status == 200


@pytest.mark.deep
def test_grpc_has_the_same_operations_and_refusals(quota_store):
    import grpc
    from grpc_stubs import pb, rpc

    def refusal(call):
        try:
            call()
        except grpc.RpcError as error:
            return error.code(), dict(error.trailing_metadata())
        return None, {}

    with grpc.insecure_channel(f"127.0.0.1:{quota_store.grpc_port}") as channel:
        quotas, store = rpc.QuotasStub(channel), rpc.StoreStub(channel)
        assert put(quota_store.http(), "remote/a").status == 201
        assert json.loads(quotas.Put(pb.PutQuotaRequest(prefix="remote", limits_json='{"objects": 1}')).json)["objects"] == 1
        wait_for_usage(quota_store.http(), "remote", 1000, 1)
        assert quotas.Get(pb.QuotaRequest(prefix="remote")).used == pb.QuotaUsage(bytes=1000, objects=1)
        assert "remote" in [each.prefix for each in quotas.List(pb.ListQuotasRequest()).quotas]
        code, trailers = refusal(lambda: store.Put(pb.PutRequest(key="remote/b", data=VALUE)))
        assert (code, trailers["sluice-code"]) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "quota_exceeded")
        assert "grpc-retry-pushback-ms" not in trailers
        quotas.Put(pb.PutQuotaRequest(prefix="remote", limits_json='{"rate": 1}'))
        code, trailers = next(found for found in (refusal(lambda: store.Get(pb.GetRequest(key="remote/a"))) for _ in range(1000)) if found[0])
        assert (code, trailers["sluice-code"]) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "rate_limited")
        assert "grpc-retry-pushback-ms" in trailers
        quotas.Delete(pb.QuotaRequest(prefix="remote"))
        assert refusal(lambda: quotas.Get(pb.QuotaRequest(prefix="remote")))[0] == grpc.StatusCode.NOT_FOUND


@pytest.mark.parametrize("transport", ["rest", "grpc"])
def test_a_flood_of_refusals_is_paced_and_does_not_hold_up_a_shutdown(quota_store, transport):
    import grpc
    from grpc_stubs import pb, rpc

    set_quota(quota_store.http(), "eager", bytes=0)
    with gateway(quota_store) as process, grpc.insecure_channel(f"127.0.0.1:{process.grpc_port}") as channel:
        def refuse():
            """Each REST request has a connection of its own."""
            if transport == "rest":
                return put(Http(process.port), "eager/a").json["detail"]
            return rpc.StoreStub(channel).Put.future(pb.PutRequest(key="eager/a", data=b"x")).exception().details()

        # Without pacing, these take a few milliseconds each.
        began = time.monotonic()
        assert all("eager" in refuse() for _ in range(14))
        assert time.monotonic() - began > 0.35
        with connect(process.port) as waiting:
            waiting.sendall(b"PUT /v1/objects/eager/a HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\nx")
            pending = rpc.StoreStub(channel).Put.future(pb.PutRequest(key="eager/a", data=b"x"))
            process.kill(signal.SIGTERM)
        assert pending.exception() is not None
        assert process.child.returncode == 0


@pytest.mark.deep
def test_the_threads_of_a_gateway_share_one_rate(quota_store):
    set_quota(quota_store.http(), "threads", rate=10)
    with gateway(quota_store, "--threads", 4) as process:
        assert Http(process.port).call("GET", "/v1/quotas/threads").status == 200
        clients, began = [Http(process.port) for _ in range(60)], time.monotonic()
        passed = sum(http.get("threads/a").status == 404 for http in clients)
        assert 10 <= passed <= 10 + 10 * (time.monotonic() - began) + 1
