"""Power cuts under a mixed load. Each node has its own ext4 disk, which loses the writes that were not synced.

SLUICE_SEED determines the values and the kinds of cuts, but not their timing. SLUICE_CUTS sets the number of "a few".
"""

import collections
import contextlib
import ctypes
import os
import pathlib
import random
import re
import signal
import subprocess
import time

import pytest
from harness import Cluster
from loop_disk import STRICT, cut_power, loop_disk, restore_power
from storage_load import NODE_OPTIONS, StorageLoad
from waiting import wait_for

SEED = int(os.environ.get("SLUICE_SEED", "1"))
# The file operations at which the power fails, as unsynced.c names them.
MOMENTS = {
    "load": (),
    "value": ("sync.values", "synced.values"),
    "flush": ("sync.sst", "synced.sst", "sync.manifest", "synced.manifest"),
    "collection": ("punched.values", "punched.values", "removed.sst"),
    "recovery": ("renamed", "sync.manifest", "sync.values", "sync.sst", "synced.sst", "punched.values"),
}
WRITE_AND_WAIT = 7  # the flags of sync_file_range


@pytest.fixture(scope="module")
def library(tmp_path_factory):
    path = tmp_path_factory.mktemp("power") / "unsynced.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", path, pathlib.Path(__file__).with_name("unsynced.c")], check=True)
    return path


