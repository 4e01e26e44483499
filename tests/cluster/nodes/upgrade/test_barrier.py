"""A cluster of a release before 0.7.0 serves only membership, status and recovery until all members are upgraded."""

import contextlib
import signal

import grpc
import pytest
from harness import BUILD, Cluster, Process
from mixed import LEVEL, RELEASES, Released
from released_site import ReleasedSite

STEP = "stop all nodes, upgrade them and start them all"
each_old_release = pytest.mark.parametrize("release", [commit for commit, (level, _) in RELEASES.items() if level < 7], indirect=True)


def stop_all(cluster):
    for process in cluster.gateway, *cluster.nodes.values():
        process.kill(signal.SIGTERM)


def registered(cluster):
    return {node["id"] for node in cluster.status()["nodes"] if node["levels"][1] == LEVEL}


def start_upgraded(cluster, *nodes):
    stop_all(cluster)
    cluster.use(BUILD).gateway.start()
    for node in nodes:
        cluster.nodes[node].start()
    cluster.wait_for(lambda: registered(cluster) == set(nodes), 60, "the upgraded nodes do not register")


def wait_for_value(cluster):
    cluster.wait_for(lambda: cluster.http().get("farm/cow").body == b"moo", 60, "the barrier is not lifted")
    assert cluster.status()["level"] == LEVEL


def test_a_new_cluster_has_all_features_without_its_last_member():
    cluster = Cluster(nodes=3)
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        for process in cluster.gateway, cluster.nodes[1], cluster.nodes[2]:
            process.start()
        cluster.wait_ready(60)
        assert cluster.status()["level"] == LEVEL and cluster.status()["balancing"]
        assert cluster.http().put("farm/cow", b"moo", **{"Sluice-Labels": "a=b"}).status == 201
        cluster.nodes[3].start()
        cluster.wait_for(lambda: all(shard["state"] == "ok" for shard in cluster.status()["shards"]), 60, "the last member does not join")


@each_old_release
@pytest.mark.long_variants("67483e2b", "502ddcb5")
def test_every_interface_names_a_missing_member_which_can_then_be_removed(release, stubs):
    with Released(release.build, nodes=3) as cluster:
        site = ReleasedSite(cluster, release)
        cluster.nodes[3].kill()
        cluster.wait_ready()
        assert cluster.http().put("farm/cow", b"moo").status == 201
        start_upgraded(cluster, 1, 2)

        for method, path in ("PUT", "/v1/objects/farm/cow"), ("GET", "/v1/objects/farm/cow"), ("GET", "/v1/objects"), ("GET", "/v1/pools"), \
                ("POST", "/v1/cluster/balancing"), ("GET", "/v1/watch?prefix=farm"), ("GET", "/readyz"):
            response = cluster.http().call(method, path, b"baa" if method == "PUT" else None)
            assert response.status == 503 and "node 3 has not" in response.json["detail"] and STEP in response.json["detail"], path
        with stubs.fails(grpc.StatusCode.UNAVAILABLE, STEP):
            stubs.Client(f"127.0.0.1:{cluster.grpc_port}").store.Get(stubs.pb.GetRequest(key="farm/cow"), timeout=2)
        assert STEP in cluster.cli("get", "farm/cow", "--timeout", "1s", status=None).stderr
        assert STEP in cluster.cli("cluster").stdout
        assert STEP in " ".join(cluster.cli("doctor", status=None).stdout.split())

        cluster.cli("cluster", "remove", 3, "--force")
        wait_for_value(cluster)
        site.check(cluster)


@each_old_release
@pytest.mark.long_variants("67483e2b", "502ddcb5")
def test_an_old_peer_and_an_old_gateway_get_nothing_until_the_last_node_is_upgraded(release):
    with Released(release.build, nodes=3) as cluster:
        site = ReleasedSite(cluster, release)
        assert cluster.http().put("farm/cow", b"moo").status == 201
        start_upgraded(cluster, 1, 2)
        cluster.run(3, release.build / "sluiced")
        cluster.wait_for(lambda: "node 3 runs a release before 0.7.0" in cluster.log(1), 30, "the old peer is not reported")
        cluster.gateway.kill()
        cluster.use(release.build).gateway.start()
        cluster.wait_for(lambda: STEP in cluster.http().put("farm/cow", b"baa").json["detail"], 30, "an old gateway gets no reason")

        cluster.run(3, BUILD / "sluiced")
        cluster.gateway.kill()
        cluster.use(BUILD).gateway.start()
        wait_for_value(cluster)
        site.check(cluster)


@each_old_release
@pytest.mark.long_variants("67483e2b", "502ddcb5")
def test_a_node_does_not_convert_its_directory_beside_older_nodes(release):
    with Released(release.build, nodes=3) as cluster:
        cluster.nodes[1].kill(signal.SIGTERM)
        before = cluster.digest(1)
        cluster.refused(1, f"runs a release before 0.7.0.*{STEP}")
        assert cluster.digest(1) == before
        cluster.run(1, release.build / "sluiced")
        cluster.wait_for(cluster.whole, 60, "the old program does not start again")


def test_a_node_does_not_stop_a_cluster_whose_upgrade_to_0_7_0_is_unfinished(released_6, released_7):
    with Released(released_6, nodes=3) as cluster:
        for node in 1, 2:
            cluster.replace(node, released_7 / "sluiced", 7)
        for node in 1, 3:
            cluster.nodes[node].kill(signal.SIGTERM)
        cluster.refused(1, "node 3 has never run it")
        cluster.run(1, released_7 / "sluiced")
        cluster.run(3, BUILD / "sluiced")
        cluster.wait_level(7)


def test_nodes_of_0_7_0_join_and_restart_during_a_rolling_upgrade(released_7):
    with Released(released_7, nodes=3) as cluster:
        assert cluster.http().put("farm/cow", b"moo").status == 201
        for node in 1, 2:
            cluster.replace(node, BUILD / "sluiced", LEVEL)
        command = [released_7 / "sluiced", "--id", 4, "--data", cluster.data(4), "--listen", f"{cluster.addresses[1]}-4", "--join", cluster.addresses[1],
                   "--segment-bytes", 1 << 20]
        cluster.nodes[4] = Process("node4", command, cluster.directory / "node4.log").start()
        cluster.wait_for(lambda: len(cluster.status()["nodes"]) == 4 and cluster.whole(4, 7), 60, "the node of 0.7.0 does not join")
        cluster.replace(3, BUILD / "sluiced", LEVEL)
        # After a crash, a node replays the map from level 1, through maps that are behind the barrier.
        for node in 4, 1:
            cluster.nodes[node].kill()
            cluster.nodes[node].start()
            cluster.wait_for(cluster.whole, 60, f"node {node} does not return")
            assert cluster.http().put(f"farm/{node}", b"moo").status == 201
        assert cluster.status()["level"] == 7
        cluster.replace(4, BUILD / "sluiced", LEVEL)
        cluster.wait_level(LEVEL)
        wait_for_value(cluster)


def test_a_cluster_whose_last_member_never_started_is_completed_by_an_empty_node(released_7):
    cluster = Released(released_7, nodes=3)
    with contextlib.ExitStack() as stack:
        stack.push(cluster)
        for process in cluster.gateway, cluster.nodes[1], cluster.nodes[2]:
            process.start()
        cluster.wait_ready(60)
        assert cluster.http().put("farm/cow", b"moo").status == 201
        start_upgraded(cluster, 1, 2)
        assert "an empty data directory" in cluster.http().get("farm/cow").json["detail"]
        cluster.nodes[3].start()
        wait_for_value(cluster)
