"""The options of a manifest and a lambda's identity survive everything that makes a new version of it."""

import json
import re

import pytest
import yaml
from harness import ROOT, Empty
from lambda_kit import value
from lambda_upload import lambda_status as status
from lambda_upload import upload_lambda
from mixed import Released, upgrade

SOURCE = """
from sluice_lambda import config, on_prefix

@on_prefix(config().get("watch", "in/"))
def copy(event, context):
    context.put("out/" + event.key, bytes(event.value))
"""
DEFAULTS = {"deterministic": False, "cut": "event", "batch": 0, "batch_ms": 0, "max_hops": 0, "order": "key"}
CHOSEN = {"deterministic": True, "cut": "event", "batch": 8, "batch_ms": 5, "max_hops": 40, "order": "latest"}
FLAGS = "--deterministic", "--batch", 8, "--batch-ms", 5, "--max-hops", 40, "--order", "latest"


@pytest.fixture(scope="module")
def cluster():
    with Empty(nodes=1) as running:
        yield running


@pytest.fixture
def source(tmp_path):
    path = tmp_path / "copy.py"
    path.write_text(SOURCE)
    return path


def works(cluster, *arguments):
    return cluster.cli(*arguments).stdout


def options(document):
    return {name: document.get(name) for name in DEFAULTS}


def send(cluster, method, path, document):
    return cluster.http().call(method, path, json.dumps(document), Content_Type="application/json")


def graph(image, **vertex):
    return {"cut": "origin", "vertices": [
        {"name": "a", "prefix": "a/", "lambda": image, "config": {"watch": "a/"}},
        {"name": "b", "prefix": "b/", "lambda": image, "config": {"watch": "b/"}, **vertex}]}


@pytest.mark.deep
def test_options_follow_versions_and_the_identity_follows_the_name(cluster, source):
    works(cluster, "lambda", "put", source, *FLAGS)
    identity = status(cluster, "copy")["identity"]
    assert int(identity) != 0
    for arguments, wanted in [
        (("config", "copy", '{"watch": "other/"}'), CHOSEN),
        (("put", source, "--reset", "all"), DEFAULTS),
        (("rollback", "copy"), CHOSEN),
        (("put", source, "--canary", 0.5, "--max-hops", 7, "--cut", "origin"), CHOSEN),
        (("canary", "copy", "promote"), {**CHOSEN, "max_hops": 7, "cut": "origin"}),
        (("rollback", "copy"), CHOSEN),
    ]:
        works(cluster, "lambda", *arguments)
        now = status(cluster, "copy")
        assert (options(now), now["identity"]) == (wanted, identity), arguments
        assert "--canary" not in arguments or now["canary"]["max_hops"] == 7
    works(cluster, "lambda", "rm", "copy")
    works(cluster, "lambda", "put", source)
    assert status(cluster, "copy")["identity"] not in ("0", identity)
    works(cluster, "lambda", "rm", "copy")


@pytest.mark.parametrize(("members", "code", "cause"), [
    ({"deterministic": 1}, 400, "deterministic must be true or false"),
    ({"cut": "orig"}, 400, "cut must be one of event|origin"),
    ({"cut": "event|origin"}, 400, "cut must be one of"),
    ({"batch": 257}, 400, "batch must be a whole number from 0 to 256"),
    ({"batch": "8"}, 400, "batch must be a whole number"),
    ({"max_hops": -1}, 400, "max_hops must be a whole number"),
    ({"max_hops": 2**32 + 1}, 400, "max_hops must be a whole number"),
    ({"batch_ms": 5}, 400, "batch_ms needs a batch"),
    ({"from": "yesterday"}, 400, "from: not a time"),
    ({"from": 1_700_000_000}, 400, "looks like seconds"),
    ({"from": "1700000000000000"}, 400, "looks like microseconds"),
    ({"from": "2026-11-23 02:40"}, 400, "zone is missing"),
    ({"from": "2200-01-01T00:00:00Z"}, 422, "in the future"),
    ({"from": 1, "placement": "all"}, 400, "durable cursor"),
    ({"from": 1, "canary": 0.5}, 400, "canary"),
    ({"from": 1, "enabled": False}, 400, "at the vertex"),
    ({"identity": "-1"}, 400, "identity must be"),
    ({"max-hops": 1}, 422, "max_hops"),
])
def test_a_wrong_option_is_refused_with_its_cause(cluster, members, code, cause):
    cluster.http().put("code/copy.py", SOURCE.encode())
    answer = send(cluster, "POST", "/v1/lambdas", {"name": "wrong", "object": "code/copy.py", **members})
    assert (answer.status, cause in answer.json["detail"]) == (code, True), answer.body


