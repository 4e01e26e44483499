"""The bridge commits many messages together."""

import base64
import json
import signal

import pytest
from harness import Cluster
from mqtt_kit import PROTOCOLS, Site
from relay import Relay
from slow_disk import slow_disk
from waiting import wait_for


def backlog(site, messages, *options, mark=None):
    """A stopped bridge behind a relay, for which `messages` wait in the broker."""
    relay = site.enter_context(Relay(site.cluster.http_port, mark))
    bridge = site.bridge("--subscribe", "in/#", "--timeout=60", *options, SLUICE_URL=relay.url)
    bridge.up().stop()
    device = site.device()
    for topic, payload in messages:
        device.send(topic, payload)
    return bridge, relay, device


def numbered(count, topics="abc"):
    return [(f"in/{topics[number % len(topics)]}", b"%d" % number) for number in range(count)]


def assert_stored(site, messages):
    for topic in dict(messages):
        assert site.values(topic) == [payload for each, payload in messages if each == topic], topic


@pytest.mark.parametrize("protocol", PROTOCOLS)
@pytest.mark.parametrize("ending", [signal.SIGKILL, signal.SIGTERM], ids=["killed", "stopped"])
@pytest.mark.long_variants("stopped-3.1.1")
def test_no_message_of_a_group_is_acknowledged_before_the_commit(site, protocol, ending):
    messages = numbered(30)
    bridge, relay, device = backlog(site, messages, "--protocol", protocol, mark=b"mqtt-bridge")
    bridge.start()
    wait_for(relay.reached.is_set)
    relay.released.set()  # every retry fails too
    bridge.kill(ending)
    assert site.keys("in/") == []
    relay.release()
    bridge.up()
    site.flush(device)
    assert_stored(site, messages)


def test_a_group_whose_response_is_lost_is_stored_once(site):
    messages = numbered(40)
    bridge, relay, device = backlog(site, messages, mark=b'"results"')
    bridge.start()
    wait_for(relay.reached.is_set)
    relay.release()
    site.flush(device)
    assert_stored(site, messages)
    assert site.dead_letters() == []


def test_a_kill_repeats_at_most_the_messages_in_flight(site):
    messages = numbered(40, "a")
    bridge, relay, device = backlog(site, messages, "--in-flight=5", mark=b'"results"')
    bridge.start()
    wait_for(relay.reached.is_set)
    bridge.kill()
    relay.release()
    bridge.up()
    site.flush(device)
    values = site.values("in/a")
    assert 40 < len(values) <= 45 and list(dict.fromkeys(values)) == [payload for _, payload in messages]


def test_equal_late_and_refused_messages_share_syncs_with_the_others(tmp_path):
    cluster = Cluster(nodes=1)
    cluster.gateway.command += ["--value-limit", "2000"]
    disk = slow_disk(cluster)
    with cluster, Site(cluster, tmp_path) as site:
        site.configure("pools", "in", shards=1, lateness="1s")
        messages = [("in/a", bytes(3000) if number % 100 == 50 else json.dumps({"t": 1700000000 - number // 2}).encode()) for number in range(300)]
        bridge, _, device = backlog(site, messages, "--in-flight=100", "--time-field=t")
        disk.set(20)
        before = cluster.status()["nodes"][0]["log"]["batches"]
        bridge.start()
        site.flush(device)
        assert cluster.status()["nodes"][0]["log"]["batches"] - before < 200
        assert_stored(site, [each for each in messages if len(each[1]) < 3000])
        assert cluster.http().get(site.quote("in/a")).body == messages[0][1]
        assert [each["size"] for each in site.dead_letters()] == [3000] * 3


@pytest.mark.deep
def test_each_kind_of_pool_and_quota_treats_a_group_like_single_messages(site):
    site.configure("pools", "in/t", kind="trigger", shards=1)
    site.configure("pools", "in/v", kind="volatile", shards=1)
    site.configure("quotas", "in/q", bytes=1000)
    site.configure("quotas", "in/r", rate=10)
    wait_for(lambda: site.call("PUT", f"/v1/objects/{site.quote('in/q/fill')}", bytes(2000)).status == 507)
    messages = numbered(100, ["a", "t/a", "v/a", "q/a", "r/a"])
    messages[50:50] = [("in/a", bytes(size)) for size in (0, 200_000, 300_000, 900_000)]
    bridge, _, device = backlog(site, messages, "--in-flight=100")
    bridge.start()
    site.flush(device)
    assert_stored(site, [each for each in messages if each[0] in ("in/a", "in/r/a")])
    assert site.history("in/v/a")[-1]["version"] == 20
    refused = [base64.b64decode(each["data"]) for each in site.dead_letters()]
    assert refused and sorted(site.values("in/q/a") + refused, key=int) == [payload for topic, payload in messages if topic == "in/q/a"]


@pytest.mark.deep
def test_a_stop_finishes_a_group_that_a_rate_limit_delays(site):
    site.configure("quotas", "in/r", rate=10)
    messages = numbered(40, ["a", "r/a", "r/a", "r/a"])
    bridge, _, device = backlog(site, messages)
    bridge.start_until("rate_limited").stop()
    bridge.up()
    site.flush(device)
    assert_stored(site, messages)


@pytest.mark.deep
def test_a_burst_does_not_overflow_the_default_queue_of_mosquitto(site):
    site.start_broker("max_queued_messages 1000")
    bridge = site.bridge("--subscribe", "in/#").up()
    device, payloads = site.device(), [b"%d" % number for number in range(10_000)]
    bridge.child.send_signal(signal.SIGSTOP)
    for payload in payloads[:-1]:
        device.client.publish("in/burst", payload, 1)
    device.send("in/burst", payloads[-1])
    bridge.child.send_signal(signal.SIGCONT)
    site.flush(device)
    assert site.values("in/burst") == payloads
