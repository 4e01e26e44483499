"""Backups, mirrors and searches finish although a slow disk makes them outlast a timeout before the first record."""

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
def cluster(preload, tmp_path):
    cluster = Empty(nodes=1, sluiced_options=("--root-shards", 1))
    cluster.nodes[1].env = {"LD_PRELOAD": preload("slow_disk"), "SLOW_DISK": str(tmp_path)}
    with cluster:
        yield cluster
        (tmp_path / "slow").unlink(missing_ok=True)


def restart_with_slow_reads(cluster, tmp_path):
    cluster.nodes[1].kill(signal.SIGTERM)
    cluster.nodes[1].start()
    wait_for(lambda: cluster.http().get("farm/zulu").status == 200, 60, "the node has not returned")
    (tmp_path / "reads").touch()
    (tmp_path / "slow").touch()


@pytest.fixture
def source(cluster, tmp_path):
    """A node with empty caches and slow reads, and a time at which only the last of its keys existed."""
    draw = random.Random(1)
    cut = cluster.http().put("farm/zulu", b"last").json["time_ns"]
    for _ in range(8):
        keys = [f"farm/{draw.randbytes(100).hex()}" for _ in range(1000)]
        batch(cluster, [{"op": "put", "key": key, "data": "eA=="} for key in keys])
        batch(cluster, [{"op": "delete", "key": key} for key in keys])
    restart_with_slow_reads(cluster, tmp_path)
    return cluster, cut


def test_a_backup_passes_newer_keys(source, tmp_path):
    cluster, cut = source
    began = time.monotonic()
    cluster.cli("backup", "--no-history", "--at", cut, "--timeout", "3s", tmp_path / "backup")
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


@pytest.mark.parametrize("history", [False, True], ids=["listing", "history"])
def test_a_search_by_label_returns_a_cursor_before_its_timeout(cluster, tmp_path, history):
    draw, http = random.Random(1), cluster.http()
    for i in range(2000):
        labels = ", ".join(f"{name}={draw.randbytes(100).hex()}" for name in "abcd")
        assert http.put("farm/zulu" if history else f"farm/{i}", b"x", Sluice_Labels=labels).status in (200, 201)
    wanted = http.put("farm/zulu", b"last", Sluice_Labels="cow=7").json["version"]
    restart_with_slow_reads(cluster, tmp_path)

    path, field = ("/v1/history/farm/zulu?order=asc", "versions") if history else ("/v1/objects?prefix=farm/", "objects")
    pages, cursor = [], ""
    while cursor is not None:
        response = http.call("GET", f"{path}&label=cow=7{cursor}", Sluice_Processing_Timeout="3s")
        assert response.status == 200, response.body
        pages.append(response.json[field])
        cursor = f"&cursor={response.json['cursor']}" if response.json.get("cursor") else None
    assert len(pages) > 1, "the disk is too fast for this test"
    assert [(found["key"], found["version"]) for page in pages for found in page] == [("farm/zulu", wanted)]
