"""Trials of models with a limited token, and in a cluster that is being upgraded."""

import json
import pathlib

import pytest
from harness import Empty
from test_warm_up import Site

ADMIN, TEAM = "admin-token-0123456789", "team-token-0123456789"


@pytest.mark.long
def test_the_admin_of_a_prefix_tries_a_model_in_its_own_pool(tmp_path: pathlib.Path) -> None:
    cluster = Empty(nodes=1)
    site = Site(cluster, tmp_path, pool={"shards": 1})
    tokens = [{"token": ADMIN, "role": "admin", "prefix": ""}, {"token": TEAM, "role": "admin", "prefix": site.name}]
    (tmp_path / "tokens.json").write_text(json.dumps({"tokens": tokens}))
    cluster.gateway.command += ["--tokens", str(tmp_path / "tokens.json")]

    def get(path: str) -> object:
        return cluster.http().call("GET", f"/v1/{path}", Authorization=f"Bearer {ADMIN}").json

    cluster.status = lambda: get("cluster")
    with cluster:
        team = {"env": {"SLUICE_TOKEN": TEAM}}
        cluster.cli("apply", site.write("a", "a1"), **team)
        before = get("objects?prefix=")
        assert "code a cannot read b" in cluster.cli("apply", site.write("a", "b"), status=1, **team).stderr
        after = get("objects?prefix=")
        assert isinstance(before, dict) and isinstance(after, dict) and before["objects"] == after["objects"]
        assert cluster.cli("apply", site.write("b", "b2"), **team).stderr == ""
