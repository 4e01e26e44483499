"""Runs tests/site/run, which needs a process of its own to enter its namespaces."""

import os
import pathlib
import subprocess

import lab
import pytest

# Up to seven nodes use all of a small machine, and would starve the tests beside them.
LONG = pytest.mark.long, pytest.mark.alone


@pytest.mark.parametrize("arguments", [
    pytest.param(("--seed", "1"), marks=pytest.mark.deep, id="one-node"),
    pytest.param(("--seed", "5"), marks=LONG, id="three-nodes"),
    pytest.param(("--seed", os.environ.get("SLUICE_SEED", "100"), "--minutes", "8"), marks=LONG, id="campaign"),
])
def test_a_site_keeps_its_history_and_heals(arguments):
    if reason := lab.missing():
        pytest.skip(reason)
    done = subprocess.run([pathlib.Path(__file__).with_name("run"), *arguments], stdout=subprocess.PIPE, text=True, preexec_fn=lab.die_with_parent, check=False)
    steps, _, count = done.stdout.rstrip().rpartition("\n")
    print(steps)
    assert done.returncode == 0 and count.endswith(" 0 failed")
