"""What the tests of timers, windows and fan-in share: one lambda in three languages, and its reports."""

import contextlib
import json
import pathlib
import subprocess
import time
import urllib.parse

import pytest
from harness import ROOT
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from reads_kit import kills, status

MS = 10**6
REPORT = """
import json, uuid
from sluice_lambda import *

def report(context, kind, *items):
    context.put(f"out/{kind}/{uuid.uuid4()}", json.dumps(items))
"""
VARIANTS = pytest.mark.parametrize(
    ("language", "manifest"),
    [
        pytest.param("py", {"isolation": "process"}, id="py-process"),
        pytest.param("c", {"isolation": "process", "placement": "spread"}, id="c-spread"),
        pytest.param("cc", {"isolation": "inprocess"}, id="cc-inprocess"),
    ],
)


def install(cluster, folder, language, python, mode, **manifest):
    """Uploads the lambda `timed`: the Python source, or the part of timed.c or timed.cc that `mode` selects."""
    if language == "py":
        return install_lambda(cluster, "timed", REPORT + python, **manifest)
    compiler = ["cc"] if language == "c" else ["c++", "-std=c++17", "-fno-gnu-unique"]
    source = pathlib.Path(__file__).with_name(f"timed.{language}")
    subprocess.run([*compiler, "-shared", "-fPIC", "-I", ROOT, "-o", folder / "timed.so", source], check=True)
    return install_lambda(cluster, "timed", (folder / "timed.so").read_bytes(), "so", config={"mode": mode}, **manifest)


@contextlib.contextmanager
def each_node_killed(cluster):
    """Yields a function that says whether every node has been killed and restarted."""
    ends = time.monotonic() + 3 * PATIENCE_S
    with kills(cluster, 0.4) as killed:
        yield lambda: len(killed) > 3 or time.monotonic() > ends
    assert len(killed) > 3


def pages(cluster, path, member):
    cursor = ""
    while True:
        page = cluster.http().call("GET", path + cursor)
        assert page.status == 200, page.body
        yield from page.json[member]
        if not page.json.get("cursor"):
            return
        cursor = "&cursor=" + urllib.parse.quote(page.json["cursor"])


def reports(cluster, kind):
    client = cluster.http()
    found = pages(cluster, f"/v1/objects?prefix=out/{kind}/", "objects")
    responses = [client.get(each["key"]) for each in found]
    return sorted(tuple(json.loads(each.body)) for each in responses if each.status != 404)  # retracted since the listing


def state_keys(cluster, name="timed"):
    return [each["key"] for each in pages(cluster, f"/v1/objects?prefix=_sluice/state/{name}.", "objects")]


def expect(cluster, kind, expected):
    """Waits until no timer but a periodic one is left, then compares the reports."""
    def finished():
        return len(reports(cluster, kind)) >= len(expected) and all("/every " in key for key in state_keys(cluster))

    try:
        cluster.wait_for(finished, PATIENCE_S, "reports are missing, or timers are left")
    finally:
        assert status(cluster, "timed").get("parked_events", []) == []
        found = reports(cluster, kind)
        assert found == sorted(expected), f"extra: {[each for each in found if each not in expected]}, missing: {[each for each in expected if each not in found]}"


def taken(cluster, kind, count):
    """The items of `count` reports, each with its origin's time. Downtime extends a timeout, so these may include late inputs."""
    cluster.wait_for(lambda: len(reports(cluster, kind)) >= count, PATIENCE_S, "reports are missing")
    return {(began, item) for began, *items in reports(cluster, kind) for item in items}


def parked(cluster, name):
    cluster.wait_for(lambda: status(cluster, name).get("parked_events"), PATIENCE_S, "no event is parked")
    return status(cluster, name)["parked_events"][0]
