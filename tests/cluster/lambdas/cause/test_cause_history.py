"""Causes after retention, a restart, a restore and an upgrade, and during an outage."""

import signal

import pytest
from cause_kit import cause, check, wait_version, witness
from delivery_kit import pool
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S
from mixed import Released, upgrade
from reads_kit import put
from sluice_cli import AS_COPY

pytestmark = pytest.mark.deep


def test_a_restart_keeps_causes_but_not_volatile_events_and_only_an_image_has_them(tmp_path):
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        pool(cluster, "in/memory", kind="volatile", replicas=1)
        witness(cluster, "copy", "in/", ["out/"], "none/")
        put(client, "in/long", b"x" * 4_000_000)
        put(client, "in/memory/lost", b"x")
        for key in ("out/long", "out/lost"):
            wait_version(cluster, key)
        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.nodes[1].start()
        put(client, "in/memory/new", b"x")
        wait_version(cluster, "out/new")
        for key in ("out/long", "out/new"):
            check(client, key, 1, "copy", "none/")
        lost = cause(client, "out/lost")
        assert (lost["lambda"], lost["event"]) == ("copy", None) and "lost its memory" in lost["reason"]
        cluster.cli("backup", AS_COPY, tmp_path / "backup")
        cluster.cli("backup", tmp_path / "image")
    with Empty(nodes=1) as cluster:
        cluster.cli("restore", tmp_path / "image")
        for key in ("out/long", "out/new"):
            check(cluster.http(), key, 1, "copy", "none/")
    with Empty(nodes=1) as cluster:
        done = cluster.cli("restore", tmp_path / "backup", status=None)
        assert done.returncode == 0, done.stderr
        found = cause(cluster.http(), "out/long")
        assert found["written_by"] == "unknown" and "restored" in found["reason"]


def test_retention_removes_the_event_or_a_part_of_the_cut():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 2000)) as cluster:
        client = cluster.http()
        pool(cluster, "brief", replicas=1, retention={"count": 1})
        witness(cluster, "first", "brief/in", ["brief/side-", "mid/"], "none/")
        witness(cluster, "second", "mid/", ["out/"], "none/", cut="origin")
        for version in (1, 2):
            put(client, "brief/in", b"x")
            wait_version(cluster, "out/in", version)
        cluster.wait_for(lambda: client.get("brief/side-in", "?version=1").status == 410, PATIENCE_S, "retention removes nothing")
        assert client.call("GET", "/v1/cause/brief/in?version=1").code == "gone"
        first, second = cause(client, "mid/in", 1), cause(client, "out/in", 1)
        assert (first["lambda"], first["event"], first["cut"]) == ("first", None, None) and "Retention" in first["reason"]
        assert ([each["key"] for each in second["cut"]["also"]], second["cut"]["more"]) == (["mid/in"], True)
        assert "no longer has" in second["reason"]


def test_writes_of_the_released_version_are_explained_after_the_upgrade(released):
    with Released(released) as cluster:
        client = cluster.http()
        done = cluster.cli("lambda", "put", released / "lambdas/relay.so", "--config", '{"from": "in/", "to": "out/", "say": ""}', status=None)
        assert done.returncode == 0, done.stderr
        put(client, "in/1", b"x")
        wait_version(cluster, "out/1")
        upgrade(cluster)
        client = cluster.http()
        found = cause(client, "out/1")
        assert (found["lambda"], found["event"]["key"], found["origin"], found["hops"]) == ("relay", "in/1", None, None)
        assert found["cut"] == {"kind": "event", "at_ns": found["event"]["time_ns"], "also": [], "more": False}
        assert cause(client, "in/1")["written_by"] == "client"


def test_a_result_of_level_6_has_no_record_and_its_cut_is_only_presumed_after_an_upload(released_6):
    with Released(released_6) as cluster:
        client = cluster.http()
        witness(cluster, "first", "in/", ["mid/"], "none/")
        witness(cluster, "second", "mid/", ["out/"], "mid/", cut="origin")
        put(client, "in/old", b"x")
        wait_version(cluster, "out/old")
        before = check(client, "out/old", 1, "second", "mid/")[0]
        upgrade(cluster)
        client = cluster.http()
        assert cause(client, "out/old") == {**before, "run": None}
        assert "  no reads were recorded for this run\n" in cluster.cli("cause", "out/old").stdout
        witness(cluster, "second", "mid/", ["out/"], "mid/", {"sleep": 0}, cut="origin")
        old = check(client, "out/old", 1, "second", "mid/", "presumed_cut")[0]
        assert old["cut"] is None and "more than once" in old["reason"]
        put(client, "in/new", b"x")
        wait_version(cluster, "out/new")
        assert check(client, "out/new", 1, "second", "mid/")[0]["run"]["code"]["version"] == 2


def test_a_pool_that_is_down_makes_the_cut_incomplete_and_fails_only_its_own_events():
    with Cluster() as cluster:
        client = cluster.http()
        pool(cluster, "single", replicas=1)
        witness(cluster, "first", "single/in", ["mid/"], "none/")
        witness(cluster, "second", "mid/", ["out/"], "none/", cut="origin")
        put(client, "single/in", b"x")
        wait_version(cluster, "out/in")
        node = cluster.nodes[cluster.leader_of("single/in")]
        node.kill()
        answers = []
        cluster.wait_for(lambda: answers.append(client.call("GET", "/v1/cause/out/in", Sluice_Timeout="1s")) or
                         answers[-1].json["cut"]["also"], PATIENCE_S, "the other pools are not read")
        found = answers[-1].json
        assert ([each["key"] for each in found["cut"]["also"]], found["cut"]["more"]) == (["mid/in"], True) and "in time" in found["reason"]
        assert client.call("GET", "/v1/cause/mid/in", Sluice_Timeout="1s").status in (503, 504)
        node.start()
        check(client, "mid/in", 1, "first", "none/")
