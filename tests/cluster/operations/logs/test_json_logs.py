"""With --log-format json, every line that a server writes to standard error is one JSON object."""

import datetime
import json
import os
import pathlib
import re
import signal
import subprocess

import pytest
from farm import status
from harness import BUILD, ROOT, Cluster, free_ports
from lambda_upload import upload_lambda
from sluice_cli import start_cli

HERE = pathlib.Path(__file__).parent


def records(data):
    """Python's splitlines also ends a line at U+0085 and U+2028, so this reader is a strict one."""
    lines = data[:data.rfind(b"\n") + 1].decode("utf-8").splitlines()
    found = [json.loads(line) for line in lines]
    for line, record in zip(lines, found, strict=True):
        assert len(line.encode()) < 4096 and line.isprintable(), line
        assert record["level"] in ("debug", "info", "warn", "error") and record["component"] and record["program"]
        assert datetime.datetime.fromisoformat(record["time"]).tzinfo == datetime.UTC
    return found


def messages(log, component):
    return [record["message"] for record in records(log.read_bytes()) if record["component"] == component]


def run(program, *arguments, **variables):
    return subprocess.run([BUILD / program, *map(str, arguments)], capture_output=True, timeout=30, check=False, env={**os.environ, **variables})


def test_a_lambda_that_prints_any_bytes_and_crashes_leaves_only_json(tmp_path):
    library = tmp_path / "noisy.so"
    subprocess.run(["cc", "-shared", "-fPIC", f"-I{ROOT}", "-o", library, HERE / "noisy.c"], check=True)
    cluster = Cluster(nodes=1, directory=tmp_path, sluiced_options=("--log-format", "json", "--log-level", "debug"))
    cluster.gateway.env = {"SLUICE_GATEWAY_LOG_FORMAT": "json", "SLUICE_GATEWAY_LOG_LEVEL": "debug", "GRPC_VERBOSITY": "debug"}
    log = cluster.nodes[1].log
    with cluster:
        assert upload_lambda(cluster, "noisy", library.read_bytes(), isolation="inprocess").status == 201
        long = "€" * 3000
        cluster.http().put("noisy/a", b'"}\\\x00\x1b\xff\xc2\x85\xe2\x80\xa8\n' + long.encode() + b"\n")
        for stream in "stdout", "stderr":
            cluster.wait_for(lambda stream=stream: "".join(messages(log, stream)) == '"}\\\0\x1b\ufffd\x85\u2028' + long, 20, f"{stream} is not logged")
        cluster.http().put("noisy/abort", b"last words")
        cluster.wait_for(lambda: sum("listening on" in text for text in messages(log, "sluiced")) == 2, 30, "the node does not restart")
        cluster.wait_for(lambda: status(cluster, "noisy")["state"] == "disabled", 30, "the lambda is not disabled")
    assert any("last words" in text and "has crashed this node" in text for text in messages(log, "stderr"))
    assert not any(text.startswith('{"time"') for text in messages(log, "stderr")), "the restarted process logs through its predecessor's pipe"
    node, gateway = records(log.read_bytes()), records(cluster.gateway.log.read_bytes())
    assert {(record["program"], record["node"]) for record in node} == {("sluiced", 1)}
    assert {(record["program"], record.get("node")) for record in gateway} == {("sluice-gateway", None)}
    assert "grpc" in {record["component"] for record in gateway}


def test_a_startup_error_and_a_warning_that_precedes_the_option_are_json(tmp_path):
    config = tmp_path / "node.ini"
    config.write_text(f"id = 1\ndata = {config}/a #b\nlisten = shm:{tmp_path}/socket\nlog-format = json\n")
    done = run("sluiced", "--config", config)
    warning, error = records(done.stderr)
    assert done.returncode == 1 and (warning["component"], error["level"]) == ("config", "error")
    assert "cannot create the data directory" in error["message"]
    as_text = run("sluiced", "--config", config, SLUICE_LOG_FORMAT="text").stderr.decode().splitlines()
    assert as_text[0].endswith(f" warn config: {warning['message']}") and as_text[1] == f"sluiced: {error['message']}"

    done = run("sluice-gateway", "--log-format=json", "--log-level=none", "--nodes", f"shm:{tmp_path}/socket", "--tokens", tmp_path / "missing")
    assert done.returncode == 1 and "missing" in records(done.stderr)[0]["message"]


@pytest.mark.parametrize("command", [["sluiced"], ["sluice-gateway"], ["sluice", "up"]])
def test_an_unknown_format_is_refused(command):
    done = run(*command, "--log-format", "xml", "--check-config")
    assert done.returncode in (2, 64) and b"expected text or json" in done.stderr


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_up_logs_json_for_itself_and_its_processes(nodes, tmp_path):
    http, grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
    out, log = tmp_path / "out", tmp_path / "log"
    with out.open("w") as stdout, log.open("w") as stderr:
        up = start_cli("up", "--nodes", str(nodes), "--http", http, "--grpc", grpc, "--verbose", "--log-level=debug",
                       cwd=tmp_path, stdout=stdout, stderr=stderr, env={"SLUICE_LOG_FORMAT": "json"})
    try:
        Cluster.wait_for(lambda: "Ctrl-C" in out.read_text(), 60, "sluice up does not start")
        if nodes > 1:
            os.kill(int(re.search(r"node2 +pid (\d+)", out.read_text())[1]), signal.SIGKILL)
            Cluster.wait_for(lambda: any("node2" in text for text in messages(log, "up")), 20, "the death is not logged")
    finally:
        up.terminate()
        assert up.wait(60) == 0
    assert {record.get("node") for record in records(log.read_bytes())} == ({1} if nodes == 1 else {1, 2, 3, None})


@pytest.mark.parametrize("form", ["text", "json"])
def test_a_crash_of_the_node_itself_leaves_a_backtrace(tmp_path, form):
    with Cluster(nodes=1, directory=tmp_path, sluiced_options=("--log-format", form)) as cluster:
        node = cluster.nodes[1]
        node.child.send_signal(signal.SIGSEGV)
        assert node.child.wait(30) == -signal.SIGSEGV
        written = node.log.read_bytes()
        node.start()
    text = "\n".join(record["message"] for record in records(written)) if form == "json" else written.decode()
    assert "sluiced(" in text.partition("the process has crashed at:")[2]
