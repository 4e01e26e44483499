"""sluiced, sluice-gateway and `sluice up` take the same options, from the command line and from files."""

import contextlib
import json
import os
import pathlib
import re
import socket
import subprocess
import urllib.request

import pytest
from harness import BUILD, Cluster, free_ports, reserve_ports
from sluice_cli import start_cli

NODE, GATEWAY, UP = ("sluiced",), ("sluice-gateway",), ("sluice", "up")
BUILT_IN = {"help", "usage", "version", "config", "check-config"}
ORIGIN = "http://localhost:5173"
# A valid value for each kind of argument in --help, and for the options that need their own.
SAMPLES = {"SIZE": "1G", "COUNT": "2", "DURATION": "10s", "LEVEL": "warn", "KEY=VALUE": "a=b", "NAME=SIZE": "cuda:0=1G",
           "NAME=VALUE,...": "threads=8", "ADDR": "shm:a", "ID=ADDR": "1=shm:a", "ADDRESS,…": "shm:a", "N": "2",
           "HOST:PORT": "127.0.0.1:1", "lambda-env": "HOME", "commit-interval-ms": "100"}


def run(command, *arguments, build=BUILD, **variables):
    return subprocess.run([build / command[0], *command[1:], *arguments], capture_output=True, text=True, timeout=30,
                          check=False, env={**os.environ, "ARGP_HELP_FMT": "rmargin=9999", **variables})


def options(command, build=BUILD):
    """Maps each name in --help to its argument."""
    lines = re.findall(r"(?m)^ +(?:-\S, )?((?:--\S+, )*--\S+)", run(command, "--help", build=build).stdout)
    found = (re.fullmatch(r"--([a-z-]+)\[?=?(.*?)\]?", word) for line in lines for word in line.split(", "))
    return {match[1]: match[2] for match in found if match[1] not in BUILT_IN}


def sample(name, argument):
    if "-ms" in name:
        return SAMPLES.get(name, "2000")
    return SAMPLES.get(name) or SAMPLES.get(argument) or argument.split("|")[0]


@pytest.mark.parametrize(("server", "required"), [(NODE, []), (GATEWAY, ["--nodes=shm:a"])], ids=["node", "gateway"])
def test_up_takes_every_option_of_the_servers(server, required, tmp_path):
    known = options(server)
    assert len(known) > 15 and set(known) <= set(options(UP))
    config = tmp_path / "all.ini"
    config.write_text("".join(f"{name} = {sample(name, argument)}\n" for name, argument in known.items()))
    arguments = [f"--{name}={sample(name, argument)}" for name, argument in known.items()]
    for command in server, UP:
        for given in arguments, ["--config", config]:
            done = run(command, *required, *given, "--check-config=syntax")
            assert done.returncode == 0, done.stderr


def test_a_name_in_both_tables_has_a_known_meaning_in_up():
    """`sluice up` gives a shared option to both servers. If a new name means two things, cli/up/up_options.c must decide."""
    same = {"insecure", "log-level", "log-format", "trust-verbs-network", "verbs-traffic-class", "core-tls-ca", "core-tls-cert", "core-tls-key"}
    decided = {"listen", "tls-cert", "tls-certificate", "tls-key"}
    assert set(options(NODE)) & set(options(GATEWAY)) == same | decided


def test_the_released_names_remain(released_7):
    for command in NODE, GATEWAY, UP:
        assert set(options(command, released_7)) <= set(options(command))


@pytest.mark.parametrize("spelling", [[], ["yes"], ["Off"]])
def test_a_switch_takes_a_value_or_none_in_every_program(spelling):
    for command in NODE, (*GATEWAY, "--nodes=shm:a"), UP:
        assert run(command, "--trust-verbs-network", *spelling, "--check-config").returncode == 0


@pytest.mark.parametrize(("arguments", "message"), [
    (["--nodes", "3", "--id", "2"], "--id describes one node, but this store has 3"),
    *[(["--nodes", "3", "--health", address], f"HOST:PORT with a port from 1 to 65533; got {address}")
      for address in ("127.0.0.1:65534", "127.0.0.1:0", "127.0.0.1:70x", "127.0.0.1:", ":7080", "7080")],
    (["--nodes", "3", "--health", "127.0.0.1:8998", "--grpc", "127.0.0.1:9000"], "ports 8998 to 9000, but --grpc uses 9000"),
    (["--cache-bytes", "1X"], "--cache-bytes: expected a size such as"),
    (["--insecure", "maybe"], "--insecure: expected yes or no"),
    (["--tls-cert", "chain.pem"], "belong together"),
])
def test_up_refuses_bad_options_before_it_starts(arguments, message):
    done = run(UP, *arguments, "--check-config")
    assert done.returncode == 2 and message in done.stderr


