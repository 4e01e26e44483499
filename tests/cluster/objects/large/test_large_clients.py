"""The CLI, Python and gRPC with large values, also while gateways and nodes fail."""

import concurrent.futures
import contextlib
import io
import json
import os
import pty
import subprocess
import sys

import pytest
from harness import ROOT, Cluster
from large_kit import CHUNK, MIB, SIZE, Gateway, append, begin, commit, content, run, same, stored
from relay import Relay

import sluice
from sluice_cli import run_cli, start_cli

pytestmark = pytest.mark.deep
VALUE = content(1)


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        assert started.http().put("ready/made", VALUE).status == 201
        yield started


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    made = tmp_path_factory.mktemp("large") / "model.png"
    made.write_bytes(VALUE)
    return made


def test_the_cli_shows_progress_only_on_a_terminal(cluster, path, tmp_path):
    quiet = cluster.cli("put", "cli/piped", "--timeout", 30, status=None, text=False, input=VALUE)
    assert (quiet.returncode, quiet.stderr) == (0, b"")
    for arguments, verb in (["put", "cli/file", path], b"uploaded"), (["get", "cli/piped", "-o", tmp_path / "out"], b"downloaded"):
        ours, theirs = pty.openpty()
        shown = b""
        with start_cli(*arguments, "--url", cluster.url, "--timeout", "30", stdout=subprocess.DEVNULL, stderr=theirs) as command:
            os.close(theirs)
            with contextlib.suppress(OSError):  # the end of a terminal's output
                while piece := os.read(ours, 1 << 16):
                    shown += piece
        os.close(ours)
        assert (command.returncode, verb + b" 68.0 MiB of 68.0 MiB (100%)" in shown) == (0, True), shown
    assert same(((tmp_path / "out").read_bytes(), run(cluster, "get", "cli/file")), (VALUE, VALUE))
    assert cluster.cli("put", "cli/file", path, "--if-none-match", status=None, text=False).returncode == 4


def test_the_cli_continues_after_broken_connections(cluster, path):
    with Relay(cluster.url) as relay:
        relay.allowances = [400, 300]  # within the responses to parts
        run_cli("put", "cli/broken", path, "--timeout", 30, url=relay.url, text=False)
        relay.allowances = [10 * MIB, 30 * MIB]
        assert same(run_cli("get", "cli/broken", "--range", "5-", url=relay.url, status=None, text=False).stdout, VALUE[5:])
        assert not relay.allowances


def test_the_cli_waits_for_a_gateway_that_is_killed(cluster):
    with Gateway(cluster) as gateway:
        before = len(stored(cluster))
        with start_cli("put", "cli/killed", "--url", gateway.url, "--timeout", "30", stdin=subprocess.PIPE, stdout=subprocess.DEVNULL) as put:
            put.stdin.write(VALUE)
            cluster.wait_for(lambda: len(stored(cluster)) > before + 2, 60, "the upload does not begin")
            gateway.kill()
            gateway.start()
            put.stdin.write(b"end")
        assert put.returncode == 0
    assert same(cluster.http().get("cli/killed").body, VALUE + b"end")


def test_python_continues_through_another_gateway(cluster, path, tmp_path):
    for direction in "up", "down":
        with Gateway(cluster) as gateway, sluice.Client([gateway.url, cluster.url], timeout=30) as client:
            seen = []

            def progress(done, total, gateway=gateway, seen=seen):
                seen.append((done, total))
                if done > 22 * MIB:
                    gateway.kill()

            found = client.put("py/file", path, progress=progress) if direction == "up" else client.download("py/file", tmp_path / "out", progress=progress)
            assert (found.version, found.size, found.content_type, seen[-1]) == (1, SIZE, "image/png", (SIZE, SIZE))
            assert seen == sorted(set(seen))
    assert same((tmp_path / "out").read_bytes(), VALUE)


def test_python_takes_bytes_and_open_files(cluster, tmp_path):
    with sluice.Client(cluster.url, timeout=30) as client:
        for value in VALUE, io.BytesIO(b"small"), io.BytesIO(VALUE):
            client.put("py/values", value)
        assert same([each.value for each in client.history("py/values")], [VALUE, b"small", VALUE])
        assert same(client.get("py/values").value, VALUE)
        with pytest.raises(sluice.NotFound):
            client.download("py/missing", tmp_path / "out")
        assert not list(tmp_path.iterdir())


def test_grpc_reads_ranges(cluster, tmp_path):
    subprocess.run(["protoc", f"-I{ROOT}", f"--python_out={tmp_path}", f"--grpc_out={tmp_path}", "--plugin=protoc-gen-grpc=/usr/bin/grpc_python_plugin",
                    "api/proto/sluice.proto"], check=True, cwd=ROOT)
    script = f"""
import grpc, json
from api.proto import sluice_pb2 as pb, sluice_pb2_grpc as rpc
store = rpc.StoreStub(grpc.insecure_channel("127.0.0.1:{cluster.grpc_port}", [("grpc.enable_http_proxy", 0)]))
part = store.Get(pb.GetRequest(key="ready/made", offset={CHUNK - 2}, length=4))
version, = store.History(pb.HistoryRequest(key="ready/made", data=True, truncate=True))
try:
    store.Get(pb.GetRequest(key="ready/made"))
except grpc.RpcError as error:
    print(json.dumps([part.size, part.data.hex(), part.truncated, version.size, version.truncated, error.details()]))
"""
    *found, error = json.loads(subprocess.run([sys.executable, "-c", script], cwd=tmp_path, stdout=subprocess.PIPE, check=True).stdout)
    assert found == [SIZE, VALUE[CHUNK - 2:CHUNK + 2].hex(), False, SIZE, True]
    assert "read it in ranges" in error


def test_an_upload_has_the_permissions_of_its_key(cluster):
    tokens = cluster.directory / "tokens.json"
    tokens.write_text(json.dumps({"tokens": [{"token": f"{role}-{prefix}-0123456789abcdef", "role": role, "prefix": f"{prefix}/", "subject": prefix}
                                             for role, prefix in [("write", "ready"), ("read", "ready"), ("write", "other")]]}))
    tokens.chmod(0o600)
    writer, reader, other = ({"Authorization": f"Bearer {name}-0123456789abcdef"} for name in ("write-ready", "read-ready", "write-other"))
    with Gateway(cluster, "--tokens", tokens) as gateway:
        http = gateway.http()
        upload = begin(http, "ready/own", **writer)
        assert [append(http, "ready/own", upload, 0, b"x", **who).status for who in (reader, other, writer)] == [403, 403, 200]
        assert commit(http, "other/taken", upload, 1, **other).status == 404
        assert http.get(f"_sluice/large-{upload[:8]}/c/{upload}/0", **writer).status == 403
        assert same(http.get("ready/made", **reader).body, VALUE)


def test_transfers_survive_the_loss_of_each_node():
    value = content(2, 100 * MIB)
    with Cluster(nodes=3) as three, concurrent.futures.ThreadPoolExecutor() as threads:
        def body():
            for at in range(0, len(value), MIB):
                yield value[at:at + MIB]
                if at // MIB in (20, 50, 80):
                    node = three.nodes[at // MIB // 30 + 1]
                    node.kill()
                    node.start()

        assert three.http(120).put("k", body(), Content_Length=str(len(value)), Sluice_Processing_Timeout="60s").status == 201
        read = threads.submit(three.http(120).get, "k", Sluice_Timeout="60s")
        three.nodes[1].kill()
        assert same(read.result().body, value)
