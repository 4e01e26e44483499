"""The doctor follows the conversion of older data after an upgrade."""

import json
import re
import shutil
import signal
import subprocess

from doctor_kit import until
from mixed import Released, upgrade
from waiting import wait_for

MIB = 1 << 20


def test_it_shows_a_pause_the_progress_and_the_end(released_5, disk):
    def conversion():
        return cluster.status()["nodes"][0].get("storage", {}).get("conversion")

    def free_only(size):
        (disk / "other").unlink(missing_ok=True)
        subprocess.run(["fallocate", "-l", str(shutil.disk_usage(disk).free - size), disk / "other"], check=True)

    subprocess.run(["mount", "-o", "remount,size=400m", disk], check=True)
    cluster = Released(released_5, sluiced_options=("--segment-bytes", 4 * MIB, "--free-percent", 1))
    cluster.data(1).symlink_to(disk)
    with cluster:
        cluster.wait_level(5)
        rows = "".join(json.dumps({"key": f"rows/{n % 500}", "value": {f"c{k}": n * k for k in range(20)}}) + "\n" for n in range(60_000))
        assert cluster.http(120).call("POST", "/v1/bulk", rows, Sluice_Timeout="60s", Content_Type="application/x-ndjson").status == 200
        cluster.nodes[1].kill(signal.SIGTERM)
        free_only(38 * MIB)  # less than a tenth
        upgrade(cluster)
        until(cluster, lambda report: report.says("conversion", "note", "paused at 0%"))

        cluster.nodes[1].kill(signal.SIGTERM)
        cluster.nodes[1].start()
        # The doctor waits a second for an election, in which a fast machine would finish the conversion.
        until(cluster, lambda report: report.says("shards", "ok") and report.says("conversion", "note", "paused at 0%"))
        (disk / "other").unlink()
        running = until(cluster, lambda report: (found := report.says("conversion", "note", "has converted")) and " 0%" not in found["message"])
        assert 0 < int(re.search(r"(\d+)%", running.says("conversion", "note")["message"])[1]) <= 100

        seen = []
        wait_for(lambda: seen.append(conversion()) or seen[-1] is None, 120, "the conversion does not end")
        percents = [each["percent"] for each in seen[:-1]]
        assert percents == sorted(percents)
        assert "finished reorganizing" in cluster.log(1)
        until(cluster, lambda report: "conversion" not in report.problems())
