"""Pool settings, durations, relative times and oversized files, as people give them to the CLI."""

import concurrent.futures
import json
import subprocess
import time
from datetime import timedelta

import pytest
import sluice
from fake_clock import FakeClock
from harness import BUILD, Cluster, Empty
from nginx import Nginx
from sluice_cli import run_cli

POLICY = {"shards": 1, "lateness": "3s", "event_time_unit": "ms", "deltas": {"codecs": ["append"], "chain": 8},
          "retention": {"age": "7d", "count": 5, "bytes": "1G", "ttl": "30d", "max_bytes": "2G"}}


@pytest.fixture(scope="module")
def cluster():
    with Cluster(nodes=1) as started:
        yield started


@pytest.fixture
def client(cluster):
    with sluice.Client(cluster.url, timeout=60) as connected:
        yield connected


def test_set_changes_only_what_is_named(cluster, client):
    pool = client.put_pool("set", **POLICY)
    assert pool["lateness"] == "3000000000"
    pool["lateness"] = "2000000000"
    assert json.loads(cluster.cli("pool", "set", "set", "--lateness", "2s", "--json").stdout) == pool
    del pool["retention"]["ttl"]
    pool["retention"]["age"] = "5400000000000"
    assert json.loads(cluster.cli("pool", "set", "set", "--ttl", 0, "--history-age", "1.5h", "--json").stdout) == pool
    del pool["retention"]["count"], pool["deltas"]["chain"], pool["event_time_unit"]
    assert client.set_pool("set", retention={"count": None}, deltas={"chain": None}, event_time_unit=None) == pool
    del pool["deltas"]
    assert client.set_pool("set", retention=None, deltas=None, lateness=timedelta(0)) == pool | {"retention": {}, "lateness": "0"}


def test_a_refused_set_changes_nothing(cluster, client):
    pool = client.put_pool("refused", **POLICY)
    for error, patch in (sluice.Conflict, {"shards": 2}), (sluice.Invalid, {"retension": None}), (sluice.Invalid, {"retention": {"tll": None}}):
        with pytest.raises(error):
            client.set_pool("refused", lateness="1s", **patch)
    assert client.set_pool("refused") == pool
    cluster.cli("pool", "set", "refused", status=2)
    cluster.cli("pool", "set", "misspelled", "--lateness", 1, status=3)


def test_concurrent_sets_keep_each_others_changes(client):
    client.put_pool("raced", shards=1)
    wanted = dict.fromkeys(("count", "age", "bytes", "ttl", "max_bytes"), "900000000000")
    with concurrent.futures.ThreadPoolExecutor(len(wanted)) as threads:
        list(threads.map(lambda name: client.set_pool("raced", retention={name: wanted[name]}), wanted))
    assert client.request("GET", "/v1/pools/raced")["retention"] == wanted


def test_put_keeps_what_it_omits(cluster, client):
    first = client.put_pool("kept", **POLICY)
    assert client.put_pool("kept") == first
    done = cluster.cli("pool", "put", "kept", "--lateness", 5, "--ttl", "1d", "--json")
    second = first | {"lateness": str(5 * 10**9), "retention": first["retention"] | {"ttl": str(86400 * 10**9)}}
    assert (json.loads(done.stdout), done.stderr) == (second, "")
    third = client.put_pool("kept", retention=None, deltas=None)
    assert (third["retention"], third["lateness"], "deltas" in third) == ({}, second["lateness"], False)


def test_weeks_and_years_count_as_days(cluster, client):
    days = {"lateness": "7d", "retention": {"age": "365d", "ttl": "14d"}, "backlog": {"age": "7d"}}
    weeks = {"lateness": "1w", "retention": {"age": "1y", "ttl": "2w"}, "backlog": {"age": "1w"}}
    pool = client.put_pool("weeks", shards=1, **days)
    assert client.put_pool("weeks", shards=1, **weeks) == pool
    assert json.loads(cluster.cli("pool", "set", "weeks", "--history-age", "1y", "--ttl", "2w", "--json").stdout) == pool
    client.put("weeks/a", b"1")
    assert "over 7d ago" in cluster.cli("pool", "put", "weeks", "--policy", json.dumps({**weeks, "retention": {"age": "1w"}})).stderr
    mirror = json.dumps({"prefix": "weeks/", "into": "weeks-copy/", "to": cluster.url, "hold_age": "2w"}).encode()
    assert cluster.http().call("PUT", "/v1/mirrors/weeks", mirror, Content_Type="application/json").json["options"] == {"hold_age": "14d"}
    cluster.cli("mirror", "rm", "weeks")
    assert len(cluster.cli("history", "weeks/a", "--from", "-1y", "--json").stdout.splitlines()) == 1


