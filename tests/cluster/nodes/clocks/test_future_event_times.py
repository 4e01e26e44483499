"""An event time in the future affects only its own key, also after the versions have moved to the storage engine."""

import json
import signal
import time

from harness import Cluster

TEN_YEARS_NS = 3650 * 86400 * 10**9


def test_a_stray_event_time_affects_its_own_key_alone():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 200)) as cluster:
        http = cluster.http()
        policy = json.dumps({"shards": 1, "retention": {"count": 2}})
        assert http.call("PUT", "/v1/pools/barn", policy, Content_Type="application/json").status == 200

        def put(key, lead_ns=0):
            assert http.put(f"barn/{key}", key.encode(), Sluice_Object_Time=str(time.time_ns() + lead_ns)).status in (200, 201)

        put("recovered", TEN_YEARS_NS)
        for _ in range(4):
            put("broken", TEN_YEARS_NS)
            for key in ("recovered", "sound"):
                put(key)
                time.sleep(0.05)
        for restarted in (False, True):
            cluster.wait_for(lambda: {http.get(f"barn/{key}?version=2").status for key in ("broken", "recovered", "sound")} == {410}, 20, "retention drops nothing")
            assert [http.get(f"barn/{key}?clock=object").status for key in ("sound", "recovered", "absent", "broken")] == [200, 200, 404, 410]
            listing = http.call("GET", "/v1/objects?prefix=barn/&clock=object")
            assert [each["key"] for each in listing.json["objects"]] == ["barn/recovered", "barn/sound"]
            future = time.time_ns() + 2 * TEN_YEARS_NS
            assert [http.get(f"barn/{key}?clock=object&at={future}").status for key in ("sound", "recovered")] == [200, 410]
            if not restarted:
                cluster.nodes[1].kill(signal.SIGTERM)
                cluster.nodes[1].start()
