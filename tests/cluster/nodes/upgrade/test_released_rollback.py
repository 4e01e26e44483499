"""Uploads and rollbacks of a lambda, between the nodes of one release and the gateway of another."""

import pytest
from harness import BUILD
from mixed import LEVEL, Mixed
from released_data import assert_greets


@pytest.mark.long
@pytest.mark.parametrize("released_nodes", [True, False], ids=["released-nodes", "released-gateway"])
def test_a_lambda_is_replaced_and_rolled_back(release, released_nodes):
    builds = (release.build, BUILD) if released_nodes else (BUILD, release.build)
    with Mixed(*builds) as cluster:
        cluster.wait_level(release.level if released_nodes else LEVEL)
        for number in 1, 1, 2:
            cluster.cli("lambda", "put", release.build / "lambdas/hello.so", "--config", f'{{"n": {number}}}', "--timeout=30", build=release.build)
        cluster.cli("lambda", "rollback", "hello", "--timeout=30", build=release.build)
        status = cluster.http().call("GET", "/v1/lambdas/hello").json
        assert (status["version"], status["config"]) == (4, {"n": 1})
        assert_greets(cluster, "again")
