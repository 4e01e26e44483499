"""With default options, a lambda uses all cores of a large host as far as its memory allows."""

import json

import pytest
import sluice
from harness import Cluster
from lambda_upload import install_lambda, lambda_status

SOURCE = """
import time
from sluice_lambda import on_prefix

@on_prefix("cams/")
def run(event, context):
    start = time.monotonic()
    time.sleep(0.5)
    context.put("runs/" + event.key, f"[{start}, {time.monotonic()}]")
"""


def most_at_once(client):
    runs = [json.loads(each.value) for each in client.history(prefix="runs/", values=True)]
    return max((sum(start <= moment < end for start, end in runs) for moment, _ in runs), default=0)


@pytest.mark.deep
def test_sixteen_cores_run_sixteen_handlers_while_there_is_memory_for_them(preload, tmp_path):
    def set_available(gib):
        (tmp_path / "next").write_text(f"MemTotal: {64 << 20} kB\nMemAvailable: {gib << 20} kB\n")
        (tmp_path / "next").replace(tmp_path / "meminfo")

    def workers():
        return lambda_status(cluster, "detect")["health"]["workers"]

    set_available(8)  # the store's reserve
    cluster = Cluster(nodes=1)
    cluster.nodes[1].env = {"LD_PRELOAD": preload("large_host"), "LARGE_HOST_MEMINFO": str(tmp_path / "meminfo")}
    with cluster:
        client = sluice.Client(cluster.url)
        install_lambda(cluster, "detect", SOURCE, isolation="process")
        client.put_many((f"cams/{number % 32}", b"frame") for number in range(3200))
        cluster.wait_for(lambda: lambda_status(cluster, "detect")["effects"] >= 4, 60, "the lambda does not run")
        assert most_at_once(client) == workers() == 1
        set_available(60)
        cluster.wait_for(lambda: most_at_once(client) >= 16, 120, "cores stay idle")
        assert most_at_once(client) == workers() == 16
        set_available(1)
        cluster.wait_for(lambda: workers() < 15, 60, "no sandbox is given up")
