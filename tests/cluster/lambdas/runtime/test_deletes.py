"""A lambda gets deletes only if it asks for them."""

import json

import pytest
from delivery_kit import pool
from harness import Cluster, Empty
from lambda_upload import install_lambda, lambda_status
from reads_kit import act, put
from timed_kit import REPORT, reports
from waiting import wait_for

NOTE = REPORT + """
NAME = config()["name"]
on_prefix(NAME + "/")(lambda event, context: report(context, NAME, event.key.split("/")[1], event.deleted))
"""
JOIN = REPORT + """
NAME = config()["name"]

@on_all(["parts/left/", "parts/right/"], timeout=config()["timeout"])
def join(inputs, context):
    report(context, NAME, *(each and each.deleted for each in inputs))
"""
SPLIT = """
from sluice_lambda import on_key

@on_key("whole")
def split(event, context):
    context.put("parts/left/a", b"")
    context.remove("parts/right/a")
"""
PUTS, ALL = [("a", False), ("last", False)], [("a", False), ("a", True), ("last", False)]


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as running:
        yield running


def install(cluster, name, source=NOTE, **manifest):
    pool(cluster, name)
    install_lambda(cluster, name, source, config={"name": name}, **{"order": "shard", **manifest})


def play(cluster, prefix):
    put(cluster.http(), f"{prefix}/a", b"x")
    assert cluster.http().call("DELETE", f"/v1/objects/{prefix}/a").status < 300
    put(cluster.http(), f"{prefix}/last", b"x")


def seen(cluster, name):
    wait_for(lambda: ("last", False) in reports(cluster, name), show=lambda: lambda_status(cluster, name))
    return reports(cluster, name)


@pytest.mark.parametrize(("name", "manifest", "expected"), [("plain", {}, PUTS), ("asking", {"deletes": True}, ALL)])
def test_only_the_option_makes_a_delete_an_event(cluster, name, manifest, expected):
    install(cluster, name, **manifest)
    play(cluster, name)
    assert seen(cluster, name) == expected


def test_an_unwanted_delete_does_not_supersede_a_waiting_put(cluster):
    install(cluster, "newest", order="latest")
    act(cluster, "newest", "disable")
    wait_for(lambda: not lambda_status(cluster, "newest")["cursors"])
    play(cluster, "newest")
    act(cluster, "newest", "enable")
    wait_for(lambda: reports(cluster, "newest") == PUTS, show=lambda: reports(cluster, "newest"))


def test_a_delete_is_an_input_only_of_a_fan_in_that_asks(cluster):
    put(cluster.http(), "parts/right/a", b"x")
    install_lambda(cluster, "split", SPLIT)
    install_lambda(cluster, "puts", JOIN, config={"name": "puts", "timeout": 0.2})
    install_lambda(cluster, "both", JOIN, config={"name": "both", "timeout": 600}, deletes=True)
    put(cluster.http(), "whole", b"x")
    assert wait_for(lambda: reports(cluster, "puts")) == [(False, None)]
    assert wait_for(lambda: reports(cluster, "both")) == [(False, True)]


def test_a_vertex_overrides_its_lambda(cluster):
    pool(cluster, "staged")
    install_lambda(cluster, "image", NOTE, enabled=False, order="shard")
    vertex = {"name": "stage", "prefix": "staged/", "lambda": "image", "config": {"name": "staged"}, "deletes": True}
    response = cluster.http(90).call("PUT", "/v1/graphs/graph", json.dumps({"vertices": [vertex]}), Content_Type="application/json")
    assert response.status < 300, response.body
    play(cluster, "staged")
    assert seen(cluster, "staged") == ALL


def test_the_same_file_keeps_the_option_and_a_rollback_restores_it(cluster):
    install(cluster, "kept", deletes=True)
    for manifest, expected in ({}, True), ({"deletes": False}, False), ({"deletes": True}, True):
        install(cluster, "kept", **manifest)
        assert lambda_status(cluster, "kept")["deletes"] is expected
    cluster.cli("lambda", "rollback", "kept")
    assert lambda_status(cluster, "kept")["deletes"] is False


def test_a_call_does_not_wait_for_a_stage_that_gets_no_delete(cluster):
    install(cluster, "tidy")
    put(cluster.http(), "tidy/a", b"x")
    install_lambda(cluster, "clear", 'from sluice_lambda import on_key\non_key("clear")(lambda event, context: context.remove("tidy/a"))')
    response = cluster.http(90).call("POST", "/v1/call/clear?result=out/tidy/", b"x", Sluice_Timeout="60s")
    assert response.status == 422, response.body


@pytest.mark.deep
def test_a_parked_delete_is_not_replayed_to_a_lambda_that_no_longer_asks(cluster):
    install(cluster, "strict", 'from sluice_lambda import on_prefix\non_prefix("strict/")(lambda event, context: context.put("length", len(event.value)))',
            deletes=True)
    play(cluster, "strict")
    wait_for(lambda: lambda_status(cluster, "strict").get("parked_events"))
    install(cluster, "strict", 'from sluice_lambda import on_prefix\non_prefix("strict/")(lambda event, context: context.put("length", "replayed"))',
            deletes=False)
    act(cluster, "strict", "replay")
    wait_for(lambda: not lambda_status(cluster, "strict").get("parked_events"))
    assert cluster.http().get("length", "?version=3").status == 404


@pytest.mark.deep
def test_a_backup_keeps_both_choices(tmp_path, backup_kind):
    with Cluster(nodes=1) as source, Empty(nodes=1) as target:
        install(source, "plain")
        install(source, "asking", deletes=True)
        source.cli("backup", *backup_kind, tmp_path)
        target.cli("restore", tmp_path)
        assert [lambda_status(target, name)["deletes"] for name in ("plain", "asking")] == [False, True]
