"""Brokers that refuse the bridge's markers, or that pause."""

import signal
import time

import pytest
from progress_kit import await_reports, list_as_source, until_ns
from relay import Relay
from waiting import wait_for

SECOND = 10**9


class Refuser(Relay):
    """Ends each connection that sends a marker together with these bytes."""

    def __init__(self, target, topic):
        self.topic, self.refused = topic, 0
        super().__init__(target)

    def request(self, data):
        refuses = self.topic in data and b"sluice-marker " in data
        self.refused += refuses
        return (b"", False) if refuses else (data, True)


def bridge_behind(site, refused_topic):
    site.start_broker()
    list_as_source(site)
    relay = site.enter_context(Refuser(site.broker.port, refused_topic))
    return site.bridge("--broker", f"mqtt://{relay.address}", "--subscribe", "in/#").up(), relay


def test_a_broker_that_refuses_reserved_topics_gets_markers_on_another(site):
    bridge, relay = bridge_behind(site, b"$sluice/")
    await_reports(site, 2)
    assert relay.refused == 1 and bridge.said(f"trying sluice/progress/{site.name}")


def test_a_broker_that_refuses_all_markers_still_delivers_its_messages(site):
    bridge, relay = bridge_behind(site, b"sluice/")
    bridge.await_log("--marker-topic")
    site.flush(site.device())
    assert relay.refused == 2 and until_ns(site) == 0


@pytest.mark.parametrize("options", [(), ("--marker-topic", "in/marker")], ids=["own", "covered"])
def test_a_broker_without_qos_1_gets_no_marker(site, options):
    site.start_broker("max_qos 0")
    list_as_source(site)
    bridge = site.bridge("--subscribe", "in/#", "--protocol", "3.1.1", *options).up()
    bridge.await_log("--marker-topic")
    site.device().send("in/scale", "1", qos=0)
    wait_for(lambda: site.values("in/scale"))
    assert not bridge.said("lost the broker")


@pytest.mark.deep
def test_markers_that_could_pass_waiting_readings_prove_no_time_of_the_pause(site):
    site.start_broker()
    list_as_source(site)
    watcher = site.device("marker")
    site.bridge("--subscribe", "in/#", "--time-field", "t", "--delay", "400ms", "--marker-topic", "marker").up()
    await_reports(site, 2)
    site.broker.child.send_signal(signal.SIGSTOP)
    time.sleep(3)
    resumed_ns = time.time_ns()
    site.broker.child.send_signal(signal.SIGCONT)
    times = [0]
    while times[-1] < resumed_ns:
        times.append(int(watcher.receive().payload.split()[-1]))
    repeated = max(each for each in times if times.count(each) > 1)
    assert repeated < resumed_ns - 2 * SECOND
    assert min(each for each in times if each > repeated) < resumed_ns - SECOND
    wait_for(lambda: until_ns(site) > resumed_ns)
