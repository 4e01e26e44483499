"""Bundles under signatures, canaries, rollbacks, graphs, restarts, backups and upgrades, and the collection of their wheels."""

import hashlib
import json
import random
import subprocess
import sys

import pytest
from bundle_kit import ask, folder, lambda_files, refused, status, stored_wheels, unpacked, wheel, works
from harness import Empty
from sluice_cli import AS_COPY

pytestmark = pytest.mark.deep
VERSION = "load('model').VERSION"


def release(tmp_path, version, **manifest):
    return folder(tmp_path / version / "app", {**lambda_files("app", **manifest), **wheel("model", version)})


def chunk(version):
    (content,) = wheel("model", version).values()
    return f"_sluice/wheels/{hashlib.sha256(content).hexdigest()}/0"


@pytest.mark.long
def test_signatures_canaries_rollbacks_and_backups_cover_the_wheels(tmp_path, backup_kind):
    first, second = release(tmp_path, "1", max_hops=7), release(tmp_path, "2")
    key = first / "release.key"
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", key], check=True)
    subprocess.run(["openssl", "pkey", "-in", key, "-pubout", "-out", tmp_path / "release.pub"], check=True)
    with Empty(nodes=3) as store:
        works(store, "lambda", "key", "add", "release", tmp_path / "release.pub")
        assert "sign" in refused(store, "lambda", "put", second)
        assert not unpacked(store, "bundle")
        works(store, "lambda", "put", first, "--sign", key, "--max-hops", 0)
        assert ask(store, "app", f"{VERSION}, (HERE / 'release.key').exists()") == "('1', False)"
        works(store, "lambda", "put", second, "--sign", key)
        assert ask(store, "app", VERSION) == "2"
        works(store, "lambda", "rollback", "app", "--timeout", 50)
        for node in store.nodes.values():
            node.kill()
        for node in store.nodes.values():
            node.start()
        store.wait_ready()
        assert ask(store, "app", VERSION) == "1"
        works(store, "lambda", "put", second, "--sign", key, "--canary", 0.5)
        store.wait_for(lambda: status(store, "app")["canary"]["state"] == "active", 60, "the canary is not active")
        assert {ask(store, "app", VERSION) for _ in range(24)} == {"1", "2"}
        works(store, "backup", *backup_kind, tmp_path / "backups")
        works(store, "backup", "--verify", tmp_path / "backups")
        works(store, "rm", chunk("2"))
        assert "lacks model-2-py3-none-any.whl of lambda app" in refused(store, "backup", AS_COPY, tmp_path / "incomplete")
    with Empty(nodes=1) as target:
        works(target, "restore", tmp_path / "backups")
        target.wait_for(lambda: status(target, "app")["canary"]["state"] == "active", 60, "the canary is not active")
        assert {ask(target, "app", VERSION) for _ in range(24)} == {"1", "2"}
        assert (status(target, "app")["signed_by"], status(target, "app")["max_hops"]) == ("release", 0)


def test_wheels_are_collected_when_no_version_needs_them(tmp_path):
    def settles_at(*versions):
        store.wait_for(lambda: set(stored_wheels(store)) == set(map(chunk, versions)), 60, f"the store does not have just the wheels {versions}")

    def restart(keep_ms):
        """Uploads must be shorter than this time, so it is short only while there are none."""
        store.nodes[1].kill()
        store.nodes[1].command[-1] = str(keep_ms)
        store.nodes[1].start()
        store.wait_ready()

    with Empty(nodes=1, sluiced_options=("--history-ms-min", 100, "--wheel-keep-ms", 3_600_000)) as store:
        works(store, "lambda", "put", release(tmp_path, "1"))
        graph = {"vertices": [{"name": "stage", "prefix": "g.stage/", "lambda": "app", "config": {"watch": "g.stage/"}}]}
        assert store.http().call("PUT", "/v1/graphs/g", json.dumps(graph), Content_Type="application/json", Sluice_Timeout="25s").status == 200
        for version in "234":
            works(store, "lambda", "put", release(tmp_path, version))
        works(store, "lambda", "put", release(tmp_path, "5"), "--canary", 0.5)
        refused(store, "lambda", "put", release(tmp_path, "6", config={}), "--name", "broken")
        settles_at(*"123456")
        restart(1000)
        settles_at(*"1345")
        store.wait_for(lambda: store.http().get(chunk("2"), "?version=1").status in (404, 410), 60, "the store keeps the deleted chunk")
        works(store, "lambda", "canary", "app", "drop")
        works(store, "lambda", "rollback", "app", "--timeout", 50)
        settles_at(*"134")
        store.wait_for(lambda: len(unpacked(store, "wheel")) == len(unpacked(store, "bundle")) == 2, 60, "the node keeps unused files")
        assert (ask(store, "app", VERSION), ask(store, "g.stage", VERSION)) == ("3", "1")
        works(store, "lambda", "rm", "app", "--force")
        settles_at()
        restart(3_600_000)
        works(store, "lambda", "put", release(tmp_path, "2"))
        assert ask(store, "app", VERSION) == "2"


@pytest.mark.long
@pytest.mark.long
def test_a_restore_does_not_hold_the_wheels_in_memory(tmp_path, monkeypatch):
    large = wheel("large", "1", {"large/weights": random.Random(1).randbytes(96 << 20)})
    with Empty(nodes=1) as store:
        works(store, "lambda", "put", folder(tmp_path / "app", {**lambda_files("app"), **large}))
        works(store, "backup", AS_COPY, tmp_path / "backups")
    with Empty(nodes=1) as target:
        monkeypatch.setenv("TMPDIR", str(tmp_path / "absent"))
        assert "wheels cannot be kept in" in refused(target, "restore", tmp_path / "backups")
        monkeypatch.setenv("TMPDIR", str(tmp_path))
        # A child's peak memory starts at that of its parent, so a small process starts the command.
        measure = "import resource as r, subprocess as s, sys; s.run(sys.argv[1:], check=True); print(r.getrusage(r.RUSAGE_CHILDREN).ru_maxrss)"
        done = target.cli("restore", tmp_path / "backups", "--only-lambdas", before=[sys.executable, "-c", measure])
        assert int(done.stdout.split()[-1]) < 96 << 10
        assert ask(target, "app", "load('os').path.getsize(load('large').__path__[0] + '/weights')") == str(96 << 20)
