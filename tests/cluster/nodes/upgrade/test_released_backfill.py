"""A plain backfill runs in order, with this release's CLI and gateway as with those of level 5."""

import pytest
from harness import BUILD
from lambda_upload import lambda_status
from mixed import LEVEL, Mixed

SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def run(event, context):
    pass
"""


@pytest.mark.long
@pytest.mark.parametrize("old_gateway", [False, True])
def test_released_programs_backfill_in_order(released_5, tmp_path, old_gateway):
    (tmp_path / "idle.py").write_text(SOURCE)
    (tmp_path / "site.yaml").write_text("lambdas:\n  idle: {file: idle.py, load_timeout_ms: 60000, from: '2020-01-01T00:00:00Z'}\n")
    with Mixed(BUILD, released_5 if old_gateway else BUILD, nodes=1) as cluster:
        cluster.wait_level(LEVEL)
        upload = ("lambda", "put", tmp_path / "idle.py", "--load-timeout-ms", "60000")
        cluster.cli(*upload)
        for build in BUILD, released_5:
            cluster.cli(*upload, "--from", "0", build=build)
            assert "to" not in lambda_status(cluster, "idle")["backfill"]
        if not old_gateway:
            cluster.cli("apply", tmp_path / "site.yaml")
            assert "to" not in lambda_status(cluster, "idle")["backfill"]
