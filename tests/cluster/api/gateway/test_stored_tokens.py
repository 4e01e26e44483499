"""Tokens that are created through the API, and tickets, on two gateways of one cluster."""

import hashlib
import http.client
import json
import signal
import time

import grpc
import pytest
from gateway_tools import Watch, connect
from harness import Cluster, Empty, Http, Process, free_ports
from token_tools import Caller, channel, secured


@pytest.fixture(scope="module")
def gateways(shared_store):
    with secured(shared_store) as first, secured(shared_store) as second:
        yield first, second


@pytest.fixture
def root(gateways):
    return gateways[0].root


@pytest.fixture
def other(gateways):
    return gateways[1]


def test_a_token_works_on_every_gateway_until_it_is_revoked(root, other):
    barn = root.create("write:life/", "read:/life-weather")
    barn.at(other).wait_for_status(200, never=[401])
    for caller in barn, barn.at(other):
        assert caller.put("life/cow").status in (200, 201)
        assert [caller.put("life-weather/x").status, caller.get("life-weather/x").status, caller.get("lifeboat/x").status] == [403, 404, 403]
    assert root.listed()[barn.id]["grants"] == ["write:life/", "read:life-weather/"]
    assert Caller(other, barn.token[:-1] + ("1" if barn.token[-1] == "0" else "0")).get("life/cow").status == 401

    assert root.revoke(barn).status == 200
    assert barn.get("life/cow").status == 401
    barn.at(other).wait_for_status(401)
    assert barn.id not in root.listed() and root.revoke(barn).status == 404


def test_a_caller_learns_its_own_grants(root, shared_store):
    barn = root.create("write:life", "read:weather/today/", subject="barn")
    assert barn.call("GET", "/v1/whoami").json == {"subject": "barn", "grants": ["write:life/", "read:weather/today/"]}
    assert root.call("GET", "/v1/whoami").json == {"subject": "root", "grants": ["admin"]}
    assert Caller(root.server, barn.ticket(prefix="life/")).call("GET", "/v1/whoami").status == 403
    assert shared_store.http().call("GET", "/v1/whoami").json == {"grants": ["admin"]}


def test_the_store_holds_no_secret_and_its_records_cannot_be_written(root):
    made = root.create("read:hashed/")
    key = f"_sluice/tokens/{made.id}"
    record = root.get(key).body
    assert made.token.split("_")[2].encode() not in record and hashlib.sha256(made.token.encode()).hexdigest().encode() not in record
    assert made.token not in json.dumps(root.listed())
    assert root.revoke(made).status == 200
    assert root.put(key, record).status == 403
    assert root.call("POST", "/v1/delete-prefix?prefix=_sluice/tokens/").status == 403
    assert root.call("POST", "/v1/batch", {"operations": [{"op": "put", "key": key, "data": "e30="}]}).status == 403


def test_a_prefix_admin_manages_only_tokens_within_its_rights(root):
    admin = root.create("admin:team/", "write:shared/", expires_in="1h")
    foreign, wider = root.create("read:elsewhere/"), root.create("read:team/", "read:elsewhere/")
    for grant in "read", "metrics", "admin:/", "read:teams/", "read:shared/", "read:_sluice/":
        assert admin.try_create("read:team/", grant).status == 403, grant
    refused = admin.try_create("read:team/", expires_in="2h")
    assert refused.status == 403 and "cannot outlive" in refused.json["detail"]
    child = admin.create("write:team/a/")
    assert child.try_create("read:team/a/").status == 403 and child.call("GET", "/v1/tokens").status == 403
    assert list(admin.listed()) == [child.id]
    assert admin.listed()[child.id]["expires_at"] == root.listed()[admin.id]["expires_at"]
    for token in foreign, wider:
        assert admin.revoke(token).status == 404 and admin.call("POST", f"/v1/tokens/{token.id}/expire", {}).status == 404
    assert admin.revoke(child).status == 200


def test_a_token_ends_with_the_token_that_created_it(root, other):
    chain = [root.create("admin:chain/")]
    while (answer := chain[-1].try_create("admin:chain/")).status == 201:
        chain.append(Caller(root.server, answer.json["token"]))
    assert len(chain) == 8 and answer.status == 409
    chain[-1].at(other).wait_for_status(200, never=[401])
    assert root.revoke(chain[1]).status == 200
    assert [token.get("chain/x").status for token in chain] == [404] + [401] * 7
    chain[-1].at(other).wait_for_status(401)
    assert list(chain[0].listed()) == [chain[0].id]


