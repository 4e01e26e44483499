"""A cluster whose nodes serve metrics, a reader of their text format, and a Prometheus that scrapes them."""

import re
import shutil
import time

import pytest
import yaml
from accidents import Site
from harness import ROOT, Busy, Http, Process, free_ports

FOLDER = ROOT / "deploy/monitoring"
PAGE = (ROOT / "docs/operations/monitoring.md").read_text()
needs_prometheus = pytest.mark.skipif(shutil.which("promtool") is None, reason="Prometheus is not installed (Debian package prometheus)")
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


class Prometheus(Process):
    """Runs the shipped files with other targets, shorter intervals and a shorter `for`."""

    def __init__(self, site, directory):
        self.site, (self.port,) = site, free_ports(1)
        rules = yaml.safe_load((FOLDER / "alerts.yml").read_text())
        for group in rules["groups"]:
            for rule in group["rules"]:
                rule["for"] = "1s"
        config = yaml.safe_load((FOLDER / "prometheus.yml").read_text())
        config["global"] = {"scrape_interval": "1s", "evaluation_interval": "500ms"}
        nodes, gateways = config["scrape_configs"]
        nodes["static_configs"] = [{"targets": [f"127.0.0.1:{port}" for port in site.health.values()]}]
        gateways["static_configs"] = [{"targets": [f"127.0.0.1:{site.http_port}"]}]
        gateways["scrape_interval"] = "2s"
        (directory / "alerts.yml").write_text(yaml.safe_dump(rules))
        (directory / "prometheus.yml").write_text(yaml.safe_dump(config))
        super().__init__("prometheus", ["prometheus", f"--config.file={directory}/prometheus.yml", f"--storage.tsdb.path={directory}/data",
                                        f"--web.listen-address=127.0.0.1:{self.port}"], directory / "prometheus.log")

    def get(self, path):
        return Http(self.port, 10).call("GET", f"/api/v1/{path}").json["data"]

    def firing(self):
        """Each alert's name, with the node or lambda that it names. A busy machine may cause many elections."""
        labels = [alert["labels"] for alert in self.get("alerts")["alerts"] if alert["state"] == "firing"]
        return {" ".join(each[name] for name in ("alertname", "node", "lambda") if name in each)
                for each in labels if each["alertname"] != "SluiceFrequentElections"}

    def expect(self, *alerts):
        """Waits until exactly these alerts fire."""
        try:
            self.site.until(lambda: time.sleep(0.1) or self.firing() == set(alerts), f"{alerts} do not fire")
        except AssertionError as error:
            raise AssertionError(f"{error}, but {self.firing()}") from None
        for alert in self.get("alerts")["alerts"]:
            assert not re.search("error expanding|<no value>|  ", alert["annotations"]["summary"]), alert


def feed(site, value):
    def run(_):
        while not feeder.stopping.wait(0.1):
            site.http().put(f"numbers/{time.monotonic_ns()}", value)

    feeder = Busy(run, [None])
    return feeder
