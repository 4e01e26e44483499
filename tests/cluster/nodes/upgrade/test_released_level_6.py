"""What the release at cluster level 6 adds to stored data: copies of wide rows, backdated rows, corrections and shared pools."""

import json
import signal

import pytest
from harness import Empty
from mixed import Released, upgrade
from released_data import ok

START_S = 1_709_251_200
ROWS = 600


def bulk(cluster, seconds, factor, query=""):
    lines = [json.dumps({"key": f"barn/{second % 3}", "object_time": f"{START_S + second}s", "value": {f"c{n}": second * n * factor for n in range(20)}})
             for second in seconds]
    ok(cluster.http().call("POST", f"/v1/bulk{query}", "\n".join(lines) + "\n", Content_Type="application/x-ndjson"))


def contents(cluster):
    commands = [("export", "barn/"), ("get", "barn/0"), ("aggregate", "barn/1", "--member", "c1", "--step", "1m", "--clock", "event"), ("get", "gate/a")]
    pool = ok(cluster.http().call("GET", "/v1/pools/gate")).json
    return [cluster.cli(*command, "--timeout", 60).stdout for command in commands] + [pool["retention"]]


@pytest.mark.parametrize("stop", [signal.SIGKILL, pytest.param(signal.SIGTERM, marks=pytest.mark.long)], ids=["killed", "stopped"])
def test_its_directory_and_its_backup_open_whole(released_6, tmp_path, stop):
    with Released(released_6) as cluster:
        cluster.wait_level(6)
        bulk(cluster, range(ROWS // 2, ROWS), 1)
        bulk(cluster, range(ROWS // 2), 1)
        bulk(cluster, range(100, 130), -1, "?replace=true")
        ok(cluster.http().call("POST", f"/v1/withdraw/barn/0?from={START_S}s&to={START_S + 29}s"))
        ok(cluster.http().put("gate/a", b"open"))
        assert ok(cluster.http().call("PUT", "/v1/pools/gate", '{"retention": {"count": 2}}', Content_Type="application/json")).json["shared"]
        cluster.cli("backup", "--history", tmp_path, "--timeout", 60)
        expected = contents(cluster)
        assert len(expected[0].splitlines()) == 1 + ROWS - 10

        upgrade(cluster, stop)
        assert contents(cluster) == expected
        assert cluster.http().call("GET", "/v1/pools/gate").json["shared"]

    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path, "--timeout", 60)
        assert contents(restored) == expected
