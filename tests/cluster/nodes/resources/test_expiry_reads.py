"""Expiry finds the oldest objects without reading the values between them, however many keys a shard has."""

import pytest
import sluice
from byte_counts import call, io_bytes, noise, restart
from mixed import LEVEL, Mixed
from waiting import wait_for

# The history stays, so that no compaction reads it.
OPTIONS = ("--segment-bytes", 1 << 20, "--history-ms-min", 3_600_000)
FRAMES, FRAME_BYTES = 200, 600_000


@pytest.mark.long
@pytest.mark.parametrize(("count", "key_bytes", "retention"), [(20_000, 20, {"ttl": "1s"}), (6000, 900, {"max_bytes": 1000})], ids=["ttl", "max_bytes"])
def test_expiry_of_more_keys_than_its_walk_holds_skips_the_log(count, key_bytes, retention):
    keys = [f"site/{noise(number, 6).hex()}".ljust(key_bytes, "-") for number in range(count)]
    with Mixed(nodes=1, sluiced_options=OPTIONS) as cluster:
        cluster.wait_level(LEVEL)
        call(cluster, "PUT", "pools/site", {"shards": 1})
        client = sluice.Client(cluster.url, timeout=90)
        for number in range(FRAMES):
            client.batch(sluice.Put(key, b"1") for key in keys[number::FRAMES])
            client.put("site/frame", noise(number, FRAME_BYTES).ljust(FRAME_BYTES * 3 // 2))  # it compresses, so it has no outline
        restart(cluster)
        before = io_bytes(cluster, "rchar")
        call(cluster, "PATCH", "pools/site", {"retention": retention})
        wait_for(lambda: cluster.http().get(keys[-1]).status == 404, 120, "the newest key does not expire", interval=0.3)
        cost = io_bytes(cluster, "rchar") - before
        print(f"read {cost} bytes")
        assert {each.key for each in client.list("site/")} <= {"site/frame"}
        assert cost < FRAMES * FRAME_BYTES // 4
