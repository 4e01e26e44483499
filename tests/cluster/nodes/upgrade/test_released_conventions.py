"""A Python lambda keeps the conventions for values and times of the release that it was uploaded to."""

import itertools
import json
import struct
import sys

import pytest
from harness import BUILD, Cluster, Empty
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda, lambda_status, upload_lambda
from mixed import LEVEL, RELEASES, Mixed
from sluice_cli import run_cli

SCORE = """
import numpy
from sluice_lambda import config, on_prefix
INTO = config().get("into", "")

@on_prefix("in/")
def score(event, context):
    context.put(f"{INTO}/{event.key}", numpy.float32([0.25, 0.75]).max(), event_time=1_700_000_000)
"""
LEVEL_5 = struct.pack("f", 0.75), "1970-01-01T00:00:01.700000000Z"
LEVEL_6 = b"0.75", "2023-11-14T22:13:20.000000000Z"
OPTIONS = {"load_timeout_ms": 60000}
numbers = itertools.count()


def results(cluster, *names):
    """The value and the event time that each lambda writes for a new event."""
    key, client = f"in/{next(numbers)}", cluster.http()
    assert client.put(key, b"x").status == 201
    for name in names:
        cluster.wait_for(lambda name=name: client.get(f"{name}/{key}").status == 200, PATIENCE_S, f"{name} does not run")
    found = [client.get(f"{name}/{key}") for name in names]
    return [(each.body, each.headers["Sluice-Object-Time"]) for each in found]


def install(cluster, name, source=SCORE, **manifest):
    install_lambda(cluster, name, source, config={"into": name}, **OPTIONS, **manifest)


def cli(cluster, *words, build=BUILD):
    return run_cli(*words, url=cluster.url, build=build)


def deploy(cluster, **manifest):
    install(cluster, "plain", SCORE + "# first", **manifest)
    install(cluster, "plain", **manifest)
    install(cluster, "boxed", isolation="process", **manifest)
    install_lambda(cluster, "image", SCORE, enabled=False, **OPTIONS, **manifest)
    graph = {"vertices": [{"name": "stage", "prefix": "in/", "lambda": "image", "config": {"into": "stage"}}]}
    assert cluster.http(90).call("PUT", "/v1/graphs/graph", json.dumps(graph), Content_Type="application/json").status < 300
    return "plain", "boxed", "stage"


@pytest.mark.parametrize(("commit", "expected"), [("502ddcb5", LEVEL_5), ("dc834382", LEVEL_6)])
def test_lambdas_keep_their_results_through_an_upgrade_and_a_restore(released_5, released_6, commit, expected, tmp_path):
    old = released_5 if commit == "502ddcb5" else released_6
    with Mixed(nodes_from=old, gateway_from=old, nodes=1) as cluster:
        cluster.wait_level(RELEASES[commit][0])
        names = deploy(cluster)
        assert results(cluster, *names) == [expected] * 3
        cli(cluster, "backup", tmp_path / "old.sluice", build=old)

        cluster.replace(1, BUILD / "sluiced", LEVEL)
        cluster.wait_level(LEVEL)
        cluster.gateway.kill()
        cluster.gateway.command[0] = str(BUILD / "sluice-gateway")
        cluster.gateway.start()
        cluster.wait_ready()
        assert results(cluster, *names) == [expected] * 3
        cli(cluster, "backup", tmp_path / "new.sluice")

        conventions = lambda_status(cluster, "plain")["conventions"]
        assert conventions == ("level-5" if expected == LEVEL_5 else "level-6")
        cli(cluster, "lambda", "rollback", "plain")
        cli(cluster, "lambda", "set", "boxed", "--retry-ms", "10")
        install(cluster, "boxed", isolation="process")
        install(cluster, "fresh")
        assert results(cluster, *names, "fresh") == [expected] * 3 + [LEVEL_6]

    for file in "old.sluice", "new.sluice":
        with Empty(nodes=1) as target:
            cli(target, "restore", tmp_path / file)
            assert results(target, *names) == [expected] * 3


