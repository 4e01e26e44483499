"""Stores whose pools have lost some history, and what they still retain."""

import contextlib
import json
import signal
import subprocess

from mirror_sites import Site
from sluice_cli import start_cli
from waiting import wait_for

POOLS = {"farm/cam": {"retention": {"count": 1}}, "farm/cam/stills": {}, "farm/models": {"retention": {"count": 5}},
         "farm/live": {"kind": "volatile", "retention": {"count": 3}}}
KEPT = {"farm/cow": 8, "farm/cam/gate": 1, "farm/cam/stills/a": 8, "farm/models/busy": 5, "farm/models/quiet": 4, "farm/live/a": 3}


def hasty(*options):
    """A store whose retention does not wait a minute."""
    return Site("--history-ms-min", "200", *options)


def pool(site, name, **policy):
    site.ok("PUT", f"pools/{name}", {"shards": 1, **policy})


def history(site, key):
    """Each version's number, time and value, by the key's own history."""
    response = site.ask("GET", f"history/{key}?data=true", Accept="application/x-ndjson")
    assert response.status in (200, 404), response.body
    versions = map(json.loads, response.body.splitlines()) if response.status == 200 else ()
    return [(each["version"], int(each["time_ns"]), each.get("data")) for each in versions]


def retained(site, keys=KEPT):
    return {key: history(site, key) for key in keys}


def wait_until_trimmed(site, counts):
    wait_for(lambda: all(len(history(site, key)) == count for key, count in counts.items()), what="retention does not trim the keys")


def wait_until_forgotten(site, key):
    wait_for(lambda: site.ask("GET", f"objects/{key}").code == "not_found", what="the tombstone stays")


def fill(site):
    """Writes the keys of KEPT in eight rounds. Returns the time before the first round, and after each."""
    for name, policy in POOLS.items():
        pool(site, name, **policy)
    times = [site.now()]
    for number in range(8):
        for key in KEPT:
            if number < 4 or key != "farm/models/quiet":
                site.put(key, b"%d" % number)
        times.append(site.now())
    wait_until_trimmed(site, KEPT)
    return times


def restart(site):
    site.nodes[1].kill(signal.SIGTERM)
    site.nodes[1].start()
    site.wait_ready(60)


def watched(site, pattern, start, count, *options):
    """The first `count` changes after `start`, and the gaps before them."""
    events = [json.loads(line) for line in site.cli("watch", pattern, "--from", start, "-n", count, "--json", *options, timeout=90).stdout.splitlines()]
    return [each for each in events if each["event"] != "gap"], {(each["pool"], each["cause"]) for each in events if each["event"] == "gap"}


@contextlib.contextmanager
def stalled_backup(site, *options):
    """A backup that has begun, and waits for its output to be read."""
    with start_cli("backup", *options, "-", url=site.url, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        try:
            assert process.stdout.peek(1), process.stderr.read()
            yield process
        finally:
            process.kill()
