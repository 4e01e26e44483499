"""A node whose data directory is empty, rolled back or cloned never votes as its former self."""

import shutil
import signal
import time

import pytest
from accidents import Site, running
from harness import Process, free_ports

UNAVAILABLE = {503, 504}


def test_an_emptied_node_is_refilled_without_a_command():
    with Site() as site:
        site.pool("fast", b'{"kind":"volatile","shards":2}')
        site.fill(b"old")
        site.fill(b"held", "fast")
        site.wipe(1)
        site.fill(b"new")
        site.resume(1)
        site.until_voting([1, 2, 3])
        site.halt(2)
        site.until_read(b"held", "fast")
        site.fill(b"newer")
        site.holds_alone(1, b"newer")


@pytest.mark.deep
@pytest.mark.parametrize("accident", ["emptied", "rolled back"])
def test_a_node_that_forgot_makes_no_quorum_with_one_that_was_away(accident):
    with Site() as site:
        site.fill(b"old")
        copy = site.snapshot(3)
        # Peers learn of a node's progress twice a second while it applies entries.
        ends = time.monotonic() + 2
        while time.monotonic() < ends:
            site.fill(b"old")
        site.halt(2)
        site.fill(b"new")
        site.halt(1, 3)
        if accident == "emptied":
            site.wipe(3)
        else:
            site.put_back(3, copy)
        site.resume(2, 3)
        site.until(lambda: site.status()["nodes"][2]["rebuilding"] and "rebuil" in site.log(3), "node 3 is not rebuilt")
        assert site.read() <= UNAVAILABLE
        assert site.http().put("other", b"x", Sluice_Timeout="2s").status in UNAVAILABLE
        assert site.readiness(3).status == 503
        site.resume(1)
        site.until_read(b"new")
        site.until_voting([1, 2, 3])


@pytest.mark.deep
def test_an_old_copy_does_not_become_current_by_restarting_alone():
    with Site() as site:
        site.fill(b"old")
        site.halt(3)
        copy = shutil.copytree(site.data(3), site.directory / "copy")
        site.resume(3)
        site.until_ready(3)
        site.fill(b"new")
        site.halt(1, 2, 3)
        site.put_back(3, copy)
        for _ in range(4):
            starts = site.log(3).count("listening on")
            site.resume(3)
            site.until(lambda starts=starts: site.log(3).count("listening on") > starts, "node 3 did not start")
            site.halt(3)
        site.resume(1, 2, 3)
        site.until_logged(3, "older copy or a clone")
        site.until_voting([1, 2, 3])
        site.holds_alone(3, b"new")


@pytest.mark.deep
def test_a_node_that_lost_its_wal_is_not_taken_for_an_old_copy():
    with Site() as site:
        site.fill(b"old")
        site.halt(3, sign=signal.SIGTERM)
        for segment in (site.data(3) / "log").glob("segment-*"):
            segment.unlink()
        site.resume(3)
        site.until_logged(3, "the WAL is corrupt")
        site.until_ready(3)
        site.fill(b"new")
        site.until_voting([1, 2, 3])
        assert "older copy or a clone" not in site.log(3)
        site.holds_alone(3, b"new")


@pytest.mark.deep
def test_a_node_that_joined_is_refilled_twice():
    with Site(1) as site:
        site.fill(b"old")
        for node in 2, 3:
            site.move(node)
            site.configure(node, "--join", site.addresses[1]).start()
        for value in b"first", b"second":
            site.until_voting([1, 2, 3])
            site.wipe(3)
            site.fill(value)
            site.resume(3)
        site.until_voting([1, 2, 3])
        site.holds_alone(3, b"second")


@pytest.mark.deep
def test_a_clone_of_another_node_is_set_aside_and_refilled():
    with Site() as site:
        site.fill(b"old")
        site.put_back(3, site.snapshot(2))
        site.fill(b"new")
        site.resume(3)
        site.until_voting([1, 2, 3])
        (aside,) = site.data(3).glob("set-aside-*")
        assert '"node": 2' in (aside / "node.json").read_text()
        site.holds_alone(3, b"new")


@pytest.mark.deep
def test_a_second_process_with_a_running_nodes_number_is_refused():
    with Site() as site:
        site.fill(b"old")
        copy, address = site.snapshot(3), f"tcp:127.0.0.1:{free_ports(1)[0]}"
        command = [site.nodes[3].command[0], "--id", 3, "--data", copy, "--listen", address, f"--peer=3={address}"]
        command += [f"--peer={node}={site.addresses[node]}" for node in (1, 2)]
        with running(Process("clone", command, site.directory / "clone.log")):
            site.until_logged(1, "a second process with its number was refused")
            site.fill(b"new")
        site.until_voting([1, 2, 3])
        site.holds_alone(3, b"new")
