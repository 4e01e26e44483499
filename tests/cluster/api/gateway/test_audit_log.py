"""The audit log and the access log."""

import json
import os
import re
import signal
import subprocess
import urllib.parse

import grpc
import pytest
from gateway_tools import metric
from harness import BUILD, Cluster, Http
from token_tools import Caller, channel, secured


def events(path):
    """Only whole lines: the gateway may be writing."""
    return [json.loads(line) for line in path.read_bytes().split(b"\n")[:-1]]


def wait_for_event(path, /, **fields):
    def matches():
        return [event for event in events(path) if fields.items() <= event.items()] if path.exists() else []

    Cluster.wait_for(matches, 20, f"{path.name} has no event with {fields}")
    return matches()[0]


def dropped(server, log):
    return metric(server.root, f'sluice_log_dropped_total{{log="{log}"}}')


@pytest.fixture(scope="module")
def server(shared_store, tmp_path_factory):
    folder = tmp_path_factory.mktemp("logs")
    with secured(shared_store, "--audit-log", folder / "audit", "--access-log", folder / "access") as process:
        process.audit, process.access = folder / "audit", folder / "access"
        yield process


def test_administration_and_denials_are_logged_on_both_transports(server, stubs):
    made = server.root.create("write:logged/", subject='b"ar\\n')
    created = wait_for_event(server.audit, operation="createToken", arguments={"subject": 'b"ar\\n', "grants": ["write:logged/"], "id": made.id})
    assert {"event": "admin", "subject": "root", "transport": "http", "code": "ok", "status": 201}.items() <= created.items()
    assert re.fullmatch(r"127\.0\.0\.1:\d+", created["peer"])

    made.put("logged/fine")
    made.put("forbidden/http")
    with channel(server) as link:
        with pytest.raises(grpc.RpcError):
            stubs.rpc.StoreStub(link).Put(stubs.pb.PutRequest(key="forbidden/grpc"), metadata=made.metadata)
        watch = stubs.rpc.StoreStub(link).Watch(stubs.pb.WatchRequest(prefix="logged/"), metadata=made.metadata, timeout=30)
        watch.initial_metadata()
        stubs.rpc.TokensStub(link).Revoke(stubs.pb.RevokeTokenRequest(id=made.id), metadata=server.root.metadata)
        assert "revoked" in wait_for_event(server.audit, event="denied", operation="watch", token_id=made.id)["reason"]
    for transport in "http", "grpc":
        denied = wait_for_event(server.audit, event="denied", transport=transport, target=f"forbidden/{transport}")
        assert (denied["operation"], denied["subject"], denied["token_id"], denied["code"]) == ("putObject", 'b"ar\\n', made.id, "forbidden")
        assert denied["peer"].startswith("127.0.0.1:") and denied["reason"] == "this token is for another prefix"
    wait_for_event(server.audit, event="admin", transport="grpc", operation="revokeToken", arguments={"id": made.id})

    made.get("logged/after")
    assert "subject" not in wait_for_event(server.audit, path="/v1/objects/logged/after", status=401)
    server.root.call("DELETE", "/v1/lambdas/no-such-lambda")
    wait_for_event(server.audit, event="admin", operation="deleteLambda", code="not_found", status=404)
    wait_for_event(server.access, event="access", operation="putObject", target="logged/fine", status=201)
    assert "logged/fine" not in server.audit.read_text()


def test_a_bulk_write_is_logged_only_with_backfill(server, stubs):
    with channel(server) as link:
        for key, backfill in ("bulk/plain", False), ("bulk/backfilled", True):
            message = stubs.pb.PutManyRequest(records=[stubs.pb.PutRequest(key=key)], backfill=backfill)
            stubs.rpc.StoreStub(link).PutMany(iter([message]), metadata=server.root.metadata)
    wait_for_event(server.audit, event="admin", subject="root", target="bulk/backfilled", arguments={"backfill": True})
    assert "bulk/plain" not in server.audit.read_text()


def test_only_an_admin_corrects_final_readings_and_that_is_logged(server, shared_store):
    shared_store.cli("pool", "put", "final", "--lateness", "1h", "--shards", 1)
    row = '{"key": "final/a", "object_time": "2024-01-01T00:00:00Z", "data": "MQ=="}\n'
    for role, status in ("write", 422), ("admin", 200):
        token = f"Bearer {server.root.create(f'{role}:final/', subject=role).token}"
        for target, body in ("bulk", row), ("bulk?replace=true", row.replace("MQ", "Mg")), ("withdraw/final/a?to=2024-02-01T00:00:00Z", ""):
            answer = Http(server.port).call("POST", f"/v1/{target}", body, Content_Type="application/x-ndjson", Authorization=token)
            assert answer.status == (200 if target == "bulk" else status) and (answer.status == 200 or b"admin role" in answer.body), answer.body
    wait_for_event(server.audit, event="admin", subject="admin", operation="putMany", target="final/a", arguments={"replace": True})
    wait_for_event(server.audit, event="admin", subject="admin", operation="withdraw", target="final/a")


