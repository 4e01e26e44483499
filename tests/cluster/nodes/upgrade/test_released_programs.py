"""The lambdas of each release, and the CLI and gateway of the last one, work with new nodes."""

import json

import pytest
from harness import BUILD, Empty
from mixed import LEVEL, Mixed
from released_data import LARGE, assert_greets, ok, wait_value

ISOLATIONS = ["process", "inprocess"]


@pytest.fixture(scope="module")
def store():
    with Mixed(nodes=1) as cluster:
        cluster.wait_level(LEVEL)
        yield cluster


@pytest.fixture
def upload(store, release):
    """Uploads lambdas, and removes them after the test."""
    names = []

    def put(path, isolation, *options):
        names.append(f"{path.name.replace('.', '-').replace('_', '-')}-{isolation}-{release.level}")
        store.cli("lambda", "put", path, "--name", names[-1], "--isolation", isolation, *options, "--timeout=30")
        return names[-1]

    yield put
    for name in names:
        store.http().call("DELETE", f"/v1/lambdas/{name}")


@pytest.mark.parametrize("isolation", ISOLATIONS)
@pytest.mark.parametrize("path", ["lambdas/hello.so", "lambdas/hello_cpp.so", "../lambdas/hello_python/hello.py"], ids=["c", "cpp", "python"])
def test_lambdas_handle_events(release, store, upload, path, isolation):
    name = upload(release.build / path, isolation, "--deletes")
    assert_greets(store, name)
    ok(store.http().call("DELETE", f"/v1/objects/hello/{name}"))
    store.wait_for(lambda: store.http().get(f"greetings/{name}").status == 404, 30, "the greeting is not removed")


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_lambda_binaries_read_objects_and_their_configuration(release, store, upload, isolation):
    upload(release.build / "lambdas/peak.so", isolation)
    upload(release.build / "lambdas/relay.so", isolation, "--config", json.dumps({"from": "peak/", "to": "relayed/", "say": "peak "}))
    cow = f"north/{isolation}{release.level}"
    for reading, peak in ((b"38.5 60", b"38.5 60"), (b"39.5 80", b"39.5 80"), (b"39 70", b"39.5 80"), (b"39.75 84", b"39.75 84")):
        ok(store.http().put(f"farm/{cow}", reading, Content_Type="application/vnd.farm.reading"))
        wait_value(store, f"relayed/{cow}", b"peak " + peak)
    assert [store.http().get(f"peak/{cow}", f"?version={version}").body for version in (1, 2, 3)] == [b"38.5 60", b"39.5 80", b"39.75 84"]


def test_a_lambda_binary_applies_patches(release, store, upload):
    name = upload(release.build / "lambdas/count.so", "inprocess")
    store.cli("pool", "put", f"visits{release.level}", "--policy", json.dumps({"deltas": {"lambda": name}}), "--timeout=30")
    store.cli("put", f"visits{release.level}/trough", "--timeout=30", input=b"4")
    store.cli("patch", f"visits{release.level}/trough", "--delta", "--timeout=30", input=b"+3")
    assert store.cli("get", f"visits{release.level}/trough", "--timeout=30", text=False).stdout.strip() == b"7"


@pytest.mark.parametrize("released_gateway", [True, False], ids=["released-gateway", "new-gateway"])
def test_the_cli_works(released_7, released_gateway):
    def cli(*arguments, **options):
        return cluster.cli(*arguments, "--timeout=30", build=released_7, text=False, **options).stdout

    def documents(*arguments, **options):
        return [json.loads(line) for line in cli(*arguments, "--json", **options).splitlines()]

    with Mixed(BUILD, released_7 if released_gateway else BUILD) as cluster:
        cluster.wait_level(LEVEL)
        cli("pool", "put", "barn", "--shards", 2)
        assert documents("pool", "get", "barn")[0]["shards"] == 2
        [first] = documents("put", "barn/cow", "--content-type", "application/json", input=b'{"ill":true}')
        cli("put", "barn/cow", "--if-match", 7, input=b"{}", status=4)
        cli("put", "barn/cow", "--if-match", 1, "--content-type", "application/json", input=b'{"ill":false}')
        cli("put", "barn/photo", input=LARGE)
        assert cli("get", "barn/cow") == b'{"ill":false}'
        assert cli("get", "barn/cow", "--version", 1) == cli("get", "barn/cow", "--at", first["time_ns"]) == b'{"ill":true}'
        assert cli("get", "barn/photo") == LARGE
        assert cli("ls", "barn/") == b"barn/cow\nbarn/photo\n"
        cli("rm", "barn/cow")
        cli("get", "barn/cow", status=3)
        assert [(each["version"], each["deleted"]) for each in documents("history", "barn/cow")] == [(1, False), (2, False), (3, True)]

        [event] = documents("watch", "barn/cow", "--from", first["time_ns"], "--count", 1)
        [resumed] = documents("watch", "barn/cow", "--from", event["cursor"], "--count", 1)
        assert (event["version"], resumed["version"]) == (2, 3)

        cli("hold", "put", "audit")
        assert b"audit" in cli("hold", "ls")
        cli("lambda", "put", released_7 / "lambdas/hello.so")
        assert b"hello" in cli("lambda", "ls")
        assert_greets(cluster, "cow")
        assert [node["id"] for node in documents("cluster")[0]["nodes"]] == [1, 2, 3]
        assert b"barn" in cli("cluster")


@pytest.mark.parametrize("released_restore", [True, False], ids=["released-restore", "new-restore"])
def test_the_released_gateway_makes_a_backup_that_says_what_it_lacks(released_7, released_restore, tmp_path):
    """Today's nodes do not tell it which events wait for lambdas."""
    with Mixed(BUILD, released_7, nodes=1) as source:
        source.wait_level(LEVEL)
        source.cli("lambda", "put", released_7 / "lambdas/hello.so", build=released_7)
        assert_greets(source, "early")
        source.cli("lambda", "disable", "hello", build=released_7)
        ok(source.http().put("hello/waiting", b"waiting"))
        ok(source.http().put("photo", LARGE))
        assert "the backup lacks work of the lambda hello" in source.cli("backup", tmp_path, build=released_7).stderr
        ok(source.http().put("later", b"x"))
        assert "the backup lacks work of the lambda hello" in source.cli("backup", tmp_path, "--since", tmp_path, build=released_7).stderr
    with Empty(nodes=1) as target:
        if released_restore:
            target.gateway.kill()
            target.gateway.command[0] = str(released_7 / "sluice-gateway")
            target.gateway.start()
            target.wait_for(lambda: target.status()["level"] == LEVEL, 30, "the gateway does not start")
        assert "work of the lambda hello" in target.cli("restore", tmp_path, build=released_7 if released_restore else BUILD).stderr
        http = target.http()
        assert [http.get(key).body for key in ("greetings/early", "hello/waiting", "photo", "later")] == [b"Hello, early!\n", b"waiting", LARGE, b"x"]
        target.cli("lambda", "enable", "hello")
        assert_greets(target, "restored")
