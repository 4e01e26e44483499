"""These tests reuse the cluster of the recovery tests."""

import pathlib
import sys

sys.path.append(str(pathlib.Path(__file__).resolve().parents[1] / "recovery"))