def test_a_subject_does_not_choose_an_idempotency_scope(root):
    first = root.put("scope/key", Idempotency_Key="once")
    second = root.create("write:scope/", subject="root").put("scope/key", Idempotency_Key="once")
    assert int(second.json["version"]) == int(first.json["version"]) + 1


def test_an_expiry_only_moves_earlier(root):
    made = root.create("read:expiry/")
    path = f"/v1/tokens/{made.id}/expire"
    soon = root.call("POST", path, {"expires_in": "1h"}).json["expires_at"]
    assert root.call("POST", path, {"expires_in": "30d"}).json["expires_at"] == soon
    assert made.get("expiry/x").status == 404
    assert root.call("POST", path, {}).status == 200
    made.wait_for_status(401)
    assert "expired" in made.get("expiry/x").json["detail"] and root.listed()[made.id]["expired"]


@pytest.mark.parametrize(("body", "says"), [
    ({"grants": []}, "1 to 64 grants"), ({"grants": ["read"] * 65}, "1 to 64 grants"), ({"grants": ["owner"]}, "the role must be"),
    ({"grants": ["admin:"]}, "the prefix is empty"), ({"grants": ["read:a//b"]}, "segment"), ({"grants": ["read:farm/*"]}, "not a pattern"),
    ({"subject": "a\nb"}, "control characters"), ({"expires_in": "90"}, "unit"), ({"expires_in": "9" * 30 + "d"}, "at most"),
    ({"expires_at": "2020-01-01T00:00:00Z"}, "later than"), ({"expires_in": "1h", "expires_at": "2099-01-01T00:00:00Z"}, "either"),
    ({"expire": "1h"}, "expire"), ({"expires_in": "1830000000s"}, "at most 3650d"),
])
def test_a_mistake_is_named(root, body, says):
    answer = root.call("POST", "/v1/tokens", {"subject": "x", "grants": ["read"], **body})
    assert answer.status == 400 and says in answer.json["detail"]


def test_the_metrics_role_allows_nothing_else(root):
    scraper = root.create("metrics")
    assert b"sluice_ready" in scraper.call("GET", "/metrics").body
    for path in "/v1/cluster", "/v1/objects", "/v1/objects/x", "/v1/pools", "/v1/watch?prefix=a/", "/v1/tokens", "/v1/backup":
        assert scraper.call("GET", path).status == 403, path
    assert scraper.call("POST", "/v1/tickets", {"key": "x"}).status == 403


def test_an_open_gateway_manages_no_tokens(shared_store):
    anybody = shared_store.http()
    refused = anybody.call("POST", "/v1/tokens", json.dumps({"subject": "x", "grants": ["admin"]}))
    assert refused.status == 409 and "--tokens" in refused.json["detail"]
    ticket = anybody.call("POST", "/v1/tickets", json.dumps({"key": "open/x"})).json["ticket"]
    assert anybody.get("open/x", f"?ticket={ticket}").status == 404


def test_a_ticket_reads_its_scope_and_nothing_else(root, other):
    for key in "img/a", "img/a/b", "img/ab", "imgs/a":
        root.put(key, key.encode())
    one, tree = root.ticket(key="img/a"), root.create("write:img/").ticket(prefix="img")
    browser = Http(other.port)
    Caller(other, tree).wait_for_status(200, "/v1/objects/img/a", never=[401])

    def statuses(path):
        return [browser.call("GET", f"{path}{'&' if '?' in path else '?'}ticket={ticket}").status for ticket in (one, tree)]

    assert browser.get("img/a", f"?ticket={one}").body == b"img/a"
    assert statuses("/v1/history/img/a") == [200, 200]
    for path in "/v1/objects/img/a/b", "/v1/objects/img/ab", "/v1/objects?prefix=img/", "/v1/objects?prefix=img/a/":
        assert statuses(path) == [403, 200], path
    for path in "/v1/objects/imgs/a", "/v1/objects?prefix=img", "/v1/watch?glob=*":
        assert statuses(path) == [403, 403], path
    everything = Caller(other, root.ticket(prefix="/"))
    for path in "/metrics", "/v1/cluster", "/v1/backup", "/v1/pools", "/v1/pools/img", "/v1/tokens", "/v1/objects?prefix=_sluice/":
        assert everything.call("GET", path).status == 403, path
    assert everything.put("img/a").status == 403 and everything.call("POST", "/v1/tickets", {"key": "img/a"}).status == 403
    assert browser.get("img/a", f"?ticket={root.token}").status == 401
    assert browser.get("img/a", f"?ticket={one[:-3]}").status == 401


