"""The console after retention has removed a key's oldest versions."""

import pytest
from console_tools import PLOTTED, put
from harness import Cluster
from ledger import make_pool
from waiting import wait_for


@pytest.mark.deep
def test_a_plot_by_event_time_shows_the_retained_readings(page):
    with Cluster(nodes=1, sluiced_options=["--history-ms-min", "1000"]) as cluster:
        make_pool(cluster, "plant", shards=1, retention={"count": 3})
        http = cluster.http()
        for second in 1, 5, 3, 6, 7:
            current = {"If_Match": "*"} if second == 3 else {}
            put(http, "plant/boiler", str(second), Sluice_Object_Time=f"{1_700_000_000 + second}s", **current)
        wait_for(lambda: http.call("GET", "/v1/objects/plant/boiler?version=2").status == 410)
        page.open(cluster.http_port, "objects?prefix=plant/&key=plant/boiler&clock=object")
        page.until(lambda: page.run(PLOTTED) == [3, 6, 7])
