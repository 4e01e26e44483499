"""Declared resources load before a process gets events, and `sluice apply` tries a model before it stores it."""

import contextlib
import json
import pathlib
import signal
import subprocess
import threading
from collections.abc import Iterator
from typing import Any

import pytest
from harness import BUILD, Cluster, Empty
from lambda_upload import upload_lambda
from resources_kit import ISOLATIONS, PATIENCE_S, compile_probe, devices, fresh_name, log_until, put, settles, status
from resources_kit import Lambda as Probe
from sluice_cli import AS_COPY

MIB = 1 << 20
TURNS = "memory cannot hold both versions, so they take turns"
# The loader takes the models whose first word begins with one of the letters in READS. The second word can make it slow or
# large. A result says whether its own run had to call the loader.
SOURCE = """
import json, os, pathlib, time
from sluice_lambda import config, on_prefix, resource
loads = []

@resource(NAME + "/model")
def model(given):
    data = (pathlib.Path(given.path) / "text").read_bytes() if FOLDER else bytes(given.value[:40])
    text, _, rest = data.rstrip(b"\\0").decode().partition(" ")
    loads.append(given.version)
    if text == "crash":
        os.abort()
    if text[0] not in READS:
        raise ValueError(f"code {READS} cannot read {text}")
    time.sleep(float(rest[:-1]) if rest.endswith("s") else 0)
    return text, given.version, b"x" * (int(rest[:-1]) << 20 if rest.endswith("M") else 0)

@on_prefix(NAME + "/in/")
def handle(event, context):
    if bytes(event.value) == b"die" and event.attempt == 1:
        os.abort()
    before = len(loads)
    text, version, _ = model.get(context)
    time.sleep(PAUSE)
    context.put(event.key.replace("/in/", "/out/"), json.dumps([READS, text, version, len(loads) > before, os.getpid()]))
"""


class Site:
    """One lambda and its model."""

    def __init__(self, cluster: Cluster, folder: pathlib.Path, pool: dict[str, Any] | None = None, pause: float = 0, **manifest: Any) -> None:
        self.cluster, self.name, self.client, self.pause, self.sent = cluster, fresh_name(), cluster.http(), pause, 0
        self.folder, self.key = folder / self.name, f"{self.name}/model"
        self.folder.mkdir()
        self.document: dict[str, Any] = {
            "objects": {self.key: {"file": "model", "labels": {"stage": "test"}}}, "pools": {self.name: pool} if pool else {},
            "lambdas": {self.name: {"file": "code.py", "isolation": "process", "load_timeout_ms": 60_000, "deadline_ms": 60_000, **manifest}}}

    def source(self, reads: str) -> str:
        return f"NAME, READS, FOLDER, PAUSE = {self.name!r}, {reads!r}, {(self.folder / 'model').is_dir()}, {self.pause}" + SOURCE

    def write(self, reads: str, model: str, size: int = 0) -> pathlib.Path:
        path = self.folder / "model"
        (path / "text" if path.is_dir() else path).write_bytes(model.encode().ljust(size, b"\0"))
        (self.folder / "code.py").write_text(self.source(reads))
        (self.folder / "site.yaml").write_text(json.dumps(self.document))
        return self.folder / "site.yaml"

    def apply(self, reads: str, model: str, size: int = 0, code: int = 0) -> subprocess.CompletedProcess[str]:
        done: subprocess.CompletedProcess[str] = self.cluster.cli("apply", self.write(reads, model, size), status=None)
        assert done.returncode == code, done.stderr
        return done

    def put_code(self, source: str) -> subprocess.CompletedProcess[str]:
        (self.folder / "put.py").write_text(source)
        done: subprocess.CompletedProcess[str] = self.cluster.cli(
            "lambda", "put", self.folder / "put.py", "--name", self.name, "--isolation", "process", "--load-timeout-ms", "60000", "--deadline-ms", "60000")
        return done

    def send(self, value: str = "x") -> int:
        self.sent += 1
        put(self.client, f"{self.name}/in/{self.sent}", value)
        return self.sent

    def result(self, number: int) -> list[Any]:
        key = f"{self.name}/out/{number}"
        self.cluster.wait_for(lambda: self.cluster.http().get(key).status == 200, PATIENCE_S, f"no {key}")
        return list(self.cluster.http().get(key).json)

    def ask(self) -> list[Any]:
        return self.result(self.send())[:4]

    def status(self) -> Any:
        return status(self.cluster, self.name)

    def resources(self) -> list[Any]:
        return [each for node in self.status()["nodes"] for each in node.get("resources", [])]

    @contextlib.contextmanager
    def busy(self) -> Iterator[set[tuple[Any, ...]]]:
        """Keeps a backlog of events, and then collects their results."""
        over, found, first = threading.Event(), set[tuple[Any, ...]](), self.sent + 1

        def send() -> None:
            while not over.is_set():
                if self.send() > first + 4:
                    self.result(self.sent - 4)

        sender = threading.Thread(target=send)
        sender.start()
        try:
            yield found
        finally:
            over.set()
            sender.join()
        found.update(tuple(self.result(number)[:4]) for number in range(first, self.send() + 1))


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(nodes=1, sluiced_options=["--upload-keep-ms", "20000"]) as started:
        yield started