@pytest.mark.parametrize(("release", "by_cli", "by_rest"), [
    ("67483e2b", ("level-5", False), ("level-5", False)),
    ("502ddcb5", ("level-5", True), ("level-6", True)),
    ("dc834382", ("level-6", False), ("level-6", True)),
], indirect=["release"], ids=["level 4", "level 5", "level 6"])
def test_a_restore_infers_the_conventions_and_says_when_it_is_not_sure(release, by_cli, by_rest, tmp_path):
    with Mixed(nodes_from=release.build, gateway_from=release.build, nodes=1) as cluster:
        cluster.wait_level(release.level)
        names = deploy(cluster, placement="leader")
        install_lambda(cluster, "native", (release.build / "lambdas/peak.so").read_bytes(), placement="leader")
        original = results(cluster, *names)
        cli(cluster, "backup", "--at", "now", tmp_path / "cli.sluice", build=release.build)
        (tmp_path / "rest.sluice").write_bytes(cluster.http().call("GET", "/v1/backup?lambdas=true").body)

    right = "level-6" if release.level == 6 else "level-5"
    for file, (conventions, warns) in ("cli.sluice", by_cli), ("rest.sluice", by_rest):
        with Empty(nodes=1) as target:
            said = cli(target, "restore", tmp_path / file).stderr
            assert lambda_status(target, "plain")["conventions"] == conventions
            assert ("conventions" in said, "plain" in said, "native" in said) == (warns, warns, False), said
            if conventions != right:
                remedy = ["--only-lambdas", "--conventions", right]
                assert " ".join(remedy) in said
                assert "conventions" not in cli(target, "restore", *remedy, tmp_path / file).stderr
            assert results(target, *names) == original


def test_a_restore_keeps_the_conventions_that_a_backup_names(tmp_path):
    with Cluster(nodes=1) as source, Empty(nodes=1) as target:
        install(source, "score")
        cli(source, "backup", tmp_path)
        assert "level-6 or level-5" in target.cli("restore", "--conventions", "5", tmp_path, status=range(1, 256)).stderr
        cli(target, "restore", "--conventions", "level-5", tmp_path)
        assert results(target, "score") == [LEVEL_6]


def test_upgraded_nodes_keep_the_conventions_while_the_cluster_is_at_level_5(released_5):
    cluster = Mixed(nodes_from=released_5)
    cluster.nodes[1].command[0] = str(BUILD / "sluiced")
    cluster.nodes[1].env = {"SLUICE_LABELS": "release=new"}
    with cluster:
        cluster.wait_level(5)
        cluster.wait_for(lambda: any(node["labels"] for node in cluster.status()["nodes"]), PATIENCE_S, "no node has a label")
        install(cluster, "early", selector="release=new")
        assert results(cluster, "early") == [LEVEL_5]
        for node in 2, 3:
            cluster.replace(node, BUILD / "sluiced", LEVEL)
        cluster.wait_level(LEVEL)
        cluster.replace(1, BUILD / "sluiced", LEVEL)
        assert results(cluster, "early") == [LEVEL_5]


def test_an_upload_chooses_the_conventions_and_other_code_gets_the_current_ones(tmp_path):
    with Cluster(nodes=1) as cluster:
        install(cluster, "score", conventions="level-5")
        assert results(cluster, "score") == [LEVEL_5]
        assert "conventions level-5\n" in cli(cluster, "lambda", "get", "score", "--summary").stdout
        response = upload_lambda(cluster, "score", SCORE + "# edited", config={"into": "score"}, **OPTIONS)
        assert response.json["reset"] == {"conventions": "level-5"}
        assert results(cluster, "score") == [LEVEL_6]
        cli(cluster, "lambda", "rollback", "score")
        assert results(cluster, "score") == [LEVEL_5]

        (tmp_path / "score.py").write_text(SCORE)
        shown = cli(cluster, "lambda", "run", tmp_path / "score.py", f"in/{next(numbers) - 1}", "--python", sys.executable).stdout
        assert f"octet-stream  object_time={LEVEL_5[1]}" in shown
        cli(cluster, "lambda", "put", tmp_path / "score.py", "--config", '{"into": "score"}', "--load-timeout-ms", "60000", "--conventions", "level-6")
        assert results(cluster, "score") == [LEVEL_6]
        cli(cluster, "lambda", "rollback", "score")
        cli(cluster, "lambda", "rollback", "score")
        assert results(cluster, "score") == [LEVEL_6]
