"""Runs pass between released nodes and new ones, and an upgrade changes no lambda's placement."""

import itertools

from harness import BUILD
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda, lambda_status, upload_lambda
from mixed import LEVEL, Mixed

WHERE = """
import os, time
from sluice_lambda import config, on_prefix

INTO = config().get("into")

@on_prefix("in/")
def where(event, context):
    time.sleep(0.01)
    context.put(INTO + event.key, os.environ["NODE"])
"""

LAMBDAS = {"plain": {}, "spread": {"placement": "spread"}, "old": {"selector": "id=2"}, "new": {"selector": "id=1"}}


def test_runs_pass_between_releases_and_only_new_lambdas_get_auto(released_5):
    cluster = Mixed(nodes_from=released_5, sluiced_options=("--lambda-env", "NODE"))
    cluster.nodes[1].command[0] = str(BUILD / "sluiced")
    for number, node in cluster.nodes.items():
        node.env = {"NODE": str(number), "SLUICE_LABELS": f"id={number}"}
    numbers = itertools.count()

    def check():
        cluster.wait_for_preferred_leaders()
        keys = [f"in/{next(numbers)}" for _ in range(24)]
        for key in keys:
            assert cluster.http().put(key, b"x").status == 201
        nodes = {name: {int(value(cluster, f"{name}/{key}")) for key in keys} for name in LAMBDAS}
        assert (nodes["old"], nodes["new"], nodes["spread"]) == ({2}, {1}, {1, 2, 3})
        assert [lambda_status(cluster, name)["placement"] for name in LAMBDAS] == ["leader", "spread", "leader", "leader"]

    with cluster:
        cluster.wait_level(5)
        cluster.wait_for(lambda: all(node["labels"] for node in cluster.status()["nodes"]), PATIENCE_S, "a node has no labels")
        assert upload_lambda(cluster, "early", WHERE, placement="auto").status == 422
        for name, manifest in LAMBDAS.items():
            install_lambda(cluster, name, WHERE, config={"into": name + "/"}, **manifest)
        check()
        for number in 2, 3:
            cluster.replace(number, BUILD / "sluiced", LEVEL)
        cluster.wait_level(LEVEL)
        install_lambda(cluster, "plain", WHERE, config={"into": "plain/"})
        check()
        install_lambda(cluster, "fresh", WHERE, config={"into": "fresh/"})
        assert lambda_status(cluster, "fresh")["placement"] == "auto"
