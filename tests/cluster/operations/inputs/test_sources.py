"""The sources of pools, and their progress, through each interface."""

import json
import time
from datetime import timedelta

import pytest
import sluice
from harness import Cluster, Empty
from inputs_kit import Inputs, guarded_gateway

SECOND = 10**9


@pytest.fixture(scope="module")
def store():
    with Cluster(nodes=1) as cluster:
        yield cluster


def timing(store: Cluster, prefix: str) -> tuple[int, list[str] | None]:
    pool = store.http().call("GET", f"/v1/pools/{prefix}").json
    return int(pool["lateness"]) // SECOND, pool.get("sources")


def is_final(store: Cluster, key: str, time_ns: int) -> bool:
    return store.http().get(key, f"?clock=object&at={time_ns}").headers["Sluice-Closed"] == "true"


def findings(store: Cluster, prefix: str) -> list[dict]:
    lines = store.cli("doctor", "--only", "cluster", "--json", status=None).stdout.splitlines()
    return [each for each in map(json.loads, lines) if each["check"] == "sources" and f"pool {prefix}" in each["message"]]


def test_the_slowest_source_decides_and_is_named(store):
    made = store.cli("pool", "put", "yard", "--shards", 2, "--lateness", "10m", "--sources", "bridges/barn, scale", "--sources", "/scale/")
    assert "pool yard has the sources bridges/barn, scale\n" in made.stdout
    now = time.time_ns()
    store.http().put("yard/a", b"1", Sluice_Object_Time=str(now - 500 * SECOND))
    store.cli("input", "progress", "scale", "--until", "now")
    assert not is_final(store, "yard/a", now - 400 * SECOND)
    (finding,) = findings(store, "yard")
    assert finding["status"] == "warning" and "bridges/barn has not reported" in finding["message"] and "--sources" in finding["action"]

    for behind, status in (400, "warning"), (100, "note"):
        until = now - behind * SECOND
        assert store.http().call("POST", f"/v1/progress/bridges/barn?until={until}").json == {"pools": ["yard"]}
        assert is_final(store, "yard/a", until) and not is_final(store, "yard/a", until + 1)
        (finding,) = findings(store, "yard")
        assert finding["status"] == status and "bridges/barn is" in finding["message"]
    store.cli("input", "progress", "bridges/barn", "--until", until - SECOND)
    pool = json.loads(store.cli("input", "progress", "scale", "--json").stdout)
    assert (pool["slowest"], int(pool["final_ns"]), int(pool["sources"][0]["until_ns"])) == ("bridges/barn", until, until)
    assert [line.split()[1] for line in store.cli("input", "progress", "scale").stdout.splitlines() if "slowest" in line] == ["bridges/barn"]

    store.cli("pool", "set", "yard", "--lateness", "20m")
    assert timing(store, "yard") == (1200, ["bridges/barn", "scale"])
    store.cli("pool", "set", "yard", "--sources", "scale")
    assert is_final(store, "yard/a", now)
    store.cli("pool", "put", "yard", "--lateness", "20m")
    assert timing(store, "yard") == (1200, ["scale"])
    store.cli("pool", "set", "yard", "--sources", "")
    assert timing(store, "yard") == (1200, None)


def test_python_reports_up_to_the_event_time_of_a_version(store):
    with sluice.Client(store.url) as client:
        client.put_pool("barn", shards=1, lateness=timedelta(minutes=10), sources=["barn/scale"])
        written = client.put("barn/scale", b"640", event_time=time.time_ns() - 5 * SECOND)
        assert client.report_progress("barn/scale", written) == ["barn"]
        (pool,) = client.list_progress("barn/")
        assert int(pool["final_ns"]) == written.object_time_ns
        assert is_final(store, "barn/scale", written.object_time_ns)
        with pytest.raises(sluice.NotFound):
            client.report_progress("barn/door", written)


def test_mistakes_are_named(store):
    store.cli("pool", "put", "shed", "--shards", 1, "--lateness", "1m", "--sources", "door")
    now = time.time_ns()
    for target, status, words in [(f"dor?until={now}", 404, "among its sources"), ("door", 400, "until is missing"),
                                  (f"door?until={now + 3600 * SECOND}", 400, "ahead"), (f"door?until={now // 10**6}", 400, "milliseconds"),
                                  (f"lambda:clean?until={now}", 400, "lambdas")]:
        response = store.http().call("POST", f"/v1/progress/{target}")
        assert response.status == status and words in response.json["detail"], target
    assert "among its sources" in store.cli("input", "progress", "dor", status=3).stderr
    assert "NAME" in store.cli("input", "progress", "--until", "now", status=2).stderr
    assert "1 to 255 bytes" in store.cli("pool", "set", "shed", "--sources", "a,,b", status=2).stderr
    assert "no pattern" in store.cli("pool", "set", "shed", "--sources", "cams/*", status=2).stderr
    assert "lateness" in store.cli("pool", "put", "hut", "--sources", "door", status=None).stderr


