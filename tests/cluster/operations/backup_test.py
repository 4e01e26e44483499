"""Backups of a cluster under load, brought back into clusters of other sizes: everything is compared, at several times. Files that are damaged or missing are refused before anything is restored."""

import json
import os
import pathlib
import signal
import subprocess
import tempfile
import threading
import time

import pytest
from harness import Cluster, Empty, Writers
from sluice_cli import AS_COPY, FAILURE, start_cli


TRACEPARENT = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"


def events(cluster, until):
    """Every version of every key up to a time, in order, without what differs between clusters by nature."""
    lines = cluster.cli("replay", "--speed", "max", "--until", until, "--data", "--json", text=False).stdout.splitlines()
    found = [{name: value for name, value in json.loads(line).items() if name not in ("revision", "shard", "cursor", "etag", "epoch")} for line in lines]
    times = [int(each["time_ns"]) for each in found]
    assert times == sorted(times), "events are out of their order"
    # Versions of two shards can have the same time; which comes first depends on the shards' numbers.
    return sorted(found, key=lambda each: (int(each["time_ns"]), each["key"]))


def state(cluster, at):
    """Everything that is there at a time, with values."""
    http, objects, cursor = cluster.http(), {}, ""
    while cursor is not None:
        page = http.call("GET", f"/v1/objects?limit=1000&at={at}" + (f"&cursor={cursor}" if cursor else "")).json
        cursor = page.get("cursor")
        for each in page["objects"]:
            value = http.get(each["key"], f"?at={at}")
            assert value.status == 200, f"{each['key']} at {at}: {value.status}"
            objects[each["key"]] = (each["version"], each["time_ns"], each["content_type"], value.headers["Sluice-Object-Time"] if "Sluice-Object-Time" in value.headers else None, value.body)
    return objects


def policy(cluster, prefix, shards):
    assert cluster.http().call("PUT", f"/v1/pools/{prefix}", json.dumps({"shards": shards}).encode(), Content_Type="application/json").status == 200


def files_of(folder):
    return sorted(pathlib.Path(folder).glob("*.sluice"))


def compare(source, target, times):
    last = times[-1]
    ours, theirs = events(source, last), events(target, last)
    assert len(ours) > 100, f"only {len(ours)} events"
    assert ours == theirs, f"histories differ: {len(ours)} and {len(theirs)} events, first difference {next(((a, b) for a, b in zip(ours, theirs) if a != b), None)}"
    for at in times:
        assert state(source, at) == state(target, at), f"the state at {at} differs"


