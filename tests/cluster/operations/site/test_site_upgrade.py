"""A site outlives the replacement of its program, and the loss of one of its processes."""

import configparser
import shutil

from harness import BUILD, ROOT, free_ports
from site_kit import Supervisor


def test_a_program_whose_file_was_replaced_starts_the_site(tmp_path):
    """After the crash of a lambda, `sluice up` executes its own file again, which may have no name any more."""
    port, grpc = free_ports(2)
    (tmp_path / "site.yaml").write_text("objects: {limit: {value: 3}}\n")
    shutil.copy(BUILD / "sluice", tmp_path)
    with (tmp_path / "sluice").open("rb") as old:
        shutil.copy(BUILD / "sluice", tmp_path / "new")
        (tmp_path / "new").rename(tmp_path / "sluice")
        with Supervisor(tmp_path / "log", "up", "--site", "site.yaml", "--segment-bytes", "8M", "--http", f"127.0.0.1:{port}", "--grpc", f"127.0.0.1:{grpc}",
                        cwd=tmp_path, executable=f"/proc/self/fd/{old.fileno()}", pass_fds=[old.fileno()]) as site:
            site.await_log("site: running", seconds=60)


def test_a_service_with_several_processes_outlives_one_that_the_kernel_kills():
    policies = {}
    for path in (ROOT / "packaging").glob("*.service.in"):
        unit = configparser.ConfigParser(strict=False)
        unit.read(path)
        if unit["Service"].get("KillMode") == "mixed":
            policies[path.name] = unit["Service"].get("OOMPolicy")
    assert policies == {"sluiced.service.in": "continue", "sluice-site.service.in": "continue"}
