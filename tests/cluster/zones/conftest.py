"""These tests use the kits of the tests of designated nodes and of the doctor."""

import sys

from harness import ROOT

sys.path.extend(str(ROOT / "tests/cluster" / folder) for folder in ("designated", "doctor", "lambdas"))
