"""examples/plant, with the commands of its README."""

import contextlib
import json
import os
import shutil
import subprocess
import sys

import pytest
import sluice
from alerts_kit import Receiver
from harness import ROOT, free_ports
from sluice_cli import run_cli, start_cli
from waiting import wait_for

PATIENCE_S = 180


class Plant:
    def __init__(self, folder, receiver):
        self.folder = shutil.copytree(ROOT / "examples/plant", folder / "plant", ignore=shutil.ignore_patterns("backups", "sluice-data"))
        site = self.folder / "site.yaml"
        site.write_text(site.read_text().replace("https://example.com/page", receiver.url))
        self.address, self.grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
        self.url, self.receiver = f"http://{self.address}", receiver
        self.client = sluice.Client(self.url, token="", timeout=60)
        self.options = {"cwd": self.folder, "env": {**os.environ, "PYTHONPATH": str(ROOT / "python"), "SLUICE_URL": self.url}}

    @contextlib.contextmanager
    def running(self, start, ready):
        log = self.folder / f"{len(list(self.folder.glob('*.log')))}.log"
        with log.open("w") as output, start(stdout=output, stderr=output) as process:
            try:
                wait_for(lambda: ready in log.read_text(), PATIENCE_S, f"the log lacks {ready!r}", show=log.read_text)
                yield
                assert process.poll() is None, log.read_text()
            finally:
                process.terminate()

    def store(self, ready, *words):
        return self.running(lambda **files: start_cli("up", "--http", self.address, "--grpc", self.grpc, *words, cwd=self.folder, **files), ready)

    def machines(self, ready):
        return self.running(lambda **files: subprocess.Popen([sys.executable, "simulate.py"], **self.options, **files), ready)

    def cli(self, *words):
        return run_cli(*words, url=self.url, cwd=self.folder, timeout=PATIENCE_S).stdout

    def until(self, condition, what):
        wait_for(condition, PATIENCE_S, what, interval=0.1, show=lambda: (self.client.list_alerts(), self.client.list_rules()))

    def pages(self, rule):
        return [each["key"] for each in self.receiver.calls if each["rule"] == rule]

    def hold(self, machine, state, blocks=8):
        """Until so many blocks have been scored."""
        self.client.put(f"demo/{machine}", state)
        before = self.client.head(f"scores/{machine}").version
        self.until(lambda: self.client.head(f"scores/{machine}").version > before + blocks, "the machine is not scored")

    def is_fault(self, alert):
        blocks = self.client.tensor(alert["evidence"] + alert["key"].replace("scores/", "vib/"))[:].numpy()
        return blocks.max() > 8


@pytest.mark.deep
def test_the_plant_pages_once_for_each_live_episode_and_learns_from_its_marks(tmp_path):
    with Receiver() as receiver:
        plant = Plant(tmp_path, receiver)
        client = plant.client
        with plant.store("site: running", "--site", "site.yaml"), plant.machines("imported a month"):
            plant.until(lambda: [each["state"] for each in client.list_alerts("bearing")] == ["closed"] * 5, "the month lacks its alerts")
            client.put("demo/fan", "off")
            plant.hold("pump", "fault")
            plant.until(lambda: plant.pages("bearing") and "notices/vib/fan" in plant.pages("silent"), "a page is missing")
            client.put("demo/fan", "normal")
            plant.hold("pump", "normal", 2)

            alerts = client.list_alerts("bearing")
            plant.until(lambda: all(any(client.list(each["evidence"])) for each in alerts), "an alert has no evidence")
            for alert in alerts:
                plant.cli("alert", "mark", alert["id"], str(plant.is_fault(alert)).lower())
            (plant.folder / "better.json").write_text(subprocess.check_output([sys.executable, "train.py"], text=True, **plant.options))
            report = json.loads(plant.cli("lambda", "try", "score", "--model", "better.json", "--from", "-31d", "--json"))
            assert sorted((each["change"], each["verdict"]) for each in report["alerts"]) == [("stays", True)] * 3 + [("vanishes", False)] * 3
            scores = report["results"]["scores/"]
            assert scores["same"] + scores["changed"] > 3 * 720 and scores["new"] == scores["gone"] == 0
            plant.cli("lambda", "promote", "score")
            plant.hold("press", "load")
            plant.hold("press", "normal", 2)
            marked = [(each["id"], each["verdict"]) for each in client.list_alerts("bearing")]
            assert len(marked) == 6
            plant.cli("backup", "--keep", "4", "backups")

        with plant.store("Ctrl-C", "--data", "restored"):
            plant.cli("restore", "backups")
            with plant.machines(""):
                assert [(each["id"], each["verdict"]) for each in client.list_alerts("bearing")] == marked
                plant.hold("press", "load")
                plant.hold("fan", "fault")
                plant.until(lambda: len(plant.pages("bearing")) > 1, "the restored site does not page")
        assert plant.pages("bearing") == ["scores/pump", "scores/fan"]
        assert len(receiver.attempts) == len(set(receiver.attempts)) == len({each["id"] for each in receiver.calls})
