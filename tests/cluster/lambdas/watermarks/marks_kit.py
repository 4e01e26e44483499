"""Imports into a farm, and lambdas that cannot follow them."""

from delivery_kit import wait_status
from reads_kit import put
from waiting import wait_for
from watermarks_kit import Farm, S

import sluice

NETWORK = ("--lambda-caps", "network=yes")


class MarkedFarm(Farm):
    """Its joins and windows have `network`, so they do not follow their inputs."""

    def join(self):
        return super().join(network=True)

    def window(self, over, into):
        return super().window(over, into, network=True)


def load(farm, rows):
    """Imports readings whose time is final."""
    wait_for(lambda: put(farm.client, f"{farm.name}/raw/probe", b"0", S).get("late"), 30, "no time is final")
    rows = [(f"{farm.name}/raw/scale", value, at) for at, value in rows.items()]
    sluice.Client(farm.cluster.url).put_many(rows, backfill=True)


def is_named(store, name):
    told = store.cli("doctor", "--only", "cluster", "--json", status=None).stdout
    return f"{name} has outdated results" in told and f"sluice lambda set {name} --from TIME --replace" in told


def await_outdated(store, name, *counters):
    """One of the counters has risen, and the status and doctor say so."""
    wait_status(store, name, lambda now: now.get("results_outdated") and (not counters or any(map(now["counters"].get, counters))))
    assert is_named(store, name)


def replace(store, name):
    store.cli("lambda", "set", name, "--from", "0", "--replace")


def readings(farm, key):
    versions = sluice.Client(farm.cluster.url).history(f"{farm.name}/{key}", clock="event", values=True)
    return [int(each.value) for each in versions if not each.deleted]


def past_frames(farm):
    """A join that has found no weight for two frames. Returns it and their times."""
    join, times = farm.join(), [farm.now() - 3600 * S, farm.now() - 1800 * S]
    for cow, at in enumerate(times, 1):
        farm.write("cams/gate", cow, at)
        assert farm.pair(cow)["weight"] is None
    return join, times