@pytest.mark.deep
def test_a_history_and_its_increments_under_load_come_back_into_clusters_of_other_sizes(backup_kind):
    with tempfile.TemporaryDirectory() as folder, Cluster(nodes=3) as source:
        policy(source, "w1", 3)
        times = []
        with Writers(source, count=3, keys=20):
            time.sleep(1)
            source.http().put("gone", b"soon", Sluice_Object_Time="2020-01-01T00:00:00Z", Content_Type="text/x-odd", traceparent=TRACEPARENT)
            for arguments in (backup_kind, ("--since", folder), ("--since", folder)):
                made = json.loads(source.cli("backup", *arguments, folder, "--json", text=False).stdout)
                times.append(int(made["at_ns"]))
                source.http().call("DELETE", "/v1/objects/gone")
                source.http().put("log", b"begun") if len(times) == 1 else None
                patched = source.http().call("PATCH", "/v1/objects/log", b" and more", Content_Type="application/vnd.sluice.append")
                assert patched.status == 200, patched.body
                time.sleep(0.7)
        times.insert(1, (times[0] + times[1]) // 2)
        source.cli("backup", "--verify", folder)
        with Empty(nodes=1) as single:
            single.cli("restore", folder)
            compare(source, single, times)
            assert single.http().call("GET", "/v1/history/gone").json["versions"][0]["traceparent"] == TRACEPARENT
            single.cli("restore", folder)  # once more: nothing changes
            compare(source, single, times)
            answer = single.http().put("gone", b"again")
            assert (answer.status, answer.json["version"]) == (201, 3), answer.body
        with Empty(nodes=3, fabric="tcp") as other:
            policy(other, "w1", 5)
            policy(other, "w2", 2)
            other.cli("restore", "--at", times[1], folder)
            assert state(source, times[1]) == state(other, times[1]), "a moment between two backups"
            other.cli("restore", folder)  # the rest
            compare(source, other, times)


@pytest.mark.long
def test_a_store_that_is_slow_for_a_while_ends_no_backup():
    with tempfile.TemporaryDirectory() as folder, Cluster(nodes=1) as cluster:
        for key in range(3):
            assert cluster.http().put(f"films/{key}", os.urandom(20 << 20), Sluice_Timeout="60s").status == 201
        node = cluster.nodes[1]
        node.kill(signal.SIGSTOP)
        words = cluster.cli("backup", "--timeout", "0.5", folder, status=FAILURE).stderr
        assert "there is no backup: the store sent nothing for" in words and "--timeout" in words, words
        goes_on = threading.Timer(7, node.kill, (signal.SIGCONT,))
        goes_on.start()
        made = json.loads(cluster.cli("backup", "--no-history", folder, "--json", text=False).stdout)
        goes_on.join()
        assert int(made["versions"]) == 4 and int(made["bytes"]) > 60 << 20, made
        cluster.cli("backup", "--verify", folder)


def test_a_cut_comes_back_through_a_pipe_and_what_was_before_it_is_gone():
    with Cluster(nodes=1) as source, Empty(nodes=1) as target:
        for number in range(300):
            source.http().put(f"k{number % 90}", str(number).encode())
        source.http().call("DELETE", "/v1/objects/k7")
        policies = {"fast": {"kind": "volatile", "shards": 2}, "slow": {"affinity": "^slow/[^/]*", "retention": {"age": "30d"}, "lateness": 5, "deltas": {"codecs": ["merge"], "chain": 7}}}
        for prefix, wanted in policies.items():
            assert source.http().call("PUT", f"/v1/pools/{prefix}", json.dumps(wanted).encode(), Content_Type="application/json").status == 200
        cut = source.cli("backup", "--no-history", "-", text=False).stdout
        source.http().put("k8", b"later")
        at = source.http().call("GET", "/v1/objects?limit=1").json["at_ns"]
        broken = target.cli("restore", "-", status=FAILURE, input=cut[:-30]).stderr
        assert "ends before the backup does" in broken, broken
        target.cli("restore", "-", text=False, input=cut)
        found = target.http()
        assert found.call("GET", "/v1/pools").json == source.http().call("GET", "/v1/pools").json
        assert found.get("k8").body == b"278" and found.get("k7").status == 404
        assert found.get("k7").headers["Sluice-Version"] == source.http().get("k7").headers["Sluice-Version"]
        assert found.call("GET", "/v1/history?from=1").status == 410
        first = source.http().get("k8", "?version=1").headers["Sluice-Time"]
        for query in ("?version=1", f"?at={first}"):
            assert found.get("k8", query).status == 410, query
        assert found.call("GET", f"/v1/objects?at={first}").status == 410 and found.get("k8", "?version=99").status == 404
        again = json.loads(target.cli("backup", AS_COPY, tempfile.mkdtemp(dir=target.directory), "--json", text=False).stdout)
        assert again["cut_ns"] != "0" and int(at) > int(again["cut_ns"])


def test_what_one_pool_drops_takes_no_history_from_the_others(backup_kind):
    with tempfile.TemporaryDirectory() as folder, Cluster(nodes=1, sluiced_options=("--history-ms-min", 1000)) as source, Empty(nodes=1) as target:
        http = source.http()
        assert http.call("PUT", "/v1/pools/few", b'{"shards":2,"retention":{"count":2}}', Content_Type="application/json").status == 200
        for number in range(5):
            assert http.put("all/key", str(number).encode()).status in (200, 201)

        def has_dropped():
            for number in range(5):
                assert http.put("few/key", str(number).encode()).status in (200, 201)
            return http.get("few/key", "?version=1").status == 410

        source.wait_for(has_dropped, 20, "nothing was dropped")
        source.cli("backup", *backup_kind, folder)
        target.cli("restore", folder)
        target.cli("restore", folder)
        there = target.http()
        assert [there.get("all/key", f"?version={number + 1}").body for number in range(5)] == [b"0", b"1", b"2", b"3", b"4"]
        assert there.get("few/key").body == b"4" and there.get("few/key").headers["Sluice-Version"] == http.get("few/key").headers["Sluice-Version"]
        assert there.get("few/key", "?version=1").status == 410


def test_an_increment_replaces_a_pool_that_lost_its_memory():
    """Its versions begin anew."""
    with tempfile.TemporaryDirectory() as folder, Cluster(nodes=1) as cluster:
        http = cluster.http()
        assert http.call("PUT", "/v1/pools/fast", b'{"kind":"volatile","shards":1}', Content_Type="application/json").status == 200
        cluster.wait_for(lambda: http.put("fast/key", b"old").status in (200, 201), 10, "the volatile pool takes no writes")
        before = json.loads(cluster.cli("backup", AS_COPY, folder, "--json", text=False).stdout)["at_ns"]
        cluster.nodes[1].kill(signal.SIGKILL)
        cluster.nodes[1].start()
        cluster.wait_for(lambda: cluster.http(5).put("fast/key", b"new").status in (200, 201), 20, "the volatile pool takes no writes")
        lost = cluster.http().get("fast/key", f"?at={before}")
        assert lost.status == 410 and lost.json["code"] == "epoch_lost", lost.body
        since = json.loads(files_of(folder)[0].with_suffix(".json").read_text())["next"]
        assert b'"replaced"' in cluster.http().call("GET", f"/v1/backup?since={since}").body
        cluster.cli("backup", "--since", folder, folder)
        cluster.cli("backup", "--verify", folder)


def test_what_is_damaged_or_missing_is_named_and_nothing_is_restored(backup_kind):
    with tempfile.TemporaryDirectory() as folder, Cluster(nodes=1) as cluster, Empty(nodes=1) as target:
        for number in range(3):
            cluster.http().put("farm/cow", str(number).encode())
            cluster.cli("backup", *(("--since", folder) if number else backup_kind), folder)
        first, second, third = files_of(folder)
        whole = first.read_bytes()
        for place in (3, 70, len(whole) // 2, len(whole) - 1):
            first.write_bytes(whole[:place] + bytes([whole[place] ^ 4]) + whole[place + 1:])
            words = target.cli("restore", folder, status=FAILURE).stderr
            assert first.name in words and "nothing was restored" in words, words
        first.write_bytes(whole)
        second.rename(second.with_suffix(".away"))
        words = target.cli("restore", folder, status=FAILURE).stderr
        assert third.name in words and "which is missing" in words, words
        assert target.http().get("farm/cow").status == 404
        second.with_suffix(".away").rename(second)
        target.cli("restore", folder)
        assert target.http().get("farm/cow").body == b"2"


@pytest.mark.long
def test_a_restore_that_was_killed_is_gone_on_with(backup_kind):
    with tempfile.TemporaryDirectory() as folder, Cluster(nodes=3) as source, Empty(nodes=3) as target:
        value = b"x" * 50000
        for number in range(400):
            source.http().put(f"k{number % 50}", value + str(number).encode())
        made = json.loads(source.cli("backup", *backup_kind, folder, "--json", text=False).stdout)
        for pause in (0.1, 0.2):
            child = start_cli("restore", folder, url=target.url, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            time.sleep(pause)
            child.kill()
            child.wait()
        target.nodes[target.leader_of("k1")].kill() if target.http().get("k1").status == 200 else None
        target.cli("restore", folder)
        compare(source, target, [int(made["at_ns"])])


@pytest.mark.deep
def test_a_node_that_missed_a_restore_does_not_answer_for_its_times():
    with tempfile.TemporaryDirectory() as folder:
        with Cluster(nodes=1) as source:
            times = [source.http().put("farm/cow", value).json["time_ns"] for value in (b"calf", b"cow")]
            source.cli("backup", AS_COPY, folder)
        with Empty(nodes=3) as target:

            def read(time_ns):
                return target.http().get("farm/cow", f"?at={time_ns}&consistency=stable", Sluice_Timeout="500ms")

            target.cli("restore", "--at", times[0], folder)
            time.sleep(0.3)  # followers hear that it is stable
            behind, *others = target.nodes.values()
            behind.kill(signal.SIGTERM)
            target.cli("restore", folder)
            for process in *others, target.gateway:
                process.kill()
            behind.start()
            target.gateway.start()
            target.wait_for(lambda: target.http().call("GET", "/v1/pools").status == 200, 20, "the gateway finds no node")
            alone = read(times[1])
            assert alone.status in (503, 504), f"{alone.status} {alone.body}"
            others[0].start()
            target.wait_for(lambda: read(times[1]).status < 500, 20, "two of three do not answer")
            assert [read(each).body for each in times] == [b"calf", b"cow"]


def test_a_replay_puts_what_happened_into_another_store_once():
    with Cluster(nodes=1) as source, Empty(nodes=1) as target:
        for number in range(40):
            source.http().put(f"farm/k{number % 4}", str(number).encode())
        source.http().call("DELETE", "/v1/objects/farm/k3")
        url = f"http://127.0.0.1:{target.http_port}"
        began = time.monotonic()
        first, last = (int(each["time_ns"]) for each in (events(source, "now")[i] for i in (1, -1)))
        source.cli("replay", "farm/", "--to", url, "--prefix-to", "copy/", "--speed", "2")
        assert time.monotonic() - began >= (last - first) / 2e9, "it was faster than asked for"
        source.cli("replay", "farm/", "--to", url, "--prefix-to", "copy/", "--speed", "max")  # the same writes: applied once
        versions = target.http().call("GET", "/v1/history/copy/k1").json["versions"]
        assert len(versions) == 10, f"{len(versions)} versions"
        assert target.http().get("copy/k2").body == b"38" and target.http().get("copy/k3").status == 404
