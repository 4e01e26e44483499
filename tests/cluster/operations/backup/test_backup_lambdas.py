"""A restored site runs its lambdas again, and they do not repeat their effects."""

import json
import subprocess

import pytest
from backup_tools import Store
from sluice_cli import AS_COPY

RELAY = """
from sluice_lambda import config, on_prefix

settings = config()

@on_prefix(settings.get("watch", "in/"))
def relay(event, context):
    if bytes(event.value).decode() == settings.get("reject"):
        raise ValueError("rejected")
    context.put(settings.get("into", "out/") + event.key, "EDITION " + bytes(event.value).decode(), "text/plain")
"""
GRAPH = {
    "vertices": [
        {"name": "step", "prefix": "g/", "lambda": "tool", "config": {"watch": "g/", "into": "h/"}},
        {"name": "end", "prefix": "h/"},
    ],
    "edges": [{"from": "step", "to": "end"}],
}


def upload(store, folder, name, edition, *options):
    source = folder / f"{name}.py"
    source.write_text(RELAY.replace("EDITION", edition))
    store.works("lambda", "put", source, *options)


def lambdas(store):
    def definition(status):
        names = "sha256", "config", "placement", "isolation", "order", "enabled", "watches", "signed_by", "share"
        return {name: status.get(name) for name in names}

    listed = store.client.call("GET", "/v1/lambdas").json["lambdas"]
    return {each["name"]: (definition(each), definition(each.get("canary") or {})) for each in listed}


def wait_value(store, key, value):
    store.wait_for(lambda: store.client.get(key).body == value.encode(), 30, f"{key} does not become {value}")


def test_a_lambda_resumes_without_repeating_its_effects(tmp_path, backup_kind):
    folder = tmp_path / "backups"
    with Store() as store:
        upload(store, tmp_path, "relay", "one", "--config", '{"ratio": 0.30000000000000004}')
        store.put("in/a", "before")
        wait_value(store, "out/in/a", "one before")
        store.backup(*backup_kind, folder)
        store.backup(*backup_kind, "--no-lambdas", tmp_path / "without")
        assert b"sluice_lambda" not in next((tmp_path / "without").glob("*.sluice")).read_bytes()
        wanted = lambdas(store)
    with Store() as target:
        target.works("restore", "--no-lambdas", folder)
        assert lambdas(target) == {}
        target.works("restore", folder)
        assert lambdas(target) == wanted
        target.put("in/a", "after")
        wait_value(target, "out/in/a", "one after")
        assert target.client.get("out/in/a").headers["Sluice-Version"] == "2"


@pytest.mark.deep
def test_graphs_keys_canaries_and_parked_events_come_back(tmp_path, backup_kind):
    folder, key = tmp_path / "backups", tmp_path / "release.key"
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
    subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-out", tmp_path / "release.pub"], check=True)
    (tmp_path / "line.json").write_text(json.dumps(GRAPH))
    with Store() as store:
        store.works("lambda", "key", "add", "release", tmp_path / "release.pub")
        upload(store, tmp_path, "tool", "old", "--sign", key, "--for-graphs")
        store.works("graph", "apply", tmp_path / "line.json")
        upload(store, tmp_path, "tool", "new", "--sign", key, "--for-graphs")
        upload(store, tmp_path, "tried", "one", "--sign", key, "--order", "shard", "--config", '{"watch": "t/"}')
        upload(store, tmp_path, "tried", "two", "--sign", key, "--canary", "0.25", "--config", '{"watch": "t/"}')
        store.works("lambda", "disable", "tried")
        upload(store, tmp_path, "relay", "one", "--sign", key, "--isolation", "process", "--config", '{"reject": "x"}')
        store.put("in/bad", "x")
        store.wait_for(lambda: store.client.call("GET", "/v1/lambdas/relay").json["parked_events"], 60, "not parked")
        stream = store.works("backup", *backup_kind, "-")
        store.backup(*backup_kind, folder)
        store.works("backup", "--verify", folder)
        wanted = lambdas(store)
    with Store() as target:
        target.works("restore", "-", data=stream)
        versions = [each["version"] for each in target.client.call("GET", "/v1/lambdas").json["lambdas"]]
        target.works("restore", "--only-lambdas", folder)
        assert [each["version"] for each in target.client.call("GET", "/v1/lambdas").json["lambdas"]] == versions
        assert lambdas(target) == wanted
        assert "sign" in target.fails("lambda", "put", tmp_path / "relay.py")
        target.put("g/a", "through")
        wait_value(target, "h/g/a", "old through")
        target.works("lambda", "config", "relay", "{}")
        assert target.client.call("POST", "/v1/lambdas/relay/replay").json["events"] == 1
        wait_value(target, "out/in/bad", "one x")


@pytest.mark.deep
def test_a_restore_to_a_time_leaves_out_code_uploaded_later(tmp_path, backup_kind):
    folder = tmp_path / "backups"
    with Store() as store:
        store.backup(*backup_kind, folder)
        upload(store, tmp_path, "relay", "good")
        early, good = store.put("note", "1")["time_ns"], lambdas(store)
        store.backup("--since", folder, folder)
        late = store.put("note", "2")["time_ns"]
        upload(store, tmp_path, "relay", "mistake")
        store.backup("--since", folder, folder)
    for time in early, late:
        with Store() as target:
            target.works("restore", "--at", time, folder)
            assert lambdas(target) == good


@pytest.mark.deep
def test_a_lambda_without_its_file_is_reported_and_the_objects_are_kept(tmp_path):
    folder = tmp_path / "backups"
    with Store(options=("--history-ms-min", 100)) as store:
        store.put_pool("", retention={"count": 1})
        upload(store, tmp_path, "relay", "one")
        store.put("a", "1")
        store.put("_sluice/lambdas/relay", "overwritten")
        store.wait_for(lambda: store.client.get("_sluice/lambdas/relay", "?version=1").status == 410, 30, "still kept")
        assert "lambda relay" in store.fails("backup", AS_COPY, folder)
        assert "lambda relay" in store.fails("backup", "--verify", folder)
        store.works("backup", "--verify", "--no-lambdas", folder)
    with Store() as target:
        assert "lambda relay" in target.fails("restore", folder)
        assert target.contents() == {"a": "1"}


def test_a_read_token_backs_up_objects_but_not_lambdas(tmp_path):
    reader, admin = "r" * 32, "a" * 32
    tokens = tmp_path / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": reader, "role": "read"}, {"token": admin, "role": "admin"}]}))
    tokens.chmod(0o600)
    with Store() as store:
        upload(store, tmp_path, "relay", "one", "--config", '{"password": "sesame"}')
        store.gateway.kill()
        store.gateway.command += ["--tokens", str(tokens)]
        store.gateway.start()
        store.wait_for(lambda: store.http().call("GET", "/readyz").status == 200, 20, "the gateway is not ready")
        done = store.run("backup", "-", token=reader)
        assert done.returncode == 0 and b"admin role" in done.stderr and b"sesame" not in done.stdout
        assert b"sesame" in store.works("backup", "-", token=admin)
