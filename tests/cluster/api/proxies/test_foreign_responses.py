"""Clients send what they mean, and believe only a gateway."""

import contextlib
import errno
import json

import pytest
import sluice
from mixed import Mixed
from mount_kit import Mount, fails, why_not_mountable
from mqtt_kit import Site
from nginx import Nginx
from sluice_cli import FAILURE, run_cli
from waiting import wait_for

PORTAL = 'default_type text/html; return 200 "<p>Sign in";'
STRANGERS = {"portal": PORTAL, "json": 'default_type application/json; return 200 "{}";', "empty": "return 204;",
             "redirect": "return 302 /login;", "not-found": "return 404;"}


@pytest.mark.parametrize("kind", STRANGERS)
def test_another_servers_response_is_no_value_no_acknowledgement_and_no_absence(kind, tmp_path):
    (tmp_path / "file").write_text("before")
    commands = [("get", "k"), ("get", "k", "-o", tmp_path / "file"), ("put", "k"), ("rm", "k")]
    commands += [("pool", "rm", "p"), ("purge", "k"), ("hold", "put", "h"), ("ls",), ("watch", "k")]
    with Nginx(server=STRANGERS[kind]) as stranger, sluice.Client(stranger.url, timeout=0.05) as client:
        for command in commands:
            done = run_cli(*command, url=stranger.url, status=1)
            assert done.stdout == "" and "captive portal" in done.stderr
        run_cli("cp", tmp_path / "file", "sluice://k", "--timeout", "50ms", url=stranger.url, status=(1, 5))
        for read in client.get, client.head, client.get_quota:
            with pytest.raises(sluice.Unavailable, match="captive portal"):
                read("k")
        with pytest.raises(sluice.OutcomeUnknown, match="captive portal"):
            client.put("k", b"value")
    assert (tmp_path / "file").read_text() == "before"


@pytest.fixture(params=['200 "<p>Sign in"', pytest.param("404", marks=pytest.mark.deep)])
def gate(request, cluster, tmp_path):
    """It responds by itself while the file `closed` exists."""
    with Nginx(cluster.url, directives=f"if (-f {tmp_path}/closed) {{ return {request.param}; }}") as nginx:
        nginx.closed = tmp_path / "closed"
        yield nginx


def test_the_bridge_keeps_a_message_until_the_gateway_responds(cluster, gate, tmp_path):
    with Site(cluster, tmp_path) as site:
        bridge = site.bridge("--subscribe", "in/#", SLUICE_URL=gate.url).up()
        gate.closed.touch()
        site.device().send("in/scale", b"612")
        bridge.await_log("captive portal")
        gate.closed.unlink()
        wait_for(lambda: site.values("in/scale") == [b"612"])
        assert site.dead_letters() == []


@pytest.mark.deep
def test_the_mount_reports_an_error_instead_of_a_missing_file(cluster, gate, key, tmp_path):
    if reason := why_not_mountable():
        pytest.skip(reason)
    cluster.http().put(f"{key}/file", b"value")
    with contextlib.closing(Mount(tmp_path, gate.port, "--prefix", key, "--timeout", "2s")) as mount:
        gate.closed.touch()
        with fails(errno.EIO):
            (mount.path / "file").read_bytes()
        gate.closed.unlink()
        assert wait_for((mount.path / "file").read_bytes) == b"value"


def test_a_put_that_lost_its_body_fails(cluster, key, tmp_path):
    (tmp_path / "file").write_text("38.5")
    error = "4 bytes were sent, but the store acknowledged 0"
    with Nginx(cluster.url, directives="proxy_pass_request_body off; proxy_set_header Content-Length 0;") as nginx:
        assert error in run_cli("put", key, tmp_path / "file", url=nginx.url, status=1).stderr
        assert error in run_cli("cp", tmp_path / "file", f"sluice://{key}", url=nginx.url, status=FAILURE).stderr
        with sluice.Client(nginx.url) as client, pytest.raises(sluice.Error, match=error):
            client.put(key, b"38.5")


@pytest.mark.parametrize("token", ["secret\n", "\ufeff secret\r\n\r\n"])
def test_a_token_is_trimmed(cluster, key, token):
    with Nginx(cluster.url, directives='if ($http_authorization != "Bearer secret") { return 401; }') as nginx:
        run_cli("put", key, input="38.5", url=nginx.url, env={"SLUICE_TOKEN": token})
        run_cli("rm", key, "--if-match", 9, url=nginx.url, env={"SLUICE_TOKEN": token}, status=4)
        with sluice.Client(nginx.url, token=token) as client:
            assert client.get(key).value == b"38.5"


@pytest.mark.parametrize("text", ["first\n second", "first\x1bsecond"])
def test_a_control_character_is_never_sent(bare, text):
    error = run_cli("put", "k", url=bare.url, env={"SLUICE_TOKEN": text}, status=2).stderr
    assert "SLUICE_TOKEN" in error and "second" not in error
    assert "Content-Type" in run_cli("put", "k", "--content-type", text, url=bare.url, status=2).stderr
    with sluice.Client(bare.url) as client, pytest.raises(sluice.Invalid, match="Idempotency-Key"):
        client.put("k", b"", idempotency_key=text)
    assert bare.requests() == []


@pytest.mark.parametrize("path", ["/v1", "/sluice"])
def test_a_wrong_path_in_the_url_is_no_absence(cluster, path):
    assert "prefix before /v1/" in run_cli("get", "k", url=cluster.url + path, status=1).stderr
    with sluice.Client(cluster.url + path) as client, pytest.raises(sluice.Invalid):
        client.get("k")


def test_a_wrong_scheme_is_named(cluster):
    assert "scheme and port" in run_cli("ls", url=cluster.url.replace("http", "https"), status=FAILURE).stderr


def test_a_released_gateway_is_recognized(released_7):
    with Mixed(released_7, released_7, nodes=1) as old, sluice.Client(old.url, timeout=60) as client:
        for _ in range(2):
            assert json.loads(old.cli("put", "k", "--idempotency-key", "once", "--json", input="38.5").stdout)["version"] == 1
        done = old.cli("get", "k", "--at", "now")
        assert (done.stdout, done.stderr) == ("38.5", "")
        assert "still version 1" in old.cli("get", "k", "--since", 1).stderr
        old.cli("get", "none", status=3)
        old.cli("watch", "k", "--from", "-1m", "-n", 1)
        old.cli("pool", "put", "bell", "--kind", "trigger", "--shards", 1)
        old.cli("put", "bell/door", input="ring")
        old.cli("pool", "set", "/", "--lateness", "2s")
        assert "bell" in old.cli("pool", "ls").stdout
        assert client.request("GET", "/v1/pools/bell")["kind"] == "trigger"
        client.put("k", b"39")
        assert client.head("k").size == 2
        client.delete("k")
        with pytest.raises(sluice.NotFound):
            client.head("none")
