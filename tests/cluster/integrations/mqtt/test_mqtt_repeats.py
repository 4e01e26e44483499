"""A reading that arrives again counts once, and equal readings of a coarse clock all count."""

import json
import time

import pytest
from mqtt_kit import PROTOCOLS
from relay import Relay
from waiting import wait_for


class MutingRelay(Relay):
    """After `mute`, the broker gets no more bytes from the bridge's present connection, and so no acknowledgement."""

    connections = muted = 0

    def mute(self):
        self.muted = self.connections

    def filters(self):
        self.connections += 1
        number = self.connections
        return lambda data: (data if number > self.muted else b"", True), self.response


def reading(value, second):
    return json.dumps({"time": second, "value": value}).encode()


def start_bridge(site, *options):
    site.start_broker()
    relay = site.enter_context(MutingRelay(site.broker.port))
    bridge = site.bridge("--broker", f"mqtt://{relay.address}", "--subscribe", "in/#", "--time-field", "time", *options)
    return bridge.up(), relay, site.device()


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize("killed", [False, True], ids=["disconnected", "killed"])
def test_a_redelivered_reading_counts_once(site, protocol, killed):
    bridge, relay, device = start_bridge(site, "--protocol", protocol)
    now = int(time.time())
    sent = [reading("open", now), reading("closed", now), reading("open", now), reading("closed", now + 1)]
    relay.mute()
    for each in sent:
        device.send("in/door", each)
    wait_for(lambda: site.values("in/door") == sent)
    if killed:
        bridge.kill()
    relay.break_all()
    if killed:
        bridge.up()
    site.flush(device)
    assert site.values("in/door") == sent


def test_a_reading_that_its_device_publishes_again_counts_once(site):
    _, _, device = start_bridge(site)
    now = int(time.time())
    device.send("in/meter", reading(1, now))
    device.send("in/plain", b"on")
    site.flush(device)
    time.sleep(3)
    device.send("in/meter", reading(1, now))
    device.send("in/plain", b"on")
    device.send("in/meter", reading(1, now + 1))
    site.flush(device)
    assert site.values("in/meter") == [reading(1, now), reading(1, now + 1)]
    assert site.values("in/plain") == [b"on", b"on"]


def test_equal_pulses_within_a_second_all_count(site):
    bridge, _, device = start_bridge(site)
    bridge.stop()
    sent = [reading(1, int(time.time()))] * 3
    for each in sent:
        device.send("in/meter", each)
    bridge.up()
    site.flush(device)
    assert site.values("in/meter") == sent
