"""What a new version of a lambda keeps of the previous one."""

import json

import pytest
from harness import BUILD, Cluster

CONFIG = {"from": "in/", "to": "out/"}


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


def put(store, name, *options, config=CONFIG):
    return store.cli("lambda", "put", BUILD / "lambdas/relay.so", "--name", name, "--config", json.dumps(config), *options)


def settings(store, name, *fields):
    status = store.http().call("GET", "/v1/lambdas/" + name).json
    return [status[field] for field in fields]


def copies(store, name):
    return [each for each in ("kept-0", "kept-1", "in-service") if store.http().get(f"_sluice/lambdas/{name}/{each}").status == 200]


def test_an_identical_version_keeps_the_rollback(store):
    put(store, "same", "--max-hops", 1)
    put(store, "same", "--max-hops", 2)
    put(store, "same", "--max-hops", 2, config=dict(reversed(CONFIG.items())))
    store.cli("lambda", "config", "same", json.dumps(CONFIG))
    store.cli("lambda", "set", "same", "--max-hops", 2)
    assert copies(store, "same") == [], "only retention makes copies necessary"
    put(store, "same", "--max-hops", 2, "--canary", 0.5)
    assert store.http().call("POST", "/v1/lambdas/same/promote").status == 200
    for expected in 1, 2:
        store.cli("lambda", "rollback", "same")
        assert settings(store, "same", "max_hops") == [expected]


@pytest.mark.deep
@pytest.mark.long_variants("apply", "released-cli")
@pytest.mark.parametrize("way", ["set", "apply", "released-cli"])
def test_retention_of_the_root_pool_leaves_the_file_for_a_rollback(way, request, tmp_path):
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 200)) as store:
        store.cli("lambda", "put", BUILD / "lambdas/hello.so", "--name", "same")
        first = settings(store, "same", "sha256")
        for _ in range(3):
            put(store, "same")
        second = settings(store, "same", "sha256")
        put(store, "same", "--canary", 0.5)
        assert store.http().call("DELETE", "/v1/lambdas/same/canary").status == 200
        if way == "apply":
            (tmp_path / "site.yaml").write_text("pools: {/: {retention: {age: 1s}}}")
            store.cli("apply", "--yes", tmp_path / "site.yaml")
        else:
            store.cli("pool", "set", "/", "--policy", '{"retention": {"age": "1s"}}', build=BUILD if way == "set" else request.getfixturevalue("released_5"))
        store.wait_for(lambda: store.http().get("_sluice/lambdas/same", "?version=4").status == 410, 60, "retention keeps the files")
        for expected in first, second:
            store.cli("lambda", "rollback", "same")
            assert settings(store, "same", "sha256") == expected
        assert len(copies(store, "same")) == 3
        files = [f"_sluice/lambdas/same/{each}" for each in copies(store, "same")]
        tags = [store.http().get(key).headers["ETag"] for key in files]
        put(store, "same")
        assert [store.http().get(key).headers["ETag"] for key in files] == tags, "only a change copies the file in service"
        store.cli("lambda", "rm", "same")
        assert copies(store, "same") == []
        store.wait_for(lambda: all(store.http().get(key, f"?version={n}").status != 200 for key in files for n in (1, 2, 3)), 60, "copies remain")


def test_an_upload_names_the_options_that_it_resets(store):
    put(store, "reset", "--placement", "spread", "--order", "latest", "--retry-ms", "1m", "--max-hops", 5, "--deadline-ms", 9000)
    warning = put(store, "reset", "--max-hops", 0, "--deadline-ms", 8000).stderr
    assert "this reset placement (was spread), order (was latest), retry_ms (was 60000);" in warning
    assert put(store, "reset", "--deadline-ms", 8000).stderr == ""
    store.cli("lambda", "set", "reset", "--reset", "placement")
    assert settings(store, "reset", "placement") == ["auto"]


def test_set_changes_only_what_it_names(store):
    put(store, "set", "--order", "latest", "--retry-ms", 500, "--max-hops", 5)
    store.cli("lambda", "disable", "set")
    store.cli("lambda", "set", "set", "--read", "in/", "--write", "out/", "--reset", "retry-ms")
    store.cli("lambda", "set", "set", "--write", "other/")
    assert "nonsense" in store.cli("lambda", "set", "set", "--reset", "nonsense", status=1).stderr
    store.cli("lambda", "set", "set", status=2)
    store.cli("lambda", "set", "missing", "--order", "key", status=3)
    assert settings(store, "set", "config", "order", "retry_ms", "max_hops", "isolation", "enabled", "permissions") == [
        CONFIG, "latest", 0, 5, "process", False, {"read": ["in/"], "write": ["other/"]}]
    store.cli("lambda", "enable", "set")


def test_set_completes_permissions_as_an_upload_does(store):
    config = {"from": "team/in/", "to": "team/out/"}
    put(store, "uploaded", "--owner", "team/", config=config)
    put(store, "handed", config=config)
    store.cli("lambda", "set", "handed", "--owner", "team/")
    assert settings(store, "handed", "permissions", "isolation") == settings(store, "uploaded", "permissions", "isolation")
