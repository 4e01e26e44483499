"""http_proxy, https_proxy and no_proxy. Only the test's proxy knows the gateway's name."""

import os
import urllib.parse

import pytest
import sluice
from certificates import certificates
from harness import free_ports
from nginx import Nginx
from relay import Relay
from sluice import _proxy
from sluice_cli import run_cli

CREDENTIALS = "Basic bWU6cEBzcw=="  # me:p@ss


@pytest.fixture(autouse=True)
def no_inherited_proxy(monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)


def test_http_goes_through_the_proxy(cluster, key, monkeypatch):
    with Nginx(cluster.url, directives=f'if ($http_proxy_authorization != "{CREDENTIALS}") {{ return 407; }}') as nginx:
        monkeypatch.setenv("http_proxy", f"http://me:p%40ss@127.0.0.1:{nginx.port}")
        with sluice.Client("http://store.invalid:8080") as client:
            client.put(key, b"38.5")
        assert run_cli("get", key, url="http://store.invalid:8080").stdout == "38.5"
        assert f"PUT http://store.invalid:8080/v1/objects/{key} " in nginx.requests()[0]


class Tunnel(Relay):
    """Responds to CONNECT, and then relays to its one target."""

    def serve(self, client):
        with client.makefile("rb") as lines:
            self.head = b"".join(iter(lines.readline, b"\r\n")).decode()
        client.sendall(b"HTTP/1.1 200 Connection established\r\n\r\n")
        super().serve(client)


def test_https_goes_through_a_tunnel_that_does_not_see_the_token(cluster, key, monkeypatch, tmp_path):
    certificates(tmp_path, "store.invalid")
    port, = free_ports(1)
    server = (f"listen 127.0.0.1:{port} ssl; ssl_certificate {tmp_path}/store.invalid.pem; ssl_certificate_key {tmp_path}/store.invalid.key;"
              f"location / {{ proxy_pass {cluster.url}; }}")
    with Nginx(server=server), Tunnel(port) as tunnel:
        monkeypatch.setenv("https_proxy", f"me:p%40ss@{tunnel.address}")
        with sluice.Client("https://store.invalid", ca=tmp_path / "ca.pem", token="secret") as client:
            client.put(key, b"38.5")
        assert tunnel.head.startswith("CONNECT store.invalid:443 ") and CREDENTIALS in tunnel.head and "secret" not in tunnel.head
        assert run_cli("get", key, url="https://store.invalid", env={"SLUICE_CA": tmp_path / "ca.pem", "SLUICE_TOKEN": "secret"}).stdout == "38.5"
        assert "secret" not in tunnel.head
        with sluice.Client("https://other.invalid", ca=tmp_path / "ca.pem") as client, pytest.raises(sluice.Error, match="not trusted"):
            client.get(key)


@pytest.mark.parametrize(("host", "no_proxy", "direct"), [
    ("127.0.0.1", "", True), ("localhost", "", True), ("[::1]", "", True), ("a.farm.invalid", "", False), ("a.farm.invalid", "*", True),
    ("a.farm.invalid", "x, .farm.invalid", True), ("a.farm.invalid", "arm.invalid", False),
    ("192.0.2.7", "192.0.2.0/24", True), ("192.0.2.7", "192.0.2.128/25", False)])
def test_no_proxy_and_loopback_are_exceptions(monkeypatch, host, no_proxy, direct):
    monkeypatch.setenv("http_proxy", "http://127.0.0.1:1")
    monkeypatch.setenv("no_proxy", no_proxy)
    assert (_proxy.for_gateway(urllib.parse.urlsplit(f"http://{host}:8080")) is None) == direct


def test_a_socks_proxy_for_other_programs_does_not_stop_the_client(monkeypatch):
    monkeypatch.setenv("http_proxy", "socks5://127.0.0.1:1")
    with pytest.warns(RuntimeWarning, match="connecting directly"):
        assert _proxy.for_gateway(urllib.parse.urlsplit("http://store.invalid")) is None
