"""The Cluster page, and all pages while parts of the store fail."""

import shutil
import signal
import subprocess

import pytest
from console_tools import call_json, put, see_tiles
from fake_clock import FakeClock
from gateway_tools import gateway
from harness import Empty


def test_the_page_shows_nodes_leaders_and_pools(page, three_nodes):
    call_json(three_nodes.http(), "PUT", "/v1/pools/shown", {"kind": "volatile", "shards": 2, "retention": {"count": 50}})
    page.open(three_nodes.http_port, "cluster")
    page.see("#findings", "healthy")
    page.see_exactly(".node h2", ["Node 1", "Node 2", "Node 3"])
    assert all(all(word in text for word in ("Leads", "Replica lag", "Clock offset", "free of")) for text in page.texts(".node"))
    page.see("#pools tr", "shown/volatile50 versions32")
    page.click("#pools a", "shown/")
    page.see("#shards h2", "shown/")
    page.until(lambda: page.texts("#shards .accent") == [f"{each['leader']} leader" for each in three_nodes.status()["shards"] if each["pool"] == "shown"])


@pytest.mark.deep
def test_a_killed_gateway_is_reported_and_the_page_catches_up(page, three_nodes):
    put(three_nodes.http(), "killed/meter", "1")
    with gateway(three_nodes) as process:
        page.open(process.port, "objects?prefix=killed/")
        see_tiles(page, {"killed/meter": "1"})
        page.run("window.sameDocument = true")
        process.kill()
        page.see("#banner", "The gateway does not respond")
        page.see("#failure", "The page still shows")
        put(three_nodes.http(), "killed/meter", "2")
        page.click("button", "Upload")
        page.fill("[name=text]", "typed with care")
        page.fill("[name=key]", "killed/note", enter=True)
        page.see("dialog .problem", "may or may not")
        process.start()
        see_tiles(page, {"killed/meter": "2"})
        page.click("dialog button", "Upload")
        see_tiles(page, {"killed/meter": "2", "killed/note": "typed with care"})
        page.gone("#banner p, #failure")
        assert page.run("return window.sameDocument")


@pytest.mark.long
def test_a_frozen_gateway_is_reported(page, three_nodes):
    with gateway(three_nodes) as process:
        page.open(process.port, "cluster")
        page.see("#health", "Healthy")
        process.kill(signal.SIGSTOP)
        page.see("#health", "Offline")
        page.gone("#findings")
        process.kill(signal.SIGCONT)
        page.see("#findings", "healthy")


@pytest.mark.deep
def test_an_outage_says_what_is_wrong_until_it_ends(page):
    with Empty(nodes=3) as cluster:
        put(cluster.http(), "meter", "1")
        page.open(cluster.http_port, "cluster")
        page.see("#health", "Healthy")
        cluster.nodes[3].kill()
        page.see("#findings.warn", "Node 3 is unreachable")
        page.see("#health", "Degraded")
        cluster.nodes[2].kill()
        page.see("#findings.bad", "no quorum, so writes and current reads fail in the root pool. Start nodes 2 and 3 again")
        page.until(lambda: page.attributes(".node.away", "data-node") == ["2", "3"])
        page.open(cluster.http_port)
        page.see("#banner", "no quorum")
        page.see("#failure")
        assert page.texts("#welcome") == []
        for node in (2, 3):
            cluster.nodes[node].start()
        see_tiles(page, {"meter": "1"})
        page.see("#health", "Healthy")


@pytest.mark.deep
def test_a_wrong_clock_is_named(page, tmp_path):
    cluster = Empty(nodes=3)
    cluster.nodes[3].env = FakeClock(tmp_path / "clock", 600).env
    with cluster:
        page.open(cluster.http_port, "cluster")
        page.see("#findings", "The clock of node 3 is 10 min ahead")
        page.see("[data-node='3']", "+10 min")


@pytest.mark.deep
def test_a_disk_that_fills_is_named(page, tmp_path):
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400M", "none", tmp_path], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user cannot mount a file system")
    try:
        with Empty(nodes=1, directory=tmp_path, sluiced_options=("--segment-bytes", "1M", "--free-percent", 80)) as cluster:
            page.open(cluster.http_port, "cluster")
            page.see("#findings", "healthy")
            (tmp_path / "other").write_bytes(bytes(shutil.disk_usage(tmp_path).free - (332 << 20)))
            page.see("#findings.warn", "It refuses writes below 320 MiB")
            (tmp_path / "more").write_bytes(bytes(30 << 20))
            page.see("#findings.bad", "Node 1 has a full disk")
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)
