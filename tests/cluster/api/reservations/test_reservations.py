"""Reservations of keys, with real processes."""

import concurrent.futures
import contextlib
import hashlib
import itertools
import json
import signal
import threading
import time

import grpc
import pytest
from grpc_stubs import pb
from harness import BUILD, Cluster, Empty, Http, Process, free_ports

POOL = "_sluice/reservations"
TOKENS = {name: f"{name}-token-0123456789" for name in ("admin", "ada", "bob", "reader")}
GRANTS = [{"token": TOKENS["admin"], "role": "admin"},
          {"token": TOKENS["ada"], "role": "admin", "prefix": "team/", "subject": "ada"},
          {"token": TOKENS["bob"], "role": "write", "subject": "bob"},
          {"token": TOKENS["reader"], "role": "read", "subject": "reader"}]


def bearer(name):
    return {"Authorization": f"Bearer {TOKENS[name]}"}


def reserve(http, key, holder, seconds=300, **headers):
    return http.call("PUT", f"/v1/reservations/{key}?holder={holder}&seconds={seconds}", **headers)


def release(http, key, holder, **headers):
    return http.call("DELETE", f"/v1/reservations/{key}?holder={holder}", **headers)


def put_pool(http, prefix, **policy):
    return http.call("PUT", f"/v1/pools/{prefix}", json.dumps(policy), Content_Type="application/json")


def slots(http):
    return {each["key"]: each for each in http.call("GET", f"/v1/objects?prefix={POOL}/&limit=10000").json["objects"]}


def keys_of_one_slot(prefix, count):
    keys = (f"{prefix}{number}" for number in itertools.count())
    return list(itertools.islice(
        (key for key in keys if int.from_bytes(hashlib.sha256(key.encode()).digest()[:2], "little") % 1024 == 7), count))


@contextlib.contextmanager
def second_gateway(cluster, grants=GRANTS):
    """Yields the port of a gateway that needs tokens and writes audit.log."""
    port, grpc_port = free_ports(2)
    tokens = cluster.directory / "tokens.json"
    tokens.write_text(json.dumps({"tokens": grants}))
    tokens.chmod(0o600)
    gateway = Process("second", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc_port}",
                                 "--nodes", ",".join(cluster.addresses.values()), "--tokens", tokens,
                                 "--audit-log", cluster.directory / "audit.log"], cluster.directory / "second.log").start()
    try:
        cluster.wait_for(lambda: Http(port).call("GET", "/readyz").status == 200, 20, "the second gateway is not ready")
        yield port
    finally:
        gateway.kill(signal.SIGTERM)


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster, second_gateway(cluster) as port:
        cluster.second_port = port
        yield cluster


def test_one_holder_has_a_key_until_it_releases_it(store):
    one, two = store.http(), Http(store.second_port)
    assert one.call("PUT", "/v1/reservations/a/lock?holder=one").status == 200
    assert release(two, "a/lock", "two", **bearer("bob")).json == {"released": False}
    assert reserve(two, "a/lock", "two", **bearer("bob")).status == 409
    assert reserve(two, "a/other", "two", **bearer("bob")).status == 200
    assert reserve(two, "a/lock", "one", **bearer("bob")).status == 200
    assert one.get("a/lock").status == 404
    assert one.put("a/lock", b"advisory").status == 201
    assert release(one, "a/lock", "one").json == {"released": True}
    assert release(one, "a/lock", "one").json == {"released": False}
    assert reserve(two, "a/lock", "two", **bearer("bob")).status == 200


def test_a_reservation_expires_in_an_idle_store_unless_it_is_renewed(store):
    http = store.http()
    assert reserve(http, "b/renewed", "one", 1).status == 200
    assert reserve(http, "b/renewed", "one").status == 200
    time.sleep(0.3)  # the reservation starts now, not at the node's last activity
    before = time.time_ns()
    first = int(reserve(http, "b/left", "one", 1).json["expires_ns"])
    assert first >= before + 900_000_000
    answers = []
    store.wait_for(lambda: answers.append(reserve(http, "b/left", "two", 1)) or answers[-1].status == 200, 20, "no expiry")
    assert int(answers[-1].json["expires_ns"]) >= first + 1_000_000_000
    assert reserve(http, "b/renewed", "two").status == 409


def test_a_release_without_a_reservation_writes_nothing(store):
    http = store.http()
    assert reserve(http, "c/taken", "one").status == 200
    before = slots(http)
    assert [release(http, key, "two").status for key in ("c/taken", "c/free")] == [200, 200]
    assert slots(http) == before != {}


@pytest.mark.parametrize("query", ["", "holder=", "holder=a-b", "holder=a%00b", "holder=%C3%A4", "holder=" + "a" * 65,
                                   "holder=a&seconds=0", "holder=a&seconds=301"])