def write_back_some(disk, draw):
    """Before a real cut, the kernel may have written any part of the unsynced data, and all changes of metadata."""
    for path in disk.glob("data/*/*"):
        if path.is_file():
            with open(path, "rb") as file:
                for reach in (1 << 14, 1 << 18, 1 << 22):
                    offset = max(0, path.stat().st_size - draw.randrange(reach))
                    ctypes.CDLL(None).sync_file_range(file.fileno(), ctypes.c_int64(offset), ctypes.c_int64(reach // 4), WRITE_AND_WAIT)
    with open(disk / "commit", "wb", buffering=0) as file:
        file.write(b"x")
        os.fsync(file)


class Powered(Cluster):
    def __init__(self, nodes, directory, library):
        super().__init__(nodes=nodes, fabric="tcp", directory=directory, sluiced_options=NODE_OPTIONS)
        self.draw = random.Random(SEED)
        self.landed, self.log_offsets = collections.Counter(), collections.Counter()
        self.disks = {node: directory / f"disk{node}" for node in self.nodes}
        for node, process in self.nodes.items():
            (directory / f"triggers{node}").mkdir()
            process.command[process.command.index("--data") + 1] = str(self.disks[node] / "data")
            process.env = {"LD_PRELOAD": str(library), "POWER_TRIGGERS": str(directory / f"triggers{node}")}

    def dies_at(self, node, moment, cause):
        """Whether the node reaches one of the moment's operations soon after `cause`."""
        trigger = self.directory / f"triggers{node}" / self.draw.choice(MOMENTS[moment])
        trigger.touch()
        cause()
        with contextlib.suppress(AssertionError):
            wait_for(lambda: not trigger.exists(), 1.5, interval=0.001)
        reached = not trigger.exists()
        trigger.unlink(missing_ok=True)
        return reached

    def remove_a_pool(self):
        """This makes the nodes flush, compact and collect. The power can fail at any of these requests."""
        client = self.http(0.5)
        with contextlib.suppress(OSError):
            client.call("PUT", "/v1/pools/scratch", '{"shards": 1}', Content_Type="application/json")
            client.put("scratch/frame", random.Random(0).randbytes(100_000))
            client.call("DELETE", "/v1/pools/scratch?force=true")

    def cut(self, nodes, moment):
        for node in nodes:
            self.nodes[node].child.kill()
        for node in nodes:
            assert self.nodes[node].child.wait() == -signal.SIGKILL, f"node {node} has exited by itself"
            if self.draw.random() < 0.5:
                write_back_some(self.disks[node], random.Random(self.draw.random()))
            cut_power(self.disks[node])
            restore_power(self.disks[node], STRICT)
        self.landed[moment] += 1

    def start_nodes(self, nodes):
        for node in nodes:
            self.nodes[node].start()

    def assert_intact(self):
        """A repair from another replica would hide a loss from the clients."""
        for node, process in self.nodes.items():
            with open(process.log, "rb") as log:
                log.seek(self.log_offsets[node])
                lines, self.log_offsets[node] = log.readlines(), log.tell()
            for line in lines:
                assert not re.search(b"[Cc]orrupt|damage|quarantin", line), f"node {node} reports a loss: {line}"
            assert process.running(), f"node {node} has exited by itself"

    def recovered(self):
        self.assert_intact()
        state = self.http(1).call("GET", "/v1/cluster").json
        return all(node["reachable"] for node in state["nodes"]) and all(shard["leader"] for shard in state["shards"])

    def outage(self, load, moment, everywhere):
        first = self.draw.choice(list(self.nodes))
        nodes = list(self.nodes) if everywhere else [first]
        with load.running() as progress:
            progress()
            # Retention starts only after a node has run for a while.
            time.sleep(self.draw.uniform(1.5, 2.5) if moment == "collection" else self.draw.uniform(0, 0.5))
            aimed = moment not in ("load", "recovery") and self.dies_at(first, moment, (lambda: None) if moment == "value" else self.remove_a_pool)
            self.cut(nodes, moment if aimed else "load")
            if moment == "recovery":
                self.cut(nodes, moment if self.dies_at(first, moment, lambda: self.start_nodes(nodes)) else "load")
            self.start_nodes(nodes)
            wait_for(self.recovered, 60, "the nodes do not recover")

    def survive(self, load, cuts):
        number = 0
        while self.landed.total() < cuts:
            number += 1
            self.outage(load, list(MOMENTS)[-number % len(MOMENTS)], everywhere=number % 3 != 0)
            load.verify(everything=number % 25 == 0)
        load.verify_each_node()
        self.assert_intact()


@contextlib.contextmanager
def powered(nodes, directory, library):
    cluster = Powered(nodes, directory, library)
    with contextlib.ExitStack() as stack:
        for disk in cluster.disks.values():
            stack.enter_context(loop_disk(disk, "3G"))
        stack.enter_context(cluster)
        load = StorageLoad(cluster, SEED)
        try:
            yield cluster, load
        finally:
            print(f"\nseed {SEED}, {nodes} nodes; cuts: {dict(cluster.landed)}; writes: {dict(load.steps)}; expired: {load.expired}")


@pytest.mark.deep
@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.long_variants("3")
def test_a_few_power_cuts_lose_nothing(tmp_path, library, nodes):
    with powered(nodes, tmp_path, library) as (cluster, load):
        cluster.survive(load, int(os.environ.get("SLUICE_CUTS", 5 if nodes == 1 else 3)))


@pytest.mark.long
@pytest.mark.parametrize("nodes", [1, 3])
def test_a_hundred_power_cuts_lose_nothing(tmp_path, library, nodes):
    with powered(nodes, tmp_path, library) as (cluster, load):
        cluster.survive(load, 100)
        assert set(cluster.landed) == set(MOMENTS) and load.expired > 0


@pytest.mark.long
@pytest.mark.parametrize("files", ["data/log", ".values", ".sst", "MANIFEST"])
def test_a_missing_sync_is_noticed(tmp_path, library, files):
    with powered(1, tmp_path, library) as (cluster, load):
        cluster.nodes[1].env["POWER_OMIT"] = files  # from the first restart on
        with pytest.raises(AssertionError, match=r"reports a loss|exited by itself|acknowledged twice|is lost|other bytes|: (404|500) ") as noticed:
            cluster.survive(load, 20)
        print(str(noticed.value)[:300])
