"""InfluxDB's own Python clients, from PyPI."""

import json
import pathlib
import subprocess

import pytest
from harness import BUILD
from influx_kit import T0
from installs import from_pypi
from token_tools import secured


@pytest.mark.deep
def test_both_clients_write_and_show_errors(db):
    python = from_pypi(BUILD / "influx-clients", "influxdb==5.3.2", "influxdb-client==1.50.0") / "bin/python"
    with secured(db.cluster) as server:
        command = [python, pathlib.Path(__file__).with_name("write_with_clients.py"), str(server.port), db.name, server.root.create(f"write:{db.name}/").token]
        errors = json.loads(subprocess.run(command, env={}, stdout=subprocess.PIPE, timeout=120, check=True).stdout)
    assert [(status, message[:36]) for status, message in errors] == [(400, "partial write: line 1 ('m v=oops'): "), (401, "this token is not known")] * 2
    fields = {"value": 21.0, "count": 7, "open": True, "friendly name": 'the "barn", a\\b'}
    assert db.readings() == [*(("batched", T0 + i * 10**9, {"v": i}) for i in range(250)),
                             *((f"°C/client={client}/gzip={packed}/room=north, left=1", T0, fields) for client in (1, 2) for packed in (False, True))]
