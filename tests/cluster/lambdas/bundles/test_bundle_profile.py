"""The default limits of a bundle with packages suit a model."""

import pytest
from bundle_kit import MAIN, archive, ask, lambda_files, post, refused, status, wheel, works
from harness import Empty
from mixed import Released, upgrade

PACKAGE = wheel("tiny", "1.0")


def upload(cluster, name, files, **manifest):
    answer = post(cluster, name, archive({**lambda_files(name, **manifest), **files}))
    assert answer.status in (200, 201), answer.body
    return status(cluster, name)["profile"]


def fails(cluster, name, expression, message):
    cluster.http().put(f"{name}/runaway", f"event.attempt > 1 or {expression}".encode())
    cluster.wait_for(lambda: message in (status(cluster, name)["last_error"] or ""), 50, f"no run fails with {message!r}")


def test_packages_select_the_profile_and_caps_still_stop_a_runaway(tmp_path):
    with Empty(nodes=1, sluiced_options=("--lambda-deadline-ms", 100, "--lambda-caps", "memory_mib=100")) as cluster:
        assert upload(cluster, "plain", {}) == "standard"
        assert upload(cluster, "chosen", PACKAGE, profile="standard") == "standard"
        fails(cluster, "chosen", "load('time').sleep(55)", "deadline")
        assert upload(cluster, "model", PACKAGE) == "model"
        assert ask(cluster, "model", "load('time').sleep(0.3) or event.attempt") == "1"
        fails(cluster, "model", "(b'x' * (150 << 20), load('time').sleep(55))", "memory limit of 100 MiB")
        (tmp_path / "one.py").write_text(MAIN)
        assert "profile needs the isolation" in refused(cluster, "lambda", "put", tmp_path / "one.py", "--profile", "model",
                                                        "--isolation", "inprocess")


@pytest.mark.long
def test_a_slow_and_large_model_needs_no_option(tmp_path):
    (tmp_path / "big.zip").write_bytes(archive({**lambda_files("big"), **PACKAGE, "main.py": "import time; time.sleep(6)" + MAIN}))
    with Empty(nodes=1) as cluster:
        works(cluster, "lambda", "put", tmp_path / "big.zip")
        assert ask(cluster, "big", "(b'x' * (1100 << 20), load('time').sleep(6), event.attempt)[2]") == "1"


@pytest.mark.long
def test_a_stored_bundle_keeps_its_limits(released_5, tmp_path):
    with Released(released_5) as mixed:
        mixed.wait_level(5)
        assert post(mixed, "old", archive({**lambda_files("old"), **PACKAGE})).status == 201
        mixed.cli("backup", tmp_path / "old")
        upgrade(mixed)
        works(mixed, "lambda", "config", "old", '{"watch": "old/a"}')
        assert status(mixed, "old")["profile"] == "standard"
        assert upload(mixed, "old", PACKAGE) == upload(mixed, "new", PACKAGE) == "model"
        works(mixed, "lambda", "rollback", "old")
        mixed.cli("backup", tmp_path / "backups")
    with Empty(nodes=1) as target:
        works(target, "restore", tmp_path / "backups")
        assert [status(target, name)["profile"] for name in ("old", "new")] == ["standard", "model"]
    with Empty(nodes=1) as target:
        works(target, "restore", tmp_path / "old")
        assert status(target, "old")["profile"] == "standard"
