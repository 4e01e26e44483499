"""Stalled background work in the console."""

import pytest
from harness import Empty
from lambda_upload import install_lambda
from quota_kit import put, set_quota

SOURCE = """
from sluice_lambda import on_prefix

@on_prefix("in/")
def copy(event, context):
    context.put("full/<b>cow", event.value)
"""


@pytest.mark.deep
def test_a_stalled_lambda_degrades_the_cluster_until_it_continues(page):
    with Empty(nodes=1, sluiced_options=("--stall-ms", 1000)) as cluster:
        set_quota(cluster.http(), "full", bytes=0)
        install_lambda(cluster, "copy", SOURCE)
        put(cluster.http(), "in/1")
        page.open(cluster.http_port, "cluster")
        page.see("#health", "Degraded")
        page.see("#findings", "Lambda copy has made no progress")
        page.see("#activities .reason", "full/<b>cow cannot be written")
        set_quota(cluster.http(), "full", bytes=1 << 20)
        page.see("#health", "Healthy")
        page.gone("#activities")
