"""The lambdas of the releases that had no option for deletes go on getting them."""

import json
import uuid

from harness import BUILD, Empty
from lambda_upload import install_lambda, lambda_status
from mixed import LEVEL, Mixed
from sluice_cli import run_cli
from waiting import wait_for

NOTE = """
from sluice_lambda import config, on_prefix
INTO = config().get("into")
on_prefix("in/")(lambda event, context: event.deleted and context.put(f"{INTO}/{event.key}", b""))
"""


def install(cluster, name, source=NOTE, **manifest):
    install_lambda(cluster, name, source, config={"into": name}, **manifest)


def assert_deletes_arrive(cluster, *names):
    key, client = f"in/{uuid.uuid4()}", cluster.http()
    assert client.put(key, b"x").status == 201 and client.call("DELETE", f"/v1/objects/{key}").status < 300
    wait_for(lambda: all(client.get(f"{name}/{key}").status == 200 for name in names), 60, "a delete does not arrive")


def test_lambdas_keep_deletes_through_an_upgrade_a_rollback_and_a_restore(released_7, tmp_path):
    with Mixed(nodes_from=released_7, gateway_from=released_7, nodes=1) as cluster:
        cluster.wait_level(7)
        install(cluster, "plain", NOTE + "# first")
        install(cluster, "plain")
        install_lambda(cluster, "image", NOTE, enabled=False)
        graph = {"vertices": [{"name": "stage", "prefix": "in/", "lambda": "image", "config": {"into": "stage"}}]}
        assert cluster.http(90).call("PUT", "/v1/graphs/graph", json.dumps(graph), Content_Type="application/json").status < 300
        run_cli("backup", tmp_path / "old.sluice", url=cluster.url, build=released_7)

        cluster.gateway.kill()
        cluster.gateway.command[0] = str(BUILD / "sluice-gateway")
        cluster.gateway.start()
        cluster.wait_ready()
        install(cluster, "early", deletes=True)
        cluster.replace(1, BUILD / "sluiced", LEVEL)
        cluster.wait_level(LEVEL)
        assert_deletes_arrive(cluster, "plain", "stage", "early")
        run_cli("lambda", "rollback", "plain", url=cluster.url)
        install(cluster, "new")
        assert [lambda_status(cluster, name)["deletes"] for name in ("plain", "new")] == [True, False]

    with Empty(nodes=1) as target:
        target.cli("restore", tmp_path / "old.sluice")
        assert_deletes_arrive(target, "plain", "stage")