@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_apply_refuses_a_broken_model_and_warms_a_good_one(cluster: Cluster, isolation: str, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, isolation=isolation)
    site.apply("a", "a1")
    assert site.ask() == ["a", "a1", 1, False]
    assert "ValueError: code a cannot read b" in site.apply("a", "b", code=1).stderr
    assert site.ask() == ["a", "a1", 1, False]
    site.apply("a", "a2")
    loads = site.status()["resource_loads"]
    assert site.ask() == ["a", "a2", 2, False] and site.status()["resource_loads"] == loads
    assert "0 changed" in site.apply("a", "a2").stdout


def test_new_code_takes_over_only_with_a_model_that_it_can_load(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path)
    site.apply("a", "a1")
    errors = site.put_code(site.source("b")).stderr
    assert errors.count("warning: version 2 cannot take over") == 1 and "code b cannot read a1" in errors
    assert "code b cannot read a1" in site.apply("b", "a1", code=1).stderr  # it changes nothing
    now = site.status()
    assert now["state"] == "loading" and "version 2 cannot take over" in now["error"] and "code b cannot read a1" in now["error"]
    assert site.ask() == ["a", "a1", 1, False]
    put(site.client, site.key, "b2 0.2s")
    assert site.ask() == ["b", "b2", 2, False]
    assert site.status()["failures"] == 0


