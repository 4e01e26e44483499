"""Alerts through restarts, a second gateway and restores, and against a model of the rule."""

import os
import random
import signal
import time

import pytest
import sluice
from alerts_kit import SECOND, Receiver, Rule
from harness import BUILD, Process, free_ports
from mirror_sites import Site
from waiting import wait_for

pytestmark = pytest.mark.deep
SEED = int(os.environ.get("SLUICE_SEED", "1"))


def episode(rule, key):
    rule.put(key, 9)
    rule.put(key, 0)


def keys_of(calls):
    return [each["key"].rpartition("/")[2] for each in calls]


def test_restarts_page_nobody_again_and_lose_no_page():
    with Site() as site, Receiver() as receiver:
        rule = Rule(site, receiver, above=5).add()
        episode(rule, "sent")
        receiver.until(1)
        receiver.status = 503
        episode(rule, "due")
        wait_for(lambda: rule.status().get("waiting_pages") == 1)
        for how in signal.SIGTERM, signal.SIGKILL:
            site.gateway.kill(how)
            site.nodes[1].kill(how)
            site.nodes[1].start()
            site.gateway.start()
            site.wait_ready()
        episode(rule, "unseen")
        receiver.status = 204
        receiver.until(3)
        assert sorted(keys_of(rule.pages_nothing_more(receiver, 9))) == ["due", "sent", "unseen"]
        assert len(set(receiver.attempts)) == 4


def test_one_of_two_gateways_pages_and_the_other_takes_over():
    with Site() as site, Receiver() as receiver:
        (port,) = free_ports(1)
        second = Process("second", [BUILD / "sluice-gateway", "--listen", f"127.0.0.1:{port}", "--nodes",
                                    ",".join(site.addresses.values())], site.directory / "second.log")
        rule = Rule(site, receiver, above=5).add()
        wait_for(lambda: rule.status()["state"] == "live")
        second.start()
        try:
            wait_for(lambda: site.ok("GET", "objects?prefix=_sluice/alerts/lease")["objects"][0]["version"] >= 3)
            episode(rule, "first")
            wait_for(lambda: [each.get("page") for each in rule.alerts()] == ["sent"])
            site.gateway.kill(signal.SIGKILL)
            rule.client = sluice.Client(f"http://127.0.0.1:{port}")
            episode(rule, "second")
            assert keys_of(rule.pages_nothing_more(receiver, 9)) == ["first", "second"]
        finally:
            second.kill(signal.SIGTERM)


def test_a_restored_site_keeps_its_alerts_and_pages_only_for_new_ones(backup_kind, tmp_path):
    with Receiver() as receiver:
        with Site() as source:
            rule = Rule(source, receiver, above=5).add()
            episode(rule, "before")
            wait_for(lambda: [(each["state"], each.get("page")) for each in rule.alerts()] == [("closed", "sent")])
            rule.client.mark_alert(rule.alerts()[0], True)
            before = rule.alerts()
            source.cli("backup", tmp_path, *backup_kind)
        with Site() as target:
            target.cli("restore", tmp_path)
            name, rule = rule.name, Rule(target, receiver)
            rule.name = name
            episode(rule, "after")
            assert keys_of(rule.pages_nothing_more(receiver, 9)) == ["before", "after"]
            assert rule.alerts(key=f"{name}/before") == before


def episodes_of(readings, lasting, cooldown):
    """`readings` maps times to values, of which the last is normal."""
    times, stretches = sorted(readings), []
    for time_, following in zip(times, times[1:], strict=False):
        if readings[time_] > 5:
            if stretches and stretches[-1][1] == time_:
                stretches[-1][1] = following
            else:
                stretches.append([time_, following])
    found = []
    for start, end in stretches:
        if end - start >= lasting:
            if found and start - found[-1][1] < cooldown:
                found[-1] = (found[-1][0], end)
            else:
                found.append((start, end))
    return found


@pytest.mark.parametrize("number", range(4))
def test_alerts_equal_a_fresh_evaluation_after_any_changes(number):
    print("seed", SEED)
    draw = random.Random(f"{SEED}/{number}")
    lasting, cooldown = draw.choice([0, 2, 4]), draw.choice([0, 3, 8])
    origin = (time.time_ns() // SECOND - draw.choice([400, 86400])) * SECOND
    with Site() as site:
        rule = Rule(site, above=5, cooldown=f"{cooldown}s").add(**{"for": f"{lasting}s"})
        readings, newest = {key: {} for key in "abc"}, dict.fromkeys("abc", 0)
        for step in range(400):
            name = draw.choice("abc")
            key, own, action = f"{rule.name}/{name}", readings[name], draw.random()
            newest[name] += action < 0.6
            when, value = newest[name] if action < 0.6 else draw.randint(0, newest[name]), draw.choice([0, 9, 9])
            if action < 0.9 and when not in own:
                own[when] = value
                rule.put(name, value, origin + when * SECOND)
            elif action < 0.9:
                own[when] = value
                rule.client.put_many([(key, value, origin + when * SECOND)], replace=True)
            elif any(each < when for each in own):
                rule.client.withdraw(key, origin + when * SECOND, origin + (when + 2) * SECOND)
                for each in range(when, when + 3):
                    own.pop(each, None)
            if step % 10 == 0:
                time.sleep(draw.choice([0, 0, 0.05, 0.2]))
            if step == 200:
                site.gateway.kill(signal.SIGKILL if number == 0 else signal.SIGTERM)
                site.gateway.start()
                site.wait_ready()
        for name, own in readings.items():
            for when in newest[name] + 1, newest[name] + 20:
                own[when] = 0
                rule.put(name, 0, origin + when * SECOND)
        for name, own in readings.items():
            rule.until(episodes_of(own, lasting, cooldown), origin, key=f"{rule.name}/{name}")
