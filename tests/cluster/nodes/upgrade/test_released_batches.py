"""Releases stored one joint result for a batch whose handler wrote outside for_event. Today's nodes only read and finish those."""

import json
import signal

import pytest
from harness import Empty
from lambda_upload import install_lambda
from mixed import RELEASES, Released, upgrade
from released_data import ok, wait_value
from released_site import call

JOINER = """
from sluice_lambda import on_prefix

@on_prefix("in/", batch=True)
def run(events, context):
    total = int(context.state.get("total", b"0")) + len(events)
    context.state.put("total", str(total))
    context.put("joined", str([event.version for event in events]))
    context.put("rented/total" if total > 4 else "total", str(total))
"""


def send_batch(cluster):
    for _ in range(4):
        ok(cluster.http().put("in/a", b""))


def batches(cluster):
    versions = call(cluster, "GET", "history/joined")["versions"]
    return [json.loads(cluster.http().get("joined", f"?version={each['version']}").body) for each in versions]


@pytest.mark.parametrize("release", [commit for commit, (level, _) in RELEASES.items() if level >= 4], indirect=True)
def test_joint_results_are_finished_and_explained_and_their_events_do_not_run_again(release, tmp_path):
    with Released(release.build) as cluster:
        cluster.wait_level(release.level)
        call(cluster, "PUT", "pools/rented", {"shards": 1})
        install_lambda(cluster, "joiner", JOINER, batch=4, batch_ms=10000, deadline_ms=30000)
        send_batch(cluster)
        wait_value(cluster, "total", b"4")
        cluster.cli("backup", "--history", tmp_path)
        # The second batch commits, but its last write is still in the outbox when the node crashes.
        call(cluster, "PUT", "quotas/rented", {"objects": 0})
        cluster.wait_for(lambda: cluster.http().put("rented/probe", b"").code == "quota_exceeded", 30, "the quota does not apply")
        send_batch(cluster)
        wait_value(cluster, "joined", b"[5, 6, 7, 8]")
        assert cluster.http().get("rented/total").status == 404

        upgrade(cluster, signal.SIGKILL)
        cause = call(cluster, "GET", "cause/joined?version=1")
        assert (cause["lambda"], cause["batch"], cause["event"]["version"]) == ("joiner", True, 4)
        call(cluster, "PUT", "quotas/rented", {"objects": 100})
        wait_value(cluster, "rented/total", b"8")
        send_batch(cluster)
        wait_value(cluster, "rented/total", b"12")
        assert batches(cluster) == [[1, 2, 3, 4], [5, 6, 7, 8], [9], [10], [11], [12]]
        assert cluster.http().get("rented/total").headers["Sluice-Version"] == "5"

    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path)
        send_batch(restored)
        wait_value(restored, "rented/total", b"8")
        assert batches(restored) == [[1, 2, 3, 4], [5], [6], [7], [8]]
