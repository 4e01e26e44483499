"""Mirrors through the CLI, Python and gRPC. One cluster mirrors into itself; a stub shows what the CLI sends."""

import asyncio
import http.server
import json
import os
import threading
import time

import grpc
import pytest
from grpc_stubs import pb, rpc
from harness import Empty

import sluice
from sluice_cli import run_cli

KEYS = ["a/1", "a/2", "b", "c/d/1", "c/e", "gate"]
STATUS = {"name": "north", "role": "source", "prefix": "barn/", "into": "sites/north/", "state": "failing",
          "closed": "2026-11-23T02:40:00Z", "lag_seconds": 10800.0, "versions": 7, "bytes": 1536, "gap_count": 1,
          "gaps": [{"from": "2026-11-21T00:00:00Z", "to": "2026-11-22T00:00:00Z"}],
          "error": "refusé\x1b[2J\x9b\nsouth", "options": {"label": ["cow", "!old"], "every": "10s"}}


class Recorder(http.server.BaseHTTPRequestHandler):
    def respond(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.server.requests.append({"path": self.path, "timeout": self.headers["Sluice-Timeout"], "body": json.loads(body or "null")})
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Sluice-Gateway", "true")
        self.end_headers()
        self.wfile.write(json.dumps({"mirrors": [STATUS]} if self.path == "/v1/mirrors" else STATUS).encode())

    do_GET = do_PUT = do_DELETE = respond


@pytest.fixture
def stub():
    with http.server.HTTPServer(("127.0.0.1", 0), Recorder) as server:
        server.requests, server.url = [], f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


@pytest.fixture(scope="module")
def store():
    """barn/ is mirrored into sites/north/. At the source time `then`, it had KEYS, each with the value "closed"."""
    with Empty(nodes=1) as cluster:
        with sluice.Client(cluster.url, timeout=60) as cluster.client:
            cluster.then = max(cluster.client.put(f"barn/{key}", "closed").time_ns for key in KEYS)
            cluster.client.delete("barn/b")
            cluster.client.put("barn/later", "new")
            last = cluster.client.put("barn/gate", "open")
            cluster.cli("mirror", "add", "north", "--prefix", "barn/", "--into", "sites/north/", "--to", cluster.url, "--heartbeat", "100ms")
            cluster.client.get("sites/north/gate", at=last, clock="source")
            yield cluster


def add(server, *arguments, **options):
    return run_cli("mirror", "add", "new", "--prefix", "yard/", "--from", server.url, *arguments, url=server.url, **options)


OPTIONS = ["--into", "copy/", "--resume", "--no-history", "--glob", "yard/*", "--label", "cow=1,2", "--label", "!old",
           "--content-type", "image/jpeg", "--max-size", "1MB", "--events", "put", "--one-in", "30", "--bandwidth", "500kB",
           "--heartbeat", "1m", "--hold-age", "3d", "--hold-bytes", "1000000000"]


def test_add_sends_every_option(stub, tmp_path):
    (tmp_path / "ca.pem").write_bytes(b"\xef\xbb\xbfone\ntwo\n")
    add(stub, *OPTIONS, "--every", "10s", "--remote-ca", tmp_path / "ca.pem", "--remote-token-file", "-", input="secret\n")
    assert stub.requests == [{"path": "/v1/mirrors/new", "timeout": "30000ms", "body": {
        "prefix": "yard/", "into": "copy/", "from": stub.url, "resume": True, "history": False, "glob": "yard/*",
        "label": ["cow=1,2", "!old"], "content_type": "image/jpeg", "max_size": "1MB", "events": "put", "every": "10s", "one_in": 30,
        "bandwidth": "500kB", "heartbeat": "1m", "hold_age": "3d", "hold_bytes": "1000000000", "token": "secret", "ca": "one\ntwo"}}]


@pytest.mark.parametrize("content", [b"secret", b"secret\r\n", b"\xef\xbb\xbfsecret\r\n", b"\n secret \t\n\n", "secret\r\n".encode("utf-16")])
def test_a_token_file_is_read_as_editors_save_it(stub, tmp_path, content):
    (tmp_path / "token").write_bytes(content)
    add(stub, "--remote-token-file", tmp_path / "token")
    assert stub.requests[0]["body"]["token"] == "secret"


@pytest.mark.parametrize(("content", "cause"), [
    (None, "No such file"), (b"\r\n", "empty"), (b"secret\0", "binary"), (b"secret\nsecond", "only the token"),
    (b'{"token":"secret"}', "only the token"), pytest.param(b"secret" * 3000, "16 KiB", id="long"),
])
def test_a_wrong_token_file_is_refused_without_showing_it(stub, tmp_path, content, cause):
    if content is not None:
        (tmp_path / "secret").write_bytes(content)
    error = add(stub, "--remote-token-file", tmp_path / "secret", status=1).stderr
    assert cause in error and "secret" not in error and not stub.requests


def test_wrong_usage_names_the_cause(stub):
    assert "either --to or --from" in add(stub, "--to", stub.url, status=2).stderr
    assert "only one --prefix" in add(stub, "--prefix", "other/", status=2).stderr
    assert "must be UTF-8" in add(stub, "--into", os.fsdecode(b"caf\xe9/"), status=2).stderr
    assert "--prefix is missing" in run_cli("mirror", "add", "new", "--to", stub.url, url=stub.url, status=2).stderr
    assert "NAME" in run_cli("mirror", "rm", "", url=stub.url, status=2).stderr
    assert "commit or event" in run_cli("history", "key", "--clock", "source", url=stub.url, status=2).stderr
    assert not stub.requests


def test_the_status_shows_gaps_and_remote_text_cannot_drive_the_terminal(stub):
    listed, shown = ({" ".join(line.split()) for line in run_cli("mirror", *words, url=stub.url).stdout.splitlines()} for words in (["ls"], ["show", "north"]))
    assert {"north source barn/ sites/north/ failing 3.0 h 7 1.5 KiB 1 -", "north refusé?[2J? south"} <= listed
    assert {"error refusé?[2J? south", "gap 2026-11-21T00:00:00Z to 2026-11-22T00:00:00Z", "label !old", "every 10s"} <= shown
    assert json.loads(run_cli("mirror", "ls", "--json", url=stub.url).stdout) == json.loads(run_cli("mirror", "show", "north", "--json", url=stub.url).stdout) == STATUS


def test_a_mirror_is_added_changed_and_removed(store):
    def ends():
        listed = map(json.loads, store.cli("mirror", "ls", "--json").stdout.splitlines())
        return {each["role"]: each["name"] for each in listed if each["prefix"] == "yard/"}

    assert json.loads(add(store, *OPTIONS, "--json").stdout)["options"]["glob"] == "yard/*"
    changed = json.loads(add(store, "--into", "copy/", "--every", "10s", "--reset", "glob", "--json").stdout)["options"]
    assert "every" in changed and "bandwidth" in changed and "glob" not in changed
    assert "heartbeat" in add(store, "--into", "copy/", "--heartbeat", "soon", status=1).stderr
    assert ends()["target"] == "new"
    assert "new@" in store.cli("mirror", "show", ends()["source"]).stdout
    assert store.cli("mirror", "rm", "new", "--force").stdout == "new: mirror removed\n"
    assert ends() == {}
    store.cli("mirror", "show", "new", status=3)


def test_the_cli_reads_by_source_time(store):
    then = ("--clock", "source", "--at", store.then)
    assert store.cli("get", "sites/north/gate", *then).stdout == "closed"
    assert store.cli("get", "sites/north/gate", "--clock", "source").stdout == "open"
    assert store.cli("get", "sites/north/gate", "--clock", "source", "--at", "now", "--timeout", 60).stdout == "open"
    store.cli("get", "sites/north/later", *then, status=3)
    snapshot = json.loads(store.cli("snapshot", "--prefix", "sites/", "--json", *then).stdout)
    assert snapshot["at_ns"] == str(store.then)
    assert [each["key"] for each in snapshot["objects"]] == store.cli("ls", "sites/", *then).stdout.split() == [f"sites/north/{key}" for key in KEYS]


@pytest.mark.parametrize("options", ["", "--limit 3", "--start-after {}a/", "--start-after {}a", "--start-after /{}c/d"])
def test_ls_groups_keys_as_it_does_at_the_source(store, options):
    def listed(prefix, clock):
        return store.cli("ls", prefix, "--delimiter", "/", "--at", store.then, "--clock", clock, *options.format(prefix).split()).stdout.replace(prefix, "")

    assert listed("sites/north/", "source") == listed("barn/", "commit") != ""


def test_a_read_that_times_out_names_the_mirror(store):
    """A busy machine can use up the short timeout before the gateway has looked at the mirror, hence the retries."""
    future = time.time_ns() + 3600 * 10**9

    def python_error():
        with sluice.Client(store.url, timeout=0.3) as client, pytest.raises(sluice.Unavailable) as raised:
            client.list("sites/", at=future, clock="source")
        return str(raised.value)

    store.wait_for(lambda: "mirror north" in python_error(), 30, "Python does not name the mirror")
    for command in ("get", "sites/north/gate"), ("ls", "sites/"), ("snapshot", "--prefix", "sites/"):
        store.wait_for(lambda command=command: "mirror north" in store.cli(*command, "--clock", "source", "--at", future, "--timeout", 0.3, status=5).stderr,
                       30, f"{command[0]} does not name the mirror")


def test_replay_copies_a_mirrored_delete(store):
    store.cli("replay", "sites/north/b", "--prefix-to", "replayed", "--speed", "max")
    assert [each.deleted for each in store.client.history("replayed")] == [False, True]


def test_python_reads_by_source_time(store):
    client, then = store.client, {"at": store.then, "clock": "source"}
    found = client.get("sites/north/gate", **then)
    assert (found.value, found.labels) == (b"closed", {"sluice/source-time": str(store.then)})
    assert client.head("sites/north/gate", **then).version == found.version
    assert [each.key for each in client.list("sites/", **then)] == [f"sites/north/{key}" for key in KEYS]
    snapshot = client.snapshot(["sites/north/b", "sites/north/later"], **then)
    assert (snapshot["sites/north/b"].value, snapshot.missing, snapshot.at_ns) == (b"closed", ["sites/north/later"], store.then)
    with pytest.raises(TypeError, match="event_time"):
        client.get("sites/north/gate", event_time=store.then, clock="source")
    with pytest.raises(ValueError, match="clock must be"):
        client.list("sites/", clock="event")


def test_asyncio_reads_by_source_time(store):
    async def read(**then):
        async with sluice.AsyncClient(store.url) as client:
            return await asyncio.gather(client.get("sites/north/b", **then), client.list("sites/north/b", **then), client.snapshot(prefixes=["sites/"], **then))

    found, listing, snapshot = asyncio.run(read(at=store.then, clock="source"))
    assert (found.value, len(listing), snapshot["sites/north/gate"].value) == (b"closed", 1, b"closed")


def test_grpc_pages_through_a_listing_by_source_time(store):
    with grpc.insecure_channel(f"127.0.0.1:{store.grpc_port}", [("grpc.enable_http_proxy", 0)]) as channel:
        objects, then = rpc.StoreStub(channel), {"at_ns": store.then, "clock": pb.SOURCE}
        assert objects.Get(pb.GetRequest(key="sites/north/gate", **then), timeout=30).data == b"closed"
        pages = [objects.List(pb.ListRequest(prefix="sites/", limit=2, **then), timeout=30)]
        while pages[-1].cursor:
            pages.append(objects.List(pb.ListRequest(prefix="sites/", limit=2, cursor=pages[-1].cursor, **then), timeout=30))
        assert [each.key for page in pages for each in page.objects] == [f"sites/north/{key}" for key in KEYS]


@pytest.mark.deep
def test_a_large_object_is_read_by_source_time(store, tmp_path):
    value = os.urandom((64 << 20) + 5)
    (tmp_path / "film").write_bytes(value)
    then = store.client.put("barn/film", tmp_path / "film").time_ns
    store.client.get("sites/north/film", at=store.client.put("barn/film", "replaced"), clock="source")
    store.cli("get", "sites/north/film", "--clock", "source", "--at", then, "-o", tmp_path / "cli")
    store.client.download("sites/north/film", tmp_path / "python", at=then, clock="source")
    assert all((tmp_path / name).read_bytes() == value for name in ("cli", "python"))
