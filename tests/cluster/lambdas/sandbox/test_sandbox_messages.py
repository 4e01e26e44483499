"""What the author of a lambda is told about its sandbox and its exceptions."""

import pytest
from harness import Cluster
from lambda_upload import install_lambda, lambda_status, upload_lambda
from waiting import wait_for

SOURCE = """
import functools, os, socket, subprocess
from sluice_lambda import config, on_prefix

library = {}
exec(compile("\\n".join(f"def call{i}(then): return call{i + 1}(then)" for i in range(40)) + "\\ndef call40(then): then()", "library.py", "exec"), library)

def chain(depth, message):
    try:
        library["call0"](functools.partial(chain, depth - 1, "inner") if depth else socket.socket)
    except Exception as error:
        raise RuntimeError(message) from error

exec(config().get("load", ""))

@on_prefix(config().get("watch", "none/"))
def my_handler(event, context):
    if event.attempt == 1:
        exec(bytes(event.value))
"""


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        install_lambda(running, "fails", SOURCE, scratch_mib=1, config={"watch": "in/"})
        yield running


def error_of(cluster, code):
    before = lambda_status(cluster, "fails")["failures"]
    cluster.http().put("in/code", code.encode())
    wait_for(lambda: lambda_status(cluster, "fails")["failures"] > before)
    return lambda_status(cluster, "fails")["last_error"]


@pytest.mark.parametrize(("code", "advice"), [
    ("socket.socket()", "allow it with --network"),
    ("socket.getaddrinfo('localhost', 1)", "allow it with --network"),
    ("subprocess.run(['true'])", "--subprocesses N"),
    ("open('large', 'w').truncate(2 << 20)", "--scratch-mib"),
    ("bytearray(1 << 40)", "--memory-mib"),
    ("raise RuntimeError('No CUDA GPUs are available')", "--devices cuda"),
    ("os.listdir({directory!r})", "in a bundle"),
    ("1 / 0", "Traceback"),
])
def test_the_second_line_names_the_option(cluster, code, advice):
    assert advice in error_of(cluster, code.format(directory=str(cluster.directory))).splitlines()[1]


def test_a_refused_upload_names_the_option_too(cluster):
    assert "--network" in upload_lambda(cluster, "early", SOURCE, isolation="process", config={"load": "socket.socket()"}).json["detail"]


@pytest.mark.parametrize("message", ["'outer'", "'outer' + 'ü' * 5000"])
def test_a_long_traceback_keeps_the_handler(cluster, message):
    error = error_of(cluster, f"chain(2, {message})")
    assert error.startswith("RuntimeError: outer") and "in my_handler" in error and "Caused by RuntimeError: inner" in error
    assert "[...]" in error.splitlines()[0] if "ü" in message else "Caused by PermissionError" in error and "--network" in error