def test_a_line_names_the_quota_or_the_lambda_and_a_denial_its_remedy(server):
    team = server.root.create("admin:named/")
    team.call("DELETE", "/v1/quotas/named")
    team.call("DELETE", "/v1/quotas/named/part")
    wait_for_event(server.audit, event="denied", operation="deleteQuota", target="named")
    wait_for_event(server.audit, event="admin", operation="deleteQuota", target="named/part")
    assert team.call("GET", "/v1/lambdas/named-log/log").json["detail"] == "there is no such lambda"
    wait_for_event(server.audit, operation="followLambdaLog", target="named-log")
    for prefix, remedy in ("named", "end the prefix with a slash"), ("", "name a prefix"), ("name", "another prefix"):
        refusal = team.call("GET", f"/v1/objects?prefix={prefix}")
        assert refusal.status == 403 and remedy in refusal.json["detail"]
    for key, remedy in ("named", "only the keys below this one"), ("name", "another prefix"):
        refusal = team.call("GET", f"/v1/objects/{key}")
        assert refusal.status == 403 and remedy in refusal.json["detail"]


def test_no_log_holds_a_secret_and_a_client_cannot_forge_a_line(server):
    made, browser = server.root.create("read:secret/"), Http(server.port)
    ticket = made.ticket(prefix="secret/")
    browser.get("secret/x", f"?ticket={ticket}")
    browser.get("other/x", f"?ticket={ticket}")
    browser.get(f"secret/x&ticket={ticket}")
    browser.get("secret/x", f"?ticket={made.token}")
    made.get(f"other/{made.token}")
    for token in made.token, server.root.token:
        server.root.call("DELETE", f"/v1/tokens/{token}")
        browser.call("DELETE", f"/v1/tokens/{token}")
    server.root.call("PUT", "/v1/lambdas/none/config", {"password": "hunter2-hunter2"})
    forged = 'x"}\n{"event":"admin"\u2028'
    made.call("GET", f"/v1/objects?prefix={urllib.parse.quote(forged)}%ff")
    for log in server.audit, server.access:
        wait_for_event(log, target=forged + "\ufffd")
        wait_for_event(log, target="other/x", ticket=True, token_id=made.id)
    for log in server.audit, server.access, server.log:
        for secret in made.token[-40:], ticket[20:60], server.root.token, "hunter2":
            assert secret not in log.read_text()


def test_sighup_starts_a_new_file(server):
    server.audit.rename(server.audit.with_suffix(".1"))
    server.kill(signal.SIGHUP)
    Cluster.wait_for(server.audit.exists, 20, "there is no new file")
    server.root.create("metrics", subject="rotated")
    wait_for_event(server.audit, operation="createToken")


def test_a_log_that_cannot_be_opened_stops_the_start(tmp_path):
    command = [BUILD / "sluice-gateway", "--nodes", "shm:unused", "--listen", "127.0.0.1:0", "--audit-log", tmp_path / "no" / "log"]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 1 and f"cannot open the log {tmp_path}/no/log: No such file" in done.stderr


@pytest.mark.deep
def test_a_flood_of_denials_is_counted_and_displaces_no_change(shared_store, tmp_path):
    with secured(shared_store, "--audit-log", tmp_path / "audit") as server:
        stranger, sent = Http(server.port), 0
        while dropped(server, "audit") == 0:
            sent += sum(stranger.get("x").status == 401 for _ in range(500))
            assert sent < 50_000
        server.root.create("metrics")
        server.kill(signal.SIGTERM)
    logged = events(tmp_path / "audit")
    assert sum(event.get("count", event["event"] == "denied") for event in logged) == sent
    assert "createToken" in [event.get("operation") for event in logged]


@pytest.mark.deep
@pytest.mark.parametrize("disk", ["stalled", "full"])
def test_a_log_that_cannot_be_written_does_not_stall_the_gateway(shared_store, tmp_path, disk):
    log = tmp_path / "log"
    if disk == "full":
        log.symlink_to("/dev/full")
    else:
        os.mkfifo(log)
    unread = os.open(log, os.O_RDONLY | os.O_NONBLOCK)
    with secured(shared_store, "--audit-log", log, "--access-log", log) as server:
        stranger, reader = Http(server.port), Caller(server, server.root.token)
        for _ in range(600):
            assert stranger.get("x" * 5000).status == 401
        assert dropped(server, "audit") > 0
        made = reader.create("metrics")
        Cluster.wait_for(lambda: disk != "full" or "No space left" in server.log.read_text(), 20, "the error is not logged")

        log.unlink()
        server.kill(signal.SIGHUP)
        wait_for_event(log, event="admin", arguments={"subject": "someone", "grants": ["metrics"], "id": made.id})
        wait_for_event(log, event="dropped")
    os.close(unread)
