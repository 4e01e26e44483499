"""The conversion of level 5 data waits while the disk is full, loses nothing, and finishes when space returns."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time

import pytest
import sluice
from byte_counts import call, cold_cost_below, io_bytes, noise
from harness import BUILD
from mixed import LEVEL, Released
from waiting import wait_for

MIB = 1 << 20
TURNS = 12
FINISHED = "finished reorganizing"


def batches():
    """Frames, values that compress, and wide rows: each kind is converted in its own way."""
    for turn in range(TURNS):
        yield {f"site/frame/{n}": noise((turn, n), 20_000) for n in range(100)}
        yield {f"site/text/{n}": noise((n, turn, "text"), 12_000).ljust(20_000) for n in range(100)}
        yield {f"site/row/{n}": b'{"id":"%s"}' % noise((n, turn, "row"), 200).hex().encode() for n in range(500)}


def fill(disk):
    with open(disk / "other", "ab", buffering=0) as other:
        while free := shutil.disk_usage(disk).free:
            with contextlib.suppress(OSError):  # a write of the node took some
                os.posix_fallocate(other.fileno(), other.seek(0, os.SEEK_END), min(free, 8 * MIB))


@pytest.mark.long
@pytest.mark.parametrize("moment", ["before", "during", "during-and-killed"])
def test_the_conversion_outlasts_a_full_disk(released_5, disk, moment):
    def assert_whole():
        assert [(each.key, each.value) for each in client.history(prefix="site/")] == written

    subprocess.run(["mount", "-o", "remount,size=300m", disk], check=True)
    cluster = Released(released_5, sluiced_options=("--segment-bytes", 4 * MIB, "--cache-bytes", 32 * MIB))
    cluster.data(1).symlink_to(disk)
    node, written = cluster.nodes[1], []
    with cluster, sluice.Client(cluster.url, timeout=90) as client:
        cluster.wait_level(5)
        call(cluster, "PUT", "pools/site", {"shards": 1})
        for batch in batches():
            client.batch(sluice.Put(*each) for each in batch.items())
            written += batch.items()
        node.kill(signal.SIGTERM)
        cluster.gateway.kill()
        if moment == "before":
            fill(disk)
        cluster.use(BUILD).start(wait=False)
        if moment != "before":
            while io_bytes(cluster, "wchar") < 12 * MIB and FINISHED not in cluster.log(1) and node.child.poll() is None:
                time.sleep(0.002)
            node.child.send_signal(signal.SIGSTOP)
            fill(disk)
            node.child.send_signal(signal.SIGCONT)
        wait_for(lambda: re.search("No space left|is read-only", cluster.log(1)), 60, "the node does not notice the full disk")
        if moment == "during-and-killed":
            node.kill()
            node.start()
        os.truncate(disk / "other", (disk / "other").stat().st_size - 3 * MIB)  # enough to start, but not to convert
        cluster.wait_level(LEVEL)
        assert_whole()
        assert FINISHED not in cluster.log(1)

        (disk / "other").unlink()
        wait_for(lambda: FINISHED in cluster.log(1), 120, "the conversion does not resume")
        client.put("after", b"the conversion")
        assert node.child.poll() is None
        with cold_cost_below(cluster, 2 * TURNS * 70_000):  # less than one batch that was left out
            for version in range(1, TURNS + 1):
                for kind in "frame", "text":
                    client.get(f"site/{kind}/50", version=version)
        assert_whole()
        cluster.cli("cluster", "scrub")
