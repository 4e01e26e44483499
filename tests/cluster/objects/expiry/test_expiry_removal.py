"""Delete by prefix and purge, with real processes."""

import json
import signal
import urllib.parse

import grpc
import pytest
import sluice
from grpc_stubs import pb
from sluice_cli import AS_COPY

SECRET = b"the combination is 2716"


def step(store, **query):
    return store.http().call("POST", f"/v1/delete-prefix?{urllib.parse.urlencode(query)}")


def rpc(store, method, request, response):
    with grpc.insecure_channel(f"127.0.0.1:{store.grpc_port}") as channel:
        return channel.unary_unary(f"/sluice.v1.Store/{method}", type(request).SerializeToString, response.FromString)(request, timeout=30)


def test_a_prefix_is_deleted_across_pools_and_nothing_beside_it(store):
    assert store.put_pool("day/fast", kind="volatile", shards=2).status == 200
    assert store.put_pool("day/bell", kind="trigger", shards=1).status == 200
    keys = sorted([f"day/{number}" for number in range(70)] + [f"day/fast/kuh {number} ü&+" for number in range(5)])
    with sluice.Client(store.url) as client:
        for key in [*keys, "day", "days/1"]:
            client.put(key, b"x")
        assert client.delete_prefix("day/", dry_run=True) == len(keys)
    assert store.cli("rm", "--prefix", "day/", "--dry-run").stdout.splitlines() == keys
    done = store.cli("rm", "--prefix", "day/")
    assert (done.stdout.splitlines(), done.stderr) == (keys, "deleted 75 objects\n")
    assert store.keys("day") == ["day", "days/1"]
    assert store.http().get("day/1", "?version=1").body == b"x"
    assert store.cli("rm", "--prefix", "day/").stdout == ""


def test_steps_are_bounded_and_continue_on_either_transport(store):
    for number in range(5):
        store.http().put(f"steps/{number}", b"x")
    assert step(store, prefix="steps/", limit=2).json == {"deleted": ["steps/0", "steps/1"], "changed": [], "more": True, "next": "steps/1"}
    second = rpc(store, "DeletePrefix", pb.DeletePrefixRequest(prefix="steps/", after="steps/2", limit=1), pb.DeletePrefixResponse)
    assert (list(second.deleted), second.more, second.next) == (["steps/3"], True, "steps/3")
    assert step(store, prefix="/steps/").json == {"deleted": ["steps/2", "steps/4"], "changed": [], "more": False}


def test_a_prefix_that_is_empty_or_internal_deletes_nothing(store):
    store.http().put("keep/me", b"x")
    for query in ({}, {"prefix": ""}, {"prefix": "/"}, {"prefix": "keep/", "after": "other"}, {"prefix": "keep/", "limit": 1001}):
        assert step(store, **query).status == 400, query
    assert step(store, prefix="_sluice/").status == 403
    assert store.http().call("POST", "/v1/purge/_sluice/lambdas/a").status == 403
    with pytest.raises(grpc.RpcError) as error:
        rpc(store, "DeletePrefix", pb.DeletePrefixRequest(), pb.DeletePrefixResponse)
    assert error.value.code() == grpc.StatusCode.INVALID_ARGUMENT
    for arguments in (["--prefix", ""], ["--prefix", "/"], ["--prefix", "keep/", "keep/me"], ["--dry-run", "keep/me"],
                      ["--prefix", "keep/", "--if-match", 1]):
        store.cli("rm", *arguments, status=2)
    assert store.keys("keep/") == ["keep/me"]


