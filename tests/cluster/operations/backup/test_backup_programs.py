"""A backup over REST or gRPC has all that the CLI's backup has."""

import json

import pytest
from backup_tools import Store, blocks, stream_of
from grpc_stubs import CODE, fails, pb, rpc
from harness import BUILD
from lambda_upload import lambda_status
from mirror_sites import Site
from token_tools import channel, secured
from waiting import wait_for

BEGIN, MARK = 1, 3
TRANSPORTS = ["rest", "grpc"]


def request(caller, **fields):
    """gRPC's no_PART is PART=false here."""
    query = (f"{name[3:]}=false" if name.startswith("no_") else f"{name}={'true' if value is True else value}" for name, value in fields.items())
    return caller.call("GET", "/v1/backup?" + "&".join(query))


def download(caller, transport, **fields):
    if transport == "rest":
        response = request(caller, **fields)
        assert response.status == 200, response.body
        return response.body
    with channel(caller.server) as connection:
        return b"".join(part.data for part in rpc.StoreStub(connection).Backup(pb.BackupRequest(**fields), metadata=caller.metadata, timeout=60))


def content_of(stream):
    kind, block = next(blocks(stream))
    assert kind == BEGIN
    begin = json.loads(block[64:])
    return {"map": begin["map"]} if "image" in begin else settled(begin["content"])


def settled(content):
    """Without the figures of quotas and mirrors, which change by themselves."""
    kept = {"prefix", "objects", "name", "role", "url", "into", "options"}
    site = content["site"]
    return content | {"site": site | {part: [{name: each[name] for name in kept & set(each)} for each in site[part]] for part in ("quotas", "mirrors")}}


@pytest.fixture(scope="module")
def source():
    """The gateway of a site with a held version, a quota, a token, a mirror and an event that waits for a lambda."""
    with Site() as site, secured(site) as gate:
        site.put("farm/gate", b"open")
        site.ok("PUT", "holds/audit", {})
        site.put("farm/gate", b"shut")
        for value in b"600", b"601":
            site.put("farm/scale", value)
        site.ok("PUT", "quotas/farm", {"objects": 9})
        gate.reader = gate.root.create("read")
        gate.writer = gate.root.create("write:copy/")
        site.ok("PUT", "mirrors/up", {"prefix": "barn", "into": "copy", "to": f"http://127.0.0.1:{gate.port}", "token": gate.writer.token})
        site.cli("lambda", "put", BUILD / "lambdas/relay.so", "--config", json.dumps({"from": "in/", "to": "out/"}))
        site.cli("lambda", "disable", "relay")
        wait_for(lambda: not lambda_status(site, "relay")["cursors"])
        site.put("in/a", b"waits")
        yield gate


@pytest.mark.parametrize("transport", TRANSPORTS)
def test_a_restore_brings_back_the_whole_site(source, transport, tmp_path):
    (tmp_path / "site.sluice").write_bytes(download(source.root, transport))
    with Site() as target, secured(target) as gate:
        assert "restored 1 hold, 1 quota, 2 tokens and 1 paused mirror" in gate.root.cli("restore", tmp_path).stderr
        assert target.http().get("farm/gate", "?at=" + target.ok("GET", "holds/audit")["at_ns"]).body == b"open"
        assert target.http().get("farm/scale", "?version=1").body == b"600"
        assert target.ok("GET", "quotas/farm")["objects"] == 9
        source.reader.at(gate).wait_for_status(200, "/v1/objects/farm/gate")
        target.cli("lambda", "enable", "relay")
        wait_for(lambda: target.http().get("out/a").body == b"waits")


@pytest.mark.parametrize(("role", "options", "fields"), [
    ("root", [], {}),
    ("root", ["--history", "--tokens", "--mirrors"], {"whole_site": True, "history": True, "lambdas": True, "tokens": True, "mirrors": True}),
    ("root", ["--no-history", "--no-lambdas", "--no-tokens", "--no-mirrors"], {"no_history": True, "no_lambdas": True, "no_tokens": True, "no_mirrors": True}),
    ("reader", [], {}),
], ids=["default", "named", "least", "reader"])
def test_it_describes_the_site_as_the_command_does(source, tmp_path, role, options, fields):
    caller = getattr(source, role)
    caller.cli("backup", *options, tmp_path)
    for transport in TRANSPORTS:
        stream = download(caller, transport, **fields)
        assert content_of(stream) == content_of(stream_of(tmp_path))
        assert (source.writer.token.encode() in stream) == (b'"verifier"' in stream) == (role == "root" and "no_tokens" not in fields)


@pytest.mark.parametrize("transport", TRANSPORTS)
def test_a_stream_resumes(source, transport):
    whole = list(blocks(download(source.root, transport, no_mirrors=True)))
    first = next(index for index, (kind, _) in enumerate(whole) if kind == MARK)
    rest = download(source.root, transport, cursor=whole[first][1][64:].decode())
    assert [block for kind, block in blocks(rest) if kind != MARK] == [block for kind, block in whole[first:] if kind != MARK]


def test_secrets_need_an_admin(source):
    for caller, fields, status, code, words in [
        (source.reader, {"tokens": True}, 403, CODE.PERMISSION_DENIED, "with tokens needs the admin role"),
        (source.reader, {"mirrors": True}, 403, CODE.PERMISSION_DENIED, "with mirrors needs the admin role"),
    ]:
        response = request(caller, **fields)
        assert response.status == status and words in response.json["detail"]
        with fails(code, words):
            download(caller, "grpc", **fields)


def test_this_gateway_backs_up_the_whole_site_of_released_nodes(released_7, tmp_path):
    old = Store(released_7)
    old.gateway.command[0] = str(BUILD / "sluice-gateway")
    with old:
        old.put("farm/gate", "open")
        old.works("hold", "put", "audit")
        old.put("farm/gate", "shut")
        response = old.client.call("GET", "/v1/backup")
        assert response.status == 200, response.body
    (tmp_path / "site.sluice").write_bytes(response.body)
    with Site() as target:
        assert "restored 1 hold," in target.cli("restore", tmp_path).stderr
