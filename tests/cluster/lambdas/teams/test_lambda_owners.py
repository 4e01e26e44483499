"""Who may upload, see and change which lambdas and graphs, and which names a token sees."""

import hashlib
import io
import json
import zipfile

import pytest
from teams_kit import COPY, PATIENCE_S, Teams
from transports import Grpc

A = {"watch": "a/in/*", "into": "a/out/"}
B = {"watch": "b/in/*", "into": "b/out/"}
OF_A = {"owner": "a/", "read": ["shared/"], "write": ["a/"]}
OPERATIONS = [
    ("GET", "", None),
    ("POST", "/disable", None),
    ("POST", "/enable", None),
    ("PUT", "/config", A),
    ("POST", "/rollback", None),
    ("POST", "/canary", {"share": 0.5}),
    ("POST", "/promote", None),
    ("DELETE", "/canary", None),
    ("POST", "/replay", None),
    ("POST", "/skip", None),
    ("DELETE", "", None),
    ("DELETE", "?force=true", None),
]


@pytest.fixture(scope="module")
def teams():
    with Teams() as cluster:
        cluster["a"].install("of-a", config=A)
        cluster["b"].install("of-b", config=B)
        yield cluster


def graph(lambda_name, config):
    return {"vertices": [{"name": "copy", "prefix": config["watch"][:-1], "lambda": lambda_name, "config": config}], "edges": []}


@pytest.mark.parametrize("other", ["b", "a-only"])
def test_a_lambda_of_another_owner_looks_like_a_missing_one(teams, other):
    before = teams["a"].show("of-a")
    for method, path, body in OPERATIONS:
        foreign, missing = (teams[other].call(method, f"/v1/lambdas/{name}{path}", body) for name in ("of-a", "none"))
        assert (foreign.status, foreign.json["detail"]) == (404, "there is no such lambda") == (missing.status, missing.json["detail"]), (method, path)
    assert (teams[other].log_status("of-a"), teams["a"].log_status("of-a")) == (404, 200)
    assert "of-a" not in teams[other].names() and "of-a" in teams["a"].names() & teams["root"].names()
    for manifest in ({}, {"canary": 0.5}):
        answer = teams[other].upload("of-a", config=B if other == "b" else A, **manifest)
        assert answer.status == 409 and "has this name" in answer.json["detail"]
    assert (teams["a"].show("of-a")["version"], teams["a"].show("of-a")["enabled"]) == (before["version"], True)
    assert teams["root"].call("HEAD", "/v1/objects/_sluice/lambdas/of-a").headers["ETag"].startswith(f'"{before["version"]}')


@pytest.mark.parametrize("caller", ["reader", "a-writer"])
def test_lambdas_need_the_admin_role(teams, caller):
    assert teams[caller].upload("mine", config=A).status == 403
    assert teams[caller].call("GET", "/v1/lambdas").status == 403
    assert {teams[caller].call(method, f"/v1/lambdas/of-a{path}", body).status for method, path, body in OPERATIONS} == {403}


@pytest.mark.parametrize(
    "manifest, status, words",
    [
        ({"permissions": {"read": ["a/", "b/"]}}, 403, "permissions.read[1]"),
        ({"permissions": {"read": "/"}}, 403, "permissions.read[0]"),
        ({"permissions": {"write": ["shared/"]}}, 403, "permissions.write[0]"),
        ({"permissions": {"owner": "shared"}}, 403, "permissions.owner"),
        ({"permissions": {"read": ["a/*"]}}, 400, "not a pattern"),
        ({"permissions": {"read": ["_sluice"]}}, 400, "_sluice/"),
        ({"permissions": {"reads": ["a/"]}}, 400, "read, write and owner"),
        ({"permissions": ["a/"]}, 400, "read, write and owner"),
        ({"isolation": "inprocess"}, 403, '"process"'),
        ({"network": True}, 403, '"network"'),
        ({"devices": ["cuda"]}, 403, '"devices"'),
        ({"identity": "7"}, 403, "identity"),
    ],
)
def test_an_upload_cannot_ask_for_more_than_its_token_has(teams, manifest, status, words):
    answer = teams["a"].upload("greedy", config=A, **manifest)
    assert answer.status == status and words in answer.json["detail"], answer.body


