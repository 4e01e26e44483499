"""A prefix's history does not silently leave out what a volatile pool has lost."""

from harness import Cluster


def test_a_range_from_before_the_loss_fails_or_names_the_gap():
    with Cluster(nodes=1) as cluster:
        def history(query):
            return cluster.http().call("GET", "/v1/history?prefix=farm/" + query)

        before = cluster.http().put("farm/gate", b"1").json["time_ns"]
        cluster.cli("pool", "put", "farm/live", "--kind", "volatile", "--shards", 1)
        cluster.http().put("farm/live/frame", b"1")
        assert len(history(f"&from={before}").json["versions"]) == 2
        cursor = history(f"&from={before}&limit=1").json["cursor"]
        cluster.stop()
        cluster.start()
        after = cluster.http().put("farm/live/frame", b"2").json["time_ns"]

        for refused in history(f"&from={before}"), history(f"&cursor={cursor}"):
            assert (refused.status, refused.code) == (410, "epoch_lost")
        assert "farm/live" in history(f"&from={before}").json["detail"]
        assert [gap["pool"] for gap in history(f"&from={before}&gaps=true").json["gaps"]] == ["farm/live"]
        assert [len(history(query).json["versions"]) for query in ("", f"&from={after}")] == [2, 1]
