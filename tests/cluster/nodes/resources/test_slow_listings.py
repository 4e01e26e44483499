"""Backups and mirrors finish although a slow disk makes their listings outlast a timeout before the first record."""

import json
import random
import signal
import time

import pytest
from harness import Empty
from waiting import wait_for

pytestmark = pytest.mark.long


def batch(cluster, operations):
    response = cluster.http(60).call("POST", "/v1/batch", json.dumps({"operations": operations}), Content_Type="application/json")
    assert response.status == 200, response.body


@pytest.fixture
def source(preload, tmp_path):
    """A node with empty caches and slow reads, and a time at which only the last of its keys existed."""
    cluster, draw = Empty(nodes=1, sluiced_options=("--root-shards", 1)), random.Random(1)
    node = cluster.nodes[1]
    node.env = {"LD_PRELOAD": preload("slow_disk"), "SLOW_DISK": str(tmp_path)}
    with cluster:
        cut = cluster.http().put("farm/zulu", b"last").json["time_ns"]
        for _ in range(8):
            keys = [f"farm/{draw.randbytes(100).hex()}" for _ in range(1000)]
            batch(cluster, [{"op": "put", "key": key, "data": "eA=="} for key in keys])
            batch(cluster, [{"op": "delete", "key": key} for key in keys])
        node.kill(signal.SIGTERM)
        node.start()
        wait_for(lambda: cluster.http().get("farm/zulu").status == 200, 60, "the node has not returned")
        (tmp_path / "reads").touch()
        (tmp_path / "slow").touch()
        yield cluster, cut
        (tmp_path / "slow").unlink()


def test_a_backup_passes_newer_keys(source, tmp_path):
    cluster, cut = source
    began = time.monotonic()
    cluster.cli("backup", "--at", cut, "--timeout", "3s", tmp_path / "backup")
    assert time.monotonic() - began > 3, "the disk is too fast for this test"
    with Empty(nodes=1) as target:
        target.cli("restore", tmp_path / "backup")
        assert target.cli("ls").stdout.split() == ["farm/zulu"]


def test_a_mirror_passes_deleted_keys(source):
    cluster, _ = source
    with Empty(nodes=1) as target:
        began = time.monotonic()
        cluster.cli("mirror", "add", "up", "--prefix", "farm/", "--into", "farm/", "--to", target.url, "--no-history")
        wait_for(lambda: target.http().get("farm/zulu").body == b"last", 240, "the last key does not arrive", interval=0.5)
        assert time.monotonic() - began > 10, "the disk is too fast for this test"
        assert target.cli("ls").stdout.split() == ["farm/zulu"]
