"""By default, a camera whose certificate is not trusted gets no request, and thus no password."""

import http.server
import ssl
import subprocess
import threading

import pytest
from quirky_camera import QuirkyCamera
from sluice_cli import run_cli


@pytest.fixture
def tls(tmp_path):
    for name in "gate", "other":
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=gate.example", "-keyout", f"{name}.key", "-out", f"{name}.pem"],
                       cwd=tmp_path, capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "gate.pem", tmp_path / "gate.key")
    return context


def probe(url, *options):
    return run_cli("bridge", "camera", url, "--probe", *options, status=1).stderr


def test_an_rtsps_camera_is_verified(footage, tls):
    with QuirkyCamera(footage("h264", frames=140, group=20, options=()).path, tls=tls, challenges=("Basic",)) as camera:
        assert "ca_file=FILE" in probe(camera.url)
        assert "tls_verify=0" in probe(camera.url, "--input-options", "max_delay=1")
        assert camera.requests == []


def test_an_https_camera_is_verified_on_every_connection(tls, tmp_path):
    received = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            received.append(self.headers["Authorization"])
            if self.path == "/changes":
                tls.load_cert_chain(tmp_path / "other.pem", tmp_path / "other.key")
            self.wfile.write(b'HTTP/1.0 401 Unauthorized\r\nWWW-Authenticate: Basic realm="gate"\r\n\r\n')

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        url, trust = f"https://admin:secret@127.0.0.1:{server.server_port}", f"ca_file={tmp_path}/gate.pem,verifyhost=gate.example"
        assert "ca_file=FILE" in probe(url) and received == []
        for options in trust, "tls_verify=0":
            assert "refused the user name or password" in probe(url, "--input-options", options)
            assert received[-1] == "Basic YWRtaW46c2VjcmV0"
            received.clear()
        # The password follows the challenge on a second connection.
        assert "not trusted" in probe(f"{url}/changes", "--input-options", trust) and received == [None]
        server.shutdown()
