"""A mirror whose source nodes take long for each request, as they do on an overloaded machine."""

import time

import pytest
from harness import Empty
from mirror_sites import Mirror, Site
from mixed import Mixed
from relay import Relay
from waiting import wait_for

import sluice


class PausingRelay(Relay):
    """Holds responses with the value `SLOW` for longer than the mirror's first get of it waits."""

    SLOW = b"a slow value"
    until = None

    def response(self, data):
        if self.SLOW in data:
            self.until = self.until or time.monotonic() + 11
            time.sleep(max(0, self.until - time.monotonic()))
        return super().response(data)


class WarningRelay(Relay):
    """Holds the first write of a mirror's warning until it has timed out."""

    held = False

    def request(self, data):
        if b".uncorrected" in data and b'{"key":' in data and not self.held:
            self.held = True
            time.sleep(12)
        return super().request(data)


class RelayedSite(Site):
    """Its gateway reaches the node through `relay`."""

    def __init__(self, relay=PausingRelay):
        Empty.__init__(self, nodes=1, fabric="tcp")
        direct = self.addresses[1]
        self.relay = relay(direct)
        for process, prefix in (self.nodes[1], "1="), (self.gateway, ""):
            process.command[process.command.index(prefix + direct)] = f"{prefix}tcp:{self.relay.address}"
        self.nodes[1].command += ["--advertise", f"tcp:{self.relay.address}"]


@pytest.mark.long
def test_slow_responses_do_not_shrink_pages():
    source = RelayedSite()
    with source.relay, source, Site() as target, Mirror("slow", source, target, "to") as mirror:
        mirror.add()
        mirror.catch_up()
        with mirror.disconnected():
            for number in range(100):
                mirror.put(str(number))
            source.relay.delay = 0.3
        first_page = wait_for(lambda: mirror.status()["versions"], 120, "nothing arrives", interval=0.2)
        source.relay.delay = 0
        assert first_page == 100
        mirror.check()


@pytest.mark.long
def test_a_scan_that_times_out_loses_no_version():
    source = RelayedSite()
    with source.relay, source, Site() as target, Mirror("slow", source, target, "from") as mirror:
        for number in range(100):
            mirror.put(str(number % 7), PausingRelay.SLOW if number == 50 else b"x")
        mirror.add()
        mirror.check()
        assert source.relay.until and mirror.status()["versions"] == 100
        assert "is failing" not in target.gateway.log.read_text()


@pytest.mark.long
def test_a_timeout_does_not_lose_the_warning_of_a_withheld_correction(released_5):
    source = RelayedSite(WarningRelay)
    with source.relay, source, Mixed(released_5, released_5, nodes=1) as target, sluice.Client(source.url, timeout=60) as client:
        client.put("old/a", 1, event_time=10**18)
        client.withdraw("old/a", 10**18)
        client.put("old/last", 1)
        source.cli("mirror", "add", "push", "--prefix", "old/", "--to", target.url, "--into", "copy/")
        wait_for(lambda: target.http().get("copy/last").status == 200, 60, "nothing arrives", interval=0.2)
        assert source.relay.held
        assert "could not apply corrections" in source.cli("mirror", "show", "push").stdout