def test_a_ticket_is_within_the_rights_of_its_token(root):
    reader = root.create("read:mine/", expires_in="2m")
    for body, status in ({"prefix": "/"}, 403), ({"key": "yours/x"}, 403), ({}, 400), ({"prefix": ""}, 400), ({"prefix": "mine/*"}, 400), ({"key": "mine/x", "expires_in": "2h"}, 400):
        assert reader.call("POST", "/v1/tickets", body).status == status, body
    assert root.call("POST", "/v1/tickets", {"key": "_sluice/tokens/ticket-key"}).status == 403
    assert reader.call("POST", "/v1/tickets", {"key": "mine/x"}).json["expires_at"] == root.listed()[reader.id]["expires_at"]
    Caller(root.server, reader.ticket(key="mine/x", expires_in="1ms")).wait_for_status(401, "/v1/objects/mine/x")


@pytest.mark.parametrize("ending", ["revoke", "expire"])
def test_the_streams_of_a_token_end_with_it(root, other, stubs, ending):
    doomed = root.create("write:streams/")
    ticket = doomed.ticket(prefix="streams/")
    Caller(other, ticket).wait_for_status(404, "/v1/objects/streams/none", never=[401])
    watches = [doomed.at(other).watch("prefix=streams/"), Watch(other.port, f"prefix=streams/&ticket={ticket}")]
    survivor = other.root.watch("prefix=streams/")
    with channel(other) as link, connect(other.port) as upload:
        stream = stubs.rpc.StoreStub(link).Watch(stubs.pb.WatchRequest(prefix="streams/"), metadata=doomed.metadata, timeout=30)
        stream.initial_metadata()
        upload.sendall(f"PUT /v1/objects/streams/slow HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {doomed.token}\r\n"
                       "Expect: 100-continue\r\nContent-Length: 2\r\n\r\n".encode())
        assert b" 100 " in upload.recv(1000)
        assert (root.revoke(doomed) if ending == "revoke" else root.call("POST", f"/v1/tokens/{doomed.id}/expire", {})).status == 200
        for watch in watches:
            kind, problem = watch.next()
            assert (kind, problem["code"]) == ("error", "unauthenticated")
        with pytest.raises(grpc.RpcError) as ended:
            list(stream)
        assert ended.value.code() == grpc.StatusCode.UNAUTHENTICATED and ending in ended.value.details()
        assert upload.recv(1000) == b""
    assert Caller(other, ticket).get("streams/x").status == 401
    root.put("streams/later")
    assert survivor.next()[1]["key"] == "streams/later"


def test_grpc_manages_tokens(root, stubs):
    with channel(root.server) as link:
        tokens, pb = stubs.rpc.TokensStub(link), stubs.pb
        made = tokens.Create(pb.CreateTokenRequest(subject="rpc", grants=["admin:rpc/"], expires_in="1d"), metadata=root.metadata)
        caller = Caller(root.server, made.token)
        assert [(each.id, each.token) for each in tokens.List(pb.ListTokensRequest(), metadata=caller.metadata).tokens] == [(made.id, "")]
        ticket = tokens.CreateTicket(pb.CreateTicketRequest(key="rpc/x"), metadata=caller.metadata).ticket
        caller.put("rpc/x", b"moo")
        assert stubs.rpc.StoreStub(link).Get(pb.GetRequest(key="rpc/x"), metadata=Caller(None, ticket).metadata).data == b"moo"
        assert tokens.Expire(pb.ExpireTokenRequest(id=made.id, expires_in="1h"), metadata=root.metadata).expires_at < made.expires_at
        assert tokens.Revoke(pb.RevokeTokenRequest(id=made.id), metadata=root.metadata).subject == "rpc"
        assert caller.get("rpc/x").status == 401


def test_the_cli_manages_tokens(root):
    made = Caller(root.server, root.cli("token", "create", "Kuh Stall ü", "--grant", "admin:cli/", "--expires", "2099-01-01T00:00:00Z").stdout.strip())
    assert made.cli("token", "ls").stdout.splitlines()[1].split() == [made.id, "Kuh", "Stall", "ü", "admin:cli/", "2099-01-01T00:00:00Z", "root"]
    assert Caller(root.server, made.cli("token", "ticket", "--prefix", "cli/").stdout.strip()).get("cli/x").status == 404
    assert "2099-01-01T00:00:00" in root.cli("token", "create", "unix", "--grant", "read:cli/", "--expires", "4070908800s").stderr
    assert "2098-01-01" in root.cli("token", "expire", made.id, "--at", "2098-01-01T00:00:00Z").stdout
    assert root.cli("token", "revoke", made.token).stdout == f"{made.id}: revoked\n"
    root.cli("token", "revoke", made.id, code=3)
    assert "token file" in root.cli("token", "revoke", root.token, code=2).stderr


