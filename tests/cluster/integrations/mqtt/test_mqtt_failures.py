"""Nothing is lost when the bridge, the broker or the store fails."""

import base64
import signal

import pytest
from harness import Cluster
from mqtt_kit import PROTOCOLS, Site
from relay import Relay
from waiting import wait_for


def numbers(first, end):
    return [b"%d" % number for number in range(first, end)]


def without_duplicates(values):
    return list(dict.fromkeys(values))


def behind_relay(site, mark, *options):
    relay = site.enter_context(Relay(site.cluster.http_port, mark))
    return relay, site.bridge(*options, SLUICE_URL=f"http://{relay.address}").up()


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGTERM], ids=["killed", "stopped"])
def test_no_acknowledgement_precedes_the_commit(site, protocol, ending):
    relay, bridge = behind_relay(site, b"precious", "--subscribe", "in/#", "--protocol", protocol)
    device = site.device()
    device.send("in/a", b"precious")
    wait_for(relay.reached.is_set, what="did not see the put")
    relay.released.set()  # every retry fails too
    bridge.kill(ending)
    assert site.values("in/a") == []
    relay.release()
    bridge.up()
    site.flush(device)
    assert site.values("in/a") == [b"precious"]


def test_a_put_whose_response_is_lost_is_stored_once(site):
    relay, _ = behind_relay(site, b'in/a"', "--subscribe", "in/#")
    device = site.device()
    device.send("in/a", b"1")
    wait_for(relay.reached.is_set, what="did not see the response")
    relay.release()
    site.flush(device)
    assert site.values("in/a") == [b"1"]


def test_a_watch_that_breaks_within_an_event_loses_no_change(site):
    relay, _ = behind_relay(site, base64.b64encode(b"precious"), "--publish", site.name)
    device = site.device("#")
    site.write("a", b"precious")
    wait_for(relay.reached.is_set, what="did not see the event")
    relay.release()
    site.write("a", b"next")
    assert device.take(2) == [("a", b"precious"), ("a", b"next")]


def test_the_cursor_stays_before_an_unacknowledged_change(site):
    site.start_broker()
    relay = site.enter_context(Relay(site.broker.port, b"precious"))
    bridge = site.bridge("--publish", site.name, "--broker", f"mqtt://{relay.address}").up()
    device = site.device("#")
    site.write("a", b"precious")
    wait_for(relay.reached.is_set, what="did not see the message")
    bridge.kill()
    relay.release()
    site.write("a", b"meanwhile")
    bridge.up()
    assert device.take(2) == [("a", b"precious"), ("a", b"meanwhile")]


@pytest.mark.deep
@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGTERM], ids=["killed", "stopped"])
def test_restarts_under_load_keep_every_message_and_its_order(site, ending):
    bridge = site.bridge("--subscribe", "in/#", "--publish", f"{site.name}/out", "--timeout=60").up()
    device = site.device("out/#")
    for first in range(0, 400, 100):
        bridge.kill(ending)
        for value in numbers(first, first + 100):
            device.send("in/a", value)
            site.write("out/a", value)
        bridge.up()
    site.flush(device)
    published = []
    while b"399" not in published:
        published.append(device.receive().payload)
    for values in (site.values("in/a"), published):
        assert (values if ending == signal.SIGTERM else without_duplicates(values)) == numbers(0, 400)


@pytest.mark.deep
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_killed_broker_delivers_what_it_saved(site, protocol):
    site.start_broker("persistence true")
    relay, bridge = behind_relay(site, b"in/a", "--subscribe", "in/#", "--publish", f"{site.name}/out", "--protocol", protocol)
    device = site.device("out/#", name="pump")
    for value in numbers(0, 50):
        device.send("in/a", value)
    site.broker.kill(signal.SIGUSR1)
    wait_for((site.folder / "mosquitto.db").exists, what="did not see the broker's saved queue")
    site.broker.kill()
    relay.release()
    site.write("out/a", b"meanwhile")
    bridge.await_log("waiting for the broker")
    site.broker.up()
    assert device.take(1) == [("out/a", b"meanwhile")]
    site.flush(device)
    assert without_duplicates(site.values("in/a")) == numbers(0, 50)


def test_a_lost_session_is_reported_and_replaced(site):
    bridge = site.bridge("--subscribe", "in/#").up()
    site.broker.kill()
    site.broker.up()
    bridge.await_log("subscribed", 2)
    site.flush(site.device())
    assert bridge.said("has lost this bridge's session")


@pytest.mark.deep
def test_killed_nodes_and_gateways_cause_no_duplicates(tmp_path):
    with Cluster() as cluster, Site(cluster, tmp_path) as site:
        site.bridge("--subscribe", "in/#", "--publish", f"{site.name}/out").up()
        device = site.device("out/#")
        for turn, victim in enumerate([*cluster.nodes.values(), cluster.gateway]):
            for value in numbers(turn * 100, turn * 100 + 100):
                device.send("in/a", value)
            victim.kill()
            victim.start()
            site.write("out/a", b"%d" % turn)
            site.flush(device)
        assert site.values("in/a") == numbers(0, 400)
        assert [payload for _, payload in device.take(4)] == numbers(0, 4)


@pytest.mark.long
def test_a_store_outage_longer_than_the_keepalive_loses_nothing(tmp_path):
    with Cluster(nodes=1) as cluster, Site(cluster, tmp_path) as site:
        site.bridge("--subscribe", "in/#", "--publish", f"{site.name}/out", "--keepalive=5").up()
        device = site.device("out/#")
        cluster.nodes[1].kill()
        for value in numbers(0, 50):
            device.send("in/a", value)
        site.broker.await_log(f"sluice-{site.name} has exceeded timeout")
        cluster.nodes[1].start()
        site.write("out/a", b"back")
        site.flush(device)
        assert without_duplicates(site.values("in/a")) == numbers(0, 50)
        assert device.take(1) == [("out/a", b"back")]
