"""The environment of the examples."""

import os

from harness import BUILD

os.environ.update(SLUICE_PROGRAM=str(BUILD.resolve() / "sluice"), ORT_DISABLE_TELEMETRY="1", HF_HUB_DISABLE_TELEMETRY="1")
