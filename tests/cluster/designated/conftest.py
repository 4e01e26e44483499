"""These tests use the kits of the lambdas' tests."""

import sys

from harness import ROOT

sys.path.append(str(ROOT / "tests/cluster/lambdas"))
