"""Labels survive restarts, the rebuilding of a replica and backups."""

import json
import shutil
import signal

import pytest
from harness import Empty
from labels_kit import FULL, TRACE, client_of, header, ok
from mixed import LEVEL, Mixed

LARGE = 65 << 20


def fill(cluster, large=False):
    with client_of(cluster) as client:
        client.put_pool("herd", shards=1)
        for size in 0, 21, 22, 23, 300, 1015:  # around the length of a trace context, and beyond that of a content type
            client.put("herd/cow", "x" * size, labels={"a": "v" * size})
            client.patch("herd/cow", "y", "append")
        client.put("herd/plain", "x")
        ok(cluster.http().put("herd/full", bytes(2 << 20), Sluice_Labels=header(FULL), traceparent=TRACE))
        if large:
            client.put("herd/large", bytes(LARGE), "video/mp4", labels=FULL)


def contents(cluster):
    with client_of(cluster) as client:
        versions = [version for each in client.list("herd/") for version in client.history(each.key, values=False)]
        assert [each.key for each in client.list("herd/", labels={"cow": 2716})][:1] == ["herd/full"]
        assert [each.version for each in client.history("herd/cow", labels={"a": "v" * 300})] == [9, 10]
    return [(each.key, each.version, each.size, each.content_type, each.labels) for each in versions]


@pytest.mark.parametrize("large", [False, pytest.param(True, marks=pytest.mark.deep)])
def test_labels_survive_restarts_and_a_restore(tmp_path, large, backup_kind):
    with Mixed(nodes=1) as cluster:
        cluster.wait_level(LEVEL)
        fill(cluster, large)
        before = contents(cluster)
        assert len(before) == 14 + large and before[12][4] == FULL
        for sign in signal.SIGKILL, signal.SIGTERM:  # from the WAL, then from the storage engine
            cluster.nodes[1].kill(sign)
            cluster.nodes[1].start()
            cluster.wait_ready()
            assert contents(cluster) == before
        cluster.cli("backup", tmp_path / "backup", *backup_kind)
    with Empty(nodes=1) as cluster:
        cluster.wait_for(lambda: cluster.status()["level"] == LEVEL, 30, "the cluster level does not rise")
        cluster.cli("restore", tmp_path / "backup")
        assert contents(cluster) == before
        assert ok(cluster.http().call("GET", "/v1/history/herd/full")).json["versions"][0]["traceparent"] == TRACE
        if large:
            with client_of(cluster) as client:
                found = client.get("herd/large")
            assert (len(found.value), found.content_type, found.labels) == (LARGE, "video/mp4", FULL)


@pytest.mark.deep
def test_a_rebuilt_replica_has_the_labels():
    with Mixed() as cluster:
        cluster.wait_level(LEVEL)
        fill(cluster)
        before = contents(cluster)
        cluster.nodes[3].kill()
        shutil.rmtree(cluster.data(3))
        cluster.nodes[3].start()

        def leads():
            cluster.http().call("POST", "/v1/cluster/transfer", json.dumps({"to": 3}))
            return cluster.leader_of("herd/cow") == 3

        cluster.wait_for(leads, 90, "the rebuilt node does not lead")
        assert contents(cluster) == before


@pytest.mark.deep
def test_a_replica_that_is_sent_a_snapshot_has_the_labels_and_the_purges():
    cluster = Mixed()
    for node in cluster.nodes.values():
        node.command += ["--history-ms-min", "100"]
    with cluster, client_of(cluster) as client:
        cluster.wait_level(LEVEL)
        fill(cluster)
        client.put_pool("herd", retention={"count": 20})
        client.put("herd/secret", "x", labels={"who": "ada"})
        cluster.nodes[3].kill()
        client.purge("herd/secret")
        client.put("herd/plain", "y", labels={"missed": "Zoë"})

        def rebuilt():
            """Leaves node 3 further behind than the tail of the log reaches, then lets it catch up."""
            cluster.nodes[3].kill()
            first = client.put("herd/filler", "x").version
            for _ in range(60):
                client.put("herd/filler", bytes(1 << 20))
            cluster.wait_for(lambda: cluster.http().get("herd/filler", f"?version={first + 30}").status == 410, 30, "history stays")
            cluster.nodes[3].start()
            cluster.wait_for(leads, 90, "the rebuilt node does not lead")
            return "a snapshot up to revision" in cluster.log(3)

        def leads():
            cluster.http().call("POST", "/v1/cluster/transfer", json.dumps({"to": 3}))
            return cluster.leader_of("herd/cow") == 3

        def others():
            return [each for each in contents(cluster) if each[0] != "herd/filler"]

        before = others()
        assert any(rebuilt() for _ in range(5)), "no snapshot was sent"
        assert others() == before
        assert [each.key for each in client.list("herd/", labels="missed=Zoë")] == ["herd/plain"]
        assert cluster.http().get("herd/secret", "?version=1").status == 410
