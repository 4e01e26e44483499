"""Where an upload's name and code come from: the file's name, and objects that are already in the store."""

import hashlib
import json
import subprocess

import pytest
from harness import BUILD, Cluster
from lambda_kit import value


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


def source(name, text):
    return f"from sluice_lambda import on_prefix\non_prefix('{name}/')(lambda event, context: context.put('out/' + event.key, '{text}'))\n".encode()


def curl(cluster, *arguments, query=""):
    done = subprocess.run(["curl", "-s", "-H", "Sluice-Timeout: 30s", *arguments, f"http://127.0.0.1:{cluster.http_port}/v1/lambdas{query}"],
                          capture_output=True, timeout=60, check=True)
    return json.loads(done.stdout)


def post(cluster, manifest):
    return cluster.http().call("POST", "/v1/lambdas", json.dumps(manifest), Content_Type="application/json", Sluice_Timeout="30s")


def says(cluster, key):
    cluster.http().put(key, b"x")
    return value(cluster, "out/" + key)


@pytest.mark.parametrize(("more", "arguments", "query", "name"), [
    ("", [], "", "hello"),
    (";filename=dir/a.b.so", ["-F", 'manifest={"config":{}}'], "", "a.b"),
    (";filename=plain", [], "", "plain"),
    ("", [], "?name=asked", "asked"),
    (";filename=no good.so", ["-F", 'manifest={"name":"given"}'], "", "given"),
])
def test_the_file_names_the_lambda_unless_a_name_is_given(cluster, more, arguments, query, name):
    assert curl(cluster, "-F", f"file=@{BUILD}/lambdas/hello.so{more}", *arguments, query=query)["name"] == name


@pytest.mark.parametrize("file_name", ["no good.so", ".so", "x" * 49 + ".so", "-", "dir/"])
def test_a_file_name_that_is_no_lambda_name_is_refused(cluster, file_name):
    answer = curl(cluster, "-F", f"file=@{BUILD}/lambdas/hello.so;filename={file_name}")
    assert answer["status"] == 400 and "give ?name=" in answer["detail"]


def test_source_as_a_windows_editor_saves_it_is_accepted(cluster, tmp_path):
    (tmp_path / "windows.py").write_bytes(b"\xef\xbb\xbf" + source("windows", "saved").replace(b"\n", b"\r\n"))
    assert curl(cluster, "-F", f"file=@{tmp_path}/windows.py").get("name") == "windows"
    assert says(cluster, "windows/a") == b"saved"


@pytest.mark.parametrize("isolation", ["inprocess", "process"])
def test_a_lambda_from_an_object_is_pinned_to_that_version(cluster, isolation):
    key, client = f"code/{isolation}.py", cluster.http()
    first, second = source(isolation, "first"), source(isolation, "second")
    client.put(key, first)
    client.put(key, second)
    done = cluster.cli("lambda", "put", "--object", key, "--version", 1, "--isolation", isolation, "--json", status=None)
    assert done.returncode == 0, done.stderr
    answer = json.loads(done.stdout)
    assert (answer["name"], answer["object"], answer["sha256"]) == (isolation, {"key": key, "version": 1}, hashlib.sha256(first).hexdigest())
    assert says(cluster, f"{isolation}/a") == b"first"

    done = cluster.cli("lambda", "put", "--object", key, "--sha256", hashlib.sha256(second).hexdigest().upper(), "--isolation", isolation, status=None)
    assert f"from version 2 of the object, SHA-256 {hashlib.sha256(second).hexdigest()}" in done.stdout, done.stderr
    client.put(key, source(isolation, "third"))
    client.call("DELETE", f"/v1/objects/{key}")
    cluster.cli("lambda", "config", isolation, '{"reload":1}')
    assert says(cluster, f"{isolation}/b") == b"second"


def test_a_manifest_names_the_object_in_a_form_or_as_the_body(cluster):
    cluster.http().put("code/shared.so", (BUILD / "lambdas/hello.so").read_bytes())
    assert curl(cluster, "-F", 'manifest={"object":"/code/shared.so"}')["object"] == {"key": "code/shared.so", "version": 1}
    assert post(cluster, {"name": "body", "object": {"key": "code/shared.so", "version": "1"}}).json["name"] == "body"
    assert curl(cluster, "--json", '{"object":"code/shared.so"}', query="?name=query")["name"] == "query"
    both = curl(cluster, "-F", f"file=@{BUILD}/lambdas/hello.so", "-F", 'manifest={"object":"code/shared.so"}')
    assert both["status"] == 400 and "not both" in both["detail"]


@pytest.mark.parametrize(("named", "status", "cause"), [
    ("bad/missing", 422, "object bad/missing:"),
    ("bad/deleted", 422, "object bad/deleted:"),
    ("bad/empty", 422, "it is empty"),
    ({"key": "bad/good", "version": 99}, 422, "bad/good version 99"),
    ({"key": "bad/good", "sha256": "0" * 64}, 422, "but the manifest expects"),
    ({"key": "bad/good", "sha256": "0" * 63}, 400, "64 hexadecimal digits"),
    ({"key": "bad/good", "version": 0}, 400, "from 1"),
    ({"key": "bad/good", "version": 1.5}, 400, "from 1"),
    ({"key": "bad/good", "version": "-1"}, 400, "from 1"),
    ({"key": "bad/good", "verison": 1}, 400, "optionally"),
    (None, 400, "must be a key"),
    ("", 400, "key"),
])
def test_a_wrong_object_is_refused_with_its_cause(cluster, named, status, cause):
    client = cluster.http()
    client.put("bad/good", source("bad", "x"))
    client.put("bad/empty", b"")
    client.put("bad/deleted", b"x")
    client.call("DELETE", "/v1/objects/bad/deleted")
    answer = post(cluster, {"name": "refused", "object": named})
    assert answer.status == status and cause in answer.json["detail"]
    assert client.call("GET", "/v1/lambdas/refused").status == 404


@pytest.mark.parametrize("arguments", [[], ["a.so", "--object", "k"], ["a.so", "--version", "1"], ["--object", "k", "--sign", "key"], ["--object", "k", "--sha256", "f"]])
def test_options_that_contradict_each_other_are_usage_errors(cluster, arguments):
    assert cluster.cli("lambda", "put", *arguments, status=None).returncode == 2


def test_an_object_is_signed_by_its_hash(tmp_path):
    private, public, code = tmp_path / "release.key", tmp_path / "release.pub", (BUILD / "lambdas/hello.so").read_bytes()
    subprocess.run(["openssl", "genpkey", "-algorithm", "ed25519", "-out", private], check=True)
    subprocess.run(["openssl", "pkey", "-in", private, "-pubout", "-out", public], check=True)
    with Cluster(nodes=1) as cluster:
        cluster.wait_for(lambda: cluster.cli("lambda", "key", "add", "release", public, status=None).returncode == 0, 30, "the key is refused")
        cluster.http().put("hello.so", code)
        assert "sign" in cluster.cli("lambda", "put", "--object", "hello.so", status=None).stderr
        cluster.cli("lambda", "put", "--object", "hello.so", "--sign", private, "--sha256", hashlib.sha256(code).hexdigest())
        cluster.cli("lambda", "put", BUILD / "lambdas/hello.so", "--sign", private)
