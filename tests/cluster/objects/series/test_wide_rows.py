"""A scan reads its own key's rows, whatever their size and whoever shares their batches."""

import json
import pathlib
import random
import signal

import pytest
from harness import Empty
from mixed import LEVEL, Mixed, Released, upgrade
from waiting import wait_for

SENSORS, ROUNDS = 60, 16
WIDTHS = (20, 70, 280)  # about 300 bytes, 1 KB and 4 KB
SEEK_BYTES = 60_000


def import_rows(cluster, folder, width):
    """Returns the sum of the last column of sensor 7."""
    draw = random.Random(width)
    rows = [[1709251200 + 60 * turn, sensor, *draw.choices(range(-200, 1200), k=width)] for turn in range(ROUNDS) for sensor in range(SENSORS)]
    header = ["time", "sensor", *(f"probe{n:03}" for n in range(1, width)), "last"]
    (folder / "rows.csv").write_text("".join(",".join(map(str, row)) + "\n" for row in [header, *rows]))
    cluster.cli("import", folder / "rows.csv", "--key", f"field/{width}/{{sensor}}", "--time-column", "time")
    return sum(row[-1] for row in rows if row[1] == 7)


def fill(cluster, folder):
    cluster.cli("pool", "put", "field", "--shards", 1)
    return {width: import_rows(cluster, folder, width) for width in WIDTHS}


def check_cold_scans(cluster, sums, clock="object"):
    def bytes_read():
        return int(pathlib.Path(f"/proc/{cluster.nodes[1].child.pid}/io").read_text().split()[1])

    cluster.nodes[1].kill(signal.SIGTERM)
    cluster.nodes[1].start()
    cluster.wait_ready(60)
    assert cluster.http().call("GET", "/v1/objects?prefix=field/").status == 200
    for width, total in sums.items():
        before = bytes_read()
        response = cluster.http().call("GET", f"/v1/aggregates/field/{width}/7?member=last&step=1h&clock={clock}")
        assert sum(step["sum"] for step in json.loads(response.body)["series"][0]["steps"]) == total
        assert bytes_read() - before < SEEK_BYTES + ROUNDS * width * 15, width


def test_imported_rows(tmp_path):
    with Mixed(nodes=1) as cluster:
        cluster.wait_level(LEVEL)
        sums = fill(cluster, tmp_path)
        for clock in "object", "platform":
            check_cold_scans(cluster, sums, clock)


@pytest.mark.long
def test_restored_and_mirrored_rows(tmp_path):
    with Mixed(nodes=1) as source, Empty(nodes=1) as restored, Mixed(nodes=1) as mirror:
        for cluster in source, mirror:
            cluster.wait_level(LEVEL)
        sums = fill(source, tmp_path)
        source.cli("backup", "--history", tmp_path / "backup")
        restored.cli("restore", tmp_path / "backup")
        check_cold_scans(restored, sums)
        source.cli("mirror", "add", "rows", "--prefix", "field/", "--to", mirror.url, "--into", "field/")
        wait_for(lambda: mirror.http().get("field/280/59").status == 200, 60, "the mirror does not begin")
        sums = {71: import_rows(source, tmp_path, 71)}
        wait_for(lambda: all(mirror.http().get(f"field/71/{n}", f"?version={ROUNDS}").status == 200 for n in range(SENSORS)), 60, "the mirror lags")
        check_cold_scans(mirror, sums)


@pytest.mark.long
def test_rows_that_level_5_imported(released_5, tmp_path):
    with Released(released_5) as cluster:
        cluster.wait_level(5)
        sums = fill(cluster, tmp_path)
        with pytest.raises(AssertionError, match="bytes_read"):
            check_cold_scans(cluster, sums)
        upgrade(cluster)
        wait_for(lambda: "finished reorganizing" in (cluster.directory / "node1.log").read_text(), 120, "the pages are not converted")
        check_cold_scans(cluster, sums)