@pytest.mark.deep
def test_revocation_ends_a_download(root):
    reader, size = root.create("read:big/"), 60 << 20
    root.put("big/value", bytes(size))
    connection = http.client.HTTPConnection("127.0.0.1", root.server.port, timeout=30)
    connection.request("GET", "/v1/objects/big/value", headers={"Authorization": f"Bearer {reader.token}"})
    response = connection.getresponse()
    root.revoke(reader)
    received = 0
    while piece := response.read1(1 << 16):
        received += len(piece)
        time.sleep(0.02)
    assert received < size


@pytest.mark.deep
def test_a_gateway_without_the_cluster_says_503_and_never_a_wrong_401():
    with Empty(nodes=1) as cluster, secured(cluster) as first:
        kept, revoked = first.root.create("read"), first.root.create("read")
        ticket = Caller(first, first.root.ticket(prefix="/"))
        first.root.revoke(revoked)
        watch = kept.watch("prefix=a/")
        cluster.nodes[1].kill(signal.SIGSTOP)

        port = free_ports(1)[0]
        command = [*first.command[:2], f"127.0.0.1:{port}", *first.command[5:]]
        late = Process("late", command, cluster.directory / "late.log").start()
        late.port = port
        try:
            first.root.at(late).wait_for_status(200)
            for caller in kept, revoked, ticket:
                assert caller.at(late).get("a/b").status == 503
            kept.wait_for_status(503, never=[401])
            assert first.root.call("GET", "/metrics").status == 200 and first.root.call("GET", "/v1/tokens").status == 503
            assert watch.next()[1]["code"] == "unavailable"

            cluster.nodes[1].kill(signal.SIGCONT)
            for server in first, late:
                kept.at(server).wait_for_status(200, never=[401])
                revoked.at(server).wait_for_status(401, never=[200])
                ticket.at(server).wait_for_status(404, "/v1/objects/a/b", never=[401])
        finally:
            late.kill()


@pytest.mark.deep
def test_tokens_survive_the_loss_of_a_node_and_orphans_are_deleted():
    with Cluster(nodes=3) as cluster, secured(cluster) as first, secured(cluster) as second:
        parent, kept = first.root.create("admin:a/"), first.root.create("read")
        child = parent.create("read:a/")
        child.at(second).wait_for_status(200, never=[401])
        cluster.nodes[cluster.leader_of("x")].kill()
        Cluster.wait_for(lambda: first.root.revoke(parent).status in (200, 404), 30, "the token is not revoked")
        child.at(second).wait_for_status(401)
        kept.at(second).wait_for_status(200, never=[401])
        first.root.wait_for_status(404, f"/v1/objects/_sluice/tokens/{child.id}")


@pytest.mark.deep
def test_delegation_does_not_multiply_the_limit_and_the_root_pools_policy_spares_tokens():
    with Empty(nodes=1, sluiced_options=("--history-ms-min", 500)) as cluster, secured(cluster) as server:
        root = server.root
        team, neighbor = root.create("admin:team/"), root.create("admin:neighbor/")
        inner = team.create("admin:team/inner/")
        for _ in range(999):
            last = inner.create("read:team/inner/")
        for admin in team, inner:
            refused = admin.try_create("read:team/inner/")
            assert refused.status == 409 and "at most 1000" in refused.json["detail"]
        neighbor.create("read:neighbor/")

        root.put("brief")
        root.cli("pool", "put", "--yes", "/", "--ttl", "1s", "--max-bytes", "1000", "--history-age", "1s")
        root.wait_for_status(404, "/v1/objects/brief")
        with secured(cluster) as fresh:  # whose listing has two pages
            assert len(fresh.root.listed()) == 1003 and last.at(fresh).get("team/inner/x").status == 404


@pytest.mark.deep
def test_a_backup_without_tokens_revives_no_token_and_removes_none(tmp_path):
    with Empty(nodes=1) as source, secured(source) as old, Empty(nodes=1) as target, secured(target) as new:
        revoked = old.root.create("read")
        old.root.put("a/b")
        old.root.cli("backup", "--no-tokens", tmp_path)
        old.root.revoke(revoked)
        assert not any(revoked.id.encode() in path.read_bytes() for path in tmp_path.iterdir())

        restorer, gone = new.root.create("admin"), new.root.create("read")
        new.root.revoke(gone)
        restorer.cli("restore", tmp_path)
        with secured(target) as fresh:
            for server in new, fresh:
                assert restorer.at(server).get("a/b").status == 200
                for token in revoked, gone:
                    token.at(server).wait_for_status(401, never=[200])
            fresh.root.revoke(restorer)
            restorer.wait_for_status(401)
