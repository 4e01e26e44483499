"""What a message becomes in the store."""

import base64
import hashlib
import json

import pytest
from mqtt_kit import PROTOCOLS
from waiting import wait_for

S = 10**9
T = 1795401600 * S  # 2026-11-23T02:40:00Z
TIMES = [
    (b'{"battery":97,"last_seen":1795401600123}', T + 123_000_000),
    (b'{"last_seen":"2026-11-23T02:40:00.123Z"}', T + 123_000_000),
    (b'{"last_seen":"2026-11-23T08:10:00+05:30"}', T),
    (b'{"Time":"2026-11-23T03:40:00","ENERGY":{"Power":412}}', T),
    (b'{"Time":"2026-11-23 03:40:00.250"}', T + 250_000_000),
    (b'{"Time":"2026-07-01T02:00:00"}', 1782864000 * S),
    (b'{"Time":"2020-10-25T02:30:00"}', 1603589400 * S),  # occurred twice; the second is closer to the present
    (b'{"Time":null,"rxInfo":[{"nsTime":"2026-11-23T02:40:00.123456789+00:00"}]}', T + 123_456_789),
    (b'{"rxInfo.0.nsTime":1795401600}', T),
    (b'{"Time":"1795401600"}', T),
    (b'{"Time":1795401600.1}', T + 100_000_000),
    (b'{"Time":1.7954016001235e12}', T + 123_500_000),
    (b'{"Time":1795401600000001}', T + 1000),
    (b'{"Time":1795401600000000001}', T + 1),
    (b'{"Time":1795401600123,"eui":18446744073709551615}', T + 123_000_000),
    (b'\xef\xbb\xbf{"Time":1795401600}\r\n\0', T),
    (b'{"a":nan,"b":[-inf,NaN,Infinity,ovf,1e999,07],"c":,"Time":1795401600000000001,}', T + 1),
    (b'{"unit":"\xb0C\n","note":"\\"Time\\":1}","in":{"Time":1},"T\\u0069me":1795401600}', T),
    (b'{"wave":[' + b"{}," * 100_000 + b'0],"Time":1795401600}', T),
    (b'{"Time":nan}', "invalid"),
    (b'{"Time":1795401600', "missing"),  # the number may be cut short
    (b'{"Time":"1970-01-01T00:00:12"}', "invalid"),
    (b'{"Time":"2026-03-29T02:30:00"}', "invalid"),  # the clocks skip it
    (b'{"Time":"11/12/2026 03:40"}', "invalid"),
    (b'{"Time":20261123034000}', "invalid"),
    (b'{"Time":86400}', "invalid"),
    (b'{"Time":4294967295}', "invalid"),
    (b'{"Time":-1}', "invalid"),
    (b'{"Time":{}}', "invalid"),
    (b'{"rxInfo":[]}', "missing"),
    (b"Online", "missing"),
]


def event_times(site, key):
    return [each["labels"].get("mqtt-time") or int(each["object_time_ns"]) for each in site.history(key)]


def test_event_times_as_devices_send_them(site):
    fields = [f"--time-field={path}" for path in ("last_seen", "Time", "rxInfo.0.nsTime")]
    site.bridge("--subscribe", "in/#", *fields, "--time-property", "ts", "--time-zone", "Europe/Berlin").up()
    device = site.device()
    for payload, _ in TIMES:
        device.send("in/field", payload)
    for value in ("1795401601000", ""):
        device.send("in/property", b'{"Time":1795401600}', UserProperty=[("unit", "W"), ("ts", value)])
    site.flush(device)
    assert list(zip(site.values("in/field"), event_times(site, "in/field"), strict=True)) == TIMES
    assert event_times(site, "in/property") == [T + S, "invalid"]


@pytest.mark.parametrize(("zone", "expected"), [([], "invalid"), (["--time-zone=UTC"], T), (["--time-zone=-03:30"], T + 12600 * S)])
def test_a_zone_is_never_assumed(site, zone, expected):
    bridge = site.bridge("--subscribe", "in/#", "--time-field", "Time", *zone, TZ="Asia/Tokyo").up()
    device = site.device()
    device.send("in/a", b'{"Time":"2026-11-23T02:40:00"}')
    site.flush(device)
    assert event_times(site, "in/a") == [expected]
    assert zone or bridge.said("--time-zone")


def test_payloads_are_stored_unchanged_with_a_type(site):
    site.bridge("--subscribe", "in/#").up()
    device = site.device()
    cases = [(b"{}", None, "application/json"), (b"21.5", None, "text/plain"), (b"", None, "text/plain"), (b"[1]", "json", "application/json")]
    cases += [(b"\xff\xd8", "image/jpeg", "image/jpeg"), (bytes(range(256)) * 8192, None, "application/octet-stream")]
    for payload, declared, _ in cases:
        device.send("in/a", payload, **({"ContentType": declared} if declared else {}))
    for qos in (0, 2):
        device.send("in/qos", str(qos), qos=qos)
    site.flush(device)
    assert site.values("in/a") == [case[0] for case in cases]
    assert [each["content_type"] for each in site.history("in/a")] == [case[2] for case in cases]
    assert site.values("in/qos") == [b"0", b"2"]


def test_topics_longer_than_a_key_stay_distinct_and_recoverable(site):
    site.bridge("--subscribe", "#").up()
    device = site.device()
    topics = ["long/" + "ü" * 30000 + end for end in "ab"] + ["long/x" + "ü" * 600, "long/" + "%" * 400]
    for topic in topics * 2:
        device.send(topic, b"1")
    site.flush(device)
    hashes = [hashlib.sha256(topic.encode()).hexdigest() for topic in topics]
    assert sorted(key.split("%~")[1] for key in site.keys("long/")) == sorted(hashes)
    assert [json.loads(value)["topic"] for each in hashes for value in site.values(f"{site.state}/topics/{each}")] == topics


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_a_retained_message_is_stored_once_and_undoes_no_later_write(site, protocol):
    bridge = site.bridge("--subscribe", "in/#", "--protocol", protocol)
    device = site.device()
    device.send("in/door", b"open", retain=True)
    bridge.up()
    device.send("in/door", b"open", retain=True)  # a live one always counts
    site.flush(device)
    site.write("in/door", b"corrected")
    bridge.stop()
    bridge.up()
    site.flush(device)
    assert site.values("in/door") == [b"open", b"open", b"corrected"]


def test_a_filter_that_is_left_out_is_unsubscribed(site):
    site.bridge("--subscribe", "in/#", "--subscribe", "old/#").up().stop()
    site.bridge("--subscribe", "in/#").up()
    device = site.device()
    device.send("old/a", b"1")
    site.flush(device)
    assert site.keys("old/") == []


@pytest.mark.deep
def test_a_message_over_a_quota_is_a_dead_letter_and_others_continue(site):
    site.configure("quotas", "in/small", bytes=1000)
    path = f"/v1/objects/{site.quote('in/small/fill')}"
    wait_for(lambda: site.call("PUT", path, bytes(2000)).status == 507, what="did not see the quota in force")
    site.bridge("--subscribe", "in/#").up()
    device = site.device()
    device.send("in/small/fill", b"\xff" * 2000)
    site.flush(device)
    (letter,) = site.dead_letters()
    assert (letter["kind"], letter["topic"], base64.b64decode(letter["data"])) == ("message", "in/small/fill", b"\xff" * 2000)
    assert "quota_exceeded" in letter["error"]
