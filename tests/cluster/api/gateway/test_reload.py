"""Certificates are replaced while the programs run, and SIGHUP reloads instead of killing."""

import http.client
import json
import os
import pathlib
import pty
import signal
import socket
import ssl
import subprocess

import pytest
from gateway_tools import gateway
from harness import ROOT, Cluster, Http, free_ports
from sluice_cli import start_cli
from waiting import wait_for


def make_certificates(directory, *names):
    subprocess.run([ROOT / "scripts/certificates", directory, *names], check=True, capture_output=True)


def point(link, target):
    """Swaps a symbolic link, as Kubernetes does when a secret changes."""
    temporary = link.with_suffix(".new")
    temporary.symlink_to(target)
    temporary.rename(link)


def der(path):
    return ssl.PEM_cert_to_DER_cert(path.read_text())


def presented(port, identity=None):
    """The certificate that a server shows to a new connection."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["h2", "http/1.1"])
    if identity:
        context.load_cert_chain(identity.with_suffix(".pem"), identity.with_suffix(".key"))
    with socket.create_connection(("127.0.0.1", port), 20) as plain, context.wrap_socket(plain) as connection:
        return connection.getpeercert(binary_form=True)


def logged(process, text):
    return process.log.read_text(errors="replace").count(text)


def test_a_node_and_its_client_follow_their_tls_files(tmp_path):
    old, new, live = tmp_path / "old", tmp_path / "new", tmp_path / "live"
    make_certificates(old, "node", "gateway")
    make_certificates(new, "node", "gateway")  # under another CA
    point(live, old)
    cluster = Cluster(nodes=1, fabric="tcp")
    node, port = cluster.nodes[1], int(cluster.addresses[1].rsplit(":", 1)[1])
    for process, name, prefix in ((node, "node", "SLUICE_TLS_"), (cluster.gateway, "gateway", "SLUICE_GATEWAY_CORE_TLS_")):
        process.env = {f"{prefix}CA": f"{live}/ca.pem", f"{prefix}CERT": f"{live}/{name}.pem", f"{prefix}KEY": f"{live}/{name}.key"}
    with cluster:
        first = der(old / "node.pem")
        node.kill(signal.SIGHUP)
        wait_for(lambda: logged(node, "reloaded the TLS certificate"), 20, "SIGHUP reloads nothing")

        (old / "node.pem").write_bytes((new / "node.pem").read_bytes())
        wait_for(lambda: logged(node, f"keeping the previous TLS certificate and CA: the TLS key {live}/node.key"), 20,
                 "the half-replaced pair is not reported")
        assert presented(port, old / "gateway") == first

        point(live, new)
        wait_for(lambda: presented(port, new / "gateway") == der(new / "node.pem"), 20, "the node keeps its old certificate")
        assert cluster.http().put("after/swap", b"1").status == 201

        # The restarted node knows only the new CA, so the gateway's client must have followed too.
        node.kill(signal.SIGTERM)
        assert node.child.returncode == 0
        node.start()
        wait_for(lambda: cluster.http().get("after/swap").body == b"1", 30, "the gateway does not reconnect")


def test_a_gateway_follows_its_certificate_and_tokens_and_keeps_its_connections(shared_store, tmp_path):
    old, new, live, tokens = tmp_path / "old", tmp_path / "new", tmp_path / "live", tmp_path / "tokens.json"
    make_certificates(old, "site")
    make_certificates(new, "site")
    point(live, old)
    tokens.write_text(json.dumps({"tokens": [{"token": "a" * 16, "role": "read"}]}))
    with gateway(shared_store, "--threads", 2, "--tokens", tokens, "--tls-cert", live / "site.pem", "--tls-key", live / "site.key") as own:
        def shown():
            return {presented(port) for port in (own.port, own.port, own.grpc_port)}

        context = ssl.create_default_context(cafile=old / "ca.pem")
        context.check_hostname = False
        kept = http.client.HTTPSConnection("127.0.0.1", own.port, timeout=20, context=context)

        def status(token):
            kept.request("GET", "/v1/objects/absent", headers={"Authorization": f"Bearer {token}"})
            response = kept.getresponse()
            response.read()
            return response.status

        first = der(old / "site.pem")
        assert status("a" * 16) == 404 and shown() == {first}
        own.kill(signal.SIGHUP)
        wait_for(lambda: logged(own, "reloaded the TLS certificate"), 20, "SIGHUP reloads nothing")

        (old / "site.pem").write_bytes((new / "site.pem").read_bytes())
        wait_for(lambda: logged(own, "keeping the previous TLS certificate: expected"), 20, "the half-replaced pair is not reported")
        assert shown() == {first}

        point(live, new)
        tokens.write_text(json.dumps({"tokens": [{"token": "b" * 16, "role": "read"}]}))
        wait_for(lambda: shown() == {der(new / "site.pem")}, 20, "the gateway keeps its old certificate")
        wait_for(lambda: status("b" * 16) == 404, 20, "the open connection or the new token does not work")
        assert status("a" * 16) == 401


class Up:
    """`sluice up` on a terminal of its own."""

    def __init__(self, directory, nodes, prefix=()):
        self.port, grpc_port = free_ports(2)
        self.terminal, inner = pty.openpty()
        command = ["up", "--data", directory / "data", "--nodes", str(nodes),
                   "--http", f"127.0.0.1:{self.port}", "--grpc", f"127.0.0.1:{grpc_port}"]
        self.log = directory / "up.log"
        with open(self.log, "wb") as log:
            self.child = start_cli(*command, before=["env", "--default-signal=HUP", "setsid", "--ctty", *prefix], stdin=inner, stdout=log, stderr=log)
        self.inner = inner

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.child.terminate()
        self.child.wait(60)
        os.close(self.inner)

    def hangup_is_taken(self):
        status = pathlib.Path(f"/proc/{self.child.pid}/status").read_text()
        return not int(status.split("ShdPnd:")[1].split()[0], 16) & 1


@pytest.mark.parametrize("nodes", [1, pytest.param(2, marks=pytest.mark.deep)])
def test_up_survives_sighup_and_stops_when_its_terminal_closes(tmp_path, nodes):
    with Up(tmp_path, nodes) as up:
        wait_for(lambda: logged(up, "Ctrl-C stops it"), 60, "sluice up does not start")
        up.child.send_signal(signal.SIGHUP)
        wait_for(up.hangup_is_taken, 20, "SIGHUP stays pending")
        wait_for(lambda: Http(up.port).put("still/here", b"1").status in (200, 201), 20, "sluice up has stopped")
        if nodes > 1:
            wait_for(lambda: "SIGHUP" in (tmp_path / "data/node2.log").read_text(), 20, "the nodes get no SIGHUP")
        assert up.child.poll() is None
        os.close(up.terminal)
        assert up.child.wait(60) == 0
        assert not logged(up, "was killed")


@pytest.mark.deep
def test_up_under_nohup_outlives_its_terminal(tmp_path):
    with Up(tmp_path, 1, prefix=["nohup"]) as up:
        wait_for(lambda: logged(up, "Ctrl-C stops it"), 60, "sluice up does not start")
        os.close(up.terminal)
        with pytest.raises(subprocess.TimeoutExpired):
            up.child.wait(1)
        wait_for(lambda: Http(up.port).put("still/here", b"1").status in (200, 201), 20, "sluice up has stopped")
