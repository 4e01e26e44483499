"""Trigger pools in a real cluster of three nodes: events reach streams and lambdas with a time, leave nothing behind, and cost a slow reader nothing but events."""

import http.client
import json
import signal
import time

from farm import LOOP_S, Stream, status
from harness import Cluster
from lambda_upload import upload_lambda

RUNG = b'''
from sluice_lambda import on_prefix

tries = set()

@on_prefix("bell/")
def rung(event, context):
    name = bytes(event.value).decode()
    if name.startswith("late") and name not in tries:
        tries.add(name)
        raise RuntimeError("not at the first try")
    light = context.get("state/light")
    context.put("rung/" + name, f"{event.version} {bytes(light.value).decode()}")
    context.trigger("chime/" + name, event.value)
'''


def pool(cluster, prefix, kind="trigger", shards=1):
    answer = cluster.http().call("PUT", f"/v1/pools/{prefix}", json.dumps({"kind": kind, "shards": shards}).encode(), Content_Type="application/json")
    assert answer.status == 200, answer.body


def ring(client, key, value):
    answer = client.call("POST", f"/v1/objects/{key}", value)
    assert answer.status == 202, f"{answer.status} {answer.body}"
    return int(answer.json["time_ns"])


def shard_of(cluster, prefix):
    return next(each for each in cluster.status()["shards"] if each["pool"] == prefix)


def test_an_event_reaches_streams_and_lambdas_and_reads_are_as_of_its_time():
    with Cluster() as cluster:
        client = cluster.http()
        pool(cluster, "bell")
        pool(cluster, "chime")
        client.put("state/light", b"off")
        answer = upload_lambda(cluster, "rung", RUNG, "py")
        assert answer.status == 201, answer.body
        cluster.wait_for(lambda: status(cluster, "rung")["state"] == "active", LOOP_S, "the lambda is not active")

        def fed():
            ring(client, "bell/door", b"probe")
            return client.get("rung/probe").status == 200
        cluster.wait_for(fed, LOOP_S, "no event has reached the lambda")
        bells, chimes = Stream(cluster, "prefix=bell/&data=true"), Stream(cluster, "key=chime/7")
        times = []
        for number in range(20):
            client.put("state/light", str(number).encode())
            times.append(ring(client, "bell/door", str(number).encode()))
            client.put("state/light", b"too late")
        for number in range(20):
            cluster.wait_for(lambda number=number: client.get(f"rung/{number}").body == f"0 {number}".encode(), LOOP_S, f"event {number} was not handled as of its time")
        events = bells.wait(20)
        assert [int(event["time_ns"]) for _, event in events] == times == sorted(set(times)), events
        assert all(mark is None and "version" not in event and "revision" not in event for mark, event in events), events
        assert chimes.wait(1)[0][1]["key"] == "chime/7", "what a lambda triggers is an event too"
        ring(client, "bell/door", b"late")
        cluster.wait_for(lambda: client.get("rung/late").status == 200, LOOP_S, "a failed run was not repeated")
        time.sleep(0.5)  # a repetition that should not be would come now
        assert [client.get(f"rung/{name}").headers["Sluice-Version"] for name in (3, 19, "late")] == ["1"] * 3
        assert len(bells.wait(21)) == 21 and len(chimes.events) == 1


def test_events_are_in_no_log_and_on_no_disk():
    with Cluster() as cluster:
        client = cluster.http()
        pool(cluster, "bell")
        ring(client, "bell/door", b"x")
        time.sleep(1)  # what the new pool has to write is written

        def written():
            state = cluster.status()
            return (max(int(replica["last"]) for replica in shard_of(cluster, "bell")["replicas"]), sum(int(node["log"]["bytes_written"]) for node in state["nodes"]),
                    sum(node["figures"]["triggers"] for node in state["nodes"]))
        last, disk, count = written()
        for _ in range(1000):
            ring(client, "bell/door", b"x" * 10000)
        after = written()
        # A leader that changes meanwhile writes a few entries of its own.
        assert after[0] - last < 20, f"the shard's log went from {last} to {after[0]} with 1,000 events"
        assert after[1] - disk < 1000 * 1000, f"{after[1] - disk} bytes were written for 10,000,000 of events"
        assert after[2] - count == 1000, f"{after[2] - count} events were dispatched"


def test_another_leader_goes_on_and_no_cursor_is_lost_when_all_nodes_start_again():
    with Cluster() as cluster:
        client = cluster.http()
        pool(cluster, "bell")
        client.put("state/light", b"on")
        stream = Stream(cluster, "prefix=")
        ring(client, "bell/door", b"1")
        client.put("state/light", b"off")
        cursor = next(mark for mark, event in stream.wait(2) if event["key"] == "state/light")
        leader = shard_of(cluster, "bell")["leader"]
        cluster.nodes[leader].kill()

        def again():
            return client.call("POST", "/v1/objects/bell/door", b"2", Sluice_Timeout="1s").status == 202 and len(stream.events) >= 3
        cluster.wait_for(again, LOOP_S, "no event comes under another leader")
        for node in cluster.nodes.values():
            node.kill()
        for node in cluster.nodes.values():
            node.start()
        cluster.wait_ready(LOOP_S)
        client.put("state/light", b"on again")
        assert Stream(cluster, f"prefix=state/&from={cursor}").wait(1)[0][1]["key"] == "state/light"
        assert Stream(cluster, f"prefix=&from={cursor}").wait(1), "a trigger pool has no memory that could be lost"


def test_who_does_not_read_misses_events_and_no_memory_grows():
    with Cluster(nodes=1) as cluster:
        client = cluster.http()
        pool(cluster, "bell")
        idle = http.client.HTTPConnection("127.0.0.1", cluster.http_port, timeout=60)
        idle.request("GET", "/v1/watch?prefix=bell/&data=true")  # and nothing is read
        time.sleep(0.5)

        def memory(process):
            with open(f"/proc/{process.child.pid}/status", encoding="ascii") as file:
                return int(next(line for line in file if line.startswith("VmRSS")).split()[1]) // 1024
        reader = Stream(cluster, "prefix=bell/")
        for _ in range(50):
            ring(client, "bell/door", b"x" * 100000)
        before = memory(cluster.gateway), memory(cluster.nodes[1])
        for _ in range(1000):
            ring(client, "bell/door", b"x" * 100000)
        after = memory(cluster.gateway), memory(cluster.nodes[1])
        assert all(late - early < 50 for early, late in zip(before, after)), f"MiB before and after 100 MB of events: {before}, {after}"
        reader.wait(1050)
        metrics = client.call("GET", "/metrics").body.decode()
        missed = next(int(line.split()[1]) for line in metrics.splitlines() if line.startswith("sluice_triggers_missed_total "))
        assert 900 < missed < 1050, f"{missed} events are said to be missed"
        idle.close()
        cluster.gateway.kill(signal.SIGTERM)
