"""What inputs cost, and what restarts and failovers do to them."""

import json
import subprocess

import pytest
from harness import Busy, Cluster
from inputs_kit import Inputs, findings, guarded_gateway
from waiting import wait_for


def test_states_and_deadlines_survive_a_restart_and_heartbeats_leave_no_trace():
    with Cluster(nodes=1) as cluster:
        inputs = Inputs(cluster.http_port)
        assert findings(cluster) == [] and b"sluice_input" not in inputs.call("GET", "/metrics").body
        assert inputs.beat("bridge", "4m").status == inputs.beat("nightly", "1d").status == 200
        history = inputs.call("GET", "/v1/history?prefix=_sluice/inputs/").json["versions"]
        for number in range(20):
            assert inputs.beat("bridge", "4m", **({"error": f"attempt {number}"} if number % 2 else {})).status == 200
            assert inputs.beat("nightly", "1d").status == 200
        assert inputs.call("GET", "/v1/history?prefix=_sluice/inputs/").json["versions"] == history and len(history) == 2
        assert [each["key"] for each in inputs.call("GET", "/v1/objects").json["objects"]] == ["_ready"]
        assert [each["status"] for each in findings(cluster)] == ["ok"]

        assert inputs.expect("/", notify="notices").status == 200
        assert inputs.beat("lost").status == inputs.beat("retired", "4m").status == inputs.dismiss("retired").status == 200
        inputs.until_notices("notices/lost", "silent")
        assert inputs.beat("cut", "2s").status == 200
        cluster.gateway.kill()
        cluster.nodes[1].kill()
        cluster.start()
        inputs.until_notices("notices/cut", "silent")
        assert inputs.states() == {"bridge": "ok", "nightly": "ok", "lost": "silent", "retired": "dismissed", "cut": "silent"}
        assert inputs.beat("lost", "1h").status == 200
        inputs.until_notices("notices/lost", "silent", "ok")


@pytest.mark.deep
def test_a_full_disk_hides_no_loss_and_only_delays_its_notice(tmp_path):
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=200M", "none", tmp_path], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user cannot mount a file system")
    try:
        with Cluster(nodes=1, directory=tmp_path, sluiced_options=("--segment-bytes", "1M", "--free-percent", 80)) as cluster:
            inputs = Inputs(cluster.http_port)
            assert inputs.expect("/", notify="notices").status == inputs.beat("cams/gate", "2s").status == 200
            (tmp_path / "ballast").write_bytes(bytes(50 << 20))
            wait_for(lambda: inputs.beat("cams/gate", "2s").status == 200 and cluster.http().put("frame", b"1").status == 507)
            inputs.until("cams/gate", "silent")
            assert [each["status"] for each in findings(cluster)] == ["warning"]
            (tmp_path / "ballast").unlink()
            wait_for(lambda: inputs.notices("notices/cams/gate")[-1:] == ["silent"])
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)


def stored_heartbeats(inputs):
    return sum(each["version"] for each in inputs.call("GET", "/v1/objects?prefix=_sluice/reservations/heartbeat/").json["objects"])


def test_only_several_gateways_store_frequent_heartbeats():
    def is_stored():
        before = stored_heartbeats(inputs)
        assert inputs.beat("bridge", "15s").status == 200
        return stored_heartbeats(inputs) > before

    with Cluster(nodes=1) as cluster:
        inputs = Inputs(cluster.http_port)
        wait_for(lambda: not is_stored(), interval=0.2)
        with guarded_gateway(cluster):
            wait_for(is_stored, interval=0.2)


@pytest.mark.long
def test_a_second_gateway_raises_no_false_alarm_about_heartbeats_that_the_first_has_kept():
    def beat(_):
        while not beating.stopping.wait(0.1):
            statuses.append(inputs.beat("bridge", "3s").status)

    def stored():
        """Returns how many of the next heartbeats are stored."""
        before, count = stored_heartbeats(inputs), len(statuses)
        wait_for(lambda: len(statuses) >= count + 10)
        return stored_heartbeats(inputs) - before

    with Cluster(nodes=1) as cluster:
        inputs, statuses, beating = Inputs(cluster.http_port), [], Busy(beat, [None])
        assert inputs.expect("/", notify="notices").status == 200
        with beating:
            wait_for(lambda: stored() == 0)
            wait_for(lambda: len(statuses) > 75)  # the stored heartbeat is overdue by now
            assert stored() == 0
            with guarded_gateway(cluster) as port:
                wait_for(lambda: stored() >= 9)
                count = len(statuses)
                wait_for(lambda: len(statuses) > count + 70)  # and so is the second gateway's first deadline
                assert Inputs(port, "root").states() == {"bridge": "ok"}
        assert set(statuses) == {200} and inputs.notices("notices/bridge") == []
        inputs.until_notices("notices/bridge", "silent")


@pytest.mark.long
def test_many_sensors_are_announced_once_through_failures_of_nodes_and_gateways():
    with Cluster(nodes=3) as cluster:
        inputs, names = Inputs(cluster.http_port), [f"herd/cow{number}" for number in range(10001)]
        for start in range(0, len(names), 2000):
            records = "".join(json.dumps({"key": name, "data": ""}) + "\n" for name in names[start:start + 2000])
            assert cluster.http(120).call("POST", "/v1/bulk", records, Content_Type="application/x-ndjson").status == 200
        assert inputs.expect("herd", every="1s", notify="notices").status == 200
        for node in cluster.nodes.values():
            wait_for(lambda: inputs.listing()["silent"] > 0, interval=0.2)
            node.kill()
            cluster.gateway.kill()
            node.start()
            cluster.gateway.start()
        wait_for(lambda: inputs.listing()["silent"] == 10000, 300, interval=1)
        assert "more than 10000 keys" in wait_for(lambda: inputs.listing()["warnings"])[0]

        def notices():
            return inputs.call("GET", "/v1/objects?prefix=notices/&limit=10000").json["objects"]
        wait_for(lambda: len(notices()) == 10000, 300, interval=1)
        assert {each["version"] for each in notices()} == {1}
        assert len(findings(cluster)) == 12
