"""Requests that Schemathesis generates from openapi.yaml get no 5xx, and only responses that the document describes."""

import os
import pathlib
import re
import subprocess
import sys

import pytest
from harness import BUILD
from installs import from_pypi

REQUIREMENTS = ("schemathesis==4.32.5", "hypothesis==6.179.0")
NAMESPACE = ("unshare", "--map-root-user", "--net")
SEED = os.environ.get("SLUICE_SEED", "1")


@pytest.fixture
def program():
    """Debian 12 has no Schemathesis, so it is installed from PyPI into the build folder."""
    return from_pypi(BUILD / "schemathesis", *REQUIREMENTS) / "bin/st"


@pytest.mark.long
def test_generated_requests_get_the_documented_responses(program):
    if subprocess.run([*NAMESPACE, "true"], check=False).returncode != 0:
        pytest.skip("this user cannot make a network namespace")
    print(f"seed {SEED}")
    script = pathlib.Path(__file__).with_name("run_schemathesis.py")
    command = [*NAMESPACE, sys.executable, script, program, f"--seed={SEED}", "--max-examples=20", "--phases=examples,coverage,fuzzing", "--no-shrink"]
    done = subprocess.run(command, timeout=900, stdout=subprocess.PIPE, text=True, errors="replace", check=False)
    if done.returncode != 0:
        # The log of a failed step shows only its end, which must name the request and the response.
        found = re.search(r"= (?:ERRORS|FAILURES) =+\n(.*?)\n=+ SUMMARY", done.stdout, re.DOTALL)
        lines = [line[:600] for line in (found[1] if found else done.stdout).splitlines() if line.strip()]
        print(*lines, sep="\n", file=sys.stderr)
        pytest.fail(f"Schemathesis found a fault with seed {SEED}", pytrace=False)