def test_a_token_sees_only_the_names_of_its_own_team(teams):
    for prefix in ("a/pool-of-a", "b/pool-of-b", "shared/pool-of-all"):
        teams.pool(prefix)
    everything = {"pool-of-a", "pool-of-b", "pool-of-all", '"of-a"', '"of-b"'}

    def seen(caller):
        answers = [teams[caller].call("GET", path) for path in ("/v1/cluster", "/v1/pools", "/metrics", "/readyz")]
        assert [answer.status for answer in answers] == [200] * 4
        return {name for name in everything if any(name.encode() in answer.body for answer in answers)}

    def sees_exactly(caller, expected):
        names = seen(caller)
        assert names <= expected, caller
        return names == expected  # the metrics leave out a node that is slow to respond

    of_a = {"pool-of-a", "pool-of-all", '"of-a"'}
    views = {"a": of_a, "a-writer": of_a, "a-only": {"pool-of-a"}, "b": {"pool-of-b", '"of-b"'}, "root": everything, "reader": everything}
    waiting = [*views.items()]
    for _ in range(100):
        waiting = [view for view in waiting if not sees_exactly(*view)]
    assert not waiting
    assert [pool["prefix"] for pool in teams["b"].call("GET", "/v1/pools").json["pools"]] == ["b/pool-of-b"]
    shards = teams["b"].call("GET", "/v1/cluster").json["shards"]
    assert {shard["pool"] for shard in shards} == {"", "b/pool-of-b"}
    assert {cursor["shard"] for cursor in teams["b"].show("of-b")["cursors"]} <= {shard["id"] for shard in shards}
    assert [teams["b"].cli(*command).returncode for command in (["cluster"], ["pool", "ls"], ["lambda", "ls"])] == [0] * 3


def test_grpc_hides_the_same(teams):
    teams.pool("a/pool-of-a")
    with Grpc.connect(teams.guarded_grpc_port) as channel:
        a, b = Grpc(channel, teams["a"].token), Grpc(channel, teams["b"].token)
        for operation, name in (("getCluster", "pool-of-a"), ("listPools", "pool-of-a"), ("listLambdas", "of-a")):
            assert [(result.code, name in repr(result)) for result in (a.call(operation), b.call(operation))] == [("ok", True), ("ok", False)]
        assert {b.call(operation, name="of-a").code for operation in ("getLambda", "disableLambda", "deleteLambda", "followLambdaLog")} == {"not_found"}
        assert b.call("uploadLambda", name="greedy", file=COPY, manifest={"permissions": {"read": ["a/"]}}).code == "forbidden"


@pytest.mark.deep
def test_a_lambda_outlives_its_token_and_stays_with_the_team(teams):
    created = teams["root"].call("POST", "/v1/tokens", {"subject": "leaver", "grants": ["admin:a/"]}).json
    leaver = teams["leaver"]
    leaver.token = created["token"]
    teams.wait_for(lambda: leaver.call("GET", "/v1/lambdas").status == 200, PATIENCE_S, "the token is not accepted")
    leaver.install("left-behind", config={"watch": "a/later/*", "into": "a/still/"})
    assert teams["root"].call("DELETE", f"/v1/tokens/{created['id']}").status == 200
    teams.wait_for(lambda: leaver.call("GET", "/v1/lambdas").status == 401, PATIENCE_S, "the token is not revoked")
    teams.put("a/later/x")
    assert teams.value("a/still/x") == b"old"
    assert teams["a-only"].call("DELETE", "/v1/lambdas/left-behind").status == 200


