"""examples/gate as plain processes on loopback. tests/deploy runs the same checks in containers."""

import pytest
import yaml
from gate_example import Gate
from harness import ROOT, Cluster, free_ports
from site_kit import Supervisor
from sluice_cli import run_cli


class Processes:
    """A gate_example.Deployment by one command."""

    def __init__(self, gate, url, *arguments):
        self.url, self.backups, self.killed_at = url, gate.folder / "backups", 0
        self.supervisor = gate.enter_context(Supervisor(gate.folder.parent / "log", *arguments, cwd=gate.folder, url=url))
        self.pid_of, self.reload, self.restart = self.supervisor.pid_of, self.supervisor.reload, self.supervisor.start

    def log(self):
        return self.supervisor.log.read_text()[self.killed_at:]

    def cli(self, *arguments):
        return run_cli(*arguments, url=self.url, status=None)

    def kill(self):
        self.supervisor.kill_all()
        self.killed_at += len(self.log())


@pytest.fixture
def gate(tmp_path):
    address, grpc = (f"127.0.0.1:{port}" for port in free_ports(2))
    url = f"http://{address}"
    with Gate(tmp_path) as made:
        made.attach(Processes(made, url, "up", "--site", "site.yaml", "--http", address, "--grpc", grpc, "--segment-bytes", "8M"), url)
        made.check_join_alert_and_backup()
        yield made


@pytest.mark.deep
def test_it_comes_back_whole_after_all_its_processes_are_killed(gate):
    gate.check_recovery_from_a_kill()
    gate.check_the_daily_report()


@pytest.mark.long
def test_it_reports_an_unplugged_camera_and_its_return(gate):
    gate.check_an_unplugged_camera()


@pytest.mark.long
def test_the_command_of_the_containers_runs_it_against_a_cluster(tmp_path):
    program, *arguments = yaml.safe_load((ROOT / "deploy/compose/compose.yaml").read_text())["services"]["site"]["command"]
    assert program == "sluice"
    with Cluster(nodes=3) as cluster, Gate(tmp_path) as gate:
        gate.attach(Processes(gate, cluster.url, *arguments), cluster.url)
        gate.check_join_alert_and_backup()
