"""onnxruntime gives the same bytes in a lambda as when it is run directly."""

import os
import subprocess

import numpy
import pytest
from harness import BUILD, ROOT, Cluster
from installs import from_pypi
from lambda_upload import install_lambda
from onnx_kit import message
from resources_kit import PATIENCE_S, log_until, put, settles, status, value

pytestmark = pytest.mark.deep
ONNXRUNTIME = "onnxruntime==1.22.1"
EXAMPLE = ROOT / "lambdas/accelerators/onnx/score.py"
FEATURES, HIDDEN, CLASSES = 256, 512, 10

DIRECT = """
import sys, numpy, onnxruntime
session = onnxruntime.InferenceSession(sys.argv[1], providers=["CPUExecutionProvider"])
for features in numpy.frombuffer(sys.stdin.buffer.read(), numpy.float32).reshape(-1, 1, int(sys.argv[2])):
    print(session.run(None, {"features": features})[0].tobytes().hex())
"""


def onnx_model(seed):
    """Two dense layers and a softmax, with random weights. The field numbers are those of onnx.proto."""
    def node(operator, inputs, output):
        return 1, message(*((1, name) for name in inputs), (2, output), (4, operator))

    def weights(name, *shape):
        data = numpy.random.default_rng([seed, *shape]).normal(0, 0.1, shape).astype("<f4").tobytes()
        return 5, message(*((1, size) for size in shape), (2, 1), (8, name), (9, data))

    def port(field, name, width):
        shape = message((1, message((1, 1))), (1, message((1, width))))
        return field, message((1, name), (2, message((1, message((1, 1), (2, shape))))))

    graph = message(node("MatMul", ["features", "w1"], "a"), node("Relu", ["a"], "b"), node("MatMul", ["b", "w2"], "c"), node("Softmax", ["c"], "scores"),
                    (2, "classifier"), weights("w1", FEATURES, HIDDEN), weights("w2", HIDDEN, CLASSES), port(11, "features", FEATURES), port(12, "scores", CLASSES))
    return message((1, 8), (7, graph), (8, message((2, 17))))


@pytest.fixture(scope="module")
def environment():
    """A virtual environment with onnxruntime and NumPy, alone in its folder."""
    return from_pypi(BUILD / "onnx-environments" / ONNXRUNTIME.replace("==", "-"), "--no-deps", ONNXRUNTIME, "numpy<3")


def run_directly(environment, path, inputs):
    done = subprocess.run([environment / "bin/python", "-c", DIRECT, path, str(FEATURES)], input=inputs.tobytes(),
                          env={**os.environ, "ORT_DISABLE_TELEMETRY": "1"}, capture_output=True, check=True)
    return [bytes.fromhex(line) for line in done.stdout.decode().split()]


def start(cluster, environment, isolation, *options):
    """Only a sandbox can have an environment of its own, so the in-process lambda extends the node's path."""
    if isolation == "inprocess":
        (packages,) = environment.glob("lib/python*/site-packages")
        source = f"import sys; sys.path.insert(0, {str(packages)!r})\n" + EXAMPLE.read_text()
        install_lambda(cluster, "score", source, isolation=isolation, load_timeout_ms=60_000, deadline_ms=60_000)
    else:
        done = cluster.cli("lambda", "put", EXAMPLE, "--environment", environment.name, "--load-timeout-ms", 60_000, "--deadline-ms", 60_000, "--processes", 1, *options, status=None)
        assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("isolation", ["inprocess", "process"])
@pytest.mark.long_variants("inprocess")
def test_outputs_equal_those_of_a_direct_run_across_a_swap(environment, tmp_path, isolation):
    inputs = numpy.random.default_rng(0).normal(size=(20, FEATURES)).astype(numpy.float32)
    expected = {}
    with Cluster(nodes=1, sluiced_options=["--python-environments", environment.parent]) as cluster:
        client = cluster.http()
        start(cluster, environment, isolation)
        for seed in 1, 2:
            (tmp_path / "model.onnx").write_bytes(onnx_model(seed))
            for number, scores in enumerate(run_directly(environment, tmp_path / "model.onnx", inputs)):
                expected[f"{seed}/{number}"] = scores
        for seed in 1, 2:
            put(client, "models/scores.onnx", onnx_model(seed))
            for number, features in enumerate(inputs):
                put(client, f"features/{seed}/{number}", features.tobytes())
        assert len(set(expected.values())) == 40
        assert {key: value(cluster, f"scores/{key}") for key in expected} == expected
        log_until(cluster, "score", "version 1 runs on CPUExecutionProvider", "version 2 runs on CPUExecutionProvider")
        settles(lambda: status(cluster, "score")["resource_loads"], 2)


def test_a_gpu_that_onnxruntime_cannot_use_is_an_error(environment):
    with Cluster(nodes=1, sluiced_options=["--python-environments", environment.parent, "--device", "cuda:0=100000000"]) as cluster:
        start(cluster, environment, "process", "--devices", "cuda")
        put(cluster.http(), "models/scores.onnx", onnx_model(1))
        put(cluster.http(), "features/0", bytes(4 * FEATURES))
        cluster.wait_for(lambda: status(cluster, "score")["last_error"], PATIENCE_S, "the run does not fail")
        assert "this onnxruntime cannot use cuda:0: install onnxruntime-gpu" in status(cluster, "score")["last_error"]
