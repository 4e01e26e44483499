"""Fixtures of the resource tests."""

import functools
import pathlib
import subprocess

import pytest
from harness import BUILD
from lambda_upload import upload_lambda


@pytest.fixture(scope="session")
def preload(tmp_path_factory):
    """Compiles NAME.c of this folder and returns the path for LD_PRELOAD."""
    folder = tmp_path_factory.mktemp("preload")

    @functools.cache
    def build(name):
        library = folder / f"{name}.so"
        source = pathlib.Path(__file__).with_name(f"{name}.c")
        subprocess.run(["cc", "-D_GNU_SOURCE", "-O1", "-shared", "-fPIC", "-o", library, source], check=True)
        return str(library)

    return build


@pytest.fixture
def upload_hello():
    """Installs the example lambda that answers hello/NAME with greetings/NAME."""

    def upload(cluster, isolation):
        response = upload_lambda(cluster, "hello", (BUILD / "lambdas/hello.so").read_bytes(), isolation=isolation)
        assert response.status == 201, response.body

    return upload
