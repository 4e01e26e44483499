"""A window fires, whatever else the lambda before it watches and wherever that lambda runs."""

import pytest
from harness import Cluster
from lambda_upload import install_lambda
from ledger import make_pool
from timed_kit import REPORT, expect

STAGE = REPORT + """
def copy(event, context):
    context.put("scores/a", event.value)
"""
WINDOW = REPORT + """
@on_window("scores/", size=0.1)
def count(window, context):
    report(context, bytes(next(iter(window.versions())).value).decode(), 1)
"""
NAME = "n" * 48  # the longest


@pytest.fixture(scope="module")
def store():
    cluster = Cluster()
    cluster.nodes[3].command += ["--label", "gpu=yes"]
    with cluster:
        for pool in "in", "idle", "scores":
            make_pool(cluster, pool, shards=2, lateness="2s")
        make_pool(cluster, "volatile", kind="volatile", shards=2)
        make_pool(cluster, "trigger", kind="trigger", shards=2)
        install_lambda(cluster, "timed", WINDOW)
        yield cluster


@pytest.mark.long
@pytest.mark.parametrize(("key", "watches", "manifest"), [
    ("in/several", ['on_prefix("in/")', 'on_prefix("idle/")', 'on_prefix("trigger/")', 'on_prefix("volatile/")'], {}),
    ("trigger/trigger", ['on_prefix("trigger/")'], {}),
    ("volatile/volatile", ['on_prefix("volatile/")'], {}),
    ("in/glob", ['on_glob("*/glob")'], {"placement": "spread"}),
    ("in/regex", ['on_regex("^[a-z]+/regex$")'], {"selector": "gpu=yes"}),
    ("in/backfill", ['on_prefix("in/backfill")'], {"from": "0"}),
])
def test_the_window_fires(store, key, watches, manifest):
    kind = key.split("/")[1]
    install_lambda(store, NAME, STAGE + "".join(f"{each}(copy)\n" for each in watches), cut="origin", **manifest)
    try:
        assert store.http().put(key, kind.encode()).status in (201, 202)
        expect(store, kind, [(1,)])
    finally:
        store.cli("lambda", "rm", NAME)
