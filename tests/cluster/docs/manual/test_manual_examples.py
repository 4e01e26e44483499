"""Runs the `sh` blocks of each page, in order and in one shell, against an empty store.

The only change to the text is the port, so that the test can run beside a store on port 8080.
"""

import contextlib
import os
import re
import signal
import subprocess

import pytest
from harness import BUILD, Cluster, free_ports
from pages import ROOT, blocks, read, source_files

from mount_kit import why_not_mountable
from sluice_cli import start_cli

QUICK = ["README.md", "docs/lambdas/tutorial.md", "docs/operations/mirrors.md"]
DEEP = [page for page in source_files(r"^(tests/cluster/)?docs/.*\.md$") if page not in QUICK and "```sh\n" in read(page)]
PAGE_SECONDS = 120


@contextlib.contextmanager
def store(directory, *options):
    """Runs `sluice up` and yields its HTTP address. Ctrl-C must stop it cleanly."""
    http, grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
    log = directory / "up.log"
    with log.open("w") as output:
        process = start_cli("up", "--http", http, "--grpc", grpc, *options, cwd=directory, stdout=output, stderr=output)
    try:
        Cluster.wait_for(lambda: "Ctrl-C" in log.read_text() or process.poll() is not None, 60, "sluice up starts")
        assert process.poll() is None, log.read_text()
        yield http
    finally:
        process.send_signal(signal.SIGINT)
        status = process.wait(30)
    assert status == 0, log.read_text()


def run_shell(script, directory, address):
    """Returns the exit status (None after a timeout) and the output."""
    environment = {name: value for name, value in os.environ.items()
                   if not name.startswith("SLUICE_") and not name.lower().endswith("_proxy")}
    environment.update(SLUICE_URL=f"http://{address}", PATH=f"{directory}/build:{environment['PATH']}")
    output = directory / "shell.log"
    with output.open("w") as file:
        shell = subprocess.Popen(["bash", "-euo", "pipefail", "-c", script.replace("127.0.0.1:8080", address)],
                                 cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=file, stderr=file,
                                 start_new_session=True)
    try:
        status = shell.wait(PAGE_SECONDS)
    except subprocess.TimeoutExpired:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
        status = None
    return status, output.read_text(errors="replace")


def run_examples(page, tmp_path, *options):
    examples = [f"echo '== {page}:{line}'\n{body}" for line, language, body in blocks(read(page)) if language == "sh"]
    assert examples, f"{page} has no sh block"
    if any("sluice mount" in example for example in examples) and (reason := why_not_mountable()):
        pytest.skip(reason)
    (tmp_path / "build").symlink_to(BUILD.resolve())
    for folder in ("api", "lambdas", "scripts"):
        (tmp_path / folder).symlink_to(ROOT / folder)
    with store(tmp_path, *options) as address:
        status, output = run_shell("".join(examples), tmp_path, address)
    assert status == 0, output[-3000:]
    assert output.count(f"== {page}:") == len(examples), output[-3000:]


@pytest.mark.parametrize("page", QUICK + [pytest.param(page, marks=pytest.mark.deep) for page in DEEP])
def test_examples_run(page, tmp_path):
    run_examples(page, tmp_path)


@pytest.mark.deep
def test_the_readme_works_on_three_nodes(tmp_path):
    run_examples("README.md", tmp_path, "--nodes", "3")


def test_the_monitoring_page_lists_exactly_the_gateway_metrics(tmp_path):
    script = f"""sluice lambda put {BUILD.resolve()}/lambdas/hello.so
                 sluice mirror add demo --prefix barn/ --into copy/ --to http://127.0.0.1:8080
                 sluice input heartbeat demo --every 1h && sluice input ls
                 until curl -fsS http://127.0.0.1:8080/metrics >metrics && grep -q sluice_lambda_runs metrics &&
                       grep -q sluice_mirror_lag metrics; do
                     sleep 0.1
                 done"""
    (tmp_path / "build").symlink_to(BUILD.resolve())
    with store(tmp_path) as address:
        status, output = run_shell(script, tmp_path, address)
    assert status == 0, output
    served = set(re.findall(r"(?m)^# TYPE (\w+)", (tmp_path / "metrics").read_text()))
    conditional = {"sluice_graph_seconds"}
    assert set(re.findall(r"`(sluice_[a-z_]+)`", read("docs/operations/monitoring.md"))) == served | conditional
