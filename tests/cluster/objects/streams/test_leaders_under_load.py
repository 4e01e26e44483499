"""User code yields to the reactor, and a starved cluster keeps its leaders."""

import os
import signal
import subprocess
import time

import pytest
from harness import BUILD, Busy, Cluster, Writers
from lambda_upload import install_lambda
from mixed import LEVEL, Mixed
from procfs import children_of, thread_files
from stream_kit import PATIENCE_S, ballots, figures, leaders_stay

NICE = """
import threading
from sluice_lambda import on_prefix

@on_prefix("in/")
def where(event, context):
    context.put("thread", str(threading.get_native_id()).encode(), "text/plain")
"""


def nice_of(thread):
    return os.getpriority(os.PRIO_PROCESS, int(thread))


@pytest.mark.parametrize(("isolation", "options", "increment"), [("process", (), 5), ("inprocess", ("--lambda-nice", 3), 3)])
def test_user_code_runs_at_a_lower_priority_than_the_reactor(isolation, options, increment):
    own = nice_of(0)
    if own + increment > 19:
        pytest.skip("the tests run at the lowest priority already")
    with Cluster(nodes=1, sluiced_options=options) as cluster:
        install_lambda(cluster, "where", NICE, isolation=isolation)
        cluster.http().put("in/a", b"")
        cluster.wait_for(lambda: cluster.http().get("thread").status == 200, PATIENCE_S, "the lambda has not run")
        node = cluster.nodes[1].child.pid
        thread = int(cluster.http().get("thread").body)
        assert (thread in children_of(node)) == (isolation == "process")
        assert nice_of(thread) == own + increment
        named = {name.strip(): each for each, name in thread_files(node, "comm").items()}
        assert [nice_of(named["reactor"]), nice_of(named["inner-client"])] == [own, own]


class Starvation(Busy):
    """Stops one node after another for 250 ms, four times as long as a lease."""

    def __init__(self, cluster):
        super().__init__(self.run, [list(cluster.nodes.values())])

    def run(self, nodes):
        while not self.stopping.is_set():
            for node in nodes:
                node.kill(signal.SIGSTOP)
                time.sleep(0.25)
                node.kill(signal.SIGCONT)
                time.sleep(0.05)


@pytest.mark.long
def test_starved_nodes_raise_their_timeout_and_keep_their_leaders():
    with Cluster() as cluster, Writers(cluster, count=1) as writers:
        with Starvation(cluster):
            cluster.wait_for(lambda: min(figures(cluster, "peer_timeout_ms")) > 1000, PATIENCE_S, "the timeout has not adapted")
            cluster.wait_for(lambda: leaders_stay(cluster, 4), PATIENCE_S, "elections go on")
        assert "the peer timeout is now" in cluster.nodes[1].log.read_text()
        assert b'sluice_node_peer_timeout_ms{node="1"}' in cluster.http().call("GET", "/metrics").body
        writers.stopping.set()
        writers.threads[0].join()
        writers.verify(cluster.http())


@pytest.mark.deep
def test_a_long_timeout_outlasts_a_pause_but_does_not_wait_for_a_killed_leader():
    with Cluster(sluiced_options=("--peer-timeout-ms", 50000)) as cluster:
        assert figures(cluster, "peer_timeout_ms") == [50000] * 3

        def outlasts_a_pause():
            before, node = ballots(cluster), cluster.nodes[cluster.leader_of("probe")]
            node.kill(signal.SIGSTOP)
            time.sleep(0.8)
            node.kill(signal.SIGCONT)
            return None not in before.values() and ballots(cluster) == before
        cluster.wait_for(outlasts_a_pause, 15, "a pause causes an election")  # a new cluster also moves leaders to balance them
        cluster.nodes[cluster.leader_of("probe")].kill()
        assert cluster.http().put("probe", b"1", Sluice_Timeout="10s", Idempotency_Key="after").status == 200


@pytest.mark.deep
def test_different_timeouts_and_a_released_node_lose_no_write(released_7):
    with Mixed(nodes_from=released_7) as cluster, Writers(cluster, count=2) as writers:
        cluster.nodes[2].command += ["--peer-timeout-ms", "1000"]
        for number in (2, 3):
            cluster.replace(number, BUILD / "sluiced", LEVEL)
        for node in cluster.nodes.values():
            node.kill(signal.SIGSTOP)
            wanted = writers.total + 100
            cluster.wait_for(lambda wanted=wanted: writers.total > wanted, PATIENCE_S, f"writes wait for {node.name}")
            node.kill(signal.SIGCONT)
            cluster.wait_for(lambda: leaders_stay(cluster, 0.5), PATIENCE_S, "elections go on")
        writers.stopping.set()
        for thread in writers.threads:
            thread.join()
        writers.verify(cluster.http())


@pytest.mark.parametrize(("options", "message"), [
    (["--peer-timeout-ms", "59"], "a number from 60 to 60000"),
    (["--peer-timeout-ms", "500", "--peer-timeout-max-ms", "400"], "peer-timeout-max-ms (400) is less than peer-timeout-ms (500)"),
    (["--lambda-nice", "20"], "a number from 0 to 19"),
])
def test_bad_settings_are_refused(options, message):
    result = subprocess.run([BUILD / "sluiced", "--check-config", *options], capture_output=True, text=True, check=False)
    assert result.returncode == 64
    assert message in result.stderr
