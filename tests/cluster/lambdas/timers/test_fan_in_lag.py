"""Behind a lag, a fan-in finds its origin's versions through the node's index of origins."""

import json

import pytest
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import act, put, status
from timed_kit import MS, REPORT, reports

# The classifier drops a crop, deletes its class, or writes it twice.
STAGES = {"detect": """
@on_prefix("frames/")
def detect(event, context):
    animals = json.loads(bytes(event.value))
    context.put("found/gate", [*map(str, range(len(animals)))])
    for number, text in enumerate(animals):
        context.put(f"crops/{number}", text)
""", "classify": """
@on_prefix("crops/")
def classify(event, context):
    text, key = bytes(event.value).decode(), event.key.replace("crops/", "classes/")
    if text.startswith("gone"):
        context.remove(key)
    for suffix in {"lost": [], "gone": [], "both": ["", "!"]}.get(text[:4], [""]):
        context.put(key, text.upper() + suffix)
"""}
ANSWER = """
@on_results("found/", "classes/", timeout=600)
def answer(results, context):
    report(context, "answer", results.event.origin_time_ns, *(bytes(results[name].value).decode() for name in sorted(results)))
"""
BOTH = """
@on_all(["frames/", "found/"], timeout=600)
def both(inputs, context):
    report(context, "both", inputs.event.origin_time_ns, inputs.complete)
"""


@pytest.mark.parametrize("nodes", [1, pytest.param(3, marks=pytest.mark.deep)])
def test_each_frame_gets_its_own_results_after_a_lag(nodes):
    with Cluster(nodes=nodes) as cluster:
        for name, code in STAGES.items():
            install_lambda(cluster, name, "import json\nfrom sluice_lambda import on_prefix\n" + code)
        install_lambda(cluster, "answer", REPORT + ANSWER)
        install_lambda(cluster, "both", REPORT + BOTH)
        act(cluster, "detect", "disable")
        cluster.wait_for(lambda: not status(cluster, "detect")["cursors"], PATIENCE_S, "it stays enabled")
        frames = {}
        for frame in range(40):
            animals = [f"{['cows', 'both', 'cows', 'lost', 'cows', 'cows', 'gone'][(frame + n) % 7]}{frame}.{n}" for n in range(frame % 4)]
            frames[int(put(cluster.http(), "frames/gate", json.dumps(animals).encode())["time_ns"])] = animals
        cluster.wait_for(lambda: int(put(cluster.http(), "clock", b"")["time_ns"]) > max(frames) + 200 * MS, PATIENCE_S, "the store's time stands still")
        act(cluster, "detect", "enable")
        complete = [(began, *map(str.upper, animals)) for began, animals in frames.items() if all(each[:4] in ("cows", "both") for each in animals)]
        for kind, expected in ("both", [(began, True) for began in frames]), ("answer", complete):
            cluster.wait_for(lambda kind=kind, expected=expected: len(reports(cluster, kind)) >= len(expected), PATIENCE_S, "reports are missing")
            assert reports(cluster, kind) == expected
