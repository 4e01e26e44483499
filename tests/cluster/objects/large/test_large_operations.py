"""What an operator does around large objects: moving their chunks, freeing their space, interrupting a transfer."""

import signal

import pytest
from harness import Cluster
from large_kit import CHUNK, MIB, append, begin, content, hurry, run, same, stored
from relay import Relay

from delivery_kit import upload  # isort: skip  (large_kit extends the path)
from designated_kit import Designated  # isort: skip
from sluice_cli import start_cli

pytestmark = pytest.mark.deep
VALUE = content(1)
IDLE = 'from sluice_lambda import on_prefix\n@on_prefix("other/")\ndef run(event, context):\n    pass\n'


def chunk_pools(cluster: Cluster) -> set[str]:
    return {shard["pool"] for shard in cluster.status()["shards"] if shard["pool"].startswith("_sluice/large-")}


def test_a_pool_of_chunks_can_be_moved_and_keeps_its_retention():
    with Designated("disk=new", "disk=old", "disk=none") as cluster:
        assert cluster.put_pool("moved", selector="disk=old", replicas=1, shards=1).status == 200
        run(cluster, "put", "moved/a", "--timeout", 30, input=VALUE)
        (chunks,) = chunk_pools(cluster)
        before = cluster.http().call("GET", f"/v1/pools/{chunks}").json
        for pool in "moved", chunks:
            run(cluster, "pool", "put", pool, "--selector", "disk=new", "--timeout", 30)
        after = cluster.http().call("GET", f"/v1/pools/{chunks}").json
        assert (after["selector"], after["retention"]) == ("disk=new", before["retention"])
        assert cluster.put_pool(chunks, retention={"count": 9}).status == 403
        cluster.wait_for(lambda: cluster.holders(chunks) == {1}, 90, "the chunks do not move")
        assert same(run(cluster, "get", "moved/a", "--timeout", 30), VALUE)

        assert cluster.put_pool("stays", selector="disk=old", replicas=1, shards=1).status == 200
        run(cluster, "put", "stays/a", "--timeout", 30, input=VALUE)
        (further,) = chunk_pools(cluster) - {chunks}
        assert (cluster.holders(further), cluster.holders(chunks)) == ({2}, {1})


def test_a_lambda_that_is_kept_for_graphs_does_not_delay_retention(tmp_path):
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as cluster:
        upload(cluster, tmp_path, "idle.py", IDLE, "--for-graphs")
        run(cluster, "pool", "put", "counted", "--shards", 1, "--policy", '{"retention": {"count": 1}}')
        for value in b"1", b"2":
            run(cluster, "put", "counted/a", input=value)
        cluster.wait_for(lambda: cluster.http().get("counted/a", "?version=1").status == 410, 30, "retention waits")


def test_a_disabled_lambda_does_not_keep_deleted_chunks(tmp_path):
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 100)) as cluster:
        upload(cluster, tmp_path, "idle.py", IDLE)
        run(cluster, "lambda", "disable", "idle")
        http = cluster.http()
        assert append(http, "abandoned", begin(http, "abandoned"), 0, VALUE[:CHUNK]).status == 200
        (chunk,) = [key for key in stored(cluster) if "/c/" in key]
        hurry(cluster)
        cluster.wait_for(lambda: cluster.http().get(chunk, "?version=1").status in (404, 410), 60, "the chunk is kept")


@pytest.mark.parametrize("command", ["get", "backup"])
def test_a_signal_leaves_no_partial_file(tmp_path, command):
    arguments = ["get", "big", "-o", tmp_path / "big"] if command == "get" else ["backup", tmp_path]
    with Cluster(nodes=1) as cluster:
        assert cluster.http().put("big", VALUE).status == 201
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
            with Relay(cluster.url) as relay:
                relay.response = lambda data, relay=relay: stalled(relay, data)
                with start_cli(*arguments, "--url", relay.url, "--timeout", "60", before=["env", "--default-signal"]) as transfer:
                    try:
                        cluster.wait_for(lambda: any(each.stat().st_size for each in tmp_path.iterdir()), 30, "nothing arrives")
                    finally:
                        transfer.send_signal(number)
            assert (transfer.returncode, list(tmp_path.iterdir())) == (-number, [])


def stalled(relay: Relay, data: bytes) -> tuple[bytes, bool]:
    """Passes the first 10 MiB, and swallows the rest."""
    relay.received += len(data)
    return data if relay.received < 10 * MIB else b"", True
