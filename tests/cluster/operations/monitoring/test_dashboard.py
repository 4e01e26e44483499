"""The queries of the Grafana dashboard, checked against the manual and run by a real Prometheus on a real cluster."""

import json
import re
import time
import urllib.parse

import grpc
import pytest
from accidents import running
from monitoring_kit import FOLDER, PAGE, Monitored, Prometheus, feed, needs_prometheus

PANELS = json.loads((FOLDER / "dashboard.json").read_text())["panels"]
QUERIES = [(panel["title"], target) for panel in PANELS for target in panel.get("targets", [])]
STATS = [panel["title"] for panel in PANELS if panel["type"] == "stat"]
COPY = 'from sluice_lambda import on_prefix\n@on_prefix("numbers/")\ndef copy(event, context):\n    context.put("copies/last", event.value)\n'
GRAPH = {"vertices": [{"name": "in", "prefix": "numbers/", "lambda": "copy"}, {"name": "out", "prefix": "copies/"}], "edges": [{"from": "in", "to": "out"}]}


def test_the_dashboard_uses_only_documented_metrics_and_follows_its_variables():
    documented = set(re.findall(r"`(sluiced?_\w+)`", PAGE))
    assert len(QUERIES) > 30
    for title, target in QUERIES:
        for name, selector in re.findall(r"(sluiced?_\w+)(\{[^}]*\})?", target["expr"]):
            assert name.removesuffix("_bucket") in documented and "$namespace" in selector and "$cluster" in selector, (title, name)


def evaluate(prometheus, target):
    """Substitutes the variables as Grafana does for "All"."""
    query = re.sub(r"\$(namespace|cluster)", ".*", target["expr"]).replace("$__rate_interval", "1m")
    return prometheus.get(f"query?query={urllib.parse.quote(query)}")["result"]


@pytest.mark.deep
@needs_prometheus
def test_every_panel_has_data_and_the_first_row_shows_an_outage(tmp_path):
    site = Monitored()
    prometheus = Prometheus(site, tmp_path)
    (tmp_path / "copy.py").write_text(COPY)
    (tmp_path / "flow.json").write_text(json.dumps(GRAPH))

    def shown(title):
        return [each for name, target in QUERIES if name == title for each in evaluate(prometheus, target)]

    def stats():
        return {title: float(each["value"][1]) for title in STATS for each in shown(title)}

    def empty():
        found = []
        for title, target in QUERIES:
            series = [each for each in evaluate(prometheus, target) if each["value"][1] != "NaN"]
            labels = set(re.findall(r"\{\{(\w+)\}\}", target["legendFormat"]))
            if title != "Alerts" and not (series and all(labels == set(each["metric"]) for each in series)):
                found.append((title, target["refId"]))
        return found

    with site, running(prometheus), grpc.insecure_channel(f"127.0.0.1:{site.grpc_port}", [("grpc.enable_http_proxy", 0)]) as channel:
        for command in ("lambda", "put", tmp_path / "copy.py", "--for-graphs"), ("graph", "apply", tmp_path / "flow.json"):
            done = site.cli(*command, status=None)
            assert done.returncode == 0, done.stderr
        channel.unary_unary("/sluice.v1.Cluster/Status")(b"", timeout=30)
        with feed(site, b"1"):
            try:
                site.until(lambda: time.sleep(0.5) or not empty(), "panels are empty")
            except AssertionError:
                pytest.fail(f"these queries fail, have no data, or have other labels than their legend: {empty()}")
        healthy = {title: 0 for title in STATS if "disks" not in title}  # this machine's disk may be full
        site.until(lambda: healthy.items() <= stats().items(), "a healthy cluster shows a problem")

        site.halt(2)
        site.halt(3)
        outage = {"Shards without a leader": 9, "Nodes down": 2, "Gateways not ready": 1}
        site.until(lambda: time.sleep(0.2) or outage.items() <= stats().items(), "the outage is not shown")
        site.until(lambda: "SluiceQuorumLost" in {each["metric"]["alertname"] for each in shown("Alerts")}, "the alert is not shown")
        site.gateway.kill()
        site.until(lambda: time.sleep(0.2) or "Gateways not ready" not in stats(), "the gateway's series stay")
        assert (stats()["Shards without a leader"], stats()["Nodes down"]) == (9, 2)
