"""Uploads and rollbacks of a lambda, between the nodes of the last release and today's gateway, and the reverse."""

import pytest
from harness import BUILD
from mixed import LEVEL, Mixed
from released_data import assert_greets


@pytest.mark.long
@pytest.mark.parametrize("released_nodes", [True, False], ids=["released-nodes", "released-gateway"])
def test_a_lambda_is_replaced_and_rolled_back(released_7, released_nodes):
    builds = (released_7, BUILD) if released_nodes else (BUILD, released_7)
    with Mixed(*builds) as cluster:
        cluster.wait_level(7 if released_nodes else LEVEL)
        for number in 1, 1, 2:
            cluster.cli("lambda", "put", released_7 / "lambdas/hello.so", "--config", f'{{"n": {number}}}', "--timeout=30", build=released_7)
        cluster.cli("lambda", "rollback", "hello", "--timeout=30", build=released_7)
        status = cluster.http().call("GET", "/v1/lambdas/hello").json
        assert (status["version"], status["config"]) == (4, {"n": 1})
        assert_greets(cluster, "again")
