"""What a gateway tells about a cluster that has lost nodes."""

import signal

from monitoring_kit import Monitored


def test_status_and_metrics_follow_an_outage_to_the_last_node():
    with Monitored() as site:
        site.until_states("ok")
        shards = len(site.status()["shards"])
        assert all(node["version"] and "error" not in node for node in site.status()["nodes"])

        site.halt(3, sign=signal.SIGSTOP)
        site.until_states("under_replicated")
        frozen = site.status()["nodes"][2]
        assert "did not respond" in frozen["error"]
        assert frozen["last_seen_ms"] > 0

        site.halt(2, 3)
        site.until_states("no_quorum")
        site.until(lambda: "Connection refused" in site.status()["nodes"][1]["error"], "the status gives no cause")
        site.until(lambda: site.gateway_metrics()("sluice_ready") == 0, "the gateway stays ready")
        metrics = site.gateway_metrics()
        assert metrics.by("sluice_node_up", "node") == {"1": 1, "2": 0, "3": 0}
        assert metrics("sluice_shards", state="no_quorum") == shards + 1
        shown = site.cli("cluster", status=None).stdout
        assert f"the cluster map has no quorum\n{shards} of {shards} shards have no quorum\n" in shown
        assert f"node 2 does not respond: can't connect to {site.addresses[2]}" in shown

        site.halt(1)
        assert site.gateway_metrics().by("sluice_node_up", "node") == {"1": 0, "2": 0, "3": 0}
        assert site.states() == {"no_quorum"}

        site.restart_gateway()
        site.until(lambda: site.gateway_metrics()("sluice_ready") == 0, "a gateway without a map serves no metrics")
        answer = site.http().call("GET", "/v1/cluster", Sluice_Timeout="100ms")
        assert answer.status == 503
        assert f"can't connect to {site.addresses[1]}" in answer.json["detail"]


def test_a_single_shard_without_quorum_shows_while_the_gateway_stays_ready():
    with Monitored() as site:
        site.pool("single", '{"shards": 1, "replicas": 1}')
        site.until_states("ok")
        (owner,) = (shard["leader"] for shard in site.status()["shards"] if shard["pool"] == "single")
        site.halt(owner)
        site.until_states("under_replicated", "no_quorum")
        site.until(lambda: site.gateway_metrics()("sluice_ready") == 1, "the gateway is not ready")
        assert site.gateway_metrics()("sluice_shards", state="no_quorum") == 1
