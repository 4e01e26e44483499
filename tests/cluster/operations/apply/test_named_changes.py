"""A command changes only what it names, and needs a confirmation to delete a lambda's state."""

import json

import pytest
import sluice
from harness import Cluster
from lambda_upload import install_lambda

COUNTER = """
from sluice_lambda import config, on_prefix

@on_prefix(config()["watch"])
def count(event, context):
    context.state.put("seen", "yes")
    context.put("counted/" + event.key, b"")
"""


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


def shown(store, path, *members):
    document = store.http().call("GET", "/v1/" + path).json
    return {member: document[member] for member in members if member in document}


def apply(store, folder, site, *options, **more):
    (folder / "site.yaml").write_text(json.dumps(site))
    return store.cli("apply", folder / "site.yaml", *options, **more)


def give_state(store, key):
    store.http().put(key, b"")
    store.wait_for(lambda: store.http().get("counted/" + key).status == 200, 60, "the lambda has not run")


def test_a_quota_keeps_its_other_limits(store, tmp_path):
    store.cli("quota", "put", "limited", "--objects", 5, "--rate", 500)
    sluice.Client(store.url).put_quota("limited", bytes=1000)
    store.cli("quota", "put", "limited", "--reset", "rate")
    assert shown(store, "quotas/limited", "bytes", "objects", "rate") == {"bytes": 1000, "objects": 5}
    assert "expected bytes" in store.cli("quota", "put", "limited", "--reset", "size", status=2).stderr
    apply(store, tmp_path, {"quotas": {"limited": {"objects": 6}}})
    assert shown(store, "quotas/limited", "bytes", "objects", "rate") == {"objects": 6}


def test_an_expectation_keeps_its_other_option(store, tmp_path):
    def options():
        return shown(store, "expectations/scales", "every_ms", "notify")

    store.cli("expect", "put", "scales", "--every", "1h")
    sluice.Client(store.url).put_expectation("scales", notify="notices/")
    assert options() == {"every_ms": 3_600_000, "notify": "notices/"}
    store.cli("expect", "put", "scales", "--reset", "every")
    assert options() == {"notify": "notices/"}
    assert "remove it instead" in store.cli("expect", "put", "scales", "--reset", "notify", status=1).stderr
    apply(store, tmp_path, {"expectations": {"scales": {"every": "2h"}}})
    assert options() == {"every_ms": 7_200_000}


def test_a_mirror_keeps_its_other_options(store, tmp_path):
    def options():
        return shown(store, "mirrors/copy", "options")["options"]

    store.cli("mirror", "add", "copy", "--prefix", "barn/", "--into", "copy/", "--to", store.url, "--glob", "barn/*", "--max-size", "1MB")
    store.cli("mirror", "add", "copy", "--prefix", "barn/", "--to", store.url, "--bandwidth", "1MB")
    store.cli("mirror", "add", "copy", "--reset", "max-size")
    assert options() == {"glob": "barn/*", "bandwidth": "1MB"}
    assert "expected an option" in store.cli("mirror", "add", "copy", "--reset", "prefix", status=2).stderr
    apply(store, tmp_path, {"mirrors": {"copy": {"prefix": "barn/", "into": "copy/", "to": store.url, "bandwidth": "2MB"}}})
    assert options() == {"bandwidth": "2MB"}


def test_a_site_file_describes_a_pool_completely(store, tmp_path):
    store.cli("pool", "put", "declared", "--shards", 1, "--ttl", "1d", "--lateness", "1m", "--sources", "scale")
    apply(store, tmp_path, {"pools": {"declared": {"shards": 1}}})
    assert shown(store, "pools/declared", "retention", "lateness", "sources") == {"retention": {}, "lateness": "0"}


def test_removing_a_lambda_with_state_needs_a_yes(store):
    for name in "idle", "busy":
        install_lambda(store, name, COUNTER, config={"watch": name + "/"})
    give_state(store, "busy/a")
    assert store.cli("lambda", "rm", "idle").stderr == ""
    refusal = store.cli("lambda", "rm", "busy", status=1).stderr
    assert "1 value, 3 B" in refusal and "--yes" in refusal and shown(store, "lambdas/busy", "name")
    store.cli("lambda", "rm", "busy", "--yes")
    assert not shown(store, "lambdas/busy", "name")


def test_removing_a_stage_with_state_needs_a_yes(store, tmp_path):
    install_lambda(store, "counter", COUNTER, enabled=False)
    first, second = ({"name": name, "prefix": name + "/", "lambda": "counter", "config": {"watch": name + "/"}} for name in "ab")
    apply(store, tmp_path, {"graphs": {"line": {"vertices": [first, second]}}})
    give_state(store, "a/1")
    fewer = {"vertices": [second]}
    for refused in (store.cli("graph", "rm", "line", status=1), apply(store, tmp_path, {"graphs": {"line": fewer}}, status=1),
                    store.cli("graph", "apply", "-", "--name", "line", input=json.dumps(fewer), status=1)):
        assert "1 value" in refused.stderr and "--yes" in refused.stderr
    assert store.cli("graph", "apply", "-", "--name", "line", input=json.dumps({"vertices": [first]})).stderr == ""
    assert "1 value" in apply(store, tmp_path, {"pools": {}}, "--prune", "--diff").stderr
    store.cli("graph", "rm", "line", "--yes")
    assert not shown(store, "lambdas/line.a", "name")
