"""Messages that the bridge must not or cannot store, and the metrics that count them."""

import base64
import re

import pytest
from harness import ROOT, Cluster, Http, free_ports
from mqtt_kit import Site
from waiting import wait_for


@pytest.mark.parametrize(("protocol", "session", "undecided"), [("3.1.1", "", []), ("5", "other", ["in/gate", "in/purged"])], ids=["resumed", "lost-session"])
def test_an_old_retained_message_replaces_no_newer_value(site, protocol, session, undecided):
    options = ["--protocol", protocol, "--time-field", "t", "--state", site.state]
    bridge = site.bridge("--subscribe", "in/#", *options).up()
    device = site.device()
    sent = {"in/gate": [b"open", b"closed"], "in/timed": [b'{"t":1795401600}', b'{"t":1795401601}'], "in/purged": [b"1", b"2"], "in/new": [b"1", b"2"]}
    for topic, (old, new) in sent.items():
        device.send(topic, old, retain=True)
        device.send(topic, new)
    site.flush(device)
    bridge.stop()
    assert site.call("POST", f"/v1/purge/{site.name}/in/purged").status == 200
    device.send("in/new", b"3", retain=True, qos=0)  # the broker does not queue it
    device.send("sync", b"")
    site.bridge("--subscribe", "in/#", *options, name=site.name + session).up()
    site.flush(device)
    assert {topic: site.values(topic) for topic in sent} == sent | {"in/purged": [b""], "in/new": [b"1", b"2", b"3"]}
    assert sorted((each["kind"], each["topic"]) for each in site.dead_letters()) == [("retained", topic) for topic in undecided]


@pytest.mark.parametrize("limit", ["--value-limit", "--memory"])
def test_no_size_of_a_payload_or_topic_stops_the_bridge(tmp_path, limit):
    cluster = Cluster(nodes=1)
    cluster.gateway.command += [limit, "50000"]
    with cluster, Site(cluster, tmp_path) as site:
        site.bridge("--subscribe", "#").up()
        device, long_topic = site.device(), "long/" + '"' * 60000
        for topic, size in [("photo", 20_000_000), (long_topic, 60000), (long_topic, 1)]:
            device.send(topic, bytes(size))
        wait_for(lambda: site.keys("long/") and len(site.keys(f"{site.state}/dead-letters/")) >= 2)
        letters = [cluster.http().get(key[1:]).json for key in site.keys(f"{site.state}/dead-letters/")]
        assert [(each.get("topic"), each["size"]) for each in letters] == [("photo", 20_000_000), (None, 60000)]
        assert all("50000" in each["error"] and "data" not in each for each in letters)


@pytest.mark.deep
def test_a_message_that_no_volatile_pool_can_hold_is_a_dead_letter(tmp_path):
    with Cluster(nodes=1, sluiced_options=["--volatile-bytes", "4M"]) as cluster, Site(cluster, tmp_path) as site:
        site.configure("pools", "in", kind="volatile", shards=1)
        site.bridge("--subscribe", "#").up()
        device = site.device()
        device.send("in/photo", bytes(5_000_000))
        site.flush(device)
        (key,) = site.keys(f"{site.state}/dead-letters/")
        assert base64.b64decode(cluster.http().get(key[1:]).json["data"]) == bytes(5_000_000)


def test_the_metrics_count_and_are_those_of_the_manual(site):
    (port,) = free_ports(1)
    options = ["--subscribe", "in/#", "--publish", f"{site.name}/out", "--time-field", "t", "--metrics"]
    site.bridge(*options, f"127.0.0.1:{port}").up()
    site.bridge(*options, f"127.0.0.1:{port}").start().fails_with("already in use")
    site.bridge(*options, str(port)).start().fails_with("HOST:PORT")

    def metrics():
        page = Http(port, 30).call("GET", "/metrics").body.decode()
        return {name: int(value) for name, value in re.findall(rf'(?m)^sluice_bridge_(\w+){{bridge="{site.name}"}} (\d+)$', page)}

    def reaches(**expected):
        wait_for(lambda: expected.items() <= metrics().items(), show=metrics)

    assert set(metrics()) == set(re.findall(r"`sluice_bridge_(\w+)`", (ROOT / "docs/guides/mqtt.md").read_text()))
    site.device().send("in/a", b"12345")
    site.write("out/a", b"1")
    reaches(subscribed=1, stored_total=1, stored_bytes_total=5, without_time_total=1, published_total=1, dead_letters_total=0, store_waiting=0)
    site.broker.kill()
    reaches(subscribed=0, broker_waiting=1)
    site.broker.up()
    reaches(subscribed=1, broker_waiting=0, sessions_lost_total=1)
