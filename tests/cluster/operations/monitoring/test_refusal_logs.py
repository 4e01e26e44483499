"""Both sides log a refused connection once, however often it is retried."""

import collections
import re
import signal
import time

import pytest
from accidents import running
from certificates import certificates, files
from harness import BUILD, Process
from monitoring_kit import Monitored

RETRIES_S = 2  # a gateway retries twice a second, and a node about once


def repeated(log):
    """The lines that occur twice, apart from their times and the ports of refused connections."""
    lines = [re.sub(r"refused [\d.]+:\d+", "refused", line.split(" ", 1)[1]) for line in log.splitlines()]
    return [line for line, count in collections.Counter(lines).items() if count > 1 and "this node now leads" not in line]


def test_a_node_of_another_cluster():
    with Monitored(nodes=1) as site, Monitored(nodes=1) as other:
        other.gateway.kill()
        other.halt(1, sign=signal.SIGTERM)
        other.nodes[1].command += [f"--peer=2={site.addresses[1]}"]
        other.resume(1)
        site.until_logged(1, "expected cluster")
        other.until_logged(1, "node 2 cannot be reached: refused by the peer: expected cluster")
        time.sleep(RETRIES_S)
        assert repeated(site.log(1)) == []
        assert other.log(1).count("expected cluster") == 1


@pytest.mark.deep
def test_a_gateway_that_dials_another_service(tmp_path):
    with Monitored(nodes=1) as site:
        command = [BUILD / "sluice-gateway", "--listen", "127.0.0.1:0", "--nodes", f"tcp:127.0.0.1:{site.grpc_port}"]
        with running(Process("lost", command, tmp_path / "lost.log")) as (lost,):
            site.until(lambda: "expected a Sluice handshake" in lost.log.read_text(), "the gateway logs no cause")
            time.sleep(RETRIES_S)
            assert repeated(lost.log.read_text()) == []


@pytest.mark.deep
@pytest.mark.parametrize(("name", "cause"), [("clear", "expected TLS,"), ("stranger", "certificate")])
def test_a_gateway_without_an_accepted_certificate(tmp_path, name, cause):
    certificates(tmp_path, "node")
    certificates(tmp_path, "gateway", client=True)
    certificates(tmp_path / "other", "gateway", client=True)
    site = Monitored(nodes=1)
    site.nodes[1].env = files(tmp_path, "node")
    site.gateway.env = files(tmp_path, "gateway", "SLUICE_GATEWAY_CORE_TLS_")
    foreign = files(tmp_path / "other", "gateway", "SLUICE_GATEWAY_CORE_TLS_") | {"SLUICE_GATEWAY_CORE_TLS_CA": f"{tmp_path}/ca.pem"}
    command = [BUILD / "sluice-gateway", "--listen", "127.0.0.1:0", "--nodes", site.addresses[1]]
    refused = Process(name, command, tmp_path / "refused.log", foreign if name == "stranger" else None)
    with site:
        with running(refused):
            site.until(lambda: re.search(f"cannot be reached: .*{cause}", refused.log.read_text()), "the gateway logs no cause")
            time.sleep(RETRIES_S)
        assert re.search(f"refused 127.0.0.1:.*{cause}", site.log(1))
        assert repeated(site.log(1)) == []
        assert repeated(refused.log.read_text()) == []
