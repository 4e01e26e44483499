"""Retention with real processes: much more is written than the limits allow; writes go on, the space is given back, what went is 410, and what is held stays."""

import json
import os
import time

import pytest
from harness import Cluster
from waiting import wait_for

VALUE = 32 << 10
KEYS = 4


def size_of(directory):
    return sum(path.stat().st_size for path in directory.rglob("*") if path.is_file())


def memory_of(process):
    with open(f"/proc/{process.child.pid}/status", encoding="ascii") as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith("VmRSS"))


def put(http, key, body):
    """Until it is taken: 429 and 503 say that nothing was applied."""
    def attempt():
        answer = http.put(key, body, Sluice_Timeout="20s")
        assert answer.status in (200, 201, 429, 503), (answer.status, answer.body)
        return answer.status < 300 and answer
    return wait_for(attempt, 300, f"{key} cannot be written", ignore=()).json


def make_pool(http, name, policy):
    answer = http.call("PUT", f"/v1/pools/{name}", json.dumps(policy), Content_Type="application/json")
    assert answer.status == 200, answer.body
    return answer.json


@pytest.mark.deep
def test_history_beyond_the_limit_goes_and_what_is_held_stays():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500, "--segment-bytes", 4 << 20)) as cluster:
        http = cluster.http()
        make_pool(http, "frames", {"shards": 1, "retention": {"age": "1s"}})
        first = [put(http, f"frames/{key}", b"first %d" % key) for key in range(KEYS)]
        held = max(int(each["time_ns"]) for each in first)
        hold = http.call("PUT", "/v1/holds/beginning", json.dumps({"at": str(held)}), Content_Type="application/json")
        assert hold.status == 200 and hold.json["state"] == "live", hold.body
        watch = f"/v1/objects?prefix=frames/&at={held}"
        cursor = http.call("GET", watch).json.get("watch_cursor")
        written, largest, store = 0, 0, cluster.directory / "node1"
        second = None
        for number in range(5000):
            answer = put(http, f"frames/{number % KEYS}", number.to_bytes(8, "big") * (VALUE // 8))
            second = second or answer
            written += VALUE
            if number % 200 == 0:
                largest = max(largest, size_of(store))
        cluster.wait_for(lambda: size_of(store) < written // 2, 60, f"of {written >> 20} MiB written {size_of(store) >> 20} are still on the disk")
        print(f"      {written >> 20} MiB written, {size_of(store) >> 20} MiB on the disk in the end, {largest >> 20} at most")
        for query in ("?version=3", f"?at={int(second['time_ns']) + 1}"):
            answer = http.get("frames/0", query)
            assert answer.status == 410 and answer.code == "gone", (query, answer.status, answer.body[:200])
        assert http.call("GET", f"/v1/objects?prefix=frames/&at={int(second['time_ns']) + 1}").status == 410
        for key in range(KEYS):
            answer = http.get(f"frames/{key}", f"?at={held}")
            assert answer.status == 200 and answer.body == b"first %d" % key, (answer.status, answer.body[:100])
        cut = http.call("POST", "/v1/snapshot", json.dumps({"prefixes": ["frames/"], "at": str(held)}), Content_Type="application/json")
        assert cut.status == 200 and len(cut.json["objects"]) == KEYS, cut.body[:300]
        late = http.call("PUT", "/v1/holds/late", json.dumps({"at": str(int(second["time_ns"]) + 1)}), Content_Type="application/json")
        assert late.status == 410 and b"retention" in late.body, late.body
        if cursor:
            assert http.call("GET", f"/v1/watch?prefix=frames/&from={cursor}").status == 410
        # A restart knows what had been decided.
        cluster.nodes[1].kill()
        cluster.nodes[1].start()
        cluster.wait_ready(60)
        assert http.get("frames/0", "?version=3").status == 410
        assert http.get("frames/1", f"?at={held}").body == b"first 1"
        assert http.call("DELETE", "/v1/holds/beginning").status == 200
        cluster.wait_for(lambda: http.get("frames/1", f"?at={held}").status == 410, 30, "what was held does not go with the hold")


@pytest.mark.deep
def test_a_few_large_values_give_their_space_back_with_nothing_written_after_them():
    value, keys = 32 << 20, 3
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 500, "--segment-bytes", 4 << 20)) as cluster:
        http, store = cluster.http(60), cluster.directory / "node1"
        make_pool(http, "films", {"shards": 2, "retention": {"bytes": 1 << 30}})
        for number in range(12):
            put(http, f"films/{number % keys}", bytes([number]) + os.urandom(value))  # which nothing makes smaller
        sizes = [size_of(store)]
        assert sizes[0] > 12 * value, f"{sizes[0] >> 20} MiB"
        make_pool(http, "films", {"shards": 2, "retention": {"bytes": 1000000}})
        ends = time.monotonic() + 60
        # What is left: the newest ones, some of the log, and of what is dead a third of what the store holds at most.
        while sizes[-1] > 2 * keys * value and time.monotonic() < ends:
            time.sleep(0.5)
            sizes.append(size_of(store))
        print("      MiB on the disk, each half second:", *(size >> 20 for size in sizes))
        assert sizes[-1] <= 2 * keys * value
        assert http.get("films/0", "?version=1").status == 410
        for key in range(keys):
            assert http.get(f"films/{key}").body[0] == 9 + key


def test_a_hold_of_now_has_what_was_written_before_it_and_nothing_after():
    with Cluster(nodes=1) as cluster:
        http = cluster.http()
        for number in range(3):
            # New leaders' times run ahead of the clock for a moment, and with them what a gateway takes for now.
            make_pool(http, f"milk{number}", {})
            put(http, f"milk{number}/tank", b"before")
            hold = http.call("PUT", f"/v1/holds/milking{number}", "{}", Content_Type="application/json")
            assert hold.status == 200 and hold.json["state"] == "live", hold.body
            after = put(http, f"milk{number}/tank", b"after")
            assert int(after["time_ns"]) > int(hold.json["at_ns"]), (after, hold.json)
            assert http.get(f"milk{number}/tank", f"?at={hold.json['at_ns']}").body == b"before"


def test_a_key_with_a_backdated_delete_is_read_by_event_time_until_retention_removes_it():
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 200)) as cluster:
        http = cluster.http()
        make_pool(http, "gates", {"shards": 1})
        written = int(put(http, "gates/north", b"open")["time_ns"])
        deleted = http.call("DELETE", "/v1/objects/gates/north", Sluice_Object_Time=written - 1)
        assert deleted.status == 200 and http.get("gates/north").status == 404
        assert http.get("gates/north", "?clock=object").body == b"open"
        make_pool(http, "gates", {"retention": {"age": "200ms"}})
        cluster.wait_for(lambda: http.get("gates/north", "?clock=object").status == 404, 20, "the key is not removed")
        assert http.get("gates/north", f"?clock=object&at={written}").status == 410


@pytest.mark.long
def test_a_volatile_pool_keeps_a_window_and_never_fills_up():
    limit = 64 << 20  # of all pools
    with Cluster(nodes=1, sluiced_options=("--history-ms-min", 2000, "--volatile-bytes", limit)) as cluster:
        http = cluster.http()
        make_pool(http, "fast", {"kind": "volatile", "shards": 1, "replicas": 1})
        before = memory_of(cluster.nodes[1])
        first = put(http, "fast/a", b"first")
        for number in range(12000):
            put(http, f"fast/{number % 50}", number.to_bytes(8, "big") * 1024)
        for number in range(100):  # few of them fill it
            put(http, f"fast/{number % 3}", number.to_bytes(8, "big") * (64 << 10))
        grown = memory_of(cluster.nodes[1]) - before
        print(f"      {12000 * 8192 >> 20} MiB written, memory grew by {grown >> 20} MiB")
        assert grown < limit, grown
        latest = http.get("fast/7")
        assert latest.status == 200
        assert http.get("fast/7", "?version=1").status == 410
        assert http.get("fast/7", f"?at={first['time_ns']}").status in (404, 410)
        assert http.get("fast/a").body == b"first"
