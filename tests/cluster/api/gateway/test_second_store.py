"""A store's token reaches no other host."""

import contextlib
import http.server
import subprocess
import threading

import pytest
import sluice
from harness import ROOT as CHECKOUT, Cluster
from sluice_cli import FAILURE, run_cli
from token_tools import ROOT, secured


@contextlib.contextmanager
def server(status, **headers):
    """Yields the URL of a server that gives one response, and the Authorization headers that it has received."""
    received = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def respond(self):
            received.append(self.headers["Authorization"])
            self.rfile.read(int(self.headers["Content-Length"] or 0))
            self.send_response(status)
            for name, value in {"Content-Length": "0", **headers}.items():
                self.send_header(name, value)
            self.end_headers()

        do_GET = do_PUT = do_DELETE = respond  # noqa: N815

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as made:
        threading.Thread(target=made.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{made.server_port}", received
        made.shutdown()


@pytest.fixture(scope="module")
def source():
    with Cluster(nodes=1) as cluster, secured(cluster) as gateway:
        assert gateway.root.put("farm/cow", b"moo").status == 201
        gateway.cluster = cluster
        yield gateway


def test_a_replay_does_not_send_the_sources_token_to_its_target(source):
    with server(401) as (url, received):
        source.root.cli("replay", "farm/", "--to", url, code=FAILURE)
    assert set(received) == {None}


def test_a_replay_takes_the_targets_token_from_a_file(source, tmp_path):
    (tmp_path / "token").write_text(source.root.create("write:copy/").token + "\n")
    with secured(source.cluster) as target:
        replay = "replay", "farm/", "--to", f"http://127.0.0.1:{target.port}", "--prefix-to", "copy/"
        assert "--remote-token-file" in source.root.cli(*replay, code=1).stderr
        assert "No such file" in source.root.cli(*replay, "--remote-token-file", tmp_path / "absent", code=1).stderr
        source.root.cli(*replay, "--remote-token-file", tmp_path / "token")
    assert source.root.get("copy/cow").body == b"moo"
    assert "needs --to" in source.root.cli("replay", "--remote-token-file", tmp_path / "token", code=2).stderr


def test_a_replay_into_its_own_store_keeps_the_token(source):
    source.root.cli("replay", "farm/", "--to", f"http://127.0.0.1:{source.port}/", "--prefix-to", "again/")
    assert source.root.get("again/cow").body == b"moo"


def test_no_client_follows_a_redirect():
    with server(401) as (other, leaked), server(307, Location=f"{other}/v1/objects/a") as (url, received):
        run_cli("get", "a", url=url, env={"SLUICE_TOKEN": ROOT}, status=1)
        with sluice.Client(url, token=ROOT, timeout=0.2) as client, pytest.raises(sluice.Unavailable):
            client.get("a")
    assert f"Bearer {ROOT}" in received and not leaked


def test_the_makefile_for_lambdas_does_not_print_the_token():
    with server(200) as (url, received):
        done = subprocess.run(["make", "-f", CHECKOUT / "lambdas/kit/lambda.mk", "remove", "LAMBDA=a", f"SLUICE_URL={url}", f"SLUICE_TOKEN={ROOT}"],
                              capture_output=True, text=True, check=True)
    assert received == [f"Bearer {ROOT}"] and ROOT not in done.stdout + done.stderr
