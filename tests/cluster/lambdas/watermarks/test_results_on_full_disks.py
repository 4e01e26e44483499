"""Joins, windows and replacing backfills continue once a full disk has room again."""

import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from delivery_kit import pool, wait_idle, wait_status
from harness import Cluster
from lambda_kit import PATIENCE_S
from lambda_upload import install_lambda
from marks_kit import NETWORK, MarkedFarm, await_outdated, load, past_frames, replace
from sluice_cli import start_cli
from watermarks_kit import Farm, S

import sluice

pytestmark = pytest.mark.long

PAST = 1_700_000_000 * S
SCALE = """
from sluice_lambda import config, on_prefix

factor = config()["factor"]

@on_prefix("in/")
def scale(event, context):
    if factor:
        context.put("out/" + event.key, event.decode() * factor, event_time=event.object_time_ns)
"""


@pytest.fixture
def cluster(disk: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    small = Cluster(nodes=1, sluiced_options=("--segment-bytes", "2M", *NETWORK), directory=tmp_path_factory.mktemp("logs"))
    (disk / "data").mkdir()
    (small.directory / "node1").symlink_to(disk / "data")
    with small:
        yield small


@contextlib.contextmanager
def full(cluster: Cluster, disk: Path) -> Iterator[None]:
    with open(disk / "other", "wb") as other:
        def refuses() -> bool:
            if (room := shutil.disk_usage(disk).free - (20 << 20)) > 0:
                os.posix_fallocate(other.fileno(), os.fstat(other.fileno()).st_size, room)
            return bool(cluster.http().put("probe", b"x").status == 507)

        cluster.wait_for(refuses, 60, "the disk is not full")
        yield
    (disk / "other").unlink()


def test_a_join_and_a_window_that_become_final_meanwhile(cluster: Cluster, disk: Path) -> None:
    farm = Farm(cluster, cluster.directory, weights={"lateness": "1h", "sources": ["{name}/bridge"]})
    join, _ = farm.join(), farm.window("weights/scale", "totals/scale")
    at = farm.cow(1, scale="weights/scale")
    farm.awaited(join, "a source")
    with full(cluster, disk):
        farm.report("bridge", at + S // 10)
        stalled = wait_status(cluster, join, lambda now: "disk is" in (now["error"] or ""))
        assert stalled["health"]["status"] == "stalled"
        assert [(node["recent"].get("awaited"), node["recent"]["writing"]) for node in stalled["nodes"]] == [(None, 1)]
    farm.expect([1])
    cluster.wait_for(lambda: farm.client.get(f"{farm.name}/totals/scale").body == b"1", PATIENCE_S, "the window does not run")


def test_the_first_results_of_an_import_outdate_the_join_afterwards(cluster: Cluster, disk: Path) -> None:
    farm = MarkedFarm(cluster, cluster.directory, raw={"lateness": "300ms"}, weights={"lateness": "300ms"})
    join, times = past_frames(farm)
    farm.gate.touch()
    stage = farm.stage()
    load(farm, {times[0]: 1, times[1]: 2})
    with full(cluster, disk):
        farm.gate.unlink()
        wait_status(cluster, stage, lambda now: "disk is" in (now["error"] or ""))
    await_outdated(cluster, join, "outdated_runs")
    replace(cluster, join)
    farm.expect([1, 2])


def test_a_replacing_backfill_in_the_middle_of_its_withdrawals_says_what_it_waits_for(cluster: Cluster, disk: Path) -> None:
    """The disk does not hold up the first key, which is in a volatile pool."""
    client, keys = sluice.Client(cluster.url), ("a/x", "b/x")
    pool(cluster, "out/in/a", kind="volatile")
    install_lambda(cluster, "scale", SCALE, config={"factor": 1}, load_timeout_ms=30000)
    client.put_many([(f"in/{key}", second, PAST + second * S) for key in keys for second in (1, 2)])
    wait_idle(cluster, "scale", 4)
    wait_status(cluster, "scale", lambda now: now.get("outputs"))

    def readings() -> list[list[int]]:
        return [[each.decode() for each in client.history(f"out/in/{key}", clock="event", values=True)] for key in keys]

    cluster.cli("lambda", "set", "scale", "--config", '{"factor": 0}')
    with full(cluster, disk):
        cli = start_cli("lambda", "set", "scale", "--from", "0", "--replace", url=cluster.url, stderr=subprocess.PIPE, text=True)
        told = cli.stderr.readline()
        assert "scale: the backfill waits for space" in told
        assert "waits for space to withdraw" in cluster.nodes[1].log.read_text()
        assert readings() == [[], [1, 2]]
    with cli:
        assert cli.wait(PATIENCE_S) == 0
    assert readings() == [[], []]