@pytest.mark.deep
def test_an_owner_can_do_everything_and_permissions_follow_the_version(teams, tmp_path):
    a, narrow = teams["a"], {"owner": "a/", "read": ["a/in/"], "write": ["a/out/"]}
    (tmp_path / "mine.py").write_bytes(COPY)
    done = a.cli("lambda", "put", tmp_path / "mine.py", "--config", json.dumps(A), "--read", "a/in", "--write", "a/out/", "--load-timeout-ms", 30000)
    assert done.returncode == 0, done.stderr
    assert teams["a-only"].show("mine")["permissions"] == narrow

    assert teams["root"].call("PUT", "/v1/lambdas/mine/config", A).status == 200
    assert a.show("mine")["permissions"] == narrow
    assert a.call("PUT", "/v1/lambdas/mine/config", {**A, "watch": "shared/*"}).status == 403

    assert a.upload("mine", config=A, canary=0.5, permissions=None).status == 201
    assert a.show("mine")["canary"]["permissions"] == OF_A and "mine" not in teams["a-only"].names()
    assert a.call("POST", "/v1/lambdas/mine/canary", {"share": 0.7}).status == 200
    assert a.call("POST", "/v1/lambdas/mine/promote").status == 200
    assert a.show("mine")["permissions"] == OF_A
    assert a.call("POST", "/v1/lambdas/mine/rollback").status == 200
    assert a.show("mine")["permissions"] == narrow
    assert teams["a-only"].call("POST", "/v1/lambdas/mine/rollback").status == 403

    for action in ("disable", "enable", "replay", "skip"):
        assert a.call("POST", f"/v1/lambdas/mine/{action}").status == 200
    assert a.call("DELETE", "/v1/lambdas/mine").status == 200
    assert "mine" not in teams["root"].names()


@pytest.mark.deep
def test_an_admin_can_hand_a_lambda_over_but_not_its_unrestricted_past(teams):
    teams["root"].install("handed", config=A, isolation="process")
    assert "handed" not in teams["a"].names()
    teams["root"].install("handed", config=A, permissions={"owner": "a"})
    assert teams["a-only"].show("handed")["permissions"] == {"owner": "a/", "read": [], "write": ["a/"]}
    assert teams["a"].call("POST", "/v1/lambdas/handed/rollback").status == 403
    assert teams["root"].call("POST", "/v1/lambdas/handed/rollback").status == 200
    assert "permissions" not in teams["root"].show("handed") and "handed" not in teams["a"].names()


@pytest.mark.deep
def test_code_comes_only_from_what_the_uploader_may_read(teams):
    for area, status in (("shared", 201), ("b", 403)):
        teams.put(f"{area}/code.py", COPY)
        answer = teams["a"].call("POST", "/v1/lambdas", {"name": f"from-{area}", "object": f"{area}/code.py", "config": A, "load_timeout_ms": 30000})
        assert answer.status == status, answer.body
    assert teams["a"].show("from-shared")["permissions"] == OF_A
    assert teams["a"].call("POST", "/v1/lambdas", {"name": "stolen", "object": "_sluice/lambdas/of-b"}).status == 403

    def bundle(files):
        with zipfile.ZipFile(data := io.BytesIO(), "w") as archive:
            for name, content in {"main.py": COPY, **files}.items():
                archive.writestr(name, content)
        return data.getvalue()

    greedy = teams["a"].upload("bundled", bundle({"sluice.json": json.dumps({"permissions": {"read": ["b/"]}})}), config=B)
    assert greedy.status == 403, greedy.body
    wheel = {"name": "private-1.0-py3-none-any.whl", "sha256": hashlib.sha256(b"").hexdigest(), "size": 1}
    wheeled = teams["a"].upload("bundled", bundle({"sluice.lock": json.dumps({"format": 1, "python": "3.11", "wheels": [wheel]})}), config=A)
    assert wheeled.status == 403 and "wheels" in wheeled.json["detail"], wheeled.body
    teams["a"].install("bundled", bundle({}), config=A)


@pytest.mark.deep
def test_a_reused_name_does_not_show_the_events_that_another_team_parked(teams):
    teams["b"].install("reused", config={"watch": "b/poison/*", "into": "a/"})
    teams.put("b/poison/x")
    assert "PermissionError: put a/x" in teams["b"].show_when("reused", lambda now: now.get("parked_events"))["parked_events"][0]["error"]
    assert teams["b"].call("DELETE", "/v1/lambdas/reused").status == 200
    teams["a"].install("reused", config=A)
    assert "poison" not in json.dumps(teams["a"].show("reused"))
    assert teams["a"].call("POST", "/v1/lambdas/reused/skip").json["events"] == 0
    assert [each["key"] for each in teams["root"].show_when("reused", lambda now: now.get("parked_events"))["parked_events"]] == ["b/poison/x"]


