"""How skipped tests are reported, and which skips CI accepts (tests/skips.txt)."""

import fnmatch
import os
import pathlib

PREFIX = "skipped: "


def forbidden(skip: str) -> bool:
    """Whether a skip, given as "NAME: REASON", fails the run: with CI=true, unless tests/skips.txt lists it."""
    if os.environ.get("CI") != "true":
        return False
    lines = (pathlib.Path(__file__).parents[1] / "skips.txt").read_text(encoding="utf-8").splitlines()
    return not any(fnmatch.fnmatchcase(skip, line) for line in lines if line and not line.startswith("#"))


def report(name: str, reason: object) -> bool:
    """Prints the line that scripts/test counts. Returns whether the skip fails the run."""
    skip = f"{name}: {' '.join(str(reason).split())}"
    print(PREFIX + skip, flush=True)
    if fails := forbidden(skip):
        print(f"FAIL  {name}: CI=true, and tests/skips.txt does not list this skip", flush=True)
    return fails
