"""Imports into a farm, and lambdas that cannot follow them."""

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
