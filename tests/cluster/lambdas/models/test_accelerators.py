"""The OpenCL example on PoCL, and the CUDA example as far as it goes without a GPU."""

import pathlib
import shutil
import subprocess
import tempfile

import numpy
import pytest
from harness import ROOT, Cluster
from lambda_upload import install_lambda
from resources_kit import PATIENCE_S, devices, put, settles, status, value

pytestmark = pytest.mark.deep
ROWS, COLUMNS = 300, 200


def build(name):
    with tempfile.TemporaryDirectory() as folder:
        made = pathlib.Path(folder, name)
        subprocess.run(["make", "-s", "-C", ROOT / "lambdas" / "accelerators", f"OUT={folder}", made], check=True)
        return made.read_bytes()


def transfers_loads_and_evictions(cluster):
    now = status(cluster, "dense")
    return now["counters"].get("weight_transfers"), now["resource_loads"], now["resource_evictions"]


@pytest.mark.parametrize("isolation", ["inprocess", "process"])
def test_opencl_kernels_run_on_weights_that_are_transferred_once_per_version(isolation, tmp_path, monkeypatch):
    monkeypatch.setenv("POCL_CACHE_DIR", str(tmp_path))
    chance = numpy.random.default_rng(1)
    sandbox = {"devices": ["opencl"], "processes": 1} if isolation == "process" else {}
    with Cluster(nodes=1, sluiced_options=["--device", f"opencl:0={ROWS * COLUMNS * 4}"]) as cluster:
        client = cluster.http()
        install_lambda(cluster, "dense", build("dense_opencl.so"), "so", isolation=isolation, load_timeout_ms=100_000, deadline_ms=30_000, **sandbox)
        for version in 1, 2:
            # Small integers make the sums exact in any order.
            weights, vectors = (chance.integers(-9, 9, (rows, COLUMNS)).astype(numpy.float32) for rows in (ROWS, 20))
            put(client, "models/dense", weights.tobytes())
            for number, vector in enumerate(vectors):
                put(client, f"vectors/{version}/{number}", vector.tobytes())
            first = f"products/{version}/0"
            cluster.wait_for(lambda key=first: client.get(key).status == 200 or status(cluster, "dense")["failures"], 4 * PATIENCE_S, "the kernel does not run")
            assert status(cluster, "dense")["last_error"] is None
            for number, vector in enumerate(vectors):
                assert numpy.array_equal(numpy.frombuffer(value(cluster, f"products/{version}/{number}"), numpy.float32), weights @ vector)
            settles(lambda: transfers_loads_and_evictions(cluster), (version, version, version - 1))
            settles(lambda: {name: each["used_bytes"] for name, each in devices(cluster).items()}, {"cpu": 0, "opencl:0": weights.nbytes})
        assert client.call("DELETE", "/v1/lambdas/dense").status < 300
        cluster.wait_for(lambda: devices(cluster)["opencl:0"]["used_bytes"] == 0, PATIENCE_S, "the weights stay on the device")
        assert cluster.nodes[1].running


def test_the_cuda_example_compiles_and_either_runs_or_reports_the_missing_gpu():
    if shutil.which("nvcc") is None:
        pytest.skip("nvcc is not installed")
    with Cluster(nodes=1, sluiced_options=["--device", "cuda:0=1000000"]) as cluster:
        install_lambda(cluster, "dense", build("dense_cuda.so"), "so", isolation="process", devices=["cuda"], load_timeout_ms=60_000)
        put(cluster.http(), "models/dense", numpy.arange(6, dtype=numpy.float32).tobytes())
        put(cluster.http(), "vectors/x", numpy.ones(3, numpy.float32).tobytes())
        if pathlib.Path("/dev/nvidia0").exists():
            assert list(numpy.frombuffer(value(cluster, "products/x"), numpy.float32)) == [3, 12]
        else:
            cluster.wait_for(lambda: status(cluster, "dense")["last_error"], PATIENCE_S, "the run does not fail")
            assert "resource models/dense version 1: CUDA error on cuda:0: " in status(cluster, "dense")["last_error"]
