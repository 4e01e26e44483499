"""A site whose lambdas and keys share a prefix, so that tests can share a cluster."""

import json

from delivery_kit import status, wait_status
from lambda_kit import PATIENCE_S

import sluice

SECOND = 10**9
PAST = 1_700_000_000 * SECOND
HEAD = "import random, time\nfrom datetime import timedelta\nfrom sluice_lambda import config, on_prefix, on_window, resource\nOPTIONS = config()\n"


class Site:
    def __init__(self, cluster, name):
        self.cluster, self.name, self.client = cluster, name, sluice.Client(cluster.url)

    def install(self, stage, source, *options, **config):
        path = self.cluster.directory / f"{self.name}-{stage}.py"
        path.write_text(HEAD + source.replace("SITE", self.name))
        return self.cluster.cli("lambda", "put", path, "--load-timeout-ms", "60000", "--config", json.dumps(config), *options)

    def load(self, key, values, **options):
        """`values` has the readings by their seconds."""
        return self.client.put_many([(f"{self.name}/{key}", value, PAST + second * SECOND) for second, value in values.items()], backfill=True, **options)

    def read(self, key, **options):
        try:
            versions = list(self.client.history(f"{self.name}/{key}", clock="event", values=True, **options))
        except sluice.NotFound:
            return []
        return sorted(((each.object_time_ns - PAST) // SECOND, each.decode()) for each in versions if not each.deleted)

    def value(self, key, second=None):
        at = {} if second is None else {"event_time": PAST + second * SECOND}
        try:
            return self.client.get(f"{self.name}/{key}", **at).decode()
        except sluice.NotFound:
            return None

    def versions(self, key):
        return list(self.client.history(f"{self.name}/{key}", values=True))

    def expect(self, key, readings):
        wanted = sorted(readings.items() if isinstance(readings, dict) else readings)
        self.cluster.wait_for(lambda: self.read(key) == wanted, PATIENCE_S, f"{key} is not {wanted}", show=lambda: self.read(key))

    def status(self, stage):
        return status(self.cluster, f"{self.name}-{stage}")

    def await_events(self, stage, events):
        return wait_status(self.cluster, f"{self.name}-{stage}", lambda now: now["events"] >= events and now["queued"] == 0)

    def await_counter(self, stage, name):
        return wait_status(self.cluster, f"{self.name}-{stage}", lambda now: now["counters"].get(name) and now["queued"] == 0)
