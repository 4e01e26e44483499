"""A seeded random sequence of operations gives the same results as in a local folder.

SLUICE_MOUNT_SEEDS="7 8 9" runs other seeds.
"""

import contextlib
import os

import pytest
from mount_kit import wait_for
from random_operations import compare, tree

SEEDS = [int(seed) for seed in os.environ.get("SLUICE_MOUNT_SEEDS", "2 3 4").split()]


@pytest.mark.parametrize(("seed", "steps"), [(1, 300), *(pytest.param(seed, 1500, marks=pytest.mark.deep) for seed in SEEDS)])
def test_random_operations_match_a_local_folder(top, other, scratch, seed, steps):
    (local := scratch / "local").mkdir()
    compare(seed, steps, local, top)
    expected = tree(local)
    assert len(expected) > 3
    assert tree(top) == expected
    with contextlib.suppress(AssertionError):  # writes through a map are committed shortly after munmap
        wait_for(lambda: tree(other) == expected, "", 10)
    assert tree(other) == expected