def test_no_read_returns_a_purged_value(store):
    http = store.http()
    before = http.put("people/bob", b"stays").json["time_ns"]
    first = http.put("people/ada", SECRET, Sluice_Object_Time="2020-01-01T00:00:00Z").json["time_ns"]
    http.call("PATCH", "/v1/objects/people/ada", b"!", Content_Type="application/vnd.sluice.append")
    purged = rpc(store, "Purge", pb.PurgeRequest(key="people/ada"), pb.Purged)
    assert (purged.key, purged.version) == ("people/ada", 3)
    assert http.get("people/ada").code == "deleted"
    http.put("people/ada", b"new")
    for path in ("objects/people/ada?version=1", "objects/people/ada?version=2", f"objects/people/ada?at={first}",
                 "objects/people/ada?clock=object&at=2021-01-01T00:00:00Z", f"objects?prefix=people/&at={first}",
                 f"history/people/ada?from={first}", "history/people/ada?from=2", f"history?prefix=people/&from={before}",
                 f"watch?prefix=people/&from={before}"):
        assert store.http().call("GET", f"/v1/{path}").status == 410, path
    snapshot = json.dumps({"keys": ["people/ada"], "at": first})
    assert http.call("POST", "/v1/snapshot", snapshot, Content_Type="application/json").status == 410
    for clock in "platform", "object":
        assert [item["version"] for item in http.call("GET", f"/v1/history/people/ada?clock={clock}").json["versions"]] == [3, 4]
    assert http.get("people/ada", f"?at={before}").status == 404
    assert [item["key"] for item in http.call("GET", f"/v1/objects?prefix=people/&at={before}").json["objects"]] == ["people/bob"]
    assert http.call("GET", f"/v1/history?prefix=people/b&from={before}").status == 200
    assert http.call("PUT", "/v1/holds/late", json.dumps({"at": first}), Content_Type="application/json").status == 410


def test_a_hold_refuses_a_purge_until_it_is_removed(store):
    store.http().put("held/a", SECRET)
    store.cli("hold", "put", "audit")
    assert "hold" in store.cli("purge", "held/a", status=1).stderr
    assert store.http().get("held/a").body == SECRET
    store.cli("hold", "rm", "audit")
    with sluice.Client(store.url) as client:
        client.purge("held/a")
    assert store.http().get("held/a", "?version=1").status == 410
    store.cli("purge", "held/none", status=3)


@pytest.mark.deep
def test_a_purge_survives_a_crash_and_no_new_backup_has_the_value(new_store, tmp_path):
    def backup(name, *options, status=0):
        folder = tmp_path / name
        folder.mkdir(exist_ok=True)
        store.cli("backup", *options, folder, status=status)
        return b"".join(path.read_bytes() for path in folder.glob("*.sluice"))

    with new_store() as store:
        http = store.http()
        http.put("other", b"first of another key")
        http.put("secret", SECRET)
        then = http.put("other", b"second").json["time_ns"]
        assert SECRET in backup("before", AS_COPY) and SECRET in backup("image")
        store.cli("purge", "secret")
        store.nodes[1].kill(signal.SIGKILL)
        store.nodes[1].start()
        store.wait_for(lambda: store.http().get("secret", "?version=1").status == 410, 30, "the purge is forgotten")
        for name, options in (("full", ("--no-history",)), ("history", (AS_COPY,)), ("new image", ()), ("then", ("--no-history", "--at", then))):
            data = backup(name, *options)
            assert SECRET not in data and b"second" in data, name
        backup("both", "--at", then, status=3)
        backup("before", "--since", tmp_path / "before", status=3)
        http.put("secret", b"again")
        backup("image", "--since", tmp_path / "image")
        assert SECRET not in max((tmp_path / "image").glob("*.sluice")).read_bytes()
        backup("history", "--since", tmp_path / "history")
        store.cli("backup", "--verify", tmp_path / "history")
    for name in "history", "image":
        with new_store() as target:
            target.cli("restore", tmp_path / name)
            assert target.http().get("other", "?version=1").body == b"first of another key"
            assert target.http().get("secret").body == b"again"
            assert target.http().get("secret", "?version=1").status == 410


@pytest.mark.deep
def test_thousands_of_keys_are_deleted_once_each_while_a_node_dies(new_store):
    with new_store(nodes=3) as store, sluice.Client(store.url, timeout=30) as client:
        client.put_pool("many", shards=4, affinity="many/([0-9])/.*")
        keys = [f"many/{group}/{number:03}" for group in range(5) for number in range(500)]
        for start in range(0, len(keys), 500):
            client.batch([sluice.Put(key, b"x") for key in keys[start:start + 500]])
        deleted = []

        def note(key):
            deleted.append(key)
            if len(deleted) == 1:
                store.nodes[1].kill()

        assert client.delete_prefix("many/", each=note) == len(keys)
        assert sorted(deleted) == keys
        store.wait_for(lambda: store.keys("many/") == [], 20, "keys are left")
