"""Tokens as InfluxDB's clients send them, permissions, quotas and logs."""

import base64
import json
import signal
import urllib.parse

import pytest
from gateway_tools import connect, metric
from harness import Cluster, Http
from influx_kit import T0
from token_tools import secured, token_file

ODD = "odd:token+with space/&=%0123"


def basic(text):
    return "Basic " + base64.b64encode(text.encode()).decode()


@pytest.fixture(scope="module")
def server(cluster):
    tokens = cluster.directory / "tokens.json"
    tokens.write_text(token_file({"token": ODD, "role": "write", "subject": "odd"}))
    with secured(cluster, tokens=tokens) as started:
        yield started


def forms(token):
    yield f"&u=me&p={urllib.parse.quote_plus(token)}", {}
    yield f"&p={urllib.parse.quote(token, safe='')}", {"Authorization": basic("root:root")}
    for header in f"Token {token}", f"token  me:{token}", f"Bearer {token}", basic(f"me:{token}"), basic(f":{token}"):
        yield "", {"Authorization": header}


def test_every_form_of_a_token_works_and_a_wrong_one_does_not(server, db):
    for token, status in (server.root.create(f"write:{db.name}/").token, 204), (ODD, 204), ("a-token-that-nobody-has", 401), ("", 401):
        for path in f"/write?db={db.name}", f"/api/v2/write?bucket={db.name}":
            for query, headers in forms(token):
                assert Http(server.port).call("POST", path + query, f"m v={status} {T0}", **headers).status == status, (query, headers)
    for header in "Basic", "Basic !", basic(ODD), "Token", "Token " + "x" * 7000:
        assert db.write("m v=1", port=server.port, Authorization=header).status == 401
    assert db.readings() == [("m", T0, {"v": 204})]


def test_the_connection_checks_of_devices_need_no_token(server):
    for target in "/ping", "/ping?verbose=false", "/ping?wait_for_leader=5s":
        assert Http(server.port).call("GET", target).status == 204
    for target in "/ping?verbose=true", "/ping?verbose=true&u=plug&p=wrong", "/health":
        answer = Http(server.port).call("GET", target, Authorization="Token wrong")
        assert (answer.status, answer.json["status"], answer.json["version"]) == (200, "pass", answer.headers["X-Influxdb-Version"])


def test_the_other_routes_take_only_bearer_tokens(server):
    for query, headers in forms(ODD):
        if not headers.get("Authorization", "").startswith("Bearer"):
            assert Http(server.port).call("POST", f"/v1/bulk?{query}", b"", **headers).status == 401


def test_only_an_admin_replaces_a_final_point(server, db):
    db.cluster.cli("pool", "put", db.name, "--lateness", "1h")
    answers = [db.write("air v=2 1700000000000000000", "&replace=true", port=server.port, Authorization=f"Token {server.root.create(f'{role}:{db.name}/').token}")
               for role in ("write", "admin")]
    assert [each.status for each in answers] == [400, 204] and "admin role" in answers[0].json["error"], [each.body for each in answers]


def test_each_key_needs_the_write_role_and_a_backfill_the_admin_role(server, db):
    def write(grant, body, query=""):
        return db.write(body, query, port=server.port, Authorization=f"Token {server.root.create(grant).token}")

    answer = write(f"write:{db.name}x/", "air v=1")
    assert answer.status == 403 and answer.json["error"].startswith("line 1: ")
    assert write(f"read:{db.name}/", "air v=1").status == write(f"write:{db.name}/", "air v=1", "&backfill=true").status == 403
    assert server.root.call("POST", "/write?db=_sluice/tokens", "m v=1").status == 403
    assert db.readings() == []
    assert write(f"write:{db.name}/air/", "air,room=a v=1").status == write(f"admin:{db.name}/", "air v=1", "&backfill=true").status == 204


def test_a_forbidden_series_does_not_cost_the_others(server, db):
    token = server.root.create(f"write:{db.name}/air/").token
    for body, stored in (f"soil v=1 {T0}\nair,room=a v=1 {T0}", 1), ("soil v=1", 0):
        answer = db.write(body, port=server.port, Authorization=f"Token {token}")
        assert (answer.status, answer.code) == (400, "forbidden") and answer.json["error"].endswith(f"another prefix. Points refused: 1; stored: {stored}")
    assert db.readings() == [("air/room=a", T0, {"v": 1})]


def test_a_rate_limit_makes_both_kinds_of_client_retry(db):
    assert db.cluster.http().call("PUT", f"/v1/quotas/{db.name}", json.dumps({"rate": 1})).status == 200
    for path, status in (f"/write?db={db.name}", 503), (f"/api/v2/write?bucket={db.name}", 429):
        answer = Cluster.wait_for(lambda path=path: (found := db.cluster.http().call("POST", path, "m v=1")).status != 204 and found, 20, "no write is refused")
        assert (answer.status, answer.code, answer.headers["Retry-After"]) == (status, "rate_limited", "1")


def test_a_token_in_a_query_reaches_no_log(cluster, db, tmp_path):
    logs = tmp_path / "audit.log", tmp_path / "access.log"
    with secured(cluster, "--audit-log", logs[0], "--access-log", logs[1], "--log-level", "debug", "--drain-timeout", "1s") as server:
        tokens = server.root.create(f"write:{db.name}/").token, "a-token-that-nobody-has"
        for token in tokens:
            for target in f"/write?db={db.name}", "/write?db=other", "/write?x=1", "/write?db=a&p=%", f"/write?db={db.name}&backfill=true", "/query?q=x", "/ping?u=me":
                for method in "POST", "GET":
                    assert token.encode() not in Http(server.port).call(method, f"{target}&p={token}", "m v=1").body
        with connect(server.port) as in_body, connect(server.port) as in_headers:
            in_body.sendall(f"POST /write?db={db.name}&p={tokens[0]} HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nm".encode())
            in_headers.sendall(f"POST /write?db={db.name}&p={tokens[0]} HTTP/1.1\r\nHost: a\r\n".encode())
            Cluster.wait_for(lambda: metric(server.root, "sluice_http_in_flight") >= 3, 20, "the requests do not arrive")
            server.kill(signal.SIGTERM)
    texts = [path.read_text() for path in (*logs, server.log)]
    assert "influxWrite" in texts[0] and "influxWrite" in texts[1] and texts[2].count("shutdown cuts off") == 2
    assert not [line for text in texts for line in text.splitlines() if any(token[-16:] in line for token in tokens)]
