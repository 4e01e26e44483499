"""Each client through a real nginx."""

import base64
import contextlib
import http.client
import json
import random
import socket
import time
from datetime import timedelta

import pytest
import sluice
from harness import Cluster
from mount_kit import Mount, why_not_mountable
from mqtt_kit import Site
from nginx import Nginx
from sluice_cli import run_cli, start_cli
from waiting import wait_for

VALUE = random.Random(1).randbytes(300_000)
ODD = "a b+c?d#e%2Ff;é"
SAVED_TOKEN = "\ufeffsecret \r\n"


def test_the_cli(cluster, proxy, key, tmp_path):
    def cli(*arguments, **options):
        return run_cli(*arguments, "--timeout", "1m", url=proxy.url, **options).stdout

    name = f"{key}/{ODD}"
    cli("put", name, input=VALUE)
    assert cluster.cli("ls", key).stdout == name + "\n"
    assert cli("get", name, "--at", "now", text=False) == VALUE
    assert base64.b64decode(json.loads(cli("watch", f"{key}/", "--from", "-1h", "--data", "-n", 1, "--json"))["data"]) == VALUE
    cli("cp", "-r", f"sluice://{key}", tmp_path / "copy")
    assert (tmp_path / "copy" / ODD).read_bytes() == VALUE
    assert name in cli("replay", f"{key}/", "--speed", "max")
    cli("backup", tmp_path / "backup")
    assert json.loads(cli("pool", "get", "/", "--json"))["prefix"] == ""
    cli("rm", name, "--if-match", 9, status=4)
    cli("rm", f"x/../{name}", status=1)
    cli("rm", name)
    cli("get", name, status=3)


def test_python(proxy, key):
    name = f"{key}/{ODD}"
    with sluice.Client(proxy.url, timeout=60) as client, client.watch(f"{key}/") as watch:
        values = [b"short", VALUE, b"", b"short again"]
        for value in values:
            client.put(name, value)
            change = next(watch)
            assert (change.key, change.value) == (name, value)
        assert [each.value for each in client.history(name, timedelta(hours=-1))] == values
        assert client.copy(name, f"{key}/copy", version=2).size == len(VALUE)
        assert client.get(f"/{key}/copy").value == VALUE
        assert client.set_pool("/", lateness=None)["prefix"] == ""
        with pytest.raises(sluice.NotFound):
            client.head(f"{key}/none")
        with pytest.raises(sluice.Invalid):
            client.delete(f"{key}//copy")


def test_the_mount(cluster, under_a_path, key, tmp_path):
    if reason := why_not_mountable():
        pytest.skip(reason)
    with contextlib.closing(Mount(tmp_path, 1, "--url", under_a_path.url, "--prefix", key, token=SAVED_TOKEN)) as mount:
        (mount.path / ODD).write_bytes(VALUE)
        (mount.path / ODD).rename(mount.path / "moved")
        assert cluster.http().get(f"{key}/moved").body == VALUE
        cluster.http().put(f"{key}/moved", b"changed")
        wait_for(lambda: (mount.path / "moved").read_bytes() == b"changed")


def test_the_bridge(cluster, under_a_path, tmp_path):
    with Site(cluster, tmp_path) as site:
        site.bridge("--subscribe", "in/#", "--publish", f"{site.name}/out/", SLUICE_URL=under_a_path.url, SLUICE_TOKEN=SAVED_TOKEN).up()
        device = site.device("out/#")
        site.flush(device)
        site.write("out/gate", b"open")
        assert device.receive().payload == b"open"


def test_an_empty_prefix_is_not_the_root_pool(cluster):
    assert cluster.http().call("PATCH", "/v1/pools/", "{}").status == 400


def test_a_body_limit_is_blamed_on_the_proxy(bare, key):
    assert "client_max_body_size" in run_cli("put", key, input=VALUE * 4, url=bare.url, status=1).stderr
    with sluice.Client(bare.url) as client, pytest.raises(sluice.TooLarge, match="client_max_body_size"):
        client.put(key, VALUE * 4)


@pytest.mark.parametrize("size", [2 << 20, pytest.param(65 << 20, marks=pytest.mark.deep)])
def test_the_manuals_configuration_takes_large_values_and_long_headers(from_the_manual, key, size):
    name, labels = f"{key}/{'é' * 500}", {f"label{i}": "é" * 50 for i in range(4)}
    with sluice.Client(from_the_manual.url, timeout=60) as client:
        for _ in range(2):  # the second acknowledgement is a replay, whose size is checked too
            assert client.put(name, bytes(size), labels=labels, idempotency_key=key).version == 1
        assert client.get(name, version=1).value == bytes(size)
        client.purge(name)


def test_a_put_outlasts_a_restart_of_the_gateway(cluster, bare, key, tmp_path):
    (tmp_path / "value").write_bytes(VALUE)
    cluster.gateway.kill()
    try:
        assert "proxy" in run_cli("put", key, "--once", url=bare.url, status=5).stderr
        assert len(wait_for(bare.requests)) == 1
        put = start_cli("put", key, tmp_path / "value", "--timeout", "1m", url=bare.url)
        wait_for(lambda: len(bare.requests()) > 2)
    finally:
        cluster.gateway.start()
    assert put.wait(90) == 0
    stored = cluster.http().get(key)
    assert (stored.body, stored.headers["Sluice-Version"]) == (VALUE, "1")


def test_a_stream_over_http_1_0_costs_about_as_much_as_over_1_1(cluster, key):
    for _ in range(10):
        cluster.http().put(key, VALUE)
    clock = ~cluster.gateway.child.pid << 3 | 2  # that process's CPU time

    def cost(version):
        before = time.clock_gettime(clock)
        with socket.create_connection(("127.0.0.1", cluster.http_port), 60) as link:
            link.sendall(f"GET /v1/history/{key} HTTP/{version}\r\nHost: localhost\r\nAccept: multipart/mixed\r\nConnection: close\r\n\r\n".encode())
            assert len(link.makefile("rb").read()) > 10 * len(VALUE)
        return time.clock_gettime(clock) - before

    assert cost("1.0") < 5 * cost("1.1") + 0.1


@pytest.mark.deep
@pytest.mark.parametrize("dies", ["gateway", "node"])
def test_a_stream_that_breaks_off_does_not_look_complete(dies):
    with Cluster(nodes=1) as own, Nginx(own.url, directives="proxy_buffering off;") as nginx:
        for _ in range(150):
            own.http().put("film", VALUE)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", nginx.port, timeout=60)) as link:
            link.request("GET", "/v1/history/film?data=true", headers={"Accept": "application/x-ndjson", "Sluice-Timeout": "3s"})
            response = link.getresponse()
            assert json.loads(response.readline())["version"] == 1
            (own.gateway if dies == "gateway" else own.nodes[1]).kill()
            with pytest.raises(http.client.IncompleteRead):
                response.read()
