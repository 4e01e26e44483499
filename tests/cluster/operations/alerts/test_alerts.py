"""A rule stores one alert for each episode, pages once for a live one, and follows its readings."""

import json
import math
import time
import urllib.parse

import numpy
import pytest
import sluice
from alerts_kit import SECOND, Receiver, Rule, doctor
from lambda_upload import install_lambda
from mirror_sites import Site
from waiting import wait_for

YESTERDAY = (time.time_ns() // SECOND - 86400) * SECOND


@pytest.fixture(scope="module")
def site():
    with Site() as started:
        yield started


@pytest.fixture
def receiver():
    with Receiver() as started:
        yield started


def fill(rule, key, values, origin=YESTERDAY):
    """One reading a second."""
    rule.client.put_many([(f"{rule.name}/{key}", value, origin + index * SECOND) for index, value in enumerate(values)])


def test_an_episode_is_one_alert_and_one_page(site, receiver):
    rule = Rule(site, receiver, member="score", above=0.8, cooldown="5s", console="https://sluice.example/").add(**{"for": "3s"})
    origin = time.time_ns() - 60 * SECOND
    scores = [0, 0.9, 0.9, 0, 0, 0.91, 1, 1, 1, 0, 0, 1, 1, 1, 1, 0, 1, 0, 0, 0, 0, 0]
    for index, score in enumerate(scores):
        rule.put("press 1", {"score": score}, origin + index * SECOND)
    (alert,) = rule.until([(5, 15)], origin)
    (page,) = rule.pages_nothing_more(receiver, {"score": 1})
    assert alert["cause"] | {"time_ns": 0} == {"key": f"{rule.name}/press 1", "version": 6, "value": 0.91, "time_ns": 0}
    assert page["id"] == alert["id"]
    assert page["link"] == "https://sluice.example/#/alerts?id=" + urllib.parse.quote(alert["id"])
    assert page["text"] == f"{rule.name}: score of {rule.name}/press 1 is 0.91, above 0.8 {page['link']}"
    wait_for(lambda: rule.alerts(key=alert["key"])[0]["page"] == "sent")
    assert len(rule.client.tensor(alert["id"])[:]) == 1


def test_each_of_several_episodes_pages_although_the_first_was_still_open(site, receiver):
    rule = Rule(site, receiver, above=5).add()
    rule.put("a", 9)
    receiver.until(1)
    for value in 0, 9, 0, 9, 0:
        rule.put("a", value)
    assert len({each["id"] for each in receiver.until(3)}) == 3
    assert len(rule.pages_nothing_more(receiver, 9)) == 3


@pytest.mark.parametrize(("condition", "values"), [
    ({"below": 5}, [9, 4, b"junk", "4.5", 5]),
    ({"below": 2, "above": 8}, [5, 1, 9, 8.5, 8]),
    ({"equals": "open"}, ["closed", "OPEN\n", b'"open"', "open", "shut"]),
    ({"equals": True, "member": "/door/on"}, [{"door": {"on": 0}}, {"door": {"on": "ON"}}, {"other": 1}, {"door": {"on": True}}, {"door": {"on": "off"}}]),
    ({"above": 0}, [[], [{"label": "person"}], [1, 2], [3], []]),
    ({"above": 20, "member": "t"}, [{"t": "19"}, {"t": "21.5"}, {"t": None}, {"t": 22}, {"t": 3}]),
])
def test_conditions_read_values_as_devices_send_them(site, condition, values):
    rule = Rule(site, **condition).add()
    fill(rule, "a", values)
    rule.until([(1, 4)], YESTERDAY)


def test_a_value_lasts_until_the_next_reading(site, receiver):
    rule = Rule(site, receiver, equals="open", cooldown="300ms").add(**{"for": "500ms"})
    opened = rule.put("door", "open")
    (page,) = receiver.until(1)
    assert (page["state"], int(page["start_ns"])) == ("open", opened.time_ns)
    closed = rule.client.delete(f"{rule.name}/door")
    rule.until([(0, closed.time_ns - opened.time_ns)], opened.time_ns, 1)


def test_alerts_follow_late_corrected_and_withdrawn_readings(site, receiver):
    rule = Rule(site, receiver, above=5).add()
    key = f"{rule.name}/a"
    fill(rule, "a", [0, 9, 9, 0, 9, 0, 0, 0, 0, 0])
    first, second = rule.until([(1, 3), (4, 5)], YESTERDAY)
    rule.client.mark_alert(second, False)
    rule.put("a", 9, YESTERDAY + 7 * SECOND + SECOND // 2)
    rule.until([(1, 3), (4, 5), (7.5, 8)], YESTERDAY)
    rule.client.put_many([(key, 9, YESTERDAY + 3 * SECOND)], replace=True)
    merged = rule.until([(1, 5), (7.5, 8)], YESTERDAY)
    assert [(each["id"], each["state"], each.get("verdict")) for each in merged[:2]] == [(first["id"], "closed", None), (second["id"], "retracted", False)]
    rule.client.withdraw(key, YESTERDAY + SECOND, YESTERDAY + 3 * SECOND)
    rule.until([(4, 5), (7.5, 8)], YESTERDAY)
    assert rule.pages_nothing_more(receiver, 9) == []


def test_a_new_condition_finds_the_episodes_again_without_paging(site, receiver):
    rule = Rule(site, receiver, above=5)
    origin = time.time_ns() - 20 * SECOND
    for index, value in enumerate([0, 9, 0, 4, 0]):
        rule.put("a", value, origin + index * SECOND)
    (alert,) = rule.add().until([(1, 2)], origin)
    assert rule.add(above=3).until([(1, 2), (3, 4)], origin)[0]["id"] == alert["id"]
    assert rule.pages_nothing_more(receiver, 9) == []


SCORE = """
from sluice_lambda import on_prefix, resource

@resource("NAME-model")
def gain(model):
    return float(bytes(model.value))

@on_prefix("NAME-raw/")
def score(event, context):
    context.put(event.key.replace("-raw", ""), event.decode(float) * gain.get(context))
"""


def test_imports_and_rescoring_page_nobody(site, receiver):
    rule = Rule(site, receiver, above=5).add()
    raw, origin = f"{rule.name}-raw/a", time.time_ns() - 30 * SECOND
    rule.client.put(f"{rule.name}-model", 1)
    install_lambda(site, rule.name, SCORE.replace("NAME", rule.name))
    rule.client.put_many([(raw, value, origin + (index - 200) * SECOND) for index, value in enumerate([0, 9, 0])])
    for index, value in enumerate([0, 9, 0, 4, 0]):
        rule.client.put(raw, value, event_time=origin + index * SECOND)
    rule.until([(-199, -198), (1, 2)], origin)
    receiver.until(1)
    rule.client.put(f"{rule.name}-model", 2)
    site.cli("lambda", "set", rule.name, "--from", "0", "--replace", "--pin", f"{rule.name}-model")
    rule.until([(-199, -198), (1, 2), (3, 4)], origin)
    assert [int(each["start_ns"]) for each in rule.pages_nothing_more(receiver, 9)] == [origin + SECOND]


@pytest.mark.parametrize("status", [500, 302])
def test_a_failing_webhook_loses_nothing_and_the_doctor_says_so(site, receiver, status):
    receiver.status = status
    rule = Rule(site, receiver, above=5).add()
    rule.put("a", 9)
    rule.put("a", 0)
    (finding,) = wait_for(lambda: [each for each in doctor(site) if rule.name in each["message"] and "webhook" in each["message"]])
    assert f"HTTP {status}" in finding["message"]
    assert "secret-path" not in json.dumps(finding) + site.gateway.log.read_text()
    receiver.status = 204
    assert len(receiver.until(1)) == len(set(receiver.attempts)) == 1
    wait_for(lambda: rule.status()["waiting_pages"] == 0)


def test_the_doctor_names_a_wrong_member(site):
    rule = Rule(site, member="scroe", above=1).add()
    rule.put("a", {"score": 2})
    wait_for(lambda: any(rule.name in each["message"] and "member" in each["message"] for each in doctor(site)))


def test_keep_saves_the_signals_of_the_machine_beyond_their_retention(site):
    rule = Rule(site, above=5)
    vib, origin = f"{rule.name}-vib", time.time_ns() - 10 * SECOND
    rule.add(watch=f"{rule.name}/*/score", keep={f"{vib}/*": "2s"})
    for machine in "pump", "pump2":
        for index in range(6):
            rule.client.put(f"{vib}/{machine}/x", numpy.full(4, index), "application/x-npy; rate=4", event_time=origin + index * SECOND + 1)
    rule.put("pump/score", 9, origin + 4 * SECOND)
    rule.put("pump/other", 9, origin + 4 * SECOND)
    (alert,) = rule.until([(4, None)], origin)
    kept = f"{alert['evidence']}{vib}/pump/x"
    wait_for(lambda: len(rule.client.tensor(kept)[:]) == 5, ignore=sluice.NotFound)
    rule.client.put(f"{vib}/pump/x", numpy.full(4, 6), "application/x-npy; rate=4", event_time=origin + 6 * SECOND)
    wait_for(lambda: len(rule.client.tensor(kept)[:]) == 6)
    rule.client.purge(f"{vib}/pump/x")
    assert rule.client.tensor(kept)[:].numpy()[:, 0].tolist() == [1, 2, 3, 4, 5, 6]
    assert [each.key for each in rule.client.list(alert["evidence"])] == [kept]


def test_a_kept_clip_begins_with_its_key_frame(site):
    rule = Rule(site, above=5)
    camera = f"{rule.name}-camera"
    for index in range(40):
        rule.client.put(camera, bytes([index]), "video/h264", event_time=YESTERDAY + index * SECOND, labels={"video-index": index % 10})
    rule.add(keep={camera: "3s"})
    fill(rule, "a", [0] * 18 + [9, 0])
    (alert,) = rule.until([(18, 19)], YESTERDAY)
    wait_for(lambda: rule.client.get(alert["evidence"] + camera).version >= 12, ignore=sluice.NotFound)
    frames = list(rule.client.history(alert["evidence"] + camera))
    assert [(each.value[0], each.labels["video-index"]) for each in frames] == [(index, str(index % 10)) for index in range(10, 22)]


def test_an_alert_outlives_its_readings(site):
    rule = Rule(site, above=5).add()
    fill(rule, "a", [0, 9, 0])
    rule.until([(1, 2)], YESTERDAY)
    rule.client.purge(f"{rule.name}/a")
    rule.put("a", 4, YESTERDAY + 2 * 86400 * SECOND // 4)
    rule.add(above=3)
    wait_for(lambda: len(rule.alerts()) == 2 and rule.status()["state"] == "live")
    assert rule.spans(YESTERDAY)[0] == (1, 2)


def test_wrong_clocks_neither_hide_nor_invent_an_episode(site):
    rule = Rule(site, above=5).add(**{"for": "30s"})
    origin = time.time_ns() - 100 * SECOND
    rule.put("stray", 0, origin + 86400 * SECOND)
    for index, value in enumerate([9, 0, 9, 9, 9, 9, 0, 9]):
        rule.put("stray", value, origin + 10 * index * SECOND)
    rule.until([(20, 60)], origin)
    uptime = Rule(site, above=5).add()
    site.ok("PUT", f"pools/{uptime.name}", {"event_time_unit": "ns", "shards": 1})
    written = [uptime.put("a", value, clock) for value, clock in [(0, 900), (9, 950), (9, 10), (0, 20)]]
    uptime.until([(0, written[3].time_ns - written[1].time_ns)], written[1].time_ns, 1)


def test_marks_come_back_as_training_labels(site):
    rule = Rule(site, above=5).add()
    fill(rule, "a", [0, 9, 9, 0, 9, 0, 9, 0])
    real, spurious, _ = rule.until([(1, 3), (4, 5), (6, 7)], YESTERDAY)
    rule.client.mark_alert(real, True)
    site.cli("alert", "mark", spurious["id"], "false")
    marks = rule.client.marks(rule.name, f"{rule.name}/a", rule.client.tensor(f"{rule.name}/a")[:].times)
    assert [None if math.isnan(each) else each for each in marks] == [None, 1, 1, None, 0, None, None, None]
    table = site.cli("alert", "ls", rule.name).stdout.splitlines()
    assert [row.split()[1:5] for row in table[1:]] == [["closed", "1.0s", "-", "-"], ["closed", "1.0s", "-", "false"], ["closed", "2.0s", "-", "true"]]
    site.cli("alert", "mark", real["id"], "none")
    assert [each.get("verdict") for each in rule.alerts(start=YESTERDAY + 2 * SECOND, end=YESTERDAY + 4 * SECOND)] == [None, False]
    first = site.ok("GET", f"alerts?rule={rule.name}&limit=2")
    rest = site.ok("GET", f"alerts?rule={rule.name}&limit=2&cursor={urllib.parse.quote(first['cursor'])}")
    assert first["alerts"] + rest["alerts"] == rule.alerts()[::-1]
    assert "cursor" not in rest


def test_a_site_file_pages_for_a_silent_sensor(site, receiver, tmp_path):
    text = f"""name: quiet
expectations:
  probes: {{every: 1s, notify: notices/}}
alerts:
  silence: {{watch: notices/, member: state, equals: silent, webhook: "{receiver.url}"}}
"""
    (tmp_path / "site.yaml").write_text(text)
    site.put("probes/cold", b"4")
    assert "secret-path" not in site.cli("apply", tmp_path / "site.yaml").stdout
    assert "silence" not in site.cli("apply", tmp_path / "site.yaml").stdout
    (page,) = receiver.until(1)
    assert page["text"] == f"silence: state of notices/probes/cold is silent {site.url}/#/alerts?id={urllib.parse.quote(page['id'])}"
    (tmp_path / "site.yaml").write_text("name: quiet\n")
    assert "remove alert silence" in site.cli("apply", tmp_path / "site.yaml", "--prune").stdout
    assert site.ask("GET", "rules/silence").status == 404


@pytest.mark.parametrize(("fields", "words"), [
    ("watch: a/", "needs one condition"),
    ("watch: a/, above: high", "above: expected a number"),
    ("watch: a/, above: 2, below: 8", "outside that range"),
    ("watch: a/, above: 1, for: 3", "for: expected a duration with its unit"),
    ("watch: a/, above: 1, keep: {vib/: 1h}", "at most 10m"),
    ("watch: a/, above: 1, keep: [vib/]", "keep: expected"),
    ("watch: a/, above: 1, keep: {evidence: 1s}", "keep must not cover"),
    ("watch: alerts/, above: 1", "watch must not cover"),
    ("watch: a/*/*, above: 1", "at most one *"),
    ("watch: a/, above: 1, webhook: example.com", "webhook: expected a URL"),
    ("watch: a/, above: 1, colldown: 1m", 'unknown field "colldown"'),
    ("above: 1", "watch: expected"),
])
def test_a_wrong_rule_is_refused_with_its_cause(site, tmp_path, fields, words):
    (tmp_path / "site.yaml").write_text(f"alerts:\n  wrong: {{{fields}}}\n")
    assert words in site.cli("apply", tmp_path / "site.yaml", status=1).stderr
    assert site.ask("GET", "rules/wrong").status == 404