@pytest.mark.deep
def test_a_team_has_the_graphs_of_its_own_lambdas(teams):
    a, b, config = teams["a"], teams["b"], {"watch": "a/staged/*", "into": "a/done/"}
    assert a.call("PUT", "/v1/graphs/line", graph("of-a", config)).status == 200
    teams.put("a/staged/x")
    assert teams.value("a/done/x") == b"old"
    assert a.show("line.copy")["permissions"] == OF_A
    assert (a.names("graphs"), b.names("graphs")) == ({"line"}, set())
    assert [b.call(method, "/v1/graphs/line").status for method in ("GET", "DELETE")] == [404, 404]
    assert b.call("PUT", "/v1/graphs/line", graph("of-b", B)).status == 409
    assert "there is no lambda" in b.call("PUT", "/v1/graphs/other", graph("of-a", A)).json["detail"]
    assert b.call("PUT", "/v1/graphs/other", {"vertices": [{"name": "end", "prefix": "b/"}], "edges": []}).status == 422
    assert b.call("PUT", "/v1/graphs/other", {**graph("of-b", B), "vertices": [{**graph("of-b", B)["vertices"][0], "network": True}]}).status == 403
    assert a.call("PUT", "/v1/graphs/other", graph("of-a", B)).status == 403
    assert teams["root"].call("PUT", "/v1/graphs/other", graph("of-a", B)).status == 422
    assert a.call("DELETE", "/v1/lambdas/of-a?force=true").status == 409
    assert a.call("DELETE", "/v1/graphs/line").status == 200
    assert teams["root"].names("graphs") == set()


@pytest.mark.deep
def test_restores_keep_the_parked_events_of_a_reused_name_apart(tmp_path, backup_kind):
    def parked(caller, count):
        status = caller.show_when("reused", lambda now: len(now.get("parked_events", ())) >= count)
        return sorted(each["key"] for each in status["parked_events"])

    with Teams() as source:
        for team, other in ("b", "a"), ("a", "b"):
            source["b"].call("DELETE", "/v1/lambdas/reused")
            source[team].install("reused", config={"watch": f"{team}/poison/*", "into": f"{other}/"})
            source.put(f"{team}/poison/x")
            assert parked(source[team], 1) == [f"{team}/poison/x"]
        assert source["root"].cli("backup", *backup_kind, tmp_path / "0").returncode == 0
    for generation in 0, 1:
        with Teams() as target:
            done = target["root"].cli("restore", tmp_path / str(generation))
            assert done.returncode == 0, done.stderr
            assert parked(target["root"], 2) == ["a/poison/x", "b/poison/x"]
            assert parked(target["a"], 1) == ["a/poison/x"]
            assert target["root"].cli("backup", *backup_kind, tmp_path / str(generation + 1)).returncode == 0
            assert target["a"].call("POST", "/v1/lambdas/reused/skip").json["events"] == 1


@pytest.mark.deep
def test_permissions_survive_backup_and_restore(tmp_path, backup_kind):
    narrow = {"owner": "a/", "read": ["a/in/"], "write": ["a/out/"]}
    with Teams() as source:
        source["a"].install("kept", config={**A, "get": "shared/x"}, permissions=narrow)
        assert source["a"].call("PUT", "/v1/graphs/line", graph("kept", {**A, "into": "a/out/staged-"})).status == 200
        assert source["a"].upload("kept", config=A, canary=0.000001, permissions=None).status == 201
        done = source["root"].cli("backup", *backup_kind, tmp_path / "backup")
        assert done.returncode == 0, done.stderr
    with Teams() as target:
        done = target["root"].cli("restore", tmp_path / "backup")
        assert done.returncode == 0, done.stderr
        status = target["a"].show("kept")
        assert (status["permissions"], status["canary"]["permissions"], target["a"].show("line.copy")["permissions"]) == (narrow, OF_A, narrow)
        assert target["b"].names() == set()
        target.put("a/in/x")
        assert target.value("a/out/staged-x") == b"old"
        target.wait_for(lambda: target["a"].show("kept")["denied"] > 0, PATIENCE_S, "the restored lambda is not restricted")
