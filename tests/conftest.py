"""Shared setup of the pytest tests: the cluster harness on the import path, markers, and the released binaries."""

import os
import pathlib
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "cluster"))

from harness import BUILD


def pytest_configure(config):
    config.addinivalue_line("markers", "deep: slow; runs in `make test-deep` instead of `make test`")


@pytest.fixture(scope="session")
def released():
    """The build folder of the released commit, with its sluiced, sluice, sluice-gateway and lambdas."""
    folder = pathlib.Path(os.environ.get("SLUICE_RELEASED", BUILD / "released" / "build")).resolve()
    if not (folder / "sluiced").exists():
        pytest.skip(f"the released commit is not built in {folder}")
    return folder
