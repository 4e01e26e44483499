"""Retries for a stated time, event IDs, and the manual's webhook recipe."""

import http.server
import re
import threading
import time

import pytest
from harness import ROOT, Cluster
from lambda_upload import install_lambda, lambda_status
from waiting import wait_for

RECIPE = re.search(r"(?s)# notify\.py\n(.*?)```", (ROOT / "docs/lambdas/recipes.md").read_text())[1]
CAPS = "--lambda-caps", "network=yes"


class Receiver(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        status = self.server.status
        self.server.calls.append((self.headers["Idempotency-Key"], self.rfile.read(int(self.headers["Content-Length"])), status, time.monotonic()))
        self.send_response(status)
        self.send_header("Location", "/moved")
        self.end_headers()

    def do_GET(self):
        self.send_response(200)
        self.end_headers()


@pytest.fixture
def receiver():
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Receiver) as server:
        server.calls, server.status = [], 503
        threading.Thread(target=server.serve_forever, args=[0.02]).start()
        yield server
        server.shutdown()


def install(cluster, receiver, source=RECIPE, **manifest):
    install_lambda(cluster, "notify", source, network=True, load_timeout_ms=30000, config={"url": f"http://127.0.0.1:{receiver.server_port}/"}, **manifest)


def delivered(receiver):
    return [(identifier, body) for identifier, body, status, _ in receiver.calls if status == 204]


def test_an_event_is_parked_only_after_its_time_and_replayed_with_its_id(receiver):
    with Cluster(nodes=1, sluiced_options=CAPS) as cluster:
        install(cluster, receiver, retry_ms=2000)
        cluster.http().put("alerts/gate", b"open")
        wait_for(lambda: lambda_status(cluster, "notify")["parked"] == 1)
        assert time.monotonic() - receiver.calls[0][3] >= 2 and len(receiver.calls) in (5, 6)
        receiver.status = 204
        cluster.cli("lambda", "replay", "notify")
        assert wait_for(lambda: delivered(receiver)) == [(receiver.calls[0][0], b"open")]
        assert len({call[0] for call in receiver.calls}) == 1


def test_a_redirect_is_a_failure_that_is_retried(receiver):
    receiver.status = 301
    with Cluster(nodes=1, sluiced_options=CAPS) as cluster:
        install(cluster, receiver, retry_ms=3600000)
        cluster.http().put("alerts/gate", b"open")
        wait_for(lambda: "301" in (lambda_status(cluster, "notify")["last_error"] or ""))
        receiver.status = 204
        assert wait_for(lambda: delivered(receiver)) == [(receiver.calls[0][0], b"open")]


def test_no_example_follows_a_redirect_without_noticing():
    files = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "examples").glob("*/*.py"), *(ROOT / "lambdas").rglob("*.py")]
    assert [line for file in files for line in re.findall(r".*urlopen\(.*", file.read_text()) if ".url == " not in line] == []


@pytest.mark.deep
def test_alerts_outlast_an_outage_and_a_failover_in_order(receiver):
    with Cluster(sluiced_options=CAPS) as cluster:
        install(cluster, receiver, retry_ms=3600000)
        for body in b"open", b"closed":
            cluster.http().put("alerts/gate", body)
        wait_for(lambda: len(receiver.calls) >= 6)
        cluster.nodes[cluster.leader_of("alerts/gate")].kill()
        receiver.status = 204
        wait_for(lambda: len(dict(delivered(receiver))) == 2)
        assert list(dict(delivered(receiver)).values()) == [b"open", b"closed"]
        assert len({call[0] for call in receiver.calls}) == 2 and lambda_status(cluster, "notify")["parked"] == 0


@pytest.mark.deep
def test_each_kind_of_event_has_its_own_id_across_a_restart(receiver):
    source = """
import urllib.request
from sluice_lambda import config, on_prefix, on_timer, on_window

URL = config()["url"]

def call(event, name):
    urllib.request.urlopen(urllib.request.Request(URL, name.encode(), {"Idempotency-Key": event.id})).close()

@on_prefix("arm/")
def arm(event, context):
    context.set_timer("a", after=0.1)
    context.set_timer("b", after=0.1)

for name in "ab":
    on_timer(name)(lambda event, context, name=name: call(event, name))
on_window("arm/", size=0.2, step=0.1)(lambda window, context: call(window.event, str(window.start_ns)))
"""
    with Cluster(nodes=1, sluiced_options=CAPS) as cluster:
        cluster.cli("pool", "put", "arm", "--lateness", "0.1")
        cluster.cli("pool", "put", "alerts", "--kind", "trigger")
        install(cluster, receiver, source, retry_ms=3600000, order="free")
        cluster.http().put("arm/gate", b"1")
        wait_for(lambda: len({call[1] for call in receiver.calls}) == 4, show=lambda: lambda_status(cluster, "notify"))
        cluster.nodes[1].kill()
        receiver.status = 204
        cluster.nodes[1].start()
        wait_for(lambda: len(set(delivered(receiver))) == 4)
        assert len({call[0] for call in receiver.calls}) == 4
        install(cluster, receiver)
        for _ in range(3):
            cluster.cli("put", "alerts/bell", input="ring")
        wait_for(lambda: len({call[0] for call in receiver.calls}) == 7)
