"""examples/yard, with the commands of its README."""

import functools
import os
import subprocess
import sys

import pytest
import sluice.testing
import yard_example
from harness import BUILD, ROOT


def run(*command, url=""):
    path = os.pathsep.join([str(BUILD.resolve()), os.path.dirname(sys.executable), os.environ["PATH"]])
    done = subprocess.run(command, cwd=ROOT / "examples/yard", capture_output=True, text=True, check=False,
                          env={**os.environ, "PATH": path, "PYTHONPATH": str(ROOT / "python"), "SLUICE_URL": url})
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.long)])
def test_the_site_tracks_joins_and_answers_a_call_within_bounded_pools(nodes):
    with sluice.testing.Store(nodes=nodes) as store:
        assert len(store.request("GET", "/v1/cluster")["nodes"]) == nodes
        yard_example.check(store, functools.partial(run, url=store.url))
        pools = [each for each in store.request("GET", "/v1/pools")["pools"] if "yard" in each["prefix"]]
        assert [set(each["retention"]) for each in pools] == [{"age", "max_bytes"}] * 3
        assert {each.key.partition("/")[0] for each in store.list("")} - {"_sluice"} == {"yard"}


def test_its_unit_tests_pass(monkeypatch):
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    assert "3 passed" in run("python3", "-m", "pytest", "-p", "sluice.pytest_plugin")
