"""Fan-in against a reference that is computed from the commit timestamps of the inputs."""

import json
import time

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda
from reads_kit import act, put, status
from timed_kit import MS, VARIANTS, each_node_killed, expect, install, pages, taken

JOIN = """
@on_all(["line/raw/", "line/left/", "line/right/"], timeout=0.6)
def join(inputs, context):
    assert inputs.complete == (None not in inputs)
    report(context, "joined", inputs.event.origin_time_ns, *(bytes(each.value).decode() if each else "" for each in inputs))
"""
# The left stage writes twice, and the right stage drops every fifth frame.
STAGE = """
from sluice_lambda import config, on_prefix

side = config()["side"]

@on_prefix("line/raw/")
def run(event, context):
    frame = bytes(event.value).decode()
    if side == "left" or int(frame) % 5:
        context.put(f"line/{side}/{frame}", side + frame)
    if side == "left":
        context.put(f"line/left/{frame}", "again")
"""


def first_written(cluster, key):
    value(cluster, key)
    return min(int(each["time_ns"]) for each in pages(cluster, f"/v1/history/{key}?limit=10", "versions"))


def reference(cluster, frames, awaited=()):
    def side(name, frame, began):
        written = (name == "left" or frame % 5) and (first_written(cluster, f"line/{name}/{frame}") <= began + 600 * MS
                                                     or (began, f"{name}{frame}") in awaited)
        return f"{name}{frame}" if written else ""

    return [(began, str(frame), side("left", frame, began), side("right", frame, began)) for frame, began in enumerate(frames)]


@pytest.mark.deep
@VARIANTS
@pytest.mark.long_variants("c-spread", "cc-inprocess")
def test_each_origin_runs_once_while_nodes_are_killed(tmp_path, language, manifest):
    with Cluster() as cluster:
        for side in ("left", "right"):
            install_lambda(cluster, side, STAGE, config={"side": side})
        install(cluster, tmp_path, language, JOIN, "fan-in", **manifest)
        client, frames = cluster.http(), []
        with each_node_killed(cluster) as over:
            while not over():
                frames.append(int(put(client, f"line/raw/cam{len(frames) % 3}", str(len(frames)).encode())["time_ns"]))
                time.sleep(0.05)
        expected = reference(cluster, frames, taken(cluster, "joined", len(frames)))
        assert any(all(each) for each in expected) and len(frames) > 20
        expect(cluster, "joined", expected)


@pytest.mark.deep
def test_a_backlog_causes_no_timeout_and_a_straggler_no_second_run(tmp_path):
    with Cluster(nodes=1) as cluster:
        for side in ("left", "right"):
            install_lambda(cluster, side, STAGE, config={"side": side})
        install(cluster, tmp_path, "py", JOIN, "fan-in", cut="origin")
        act(cluster, "timed", "disable")
        client = cluster.http()
        frames = [int(put(client, "line/raw/cam", str(frame).encode())["time_ns"]) for frame in range(4)]
        value(cluster, "line/right/3")
        act(cluster, "right", "disable")
        cluster.wait_for(lambda: status(cluster, "right")["state"] == "disabled", PATIENCE_S, "it stays enabled")
        frames.append(int(put(client, "line/raw/cam", b"4")["time_ns"]))
        time.sleep(0.8 + max(0, frames[4] - time.time_ns()) / 1e9)  # After an election, timestamps lead the clock.
        act(cluster, "right", "enable")
        expected = reference(cluster, frames)
        assert expected[4][3] == ""
        act(cluster, "timed", "enable")
        cluster.wait_for(lambda: status(cluster, "timed")["counters"].get("late_inputs"), PATIENCE_S, "no input is late")
        expect(cluster, "joined", expected)


def test_a_graph_vertex_joins_its_inputs_and_passes_the_origin_on(tmp_path):
    (tmp_path / "stage.py").write_text(STAGE)
    (tmp_path / "join.py").write_text("""
from sluice_lambda import on_all

@on_all(["line/left/", "line/right/"], timeout=0.3)
def join(inputs, context):
    context.put("joined/" + inputs[0].key, "joined")
""")
    vertices = [{"name": side, "prefix": "line/raw/", "lambda": "stage", "config": {"side": side}} for side in ("left", "right")]
    graph = {"cut": "origin",
             "vertices": [*vertices, {"name": "join", "prefix": "line/", "lambda": "join"}, {"name": "out", "prefix": "joined/"}],
             "edges": [{"from": "left", "to": "join"}, {"from": "right", "to": "join"}, {"from": "join", "to": "out"}]}
    (tmp_path / "line.json").write_text(json.dumps(graph))
    with Cluster(nodes=1) as cluster:
        for command in (["lambda", "put", tmp_path / "stage.py", "--for-graphs"], ["lambda", "put", tmp_path / "join.py", "--for-graphs"],
                        ["graph", "apply", tmp_path / "line.json"]):
            done = cluster.cli(*command, status=None)
            assert done.returncode == 0, done.stderr
        for frame in (0, 1):  # one times out, and one is complete
            put(cluster.http(), "line/raw/cam", str(frame).encode(), 10**18 + frame)
            value(cluster, f"joined/line/left/{frame}")
            assert cluster.http().get(f"joined/line/left/{frame}", f"?at={10**18 + frame}&clock=object").status == 200
        vertices[0] |= {"batch": 3, "batch_ms": 200}
        assert cluster.http().call("PUT", "/v1/graphs/line", json.dumps(graph), Content_Type="application/json").status == 200
        for frame in range(2, 9):  # each event of a batch is joined
            put(cluster.http(), "line/raw/cam", str(frame).encode(), 10**18 + frame)
        for frame in range(2, 9):
            assert value(cluster, f"joined/line/left/{frame}") == b"joined"