def test_a_vertex_overrides_its_graph_and_the_graph_its_lambda(cluster, source):
    works(cluster, "lambda", "put", source, "--name", "tool", "--for-graphs", "--max-hops", 9)

    def apply(**vertex):
        answer = send(cluster, "PUT", "/v1/graphs/g", graph("tool", **vertex))
        assert answer.status == 200, answer.body
        return status(cluster, "g.a"), status(cluster, "g.b")

    a, b = apply(cut="event", order="latest", batch=4)
    assert options(a) == {**DEFAULTS, "cut": "origin", "max_hops": 9}
    assert options(b) == {**DEFAULTS, "max_hops": 9, "order": "latest", "batch": 4}
    assert a["identity"] != b["identity"]
    later_a, later_b = apply(max_hops=0)
    assert (later_a["version"], later_b["identity"]) == (a["version"], b["identity"])
    assert options(later_b) == {**DEFAULTS, "cut": "origin"}
    for vertex, cause in ({"batch": 1.5}, "vertices[1].batch must be"), ({"order": "newest"}, "no order"), ({"from": []}, "from: not a time"):
        assert cause in send(cluster, "PUT", "/v1/graphs/g", graph("tool", **vertex)).json["detail"]


@pytest.mark.deep
def test_a_restore_keeps_options_and_identities_and_repeats_no_backfill(source, tmp_path, backup_kind):
    def definitions(store):
        return {each["name"]: (options(each), each["identity"]) for each in store.http().call("GET", "/v1/lambdas").json["lambdas"]}

    with Empty(nodes=1) as store:
        store.http().put("in/x", b"1")
        works(store, "lambda", "put", source, *FLAGS, "--from", "-1h")
        assert send(store, "PUT", "/v1/graphs/g", {"vertices": graph("copy", batch=3, **{"from": 1})["vertices"]}).status == 200
        works(store, "backup", *backup_kind, tmp_path / "backups")
        wanted = definitions(store)
    with Empty(nodes=1) as target:
        works(target, "restore", tmp_path / "backups")
        assert definitions(target) == wanted
        target.http().put("in/y", b"2")
        assert value(target, "out/in/y") == b"2"
        assert status(target, "copy")["events"] == 1


def test_a_lambda_of_the_first_release_takes_options_and_keeps_its_identity(released, source):
    with Released(released) as cluster:
        cluster.cli("lambda", "put", source)
        upgrade(cluster)
        works(cluster, "lambda", "put", source, *FLAGS)
        assert (options(status(cluster, "copy")), status(cluster, "copy")["identity"]) == (CHOSEN, "0")


def test_the_cli_the_console_and_openapi_have_the_same_options(cluster):
    described = yaml.load((ROOT / "openapi.yaml").read_text(), yaml.CSafeLoader)["components"]["schemas"]["LambdaOptions"]["properties"]
    assert re.findall(r'"(\w+)"', cluster.http().call("GET", "/console/lib/lambda-options.js").body.decode()) == list(described)
    assert upload_lambda(cluster, "listed", SOURCE, unknown=1).json["detail"].endswith(", ".join(described))
    flags = re.findall(r"(?m)^ +--([\w-]+)", works(cluster, "lambda", "put", "--help"))
    for name, schema in described.items():
        assert name.replace("_", "-") in flags
        if "maximum" in schema:
            assert upload_lambda(cluster, "listed", SOURCE, **{name: schema["maximum"] + 1}).json["detail"].endswith(f"from 0 to {schema['maximum']}")
