"""The version has one source, and the programs know their commit."""

import os
import shutil
import subprocess

import pytest
from harness import BUILD, ROOT, Cluster

COPIES = ["api/sluice_version.h", "python/sluice/__init__.py", "openapi.yaml", "deploy/k8s/sluice/Chart.yaml", "deploy/kubernetes.md"]


def run(tree, *command, status=0, **variables):
    done = subprocess.run(command, cwd=tree, env={"PATH": os.environ["PATH"], **variables}, capture_output=True, text=True, check=False)
    assert done.returncode == status, done.stderr
    return (done.stderr if status else done.stdout).strip()


@pytest.fixture
def tree(tmp_path):
    for name in *COPIES, "scripts/version", ".gitattributes":
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, tmp_path / name)
    return tmp_path


def test_the_copies_agree_and_change_together(tree):
    run(tree, "scripts/version", "--check")
    run(tree, "scripts/version", "7.18.9")
    assert all("7.18.9" in (tree / name).read_text() for name in COPIES)
    shutil.copy(ROOT / "openapi.yaml", tree)
    assert "openapi.yaml does not have version 7.18.9" in run(tree, "scripts/version", "--check", status=1)
    assert "expected a version" in run(tree, "scripts/version", "v1.2", status=1)


@pytest.mark.skipif(not (ROOT / ".git").exists(), reason="this tree has no git history")
def test_the_commit_of_a_copy_a_checkout_and_an_archive(tree):
    commit = ["scripts/version", "--commit"]
    assert run(tree, *commit) == "unknown"
    assert run(tree, *commit, SLUICE_COMMIT="abc123") == "abc123"
    assert "SLUICE_COMMIT must be" in run(tree, *commit, SLUICE_COMMIT='a"b', status=1)
    head = run(tree, "sh", "-c", "git init -q && git add . && git -c user.name=test -c user.email=test@localhost commit -qm test && "
               "git archive --prefix=archive/ HEAD | tar x && git rev-parse HEAD")[:12]
    assert run(tree, *commit) == run(tree / "archive", *commit) == head
    (tree / "openapi.yaml").write_text("changed")
    assert run(tree, *commit) == f"{head}-dirty"


def test_the_programs_show_their_version_and_commit():
    version, commit = run(ROOT, "scripts/version"), (BUILD / "commit").read_text().strip()
    with Cluster(nodes=1) as cluster:
        assert cluster.cli("version").stdout == f"sluice {version}\n"
        assert cluster.cli("version", "--commit").stdout == f"{commit}\n"
        rows = [line.split() for line in cluster.cli("cluster", "--versions").stdout.splitlines()]
        assert rows == [["NODE", "STATE", "VERSION", "COMMIT", "LEVEL"], ["1", "up", version, commit, str(cluster.status()["level"])]]
