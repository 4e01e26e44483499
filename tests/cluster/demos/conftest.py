"""The examples and the Python package on the import path."""

import os
import sys

from harness import BUILD, ROOT

sys.path[:0] = [str(ROOT / "examples"), str(ROOT / "python")]
os.environ.update(SLUICE_PROGRAM=str(BUILD.resolve() / "sluice"), ORT_DISABLE_TELEMETRY="1", HF_HUB_DISABLE_TELEMETRY="1")
