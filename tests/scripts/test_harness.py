"""The cluster harness keeps tests that run at the same time apart."""

import gc
import multiprocessing
import os

import pytest
from harness import Cluster, free_ports


def test_no_port_is_given_out_twice():
    ports = free_ports(3)
    with multiprocessing.get_context("fork").Pool(3) as pool:
        ports += [port for some in pool.map(free_ports, [3, 200, 200, 200], chunksize=1) for port in some]
        ports += [free_ports(1)[0] for _ in range(200)]
    assert len(set(ports)) == len(ports) == 806


def test_a_cluster_that_does_not_start_shows_its_logs_and_leaves_nothing(capsys):
    class Impatient(Cluster):
        def wait_ready(self):
            self.gateway.child.wait(30)
            raise AssertionError("no gateway")

    cluster = Impatient(nodes=1)
    cluster.gateway.command.append("--no-such-option")
    with pytest.raises(AssertionError, match="no gateway"), cluster:
        pass
    assert "no-such-option" in capsys.readouterr().err
    assert not cluster.nodes[1].running()
    assert not cluster.directory.exists()


def test_a_forked_process_leaves_the_garbage_of_its_parent_alone():
    class Cycle:
        def __init__(self):
            self.itself, self.pid = self, os.getpid()

        def __del__(self):
            if os.getpid() != self.pid:
                os._exit(1)

    child = multiprocessing.get_context("fork").Process(target=gc.collect)
    gc.disable()
    try:
        Cycle()
        child.start()
    finally:
        gc.enable()
    child.join()
    assert child.exitcode == 0
