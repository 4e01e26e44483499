"""A bridge that a pool lists as a source reports only what it has stored."""

import json
import pathlib
import signal
import time

import pytest
from mqtt_kit import PROTOCOLS
from progress_kit import await_reports, list_as_source, until_ns
from waiting import wait_for

SECOND = 10**9


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_progress_does_not_overtake_the_queue_of_the_broker(site, protocol):
    list_as_source(site)
    options = "--subscribe", "in/#", "--time-field", "t", "--protocol", protocol, "--in-flight", "5"
    bridge = site.bridge(*options, "--delay", "1h").up()
    device = site.device()
    bridge.await_log("reporting progress")
    bridge.stop()
    assert time.time_ns() - 3700 * SECOND < until_ns(site) < time.time_ns() - 3600 * SECOND
    for _ in range(300):
        device.send("in/scale", json.dumps({"t": time.time_ns()}))
    sent_ns = time.time_ns()
    site.bridge(*options, "--delay", "0ms").up()

    def passed() -> bool:
        reported_ns = until_ns(site)
        stored = site.history("in/scale")
        assert len(stored) == 300 or reported_ns < int(stored[-1]["object_time_ns"] if stored else sent_ns - 60 * SECOND)
        return reported_ns > sent_ns

    wait_for(passed, interval=0.005)
    assert not [each for node in site.cluster.status()["nodes"] for each in node.get("late", ()) if each["key"].startswith(f"{site.name}/")]


def test_progress_stops_while_the_broker_hangs_or_a_write_waits(site):
    list_as_source(site)
    site.configure("quotas", site.state)
    bridge = site.bridge("--subscribe", "in/#").up()
    await_reports(site, 2)
    site.broker.child.send_signal(signal.SIGSTOP)
    wait_for(lambda: pathlib.Path(f"/proc/{site.broker.child.pid}/stat").read_text().split()[2] == "T")
    stopped_ns = time.time_ns()
    time.sleep(0.3)
    assert until_ns(site) < stopped_ns
    site.broker.child.send_signal(signal.SIGCONT)
    await_reports(site, 2)

    for key in site.state, "in/full":  # the message becomes a dead letter, which has to wait for space
        site.configure("quotas", key, bytes=0)
    device = site.device()
    wait_for(lambda: device.send("in/full/scale", "1") or bridge.said("waiting for space"), interval=0.1)
    refused_ns = time.time_ns()
    time.sleep(0.3)
    assert until_ns(site) < refused_ns
    site.configure("quotas", site.state, bytes=None)
    wait_for(lambda: until_ns(site) > refused_ns)


@pytest.mark.long
def test_markers_are_sent_only_by_a_source_and_are_never_stored(site):
    site.start_broker()
    watcher = site.device("in/marker")
    bridge = site.bridge("--subscribe", "in/#", "--protocol", "3.1.1", "--marker-topic", "in/marker").up()
    site.flush(site.device())
    assert watcher.inbox.empty()
    site.configure("pools", "in", lateness="10m", sources=[f"bridges/{site.name}"])
    bridge.await_log("reporting progress")
    assert watcher.receive().payload.startswith(b"sluice-marker ")
    await_reports(site, 2)
    assert site.keys("in/") == [f"/{site.name}/in/flush"]


@pytest.mark.long
def test_a_broker_that_drops_the_markers_is_named(site):
    (site.folder / "rules").write_text("topic readwrite in/#\n")
    site.start_broker(f"acl_file {site.folder}/rules")
    list_as_source(site)
    site.bridge("--subscribe", "in/#").up().await_log("--marker-topic")
    site.flush(site.device())
    assert until_ns(site) == 0


@pytest.mark.parametrize(("options", "words"), [
    (["--subscribe", "a", "--delay", "100"], "with its unit"),
    (["--subscribe", "a", "--marker-topic", "a/#"], "without + and #"),
    (["--publish", "farm/out", "--delay", "1s"], "need --subscribe"),
])
def test_a_mistake_in_the_options_is_named(mqtt_cluster, options, words):
    assert words in mqtt_cluster.cli("bridge", "mqtt", "a", "--broker", "mqtt://127.0.0.1:1", "--prefix", "farm", *options, status=2).stderr