@contextlib.contextmanager
def up(directory, *arguments, host="127.0.0.1"):
    http, grpc = (f"{host}:{port}" for port in free_ports(2))
    log = directory / "up.log"
    with log.open("w") as output:
        process = start_cli("up", "--listen", http, "--grpc", grpc, *arguments, cwd=directory, stdout=output, stderr=output)
    try:
        Cluster.wait_for(lambda: "Ctrl-C" in log.read_text() or process.poll() is not None, 60, "sluice up starts")
        assert process.poll() is None, log.read_text()
        yield f"http://{http}", log.read_text()
    finally:
        process.terminate()
        process.wait(30)


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_up_applies_node_and_gateway_options(nodes, tmp_path):
    (tmp_path / "dev.ini").write_text('\ufeffValue_Limit = 1K # small\r\nlabel = "site=barn" ; here\r\n', encoding="utf-8")
    with up(tmp_path, "--nodes", str(nodes), "--config", "dev.ini", "--allow-origin", ORIGIN, "--segment-bytes=2M") as (url, greeting):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def labelled():
            with opener.open(urllib.request.Request(f"{url}/v1/cluster", headers={"Origin": ORIGIN}), timeout=30) as response:
                assert response.headers["Access-Control-Allow-Origin"] == ORIGIN
                return response.read().count(b'"barn"') >= nodes

        Cluster.wait_for(labelled, 30, "every node has the label")
        with pytest.raises(urllib.error.HTTPError, match="413"):
            opener.open(urllib.request.Request(f"{url}/v1/objects/a", b"x" * 1025, method="PUT"), timeout=30)
        children = re.findall(r"node\d +pid (\d+)", greeting)
        assert len(children) == (nodes if nodes > 1 else 0)
        assert all(b"--segment-bytes\x002M" in pathlib.Path(f"/proc/{pid}/cmdline").read_bytes() for pid in children)


@pytest.mark.parametrize("nodes", [1, 3])
def test_up_prints_the_console_address_and_gives_each_node_a_health_port(nodes, tmp_path):
    first = reserve_ports()[0]
    with up(tmp_path, "--nodes", str(nodes), "--health", f"127.0.0.1:{first}") as (url, greeting):
        assert f"\n  HTTP     {url}\n" in greeting and f"\n  console  {url}/\n" in greeting
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))

        def node_at(port):
            with contextlib.suppress(OSError), opener.open(f"http://127.0.0.1:{port}/metrics", timeout=30) as response:
                return re.findall(r'^sluiced_ready\{node="(\d+)"', response.read().decode(), re.M)
            return []

        Cluster.wait_for(lambda: all(node_at(first + i) == [str(i + 1)] for i in range(nodes)), 30, "node N serves the Nth port")


def test_the_console_address_of_a_wildcard_is_loopback(tmp_path):
    (tmp_path / "tokens.json").write_text(json.dumps({"tokens": [{"token": os.urandom(16).hex(), "role": "admin"}]}))
    with up(tmp_path, "--tokens", "tokens.json", "--insecure", host="0.0.0.0") as (url, greeting):
        assert f"\n  console  http://127.0.0.1:{url.rpartition(':')[2]}/\n" in greeting


def test_up_starts_nothing_if_the_last_health_port_is_taken(tmp_path):
    http, grpc, first, _, last = (f"127.0.0.1:{port}" for port in reserve_ports()[:5])
    with socket.create_server(("127.0.0.1", int(last.partition(":")[2]))):
        done = run(UP, "--data", str(tmp_path), "--nodes", "3", "--http", http, "--grpc", grpc, "--health", first)
    assert done.returncode == 1 and f"cannot listen on {last}" in done.stderr and "--health" in done.stderr
    assert not list(tmp_path.glob("*.log"))


def test_the_help_of_health_names_the_metrics():
    for command in NODE, UP:
        assert "/metrics" in re.search(r"--health=(.*?)\n +-", run(command, "--help").stdout, re.S)[1]


def test_configuration_and_token_files_may_be_in_utf_16(tmp_path):
    (tmp_path / "tokens.json").write_text('{"tokens": [{"token": "0123456789abcdef0123456789abcdef", "role": "read"}]}', "utf-16")
    (tmp_path / "gateway.conf").write_text(f"nodes = shm:unused\r\ntokens = {tmp_path}/tokens.json\r\n", "utf-16")
    done = subprocess.run([BUILD / "sluice-gateway", "--check-config", "--config", tmp_path / "gateway.conf"], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