def test_bad_arguments_are_refused(store, query):
    assert store.http().call("PUT", f"/v1/reservations/d?{query}").status == 400


def test_grpc_shares_the_reservations(store):
    with grpc.insecure_channel(f"127.0.0.1:{store.grpc_port}") as channel:
        def rpc(method, request, response):
            return channel.unary_unary(f"/sluice.v1.Reservations/{method}", type(request).SerializeToString,
                                       response.FromString)(request, timeout=30)
        assert rpc("Put", pb.PutReservationRequest(key="e", holder="x" * 64), pb.Reservation).expires_ns > 0
        assert reserve(store.http(), "e", "two").status == 409
        with pytest.raises(grpc.RpcError) as refusal:
            rpc("Put", pb.PutReservationRequest(key="e", holder="two"), pb.Reservation)
        assert refusal.value.code() == grpc.StatusCode.FAILED_PRECONDITION
        assert rpc("Delete", pb.DeleteReservationRequest(key="e", holder="x" * 64), pb.DeleteReservationResponse).released


def test_only_writers_reserve_and_no_token_writes_the_table(store):
    http = Http(store.second_port)
    assert reserve(http, "team/quiet", "one", **bearer("ada")).status == 200
    assert release(http, "team/quiet", "one", **bearer("ada")).status == 200
    for call in reserve, release:
        assert call(http, "elsewhere", "one", **bearer("ada")).status == 403
        assert call(http, "team/a", "one", **bearer("reader")).status == 403
    for name, method in itertools.product(TOKENS, ("PUT", "DELETE")):
        assert http.call(method, f"/v1/objects/{POOL}/7", **bearer(name)).status == 403
    log = store.directory / "audit.log"
    store.wait_for(lambda: f"{POOL}/7" in log.read_text(), 20, "the denials are not logged")
    assert "team/quiet" not in log.read_text()


def test_a_subject_that_floods_a_slot_leaves_room_for_others(store):
    http, keys = Http(store.second_port), keys_of_one_slot("team/flood", 18)
    assert [reserve(http, key, "one", **bearer("ada")).status for key in keys[:17]] == [200] * 16 + [429]
    assert reserve(http, keys[0], "one", **bearer("ada")).status == 200
    assert reserve(http, keys[17], "two", **bearer("bob")).status == 200
    assert release(http, keys[1], "one", **bearer("ada")).status == 200
    assert reserve(http, keys[16], "one", **bearer("ada")).status == 200


@pytest.mark.deep
def test_a_full_slot_refuses_and_drops_the_entries_of_crashed_holders():
    grants = [{"token": f"subject-{number}-0123456789", "role": "write", "subject": f"s{number}"} for number in range(9)]
    keys = keys_of_one_slot("full", 129)
    with Cluster(nodes=1) as cluster, second_gateway(cluster, grants) as port:
        http = Http(port)

        def attempt(index, seconds):
            return reserve(http, keys[index], "one", seconds, Authorization=f"Bearer {grants[index // 16]['token']}").status
        assert [attempt(index, 300) for index in range(129)] == [200] * 128 + [429]
        assert [attempt(index, 1) for index in range(128)] == [200] * 128
        cluster.wait_for(lambda: attempt(128, 300) == 200 and slots(cluster.http())[f"{POOL}/7"]["size"] == 8 + 48, 20,
                         "expired entries stay")


@pytest.mark.deep
def test_racing_holders_on_two_gateways_have_one_winner_per_key():
    """The first round also races to create the pool, and the keys share a slot."""
    with Cluster(nodes=3) as cluster, second_gateway(cluster) as port:
        keys, barrier = keys_of_one_slot("race", 16) + [f"race/{number}" for number in range(100)], threading.Barrier(8)

        def race(number):
            http, statuses = Http((port, cluster.http_port)[number % 2]), []
            for key in keys:
                barrier.wait(60)
                while (status := reserve(http, key, f"h{number}", **(bearer("bob") if number % 2 == 0 else {})).status) in (503, 504):
                    pass
                statuses.append(status)
            return statuses
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            for statuses in zip(*pool.map(race, range(8)), strict=True):
                assert sorted(statuses) == [200] + [409] * 7


@pytest.mark.deep
def test_a_reservation_survives_the_loss_of_its_leader():
    with Cluster(nodes=3) as cluster:
        http = cluster.http()
        cluster.wait_for(lambda: reserve(http, "kept", "one").status == 200, 20, "no reservation")
        cluster.wait_for_preferred_leaders()
        cluster.nodes[next(each["leader"] for each in cluster.status()["shards"] if each["pool"] == POOL)].kill()
        cluster.wait_for(lambda: reserve(http, "new", "two").status == 200, 20, "no reservation after the failover")
        assert reserve(http, "kept", "two").status == 409
        assert release(http, "kept", "one").json == {"released": True}


