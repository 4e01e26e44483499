"""The disk becomes full or read-only at each step of RocksDB's start, flush and stop."""

import errno
import itertools
import os
import shutil
import signal

import pytest
from harness import Cluster
from waiting import wait_for

ERRORS = ["ENOSPC", "EROFS", "EDQUOT"]


def runs_into(error, changes, node, library, work):
    """Runs the node until it has done `work` or cannot start, and stops it. Returns whether a call has failed."""
    node.log.write_text("")
    node.env = {"LD_PRELOAD": library, "STORE_CHANGES": str(changes), "STORE_ERROR": str(getattr(errno, error))}
    node.start()
    node.env, cause = None, os.strerror(getattr(errno, error))
    wait_for(lambda: not node.running() or any(text in node.log.read_text() for text in (cause, "listening on")), show=node.log.read_text)
    if "listening on" in node.log.read_text():
        work()
    node.kill(signal.SIGTERM)
    log = node.log.read_text()
    assert node.child.returncode == 0 or (node.child.returncode == 1 and cause in log), f"after {changes} changes: {log}"
    return "the store is unwritable" in log


@pytest.mark.deep
@pytest.mark.parametrize(("error", "stride"), [("ENOSPC", 7), ("EROFS", 11), *(pytest.param(each, 1, marks=pytest.mark.long) for each in ERRORS)])
def test_the_node_never_aborts_and_keeps_its_data(preload, error, stride):
    values = []

    def write():
        values.append(os.urandom(5000))
        wait_for(lambda: cluster.http().put(f"kept/{len(values)}", values[-1]).status in (200, 201))

    with Cluster(nodes=1) as cluster:
        node = cluster.nodes[1]
        write()
        node.kill(signal.SIGTERM)
        for changes in itertools.count(0, stride):
            if not runs_into(error, changes, node, preload("unwritable_store"), write):
                break
            assert error == "EROFS" or node.child.returncode == 0, "the node does not wait for space"
        assert changes > 20 and len(list(cluster.directory.glob("node1/store/LOG*"))) <= 2
        node.start()
        write()
        assert [cluster.http().get(f"kept/{number + 1}").body for number in range(len(values))] == values


@pytest.mark.long
@pytest.mark.parametrize("error", ERRORS[:2])
def test_a_failed_first_start_can_be_repeated(preload, tmp_path, error):
    node = Cluster(nodes=1, directory=tmp_path).nodes[1]
    try:
        for changes in range(30):
            assert runs_into(error, changes, node, preload("unwritable_store"), lambda: None)
            assert not runs_into(error, 10**6, node, preload("unwritable_store"), lambda: None)
            shutil.rmtree(tmp_path / "node1")
    finally:
        node.kill()
