"""Runs pass between released nodes and new ones, and an upgrade changes no lambda's placement."""

import itertools

from harness import BUILD
from lambda_kit import PATIENCE_S, value
from lambda_upload import install_lambda, lambda_status
from mixed import LEVEL, Released, upgrade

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


def test_runs_pass_between_releases_and_only_new_lambdas_get_auto(released_5, released_7):
    cluster = Released(released_5, nodes=3, sluiced_options=("--lambda-env", "NODE"))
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
        for name, manifest in LAMBDAS.items():
            install_lambda(cluster, name, WHERE, config={"into": name + "/"}, **manifest)
        cluster.stop()
        cluster.use(released_7).start()
        cluster.wait_level(7)
        cluster.replace(1, BUILD / "sluiced", LEVEL)
        check()
        upgrade(cluster)
        cluster.wait_level(LEVEL)
        install_lambda(cluster, "plain", WHERE, config={"into": "plain/"})
        check()
        install_lambda(cluster, "fresh", WHERE, config={"into": "fresh/"})
        assert lambda_status(cluster, "fresh")["placement"] == "auto"