@pytest.mark.deep
def test_a_restarted_node_forgets_reservations_and_disturbs_nothing_else(tmp_path, backup_kind):
    with Cluster(nodes=1) as cluster:
        http = cluster.http()
        assert http.put("farm/cow", b"moo").status == 201
        early = http.call("GET", "/v1/objects?prefix=").json
        cluster.cli("backup", *backup_kind, tmp_path / "full")
        assert release(http, "lock", "one").status == 200
        assert http.call("GET", f"/v1/pools/{POOL}").status == 404
        assert reserve(http, "lock", "one").status == 200
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_for(lambda: reserve(http, "lock", "two").status == 200, 20, "no reservation after the restart")
        assert reserve(http, "lock", "one").status == 409

        for query in "", f"&at={early['at_ns']}":
            assert http.call("GET", f"/v1/objects?prefix={query}").json["objects"] == early["objects"]
        assert {each["key"] for each in http.call("GET", "/v1/history?prefix=").json["versions"]} == {"_ready", "farm/cow"}
        assert "_sluice" not in cluster.cli("pool", "ls").stdout
        cluster.cli("hold", "put", "early", "--at", early["at_ns"])
        cluster.cli("backup", tmp_path / "more", "--since", tmp_path / "full")
        files = [path.read_bytes() for path in (tmp_path / "more").rglob("*") if path.is_file()]
        assert files and any(POOL.encode() in data for data in files) == (not backup_kind)  # an image has every pool

        assert http.put("farm/last", b"x").status == 201
        for pattern in "prefix=", "glob=**", "regex=.*":
            watch = cluster.http()
            watch.call("GET", "/healthz")
            watch.connection.request("GET", f"/v1/watch?{pattern}&from={early['watch_cursor']}")
            lines = iter(watch.connection.getresponse().readline, b"")
            assert b"farm/last" in next(line for line in lines if b'"key"' in line or b"error" in line)
            watch.connection.close()


@pytest.mark.deep
def test_a_lambda_on_all_keys_neither_sees_nor_misses_reservations(tmp_path):
    source = tmp_path / "seen.py"
    source.write_text("from sluice_lambda import on_prefix\n@on_prefix('')\ndef seen(event, context):\n"
                      "    if not event.key.startswith('seen/'):\n        context.put('seen/' + event.key, b'')\n")
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 200)) as cluster:
        http = cluster.http()
        cluster.cli("lambda", "put", source)
        for action in "disable", "enable":
            for key in range(200):
                assert reserve(http, key, "one").status == 200
            cluster.cli("lambda", action, "seen")
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_for(lambda: reserve(http, "last", "one").status == 200, 20, "no reservation after the restart")
        cluster.wait_for(lambda: http.put("last", b"x").status < 300, 20, "no write after the restart")
        cluster.wait_for(lambda: http.get("seen/last").status == 200, 30, "the lambda does not run")
        assert [each["key"] for each in http.call("GET", "/v1/objects?prefix=seen/").json["objects"]] == ["seen/last"]
        status = http.call("GET", "/v1/lambdas/seen").json
        assert status["state"] != "behind" and int(status["skipped"]) == 0


@pytest.mark.deep
def test_a_store_with_only_reservations_is_empty_for_a_restore(store, tmp_path, backup_kind):
    """An image replaces the reservations with its own, and a copy of versions leaves them alone."""
    is_copy = bool(backup_kind)
    assert store.http().put("saved", b"x").status < 300
    assert reserve(store.http(), "lock", "one").status == 200
    store.cli("backup", *backup_kind, tmp_path / "backup")
    with Empty(nodes=1) as target:
        http = target.http()
        assert reserve(http, "own", "one").status == 200
        target.cli("restore", tmp_path / "backup")
        assert http.get("saved").body == b"x"
        assert release(http, "lock", "one").json == {"released": not is_copy}
        assert reserve(http, "lock", "two").status == 200
        assert release(http, "own", "one").json == {"released": is_copy}


@pytest.mark.deep
def test_reservations_work_while_the_volatile_budget_is_full():
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", "32M")) as cluster:
        http, numbers = cluster.http(), itertools.count()
        assert put_pool(http, "fast", kind="volatile", shards=1).status == 200
        for size in 500_000, 5_000, 1:
            while http.put(f"fast/{next(numbers)}", b"x" * size).status != 507:
                pass
        for key, call in itertools.product(range(1200), (reserve, release)):  # more history than the slack takes
            while (status := call(http, key, "one").status) == 429:
                pass
            assert status == 200
        assert http.call("DELETE", "/v1/objects/fast/0").status < 300
