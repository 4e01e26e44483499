"""Runs three_sites.py, which needs a process of its own to enter its namespaces."""

import subprocess
import sys

import pytest
import three_sites
from three_sites import lab


@pytest.mark.long
def test_histories_and_cuts_match_through_loss_partitions_and_kills(tmp_path):
    if reason := lab.missing():
        pytest.skip(reason)
    done = subprocess.run([sys.executable, three_sites.__file__, tmp_path], stdout=subprocess.PIPE, text=True,
                          preexec_fn=lab.die_with_parent, check=False)
    print(done.stdout)
    assert done.returncode == 0 and "all checks passed" in done.stdout
