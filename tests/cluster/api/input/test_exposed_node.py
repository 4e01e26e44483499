"""A node listens beyond loopback only with TLS or --insecure. Each one runs in a network namespace without a route."""

import os
import subprocess

import pytest
from harness import BUILD, ROOT


def run(folder, *command):
    program, *arguments = command
    return subprocess.run(["unshare", "-n" if os.geteuid() == 0 else "-rn", BUILD / program, *arguments], cwd=folder, capture_output=True, text=True,
                          timeout=60, check=False)


def check(folder, host, *options):
    return run(folder, "sluiced", "--id=1", f"--listen=tcp:{host}:7000", *options, "--check-config")


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]", "*", "192.0.2.1", "127.0.0.1.invalid"])
def test_an_exposed_address_is_refused(tmp_path, host):
    done = check(tmp_path, host)
    assert done.returncode == 1 and "--tls-ca" in done.stderr and "--insecure" in done.stderr


@pytest.mark.parametrize("command", [("sluiced", "--id=1", "--listen=shm:./socket"), ("sluice", "up")], ids=["node", "up"])
def test_a_server_with_such_an_address_does_not_start(tmp_path, command):
    done = run(tmp_path, *command, "--listen=tcp:0.0.0.0:7000")
    assert done.returncode == 1 and "would need no token" in done.stderr


def test_loopback_tls_and_the_explicit_choice_pass(tmp_path):
    subprocess.run([ROOT / "scripts/certificates", tmp_path, "node"], check=True)
    for host, *options in (["127.0.0.1"], ["127.8.9.10"], ["[::1]"], ["localhost"], ["0.0.0.0", "--insecure"],
                           ["0.0.0.0", "--tls-ca=ca.pem", "--tls-cert=node.pem", "--tls-key=node.key"]):
        done = check(tmp_path, host, *options)
        assert done.returncode == 0, done.stderr