@pytest.mark.parametrize(("reads", "model"), [("ab", "c"), pytest.param("b", "a1", marks=pytest.mark.long)])
@pytest.mark.parametrize("in_graph", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_failed_apply_leaves_the_code_as_it_was(cluster: Cluster, reads: str, model: str, in_graph: bool, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path)
    if in_graph:
        site.document["graphs"] = {f"g{site.name}": {"vertices": [{"name": "run", "prefix": f"{site.name}/in/", "lambda": site.name}]}}
    site.apply("a", "a1")
    errors = site.apply(reads, model, code=1).stderr
    assert f"code {reads} cannot read {model}" in errors and errors.count("rolled back") == 1 + in_graph and "stopped after 0 of" in errors
    assert "correct the error, and run it again" in errors
    settles(lambda: status(cluster, f"g{site.name}.run" if in_graph else site.name)["state"], "active")
    assert site.ask() == ["a", "a1", 1, False]
    assert "0 changed" in site.apply("a", "a1").stdout


@pytest.mark.long
def test_lambda_put_waits_for_a_loader_that_fails_late(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path)
    site.apply("a", "a1")
    done = site.put_code(site.source("b").replace("loads.append(", "time.sleep(5), loads.append("))
    assert done.stdout == f"{site.name}: version 2, loading\n" and "code b cannot read a1" in done.stderr


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_the_previous_version_serves_after_a_restart_until_the_takeover(nodes: int, tmp_path: pathlib.Path) -> None:
    with Cluster(nodes=nodes) as own:
        def restart() -> None:
            for node in own.nodes.values():
                node.kill()
            for node in own.nodes.values():
                node.start()
            own.wait_for(lambda: own.http().put(f"{site.name}/probe", b"x").status in (200, 201), PATIENCE_S, "the store does not return")

        site = Site(own, tmp_path, pool={"shards": 1})
        site.apply("a", "a1")
        for reads in "cb":
            assert f"code {reads} cannot read a1" in site.put_code(site.source(reads)).stderr
        restart()
        assert site.ask()[:3] == ["a", "a1", 1]
        assert "version 3 cannot take over" in site.status()["error"]
        put(site.client, site.key, "b2")
        assert site.ask()[:3] == ["b", "b2", 2] and site.status()["parked"] == 0
        settles(lambda: site.status()["state"], "active")
        put(site.client, site.key, "a3")  # now it is the model that is broken
        restart()
        site.send()
        settles(lambda: (site.status()["parked"], site.status()["state"]), (1, "active"))


@pytest.mark.deep
@pytest.mark.long_variants("graph", "switched")
@pytest.mark.parametrize("kind", ["lambda", "graph", "switched"])
def test_the_previous_version_serves_after_a_restore_until_the_takeover(kind: str, tmp_path: pathlib.Path, backup_kind: tuple[str, ...]) -> None:
    with Cluster(nodes=1) as first:
        site = Site(first, tmp_path, pool={"shards": 1})
        graph = {"vertices": [{"name": "run", "prefix": f"{site.name}/in/", "lambda": site.name}]}
        if kind != "lambda":
            site.document["graphs"] = {"g": graph}
        site.apply("a", "a1")
        site.put_code(site.source("b"))
        if kind == "switched":
            first.cli("lambda", "put", site.folder / "put.py", "--name", "other", "--for-graphs", "--isolation", "process", "--load-timeout-ms", "60000")
            graph["vertices"][0]["lambda"] = "other"
        if kind != "lambda":
            assert site.client.call("PUT", "/v1/graphs/g", json.dumps(graph), Content_Type="application/json").status < 300
        name = site.name if kind == "lambda" else "g.run"
        log_until(first, name, "version 2 cannot take over, so the previous one serves")
        first.cli("backup", *backup_kind, tmp_path / "all.sluice")
    with Empty(nodes=1) as second:
        assert (f"lambda {name} had not taken over" in second.cli("restore", tmp_path / "all.sluice").stderr) == bool(backup_kind)
        site.cluster, site.client = second, second.http()
        second.wait_for(lambda: "cannot take over" in (status(second, name)["error"] or ""), PATIENCE_S, "the new code is not refused")
        assert site.ask()[:3] == ["a", "a1", 1]
        put(site.client, site.key, "b2")
        assert site.ask()[:3] == ["b", "b2", 2] and status(second, name)["parked"] == 0
        assert "had not taken over" not in second.cli("restore", tmp_path / "all.sluice", "--only-lambdas").stderr
        assert status(second, name)["version"] == 2


@pytest.mark.long
@pytest.mark.parametrize(("waits", "options"), [(False, [AS_COPY]), (True, [])], ids=["copy", "image"])
def test_a_restore_of_two_stages_of_which_one_has_taken_the_new_code(waits: bool, options: list[str], tmp_path: pathlib.Path) -> None:
    with Cluster(nodes=1) as first:
        site, other = Site(first, tmp_path), Site(first, tmp_path)
        put(site.client, site.key, "a1")
        put(site.client, other.key, "c1")
        vertices = [{"name": each.name, "prefix": f"{each.name}/in/", "lambda": "shared", "config": {"name": each.name}} for each in (site, other)]
        for reads in "ac", "bc":
            (tmp_path / "shared.py").write_text(site.source(reads).replace("loads = []", "loads, NAME = [], config().get('name', NAME)"))
            first.cli("lambda", "put", tmp_path / "shared.py", "--for-graphs", "--isolation", "process", "--load-timeout-ms", "60000")
            assert site.client.call("PUT", "/v1/graphs/g", json.dumps({"vertices": vertices}), Content_Type="application/json").status < 300
            settles(lambda: other.ask()[0], reads)
            assert site.ask()[0] == "ac"
        log_until(first, f"g.{site.name}", "version 2 cannot take over, so the previous one serves")
        if waits:
            first.cli("lambda", "disable", f"g.{other.name}")
            other.send()
        first.cli("backup", *options, tmp_path / "all.sluice")
    with Empty(nodes=1) as second:
        second.cli("restore", tmp_path / "all.sluice")
        for each in site, other:
            each.cluster, each.client = second, second.http()
        if waits:
            second.cli("lambda", "enable", f"g.{other.name}")
            assert site.ask()[0] == "ac" and other.result(other.sent)[0] == "bc"
        else:
            assert site.ask()[0] == "ac"
            settles(lambda: other.ask()[0], "bc")


@pytest.mark.long
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_code_and_model_change_together(cluster: Cluster, isolation: str, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, pause=0.02, isolation=isolation)
    site.apply("a", "a1")
    with site.busy() as found:
        assert "code b cannot read c" in site.apply("b", "c", code=1).stderr
        site.apply("d", "d2")
    assert found == {("a", "a1", 1, False), ("d", "d2", 2, False)} and site.status()["failures"] == 0


@pytest.mark.long
def test_the_stages_of_a_graph_change_with_their_model(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, pause=0.02)
    site.document["graphs"] = {f"g{site.name}": {"vertices": [{"name": "run", "prefix": f"{site.name}/in/", "lambda": site.name}]}}
    site.apply("a", "a1")
    assert "code a cannot read c" in site.apply("a", "c", code=1).stderr
    with site.busy() as found:
        site.apply("b", "b2")
    assert found == {("a", "a1", 1, False), ("b", "b2", 2, False)}


@pytest.mark.long
def test_a_first_apply_fails_with_the_loader_but_not_for_a_missing_key(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path)
    assert "code a cannot read b" in site.apply("a", "b", code=1).stderr
    assert site.status()["state"] == "active"
    site.apply("a", "a2")
    assert site.ask() == ["a", "a2", 2, False]
    missing = Site(cluster, tmp_path)
    del missing.document["objects"]
    for reads in "ab":
        missing.apply(reads, "unused")
    assert missing.status()["state"] == "active"


@pytest.mark.long
def test_a_refused_version_holds_up_nothing_and_can_be_rolled_back(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, pool={"shards": 1})
    site.apply("a", "a1")
    assert upload_lambda(cluster, site.name, site.source("b") + 'on_prefix(NAME + "/more/")(handle)', isolation="process").status == 201
    log_until(cluster, site.name, "version 2 cannot take over, so the previous one serves")
    put(site.client, f"{site.name}/more/1", "x")
    assert site.ask() == ["a", "a1", 1, False]
    cluster.cli("lambda", "rollback", site.name)
    settles(lambda: (site.status()["state"], site.status()["error"]), ("active", None))
    assert site.ask() == ["a", "a1", 1, False]


@pytest.mark.long
def test_events_that_only_a_refused_version_watches_can_be_replayed(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, pool={"shards": 1})
    site.apply("a", "a1")
    source = site.source("b").replace("loads.append(", "time.sleep(0.5), loads.append(") + """
@on_prefix(NAME + "/more/")
def more(event, context):
    context.put(NAME + "/out/10" + event.key[-1], json.dumps([READS]))
"""
    uploader = threading.Thread(target=site.put_code, args=[source])
    uploader.start()
    settles(lambda: site.status()["version"], 2)
    put(site.client, f"{site.name}/more/1", "while it loads")
    uploader.join()
    put(site.client, f"{site.name}/more/2", "after the refusal")
    assert site.ask() == ["a", "a1", 1, False]
    settles(lambda: ["version 2 cannot load its model" in each["error"] for each in site.status()["parked_events"]], [True, True])
    put(site.client, site.key, "b2")
    settles(lambda: site.status()["state"], "active")
    cluster.cli("lambda", "replay", site.name)
    assert site.result(101) == site.result(102) == ["b"]


@pytest.mark.long
def test_a_canary_is_warm_and_tries_models_too(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path)
    site.apply("ab", "a1")
    assert upload_lambda(cluster, site.name, site.source("c"), isolation="process", canary=0.99).status == 201
    settles(lambda: "code c cannot read a1" in (site.status()["error"] or ""), True)
    assert site.ask() == ["ab", "a1", 1, False]
    assert upload_lambda(cluster, site.name, site.source("a"), isolation="process", canary=0.99).status == 201
    found: list[Any] = []
    cluster.wait_for(lambda: found.append(site.ask()) or found[-1][0] == "a", PATIENCE_S, "the canary gets no event")
    assert not any(each[3] for each in found)
    del site.document["lambdas"]
    assert "code a cannot read b" in site.apply("ab", "b", code=1).stderr


@pytest.mark.long
@pytest.mark.parametrize("kind", ["large", "folder"])
def test_large_models_and_folders_are_tried_and_leave_no_trace(cluster: Cluster, kind: str, tmp_path: pathlib.Path) -> None:
    site, size = Site(cluster, tmp_path, pool={"shards": 1}), 65 * MIB if kind == "large" else 0
    if kind == "folder":
        (site.folder / "model").mkdir()
    site.apply("a", "a1")
    assert "code a cannot read b" in site.apply("a", "b", size, code=1).stderr
    site.apply("a", "a2", size)
    assert site.ask() == ["a", "a2", 2, False]
    history = site.client.call("GET", f"/v1/history?prefix={site.key}").json["versions"]
    assert all(each["labels"].pop("sluice/applied") for each in history)
    assert sorted((each["key"], each["version"], each["labels"]) for each in history) == [(site.key, number, {"stage": "test"}) for number in (1, 2)]


@pytest.mark.deep
@pytest.mark.parametrize(("name", "flags"), [("probe.c", ["-DDECLARED"]), ("probe.cc", [])])
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_c_and_cpp_warm_what_they_declare(cluster: Cluster, name: str, flags: list[str], isolation: str, tmp_path: pathlib.Path) -> None:
    probe = Probe(cluster, isolation, compile_probe(name, flags=flags))
    (tmp_path / "model").write_bytes(b"one".ljust(8, b"\0"))
    (tmp_path / "site.yaml").write_text(f"objects: {{{probe.name}/model: model}}\n")
    probe.put_model("one", 8)
    cluster.cli("apply", tmp_path / "site.yaml")  # adopts the equal value
    settles(lambda: probe.counts("loads"), (1,))
    (tmp_path / "model").write_bytes(b"raise truncated\0")
    assert "truncated" in cluster.cli("apply", tmp_path / "site.yaml", status=1).stderr
    assert probe.get()["text"] == "one"
    probe.remove()


@pytest.mark.long
def test_further_sandboxes_and_restarts_are_warm(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, pause=0.05, processes=2)
    site.apply("a", "a1")
    found: list[Any] = []
    cluster.wait_for(lambda: found.extend([site.result(number) for number in [site.send() for _ in range(4)]])
                     or len({each[4] for each in found}) == 2, PATIENCE_S, "no second sandbox starts")
    found.append(site.result(site.send("die")))
    assert "SIGABRT" in site.apply("a", "crash", code=1).stderr
    with site.busy() as later:
        site.apply("a", "a2")
    assert not any(each[3] for each in [*found, *later]) and site.status()["crashes"] == 1


@pytest.mark.long
def test_the_candidate_of_a_killed_apply_goes_away(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path)
    site.apply("a", "a1")
    with subprocess.Popen([BUILD / "sluice", "apply", site.write("ab", "b2 2s", MIB), "--url", cluster.url]) as apply:
        settles(lambda: [each["lambda_version"] for each in site.resources()], [2])
        apply.kill()
    settles(lambda: any("upload" in each for each in site.resources()), True)
    upload = site.resources()[0]["upload"]
    settles(lambda: (site.status()["state"], site.status()["resource_bytes"]), ("active", 2))
    assert site.ask() == ["ab", "a1", 1, False]
    cluster.wait_for(lambda: site.client.call("GET", f"/v1/uploads/{site.key}?upload={upload}").status == 404, 90, "the upload stays")


@pytest.mark.long
def test_a_model_in_a_volatile_pool_is_tried_too(cluster: Cluster, tmp_path: pathlib.Path) -> None:
    site = Site(cluster, tmp_path, pool={"kind": "volatile"})
    site.apply("a", "a1")
    assert "code a cannot read b" in site.apply("a", "b", code=1).stderr
    assert site.ask() == ["a", "a1", 1, False]
    assert site.apply("b", "b2").stderr == ""
    assert site.ask() == ["b", "b2", 2, False]
    assert site.client.call("POST", f"/v1/uploads/{site.key}").status == 413


@pytest.mark.long
@pytest.mark.parametrize("isolation", ISOLATIONS)
def test_versions_that_do_not_fit_together_take_turns(isolation: str, tmp_path: pathlib.Path) -> None:
    with Cluster(nodes=1, sluiced_options=["--resource-bytes", str(MIB)]) as small:
        site = Site(small, tmp_path, isolation=isolation)
        site.apply("a", "a1", 600_000)
        assert TURNS in site.apply("a", "a2", 600_000).stderr
        assert site.ask()[:3] == ["a", "a2", 2]
        assert "code b cannot read a2" in site.apply("b", "a2", 600_000, code=1).stderr
        assert site.ask()[:3] == ["a", "a2", 2]
        with site.busy() as found:
            assert TURNS in site.apply("c", "c3", 600_000).stderr
        assert {each[:3] for each in found} == {("a", "a2", 2), ("c", "c3", 3)} and site.status()["failures"] == 0


@pytest.mark.long
def test_the_budget_holds_by_measured_memory(tmp_path: pathlib.Path) -> None:
    with Cluster(nodes=1, sluiced_options=["--resource-bytes", str(100 * MIB)]) as small:
        first, second = (Site(small, tmp_path) for _ in range(2))
        first.apply("a", "a1 60M")
        pid = first.result(first.send())[4]
        assert 60 * MIB < devices(small)["cpu"]["used_bytes"] < 100 * MIB
        second.apply("a", "a1 60M")
        assert first.status()["resource_evictions"] == 1 and not pathlib.Path(f"/proc/{pid}").exists()
        assert TURNS in second.apply("a", "a2 60M").stderr
        assert first.ask()[:3] == ["a", "a1", 1] and 60 * MIB < devices(small)["cpu"]["used_bytes"] < 100 * MIB


@pytest.mark.long
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGSTOP])
def test_a_dead_node_does_not_hold_apply_and_its_successors_are_warm(how: signal.Signals, tmp_path: pathlib.Path) -> None:
    with Cluster(nodes=3) as three:
        site = Site(three, tmp_path, pool={"shards": 1})
        site.apply("a", "a1")
        victim = three.nodes[three.leader_of(f"{site.name}/leader")]
        with subprocess.Popen([BUILD / "sluice", "apply", site.write("a", "a2 2s"), "--url", three.url]) as apply:
            settles(lambda: ["time_ns" in each for each in site.resources()], [False] * 3)
            victim.kill(how)
            assert apply.wait(PATIENCE_S) == 0
        assert site.ask() == ["a", "a2", 2, False]
        site.apply("b", "b3")
        assert site.ask() == ["b", "b3", 3, False]
        victim.kill()
