"""A seeded random sequence of operations gives the same results as in a local folder.

SLUICE_SEED chooses other seeds.
"""

import concurrent.futures
import contextlib
import os

import pytest
from random_operations import DESCRIPTORS, Chooser, Side, compare, outcome, tree
from waiting import wait_for

SEEDS = [int(os.environ.get("SLUICE_SEED", "1")) + offset for offset in (1, 2, 3)]


@pytest.mark.parametrize(("seed", "steps"), [(1, 300), *(pytest.param(seed, 1500, marks=pytest.mark.long) for seed in SEEDS)])
def test_random_operations_match_a_local_folder(top, other, scratch, seed, steps):
    (local := scratch / "local").mkdir()
    compare(seed, steps, local, top)
    expected = tree(local)
    assert len(expected) > 3
    assert tree(top) == expected
    with contextlib.suppress(AssertionError):  # writes through a map are committed shortly after munmap
        wait_for(lambda: tree(other) == expected, 10, "")
    assert tree(other) == expected


class BlindChooser(Chooser):
    """Uses so few paths that threads meet without looking for them."""

    def existing(self, folders=None):
        return self.random.choice(["d", "e", "d/e"] if folders else ["f", "g", "d/f", "e/f", "d/e/f"])

    def new(self):
        return self.existing(self.random.random() < 0.4)


@pytest.mark.deep
@pytest.mark.parametrize("seed", SEEDS)
def test_racing_operations_in_two_mounts_end_in_one_tree(mount, seed):
    """The results depend on the schedule, but no call may hang or report a failure of the store."""
    mounts = [mount(), mount()]

    def work(number):
        side = Side(mounts[number % 2].path)
        chooser, errors = BlindChooser(seed * 100 + number, side), set()
        for _ in range(150):
            operation = chooser.next()
            # A map would get SIGBUS when another thread truncates its file.
            if not operation[0].startswith("map_") and outcome(side, *operation) in ("EIO", "ENOTCONN", "ECONNABORTED", "ECANCELED"):
                errors.add(operation)
        for slot in range(DESCRIPTORS):
            outcome(side, "close", slot)
        return errors

    with concurrent.futures.ThreadPoolExecutor(6) as threads:
        assert set().union(*threads.map(work, range(6))) == set()

    def files(mounted):  # only the mount that emptied a prefix shows it
        return {name.removesuffix("/@object"): found for name, found in tree(mounted.path).items() if isinstance(found, OSError) or found[0] is not None}

    fresh = mount()
    with contextlib.suppress(AssertionError):
        wait_for(lambda: files(mounts[0]) == files(mounts[1]) == files(fresh), 10, "")
    assert files(mounts[0]) == files(mounts[1]) == files(fresh)
    assert [mounted.unmount() for mounted in mounts] == [0, 0]