def test_a_report_reaches_only_the_pools_that_the_token_may_write(store):
    for prefix in "farm/cams", "farm/herd", "town":
        store.cli("pool", "put", prefix, "--shards", 1, "--lateness", "1h", "--sources", f"clock,only/{prefix}")
    with guarded_gateway(store) as port:
        def report(holder: str, name: str):
            return Inputs(port, holder).call("POST", f"/v1/progress/{name}?until={time.time_ns()}")

        def visible(holder: str) -> dict[str, bool]:
            pools = Inputs(port, holder).call("GET", "/v1/progress?source=clock").json["pools"]
            return {pool["prefix"]: "until_ns" in pool["sources"][0] for pool in pools}

        assert report("device", "clock").json == {"pools": ["farm/cams"]}
        assert visible("root") == {"farm/cams": True, "farm/herd": False, "town": False}
        assert visible("guest") == {"town": False}
        assert report("guest", "clock").status == 403
        assert report("device", "only/town").json["detail"] == report("device", "nobody").json["detail"]
        assert report("root", "lambda:clean").status == 400
        for grants in ["read:/", "write:farm/cams"], ["write:town/gate"]:
            token = Inputs(port, "root").call("POST", "/v1/tokens", {"subject": "partly", "grants": grants}).json["token"]
            partly = Inputs(port)
            partly.headers = {"Authorization": f"Bearer {token}"}
            response = partly.call("POST", f"/v1/progress/only/town?until={time.time_ns()}")
            assert response.status == 403 and "whole pool" in response.json["detail"]


def test_a_site_file_gives_sources_to_a_prefix_that_has_data(store, tmp_path):
    def apply(fields: str):
        bridge = "mqtt:\n  barn: {broker: 'mqtt://127.0.0.1:1', prefix: tele/, subscribe: '#', delay: 100ms}"
        (tmp_path / "site.yaml").write_text(f"pools:\n  tele: {{{fields}}}\n{bridge}\n")
        done = store.cli("apply", tmp_path / "site.yaml", "--yes")
        return done.stdout + done.stderr

    store.http().put("tele/scale", b"640")
    assert "this bridge reports as bridges/barn" in apply("lateness: 10m, sources: barn")
    assert "sources" in apply("lateness: 10m, sources: [bridges/barn]")
    assert timing(store, "tele") == (600, ["bridges/barn"]) and timing(store, "%2F") == (0, None)
    assert "sources" not in apply("lateness: 10m, sources: bridges/barn")
    apply("lateness: 5m")
    assert timing(store, "tele") == (300, None) and store.http().get("tele/scale").body == b"640"


def test_a_restore_brings_back_the_lateness_and_sources_of_every_kind_of_pool(tmp_path, backup_kind):
    with Cluster(nodes=1, sluiced_options=("--root-shards", "1")) as source, Empty(nodes=1, sluiced_options=("--root-shards", "1")) as target:
        source.cli("pool", "put", "host", "--shards", 1, "--lateness", "5s", "--sources", "a")
        shared = {"host/outer": {"lateness": "9s", "sources": ["b"]}, "host/outer/inner": {"lateness": "5s", "sources": ["a"]},
                  "host/heir": {"retention": {"count": 5}}, "old": {"lateness": "7s", "sources": ["c", "d"]}, "brief": {"lateness": "2s"}}
        for prefix, policy in shared.items():
            source.http().put(f"{prefix}/key", b"1")
            source.cli("pool", "put", prefix, "--policy", json.dumps(policy))
        source.cli("pool", "set", "/", "--lateness", "1h", "--sources", "e")
        source.cli("backup", *backup_kind, tmp_path)
        source.cli("pool", "set", "brief", "--lateness", "0")
        source.cli("pool", "set", "old", "--sources", "d")
        source.cli("backup", tmp_path, "--since", tmp_path)
        restored = target.cli("restore", tmp_path)
        assert "has its own" not in restored.stdout + restored.stderr
        for store in source, target:
            assert [timing(store, prefix) for prefix in ("%2F", "host", *shared)] == [
                (3600, ["e"]), (5, ["a"]), (9, ["b"]), (5, ["a"]), (5, ["a"]), (7, ["d"]), (3600, ["e"])]
        target.cli("pool", "set", "host", "--lateness", "6s")
        assert timing(target, "host/heir") == (6, ["a"]) and timing(target, "host/outer/inner") == (5, ["a"])