def test_options_take_the_same_durations(cluster, tmp_path):
    assert "after 90m" in cluster.cli("pool", "put", "typed", "--shards", 1, "--ttl", "1.5 h", "--timeout", "0.5min").stdout
    added = cluster.cli("mirror", "add", "typed", "--prefix", "typed/", "--into", "copy/", "--to", cluster.url, "--every", "1.5m", "--json")
    assert json.loads(added.stdout)["options"]["every"] == "90s"
    cluster.cli("mirror", "rm", "typed")
    assert "cannot be read" in cluster.cli("lambda", "put", tmp_path / "none.py", "--deadline-ms", "2s", status=1).stderr
    assert "whole units of 1ms" in cluster.cli("lambda", "put", "none.py", "--deadline-ms", "1.5", status=2).stderr
    node = subprocess.run([BUILD / "sluiced", "--id", "1", "--data", tmp_path, "--listen", "shm:unused", "--check-config", "--peer-timeout-ms", "1.5s",
                           "--peer-timeout-max-ms", "1s"], capture_output=True, text=True, timeout=60, check=False)
    assert "(1000) is less than peer-timeout-ms (1500)" in node.stderr


@pytest.mark.parametrize("offset", [-3600, 3600, 600 - int(time.time())], ids=["behind", "ahead", "1970"])
def test_now_and_ages_use_the_stores_time(cluster, client, tmp_path, offset):
    key, env = f"clock{offset}", FakeClock(tmp_path / "clock", offset).env

    def versions(*arguments, url=cluster.url):
        lines = [json.loads(line) for line in run_cli(*arguments, "--json", url=url, env=env).stdout.splitlines()]
        return [each["version"] for line in lines for each in line.get("objects", [line])]

    client.put(key, b"first")
    assert versions("snapshot", key, "--at", "now") == [1]
    assert versions("snapshot", key, "--at", "now", "--clock", "event") == [1]
    assert versions("history", key, "--from", "-30m", "--to", "now") == [1]
    assert versions("replay", key, "--from", "-30m", "--until", "-0s", "--speed", "max") == [1]
    with Nginx(cluster.url, directives="location /v1/cluster { return 404; }") as without_status:
        assert versions("snapshot", key, "--at", "now", url=without_status.url) == [1]
    written = json.loads(cluster.cli("put", key, "--event-time", "-5m", "--json", env=env).stdout)
    assert 300 <= (int(written["time_ns"]) - int(written["object_time_ns"])) / 1e9 < 400


def test_a_slow_status_does_not_age_the_event_time_now(cluster):
    half = len(cluster.http().call("GET", "/v1/cluster").body) // 2
    with Nginx(cluster.url, directives=f"if ($uri = /v1/cluster) {{ limit_rate {half}; }}") as slow:
        began = time.time_ns()
        written = json.loads(run_cli("put", "slow", "--event-time", "now", "--json", url=slow.url).stdout)
    assert int(written["object_time_ns"]) - began > 0.9e9


@pytest.mark.deep
def test_a_restore_counts_an_age_from_the_stores_time(tmp_path):
    source = Cluster(nodes=1)
    source.nodes[1].env = source.gateway.env = FakeClock(tmp_path / "then", -3600).env
    with source:
        source.cli("put", "k", input="an hour ago")
        source.stop()
        source.nodes[1].env = source.gateway.env = None
        source.start()
        source.cli("put", "k", input="just now")
        source.cli("backup", tmp_path / "backup", "--history")
    for offset in -7200, 7200:
        with Empty(nodes=1) as target:
            target.cli("restore", tmp_path / "backup", "--at", "-30m", env=FakeClock(tmp_path / f"clock{offset}", offset).env)
            assert target.cli("get", "k").stdout == "an hour ago"


def test_an_oversized_file_is_refused_unread(cluster, client, tmp_path):
    with (tmp_path / "model.zip").open("wb") as file:
        file.truncate(8 << 30)
    for command in ("lambda", "put", file.name), ("patch", "k", file.name), ("patch", "k", "/dev/zero"):
        assert "64 MiB" in cluster.cli(*command, before=("prlimit", f"--data={400 << 20}"), status=1).stderr
    with pytest.raises(sluice.TooLarge, match="64 MiB"):
        client.put_lambda(file.name)
