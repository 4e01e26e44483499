"""What a new version of a lambda keeps of the previous one."""

import json

import pytest
from harness import BUILD, Cluster
from lambda_upload import install_lambda, lambda_status, upload_lambda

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
            store.cli("pool", "set", "/", "--policy", '{"retention": {"age": "1s"}}', *["--yes"] * (way == "set"),
                      build=BUILD if way == "set" else request.getfixturevalue("released_7"))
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


KEPT = "config", "placement", "order", "retry_ms", "deadline_ms", "isolation", "permissions"


def test_an_upload_keeps_the_options_that_it_omits(store):
    def again(*options, **expected):
        return store.cli("lambda", "put", BUILD / "lambdas/relay.so", "--name", "kept", *options, **expected)

    put(store, "kept", "--placement", "spread", "--order", "latest", "--retry-ms", "1m", "--max-hops", 5, "--deadline-ms", 9000,
        "--read", "in/", "--write", "out/")
    first = settings(store, "kept", *KEPT)
    assert again("--max-hops", 0).stderr == ""
    assert settings(store, "kept", *KEPT, "max_hops") == [*first, 0]
    rows = {line[:12].strip(): line[12:] for line in store.cli("lambda", "get", "kept", "--summary").stdout.splitlines()}
    assert rows["settings"] == "retry_ms 60000, deadline_ms 9000" and sorted(rows["config"].split(", ")) == sorted(CONFIG)
    again("--canary", 0.5)
    assert store.http().call("POST", "/v1/lambdas/kept/promote").status == 200
    assert settings(store, "kept", *KEPT) == first
    assert "--reset permissions" in again("--isolation", "inprocess", status=1).stderr
    again("--write", "other/", "--reset", "retry-ms", "--reset", "placement")
    assert settings(store, "kept", "permissions", "retry_ms", "placement", "order") == [
        {"read": ["in/"], "write": ["other/"]}, 0, "auto", "latest"]
    again("--reset", "write")
    assert settings(store, "kept", "permissions") == [{"read": ["in/"], "write": []}]
    assert "nonsense" in again("--reset", "nonsense", status=1).stderr
    again("--reset", "all", "--config", json.dumps(CONFIG))
    assert settings(store, "kept", "order", "deadline_ms") == ["key", 0]
    assert "permissions" not in lambda_status(store, "kept")


def test_a_manifest_keeps_options_through_a_rename_and_null_removes_one(store):
    code = (BUILD / "lambdas/hello.so").read_bytes()
    install_lambda(store, "former", code, config={"limit": 30}, max_hops=5, order="latest", deletes=True)
    install_lambda(store, "latter", code, renamed_from="former", order=None, deletes=None)
    assert settings(store, "latter", "config", "max_hops", "order", "deletes") == [{"limit": 30}, 5, "key", False]
    assert upload_lambda(store, "latter", code, inherit="no").status == 400


def test_a_lambda_for_graphs_does_not_start_with_its_next_version(store):
    put(store, "stage", "--for-graphs")
    put(store, "stage")
    assert settings(store, "stage", "enabled") == [False]
    put(store, "stage", "--reset", "for-graphs")
    assert settings(store, "stage", "enabled") == [True]


def test_a_site_file_describes_a_lambda_completely(store, tmp_path):
    store.cli("lambda", "put", BUILD / "lambdas/hello.so", "--name", "declared", "--max-hops", 5)
    (tmp_path / "site.yaml").write_text(f"lambdas: {{declared: {{file: {BUILD}/lambdas/hello.so}}}}")
    store.cli("apply", tmp_path / "site.yaml")
    assert settings(store, "declared", "max_hops") == [0]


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
