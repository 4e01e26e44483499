"""What only the release at cluster level 4 stores: value files, large objects, wheels, labels, quotas, state and mirrors."""

import random
import signal

import pytest
from bundle_kit import folder, wheel
from harness import Empty
from mixed import Released, upgrade
from released_data import ok, wait_value

COUNTER = """
import model
from sluice_lambda import on_prefix

@on_prefix("gate/")
def count(event, context):
    total = int(context.state.get("total", b"0")) + 1
    context.state.put("total", str(total))
    context.put("total", f"{total} by model {model.VERSION}")
"""


@pytest.mark.deep
def test_its_directory_and_its_backup_open_whole(released_4, tmp_path):
    values = {"frame": random.Random(1).randbytes(100_000), "clip": random.Random(2).randbytes(65 << 20)}

    def assert_values(cluster):
        for key, value in values.items():
            found = ok(cluster.http().get(key))
            assert (found.body == value, found.headers["Sluice-Labels"]) == (True, "cow=7"), key

    with Released(released_4) as cluster:
        cluster.wait_level(4)
        for key, value in values.items():
            ok(cluster.http().put(key, value, Sluice_Labels="cow=7"))
        for command in (("lambda", "put", folder(tmp_path / "counter", {"main.py": COUNTER, **wheel("model", "3")})),
                        ("quota", "put", "rented", "--objects", 0),
                        ("mirror", "add", "copy", "--prefix", "gate/", "--into", "copy/", "--to", cluster.url)):
            cluster.cli(*command, "--timeout", 60)
        ok(cluster.http().put("gate/north", b"1"))
        wait_value(cluster, "total", b"1 by model 3")
        wait_value(cluster, "copy/north", b"1")
        cluster.cli("backup", "--history", tmp_path / "backups")
        cluster.cli("lambda", "disable", "counter")
        ok(cluster.http().put("gate/north", b"2"))

        upgrade(cluster, signal.SIGKILL)
        assert_values(cluster)
        assert cluster.http().put("rented/stall", b"x").code == "quota_exceeded"
        cluster.cli("lambda", "enable", "counter", "--timeout", 60)
        ok(cluster.http().put("gate/north", b"3"))
        wait_value(cluster, "total", b"3 by model 3")
        wait_value(cluster, "copy/north", b"3")
        assert [cluster.http().get(key).headers["Sluice-Version"] for key in ("total", "copy/north")] == ["3", "3"]

    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "backups")
        assert_values(restored)
        ok(restored.http().put("gate/north", b"2"))
        wait_value(restored, "total", b"2 by model 3")
