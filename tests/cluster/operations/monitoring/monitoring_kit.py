"""A cluster whose nodes serve metrics, and a reader of Prometheus's text format."""

import re

from accidents import Site
from harness import Http

SAMPLE = re.compile(r"(\w+)(?:\{(.*)\})? (\S+)")
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')


class Metrics:
    def __init__(self, port):
        answer = Http(port, 10).call("GET", "/metrics")
        assert answer.status == 200, answer.body
        self.text = answer.body.decode()
        lines = [SAMPLE.fullmatch(line) for line in self.text.splitlines() if not line.startswith("#")]
        self.samples = [(line[1], dict(LABEL.findall(line[2] or "")), float(line[3])) for line in lines]

    def by(self, name, label):
        return {labels[label]: value for each, labels, value in self.samples if each == name}

    def __call__(self, name, **wanted):
        """The value of the one series with these labels. Raises ValueError, which `until` waits out, if there is none."""
        (value,) = (value for each, labels, value in self.samples if each == name and wanted.items() <= labels.items())
        return value


class Monitored(Site):
    def gateway_metrics(self):
        return Metrics(self.http_port)

    def node_metrics(self, node):
        return Metrics(self.health[node])

    def states(self):
        status = self.status()
        return {shard["state"] for shard in [*status["shards"], status["map_group"]]}

    def until_states(self, *states):
        self.until(lambda: self.states() == set(states), f"the shards are not {states}")
