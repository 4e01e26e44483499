"""Changes as messages, and both directions together."""

import os
import re
import subprocess

import pytest
from harness import BUILD, ROOT
from mqtt_kit import PATIENCE_S, PROTOCOLS, Server
from waiting import wait_for

KEYS = {"Küche 1/a?b&c": "Küche 1/a?b&c", "/a//b/": "%/a/%/b/%", "./..": "%2E/%2E%2E", "5%": "5%25", "%/%2E": "%25/%252E", "/": "%/%"}


def test_escapes_are_reversed_and_every_key_has_a_topic(site):
    site.bridge("--subscribe", "#", "--publish", site.name).up()
    sender = site.device()
    for topic in KEYS:
        sender.send(topic, b"up")
    site.flush(sender)
    device = site.device("#")
    for topic, key in {**KEYS, "c%2B%2B/%23": "c++/#", "%EF%BF%BF": "\uffff", "%": "%", "7%": "7%"}.items():
        site.write(key, b"down")
        assert device.take(1) == [(topic, b"down")]
    site.flush(sender)
    assert [site.values(key) for key in KEYS.values()] == [[b"up", b"down"]] * len(KEYS)


def test_puts_large_values_and_deletes_are_published(site):
    site.bridge("--publish", f"{site.name}/out", "--retain").up()
    device, large = site.device("#"), os.urandom(1_200_000)
    site.write("outside", b"no")
    site.write("out/a", b"1", Content_Type="text/csv", Content_Encoding="br", Sluice_Object_Time="1795401600s")
    properties = device.receive().properties
    assert properties.ContentType == "text/csv"
    expected = {"bridge": site.name, "event": "put", "version": "1", "event-time": "1795401600000000000", "encoding": "br"}
    assert dict(properties.UserProperty) == {f"sluice-{name}": value for name, value in expected.items()}
    assert site.device("#").receive().retain
    site.write("out/a", large)
    site.write("out/a", method="DELETE")
    assert device.take(2) == [("out/a", large), ("out/a", b"")]


def test_an_old_command_is_not_published(site):
    site.bridge("--publish", f"{site.name}/out").up()
    device = site.device("#")
    for value, second in (b"off", 1700000005), (b"on", 1700000000), (b"half", 1700000009):
        site.write("out/pump", value, Sluice_Object_Time=f"{second}s")
    assert device.take(2) == [("out/pump", b"off"), ("out/pump", b"half")]


def test_two_bridges_on_the_same_topics_do_not_loop(site):
    for name in "ab":
        site.bridge("--subscribe", "#", "--publish", site.name, name=site.name + name).up()
    device = site.device("lamp")
    device.send("lamp", b"on")
    wait_for(lambda: site.values("lamp") == [b"on"] * 2, what="did not see a version from each bridge")
    site.write("lamp", b"!", "PATCH", Content_Type="application/vnd.sluice.append")  # it inherits the labels
    assert [payload for _, payload in device.take(3)] == [b"on", b"on!", b"on!"]
    device.send("lamp", b"off")
    wait_for(lambda: site.values("lamp").count(b"off") == 2, what="did not see a version from each bridge")
    assert site.values("lamp") == [b"on", b"on", b"on!", b"off", b"off"]


def test_without_properties_an_echo_ends_after_one_round(site):
    site.bridge("--protocol=3.1.1", "--subscribe", "#", name=site.name + "a").up()
    site.bridge("--protocol=3.1.1", "--publish", site.name).up()
    device = site.device("#")
    site.write("lamp", b"on")
    wait_for(lambda: site.values("lamp") == [b"on"] * 2, what="did not see the echo")
    site.write("lamp", b"off")
    assert device.take(2) == [("lamp", b"on"), ("lamp", b"off")]


@pytest.mark.deep
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_change_that_the_broker_refuses_is_a_dead_letter(site, protocol):
    site.start_broker("max_packet_size 2000", *(["message_size_limit 500"] if protocol == "5" else []))
    site.bridge("--publish", site.name, "--protocol", protocol).up()
    device = site.device("#")
    sizes = [3000, 1000] if protocol == "5" else [3000]
    for size in [*sizes, 1]:
        site.write("a", bytes(size))
    assert device.take(1) == [("a", bytes(1))]
    assert [(each["kind"], each["topic"], each["version"]) for each in site.dead_letters()] == [("change", "a", n + 1) for n in range(len(sizes))]


@pytest.mark.deep
def test_a_gap_is_recorded_and_publishing_continues(site):
    site.configure("pools", "out", shards=1)
    bridge = site.bridge("--publish", f"{site.name}/out").up()
    bridge.stop()
    site.write("out/a", b"removed")
    assert site.call("DELETE", f"/v1/pools/{site.name}/out?force=true").status == 200
    device = site.device("#")
    bridge.up()
    site.write("out/a", b"later")
    assert device.take(1) == [("out/a", b"later")]
    assert [each["kind"] for each in site.dead_letters()] == ["gap"]


def test_the_first_example_of_the_manual(site):
    site.start_broker()
    page = (ROOT / "docs/guides/mqtt.md").read_text().replace("1883", str(site.broker.port))
    start, use = re.findall(r"(?ms)^```bash\n(.*?)^```", page)[:2]
    env = {"PATH": f"{BUILD.resolve()}:{os.environ['PATH']}", "SLUICE_URL": f"http://127.0.0.1:{site.cluster.http_port}"}
    site.own(Server("bridge", ["bash", "-c", f"exec {start}"], site.folder / "bridge.log", env)).start_until("subscribed", "publishing")
    patient = 'sluice() { command sluice "$@" --timeout 60; }\n'
    output = subprocess.check_output(["bash", "-ec", patient + use], env=os.environ | env, text=True, timeout=PATIENCE_S)
    assert '"Power": 412' in output and "cmnd/pump/POWER ON" in output
    assert site.history("/farm/tele/pump/SENSOR")[0]["object_time_ns"] == "1795401600000000000"
