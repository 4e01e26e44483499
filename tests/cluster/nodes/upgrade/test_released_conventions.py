"""A Python lambda from before 0.6.0 keeps running, but a call whose meaning has changed fails until the lambda is uploaded again."""

import itertools
import json
import struct
import sys

import pytest
from harness import Cluster, Empty
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda, lambda_status, upload_lambda
from mixed import Released, upgrade
from sluice_cli import AS_COPY, run_cli

SCORE = """
import numpy
from sluice_lambda import config, on_prefix
INTO = config().get("into", "")

@on_prefix("in/")
def score(event, context):
    number = numpy.float32([0.25, 0.75]).max()
    value, time = {
        b"number": (number, None),
        b"time": (b"x", 1_700_000_000),
        b"clear": (numpy.float32([0.75]), 1_700_000_000 * 10**9),
    }[bytes(event.value)]
    context.put(f"{INTO}/{event.key}", value, event_time=time)
"""
RAW, SECONDS = struct.pack("f", 0.75), "2023-11-14T22:13:20.000000000Z"
OPTIONS = {"load_timeout_ms": 60000}
numbers = itertools.count()


def send(cluster, kind):
    key = f"in/{next(numbers)}"
    assert cluster.http().put(key, kind).status == 201
    return key


def result(cluster, name, key):
    cluster.wait_for(lambda: cluster.http().get(f"{name}/{key}").status == 200, PATIENCE_S, f"{name} does not run")
    found = cluster.http().get(f"{name}/{key}")
    return found.body, found.headers["Sluice-Object-Time"]


def assert_current(cluster, *names):
    number, time = send(cluster, b"number"), send(cluster, b"time")
    for name in names:
        assert (result(cluster, name, number)[0], result(cluster, name, time)[1]) == (b"0.75", SECONDS)


def assert_outdated(cluster, *names):
    number, time, clear = (send(cluster, kind) for kind in (b"number", b"time", b"clear"))
    for name in names:
        assert result(cluster, name, clear) == (RAW, SECONDS)

        def errors(name=name):
            parked = lambda_status(cluster, name.replace("stage", "graph.stage"))["parked_events"]
            return {event["key"]: event["error"] for event in parked}

        cluster.wait_for(lambda: {number, time} <= set(errors()), PATIENCE_S, f"{name} has not refused both writes")
        for key, remedy in (number, "value.tobytes()"), (time, '"1700000000ns"'):
            assert remedy in errors()[key] and "upload it again" in errors()[key]
            assert cluster.http().get(f"{name}/{key}").status == 404


def install(cluster, name, source=SCORE, **manifest):
    install_lambda(cluster, name, source, config={"into": name}, **OPTIONS, **manifest)


def put_graph(cluster):
    graph = {"vertices": [{"name": "stage", "prefix": "in/", "lambda": "image", "config": {"into": "stage"}}]}
    assert cluster.http(90).call("PUT", "/v1/graphs/graph", json.dumps(graph), Content_Type="application/json").status < 300


def deploy(cluster, **manifest):
    install(cluster, "plain", SCORE + "# first", **manifest)
    install(cluster, "plain", **manifest)
    install_lambda(cluster, "image", SCORE, enabled=False, **OPTIONS, **manifest)
    put_graph(cluster)
    return "plain", "stage"


def cli(cluster, *words, **options):
    return run_cli(*words, url=cluster.url, **options)


@pytest.mark.parametrize(("release", "manifest", "check"), [
    ("502ddcb5", {}, assert_outdated),
    ("dc834382", {}, assert_current),
    ("d1baca53", {}, assert_current),
    ("d1baca53", {"conventions": "level-5"}, assert_outdated),
], indirect=["release"], ids=["0.5.0", "0.6.0", "0.7.0", "0.7.0 with level-5"])
def test_no_write_changes_its_meaning_through_an_upgrade_or_a_restore(release, manifest, check, tmp_path):
    with Released(release.build) as cluster:
        cluster.wait_level(release.level)
        names = deploy(cluster, **manifest)
        cli(cluster, "backup", tmp_path / "old.sluice", build=release.build)
        upgrade(cluster)
        cli(cluster, "backup", tmp_path / "new.sluice")
        cli(cluster, "backup", AS_COPY, tmp_path / "copy.sluice")
        check(cluster, *names)
        cli(cluster, "lambda", "rollback", "plain")
        check(cluster, "plain")

    for file in "old.sluice", "new.sluice", "copy.sluice":
        with Empty(nodes=1) as target:
            cli(target, "restore", tmp_path / file)
            check(target, *names)


@pytest.mark.deep
def test_only_an_upload_ends_the_failures(tmp_path):
    with Cluster(nodes=1) as cluster:
        names = deploy(cluster, conventions="level-5")  # as a restore does
        cli(cluster, "lambda", "set", "plain", "--retry-ms", "10")
        assert_outdated(cluster, *names)
        assert "upload it again" in cli(cluster, "lambda", "get", "plain", "--summary").stdout
        (tmp_path / "plain.py").write_text(SCORE)
        local = cli(cluster, "lambda", "run", tmp_path / "plain.py", send(cluster, b"number"), "--python", sys.executable, status=1)
        assert "upload it again" in local.stdout + local.stderr

        assert "stores NumPy numbers as JSON" in cli(cluster, "lambda", "put", tmp_path / "plain.py").stderr
        assert "conventions" not in lambda_status(cluster, "plain")
        install_lambda(cluster, "image", SCORE, enabled=False)
        put_graph(cluster)
        assert_current(cluster, *names)
        assert "warning" not in upload_lambda(cluster, "plain", SCORE + "# edited").json


SITE = """
lambdas:
  plain: {{file: plain.py, config: {{into: plain}}, load_timeout_ms: 60000{more}}}
  image: {{file: plain.py, load_timeout_ms: 60000{more}}}
graphs:
  graph:
    vertices: [{{name: stage, prefix: in/, lambda: image, config: {{into: stage}}}}]
"""


@pytest.mark.deep
def test_a_site_file_uploads_an_outdated_lambda_only_with_a_change(tmp_path):
    def apply(more="", **options):
        (tmp_path / "site.yaml").write_text(SITE.format(more=more))
        return cli(cluster, "apply", tmp_path / "site.yaml", **options).stderr

    def marks():
        return [lambda_status(cluster, name).get("conventions") for name in ("plain", "graph.stage")]

    (tmp_path / "plain.py").write_text(SCORE)
    with Cluster(nodes=1) as cluster:
        deploy(cluster, conventions="level-5")
        apply()
        assert marks() == ["level-5"] * 2
        assert "level-5 is no longer supported" in apply(", conventions: level-5", status=1)
        assert "stores NumPy numbers as JSON" in apply(", retry_ms: 10")
        assert marks() == [None] * 2
        apply(", retry_ms: 10, conventions: level-6")
        assert_current(cluster, "plain", "stage")


def test_the_cli_takes_only_the_conventions_that_every_lambda_has(tmp_path):
    (tmp_path / "score.py").write_text(SCORE)
    with Cluster(nodes=1) as cluster:
        words = "lambda", "put", tmp_path / "score.py", "--load-timeout-ms", "60000", "--conventions"
        assert "level-5 is no longer supported" in cli(cluster, *words, "level-5", status=range(1, 256)).stderr
        assert "warning" not in cli(cluster, *words, "level-6").stderr
        assert "conventions" not in cli(cluster, "lambda", "put", "--help").stdout
