"""Debian 12 has neither DuckDB, Polars nor Arrow, so arrow_checks.py runs in an environment from PyPI."""

import os
import pathlib
import subprocess
import sys

import pytest
from harness import BUILD, ROOT, Cluster

PACKAGES = ["duckdb==2.0.1", "nanoarrow==0.10.0", "numpy==2.4.6", "pandas==3.1.2", "polars==2.2.0", "pyarrow==27.0.0", "pytest==9.2.0"]


@pytest.fixture(scope="module")
def python():
    folder = (BUILD / "arrow-tools").resolve()
    program, stamp = folder / "bin/python", folder / "complete"
    if not stamp.exists() or stamp.read_text() != str(PACKAGES):
        subprocess.run([sys.executable, "-m", "venv", "--clear", "--without-pip", folder], check=True)
        done = subprocess.run([sys.executable, "-m", "pip", "--python", program, "install", "--quiet", "--retries=1", "--no-compile", "--only-binary=:all:", *PACKAGES],
                              capture_output=True, text=True, check=False)
        if done.returncode != 0:
            pytest.skip(f"cannot install the Arrow tools: {done.stderr.splitlines()[-1]}")
        stamp.write_text(str(PACKAGES))
    return program


@pytest.mark.parametrize("size", [pytest.param("not memory", id="small", marks=pytest.mark.deep), pytest.param("memory", marks=pytest.mark.long)])
@pytest.mark.parametrize("without", ["pyarrow pandas", "nanoarrow"])
def test_duckdb_polars_and_pyarrow_read_and_write_the_store(python, without, size, tmp_path):
    chosen = " and not ".join([size, *without.split()])
    with Cluster(nodes=1) as cluster:
        variables = {"PATH": f"{BUILD.resolve()}:{os.environ['PATH']}", "PYTHONPATH": str(ROOT / "python"), "SLUICE_URL": cluster.url, "WITHOUT": without,
                     "TMPDIR": str(tmp_path), "PYTHONPYCACHEPREFIX": str(python.parents[1] / "cache"), "OPENBLAS_NUM_THREADS": "1"}
        done = subprocess.run([python, "-m", "pytest", "-q", "--tb=short", "--noconftest", "-c", os.devnull, "-p", "no:cacheprovider", "-k", chosen, "arrow_checks.py"],
                              cwd=pathlib.Path(__file__).parent, env=variables, stdout=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stdout[-12000:]
    assert not [*tmp_path.glob("sluice-*")], "temporary files remain"
