"""`sluice bench` measures a running cluster, reports what fails, and leaves the cluster as it was."""

import contextlib
import json
import re
import signal
import subprocess

import pytest
from harness import ROOT, Cluster, free_ports
from sluice_cli import run_cli, start_cli

# Everything may take long on a busy machine, except the rows themselves.
SHORT = ("--duration", "20ms", "--timeout", "60s", "--shards", "2", "--keys", "16")
MIB = 1 << 20


def through_gateway(cluster, *arguments):
    return run_cli(*arguments, "--timeout=60", "--url", f"http://127.0.0.1:{cluster.http_port}", status=None)


def nodes_of(cluster):
    return "--nodes=" + ",".join(cluster.addresses.values())


def rows_of(cluster, *arguments, status=0):
    done = run_cli("bench", nodes_of(cluster), "--json", *SHORT, *arguments, status=None)
    assert done.returncode == status, done.stdout + done.stderr
    return [json.loads(line) for line in done.stdout.splitlines()]


def bench_pools(cluster):
    return {shard["pool"] for shard in cluster.status()["shards"] if shard["pool"].startswith("_sluice/bench-")}


def wait_until_clean(cluster):
    cluster.wait_for(lambda: not bench_pools(cluster), 30, "the benchmark's pool is still there")


def figure(cluster, name):
    return sum(node["figures"][name] for node in cluster.status()["nodes"])


@contextlib.contextmanager
def running(cluster, *arguments):
    """A benchmark that is in the middle of a long row of puts."""
    wait_until_clean(cluster)
    before = figure(cluster, "writes")
    command = ["bench", nodes_of(cluster), "--json", *SHORT, "--kind=volatile", "--op=put", "--size=1K", "--rate=500", "--duration=10m", *arguments]
    with start_cli(*command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            cluster.wait_for(lambda: figure(cluster, "writes") > before + 50 and bench_pools(cluster), 60, "the benchmark does not write")
            yield process
        finally:
            process.kill()


@pytest.fixture(scope="module")
def single():
    with Cluster(nodes=1) as cluster:
        yield cluster


@pytest.mark.parametrize(("nodes", "fabric"), [(1, "tcp"), pytest.param(3, "shm", marks=pytest.mark.deep),
                                               pytest.param(3, "tcp", marks=pytest.mark.deep)])
def test_every_combination_gets_a_row_and_the_nodes_have_served_what_it_counts(nodes, fabric):
    sizes = [100] if nodes == 1 else [100, MIB]
    with Cluster(nodes=nodes, fabric=fabric) as cluster:
        rows = rows_of(cluster, "--size", ",".join(map(str, sizes)), "--in-flight", "1,8")
        assert [(row["kind"], row["size"], row["in_flight"], row["op"]) for row in rows] == [
            (kind, size, count, op) for kind in ("volatile", "persistent") for size in sizes for count in (1, 8) for op in ("put", "get")]
        for row in rows:
            assert row["transports"] == {str(node): fabric for node in cluster.nodes}
            assert row["ops"] > 0 and row["failed"] == 0
            assert row["bytes_per_second"] == pytest.approx(row["ops"] * row["size"] / row["seconds"])
            latency = row["latency_ns"]
            assert 0 < latency["p50"] <= latency["p99"] <= latency["p999"] <= latency["max"] <= row["seconds"] * 1e9 + 1
        for op, name in ("put", "writes"), ("get", "reads"):
            assert figure(cluster, name) >= sum(row["ops"] for row in rows if row["op"] == op)
        wait_until_clean(cluster)


def test_the_table_shows_an_open_loop(single):
    done = run_cli("bench", nodes_of(single), *SHORT, "--kind=volatile", "--op=get", "--size=1K", "--rate=200", status=None)
    assert done.returncode == 0, done.stderr
    assert "Nodes: 1 over shm" in done.stdout and re.search(r"OPS/S +MB/S +P50 MS +P99 MS +P99.9 MS +REFUSED +FAILED", done.stdout)
    row = re.search(r"(?m)^volatile +get +1KiB +1024 +(\d+) .* 0$", done.stdout)
    assert row and int(row[1]) <= 200, done.stdout


def test_cursors_and_chains_of_backups_outlive_a_benchmark(single, tmp_path):
    http = single.http()
    assert http.put("farm/cow", b"moo").status == 201
    assert through_gateway(single, "backup", tmp_path / "full").returncode == 0
    page = http.call("GET", "/v1/objects?limit=1").json
    rows_of(single, "--kind=persistent", "--op=put", "--size=1", "--in-flight=1")
    rest = http.call("GET", f"/v1/objects?cursor={page['cursor']}")
    assert rest.status == 200 and "farm/cow" in [each["key"] for each in rest.json["objects"]]
    done = through_gateway(single, "backup", tmp_path / "next", "--since", tmp_path / "full")
    assert done.returncode == 0, done.stderr


@pytest.mark.parametrize("number", [signal.SIGINT, pytest.param(signal.SIGTERM, marks=pytest.mark.deep)])
def test_a_signal_removes_the_pool_which_users_never_saw(single, number):
    with running(single) as process:
        assert b"bench" not in single.http().call("GET", "/v1/objects").body + single.http().call("GET", "/v1/pools").body
        process.send_signal(number)
        assert process.wait(120) == -number and process.stdout.read() == ""
    wait_until_clean(single)


@pytest.mark.deep
def test_a_running_watch_of_all_keys_sees_nothing_and_goes_on(single, tmp_path):
    log = tmp_path / "watch"
    with log.open("w") as output, start_cli("watch", "--json", "--glob", "**", url=single.url, stdout=output) as watch:
        try:
            single.wait_for(lambda: single.http().put("watched/before", b"1") and "watched/before" in log.read_text(), 30, "no event")
            rows_of(single, "--size=1", "--in-flight=1")
            single.http().put("watched/after", b"1")
            single.wait_for(lambda: "watched/after" in log.read_text(), 30, "the watch has ended")
            assert "bench" not in log.read_text()
        finally:
            watch.kill()


@pytest.mark.deep
def test_the_pool_of_a_killed_benchmark_is_named_and_can_be_removed(single):
    with running(single):
        (pool,) = bench_pools(single)
    done = run_cli("bench", nodes_of(single), *SHORT, "--kind=volatile", "--op=get", "--size=1", "--in-flight=1", status=None)
    assert done.returncode == 0 and f"sluice pool rm --force {pool}" in done.stderr
    assert through_gateway(single, "pool", "rm", "--force", pool).returncode == 0
    wait_until_clean(single)


@pytest.mark.deep
def test_failed_requests_are_reported_and_not_counted():
    with Cluster(nodes=1) as cluster, running(cluster, "--timeout=8s") as process:
        cluster.nodes[1].kill(signal.SIGSTOP)
        row = json.loads(process.stdout.readline())
        assert row["failed"] > 0 and row["error"] and row["latency_ns"]["max"] < 8e9
        cluster.nodes[1].kill(signal.SIGCONT)
        assert process.wait(120) == 1
        wait_until_clean(cluster)


@pytest.mark.deep
def test_a_rate_that_is_not_sustained_counts_the_wait_and_fails(single):
    (row,) = rows_of(single, "--kind=volatile", "--op=get", "--size=1", "--rate=10000000", "--in-flight=1", "--duration=200ms", status=1)
    assert row["unsent"] > 0 and row["ops"] + row["unsent"] == 2_000_000 and row["latency_ns"]["max"] > 100e6


@pytest.mark.deep
def test_the_disk_limit_ends_a_row_or_skips_it(single):
    (row,) = rows_of(single, "--kind=persistent", "--op=put", "--size=1K", "--in-flight=64", "--disk-bytes=4M", "--duration=10m")
    assert row["ended_early"] and 0 < row["ops"] * 1024 <= 4 * MIB
    (row,) = rows_of(single, "--kind=persistent", "--op=put", "--size=1M", "--in-flight=1", "--disk-bytes=4M", status=1)
    assert "--disk-bytes" in row["skipped"] and "ops" not in row


@pytest.mark.deep
def test_the_history_of_other_volatile_pools_stays():
    with Cluster(nodes=1, sluiced_options=("--volatile-bytes", "256M")) as cluster:
        http = cluster.http()
        assert through_gateway(cluster, "pool", "put", "frames", "--kind=volatile", "--shards=1").returncode == 0
        for _ in range(70):
            assert http.put("frames/1", bytes(MIB)).status in (200, 201)
        (row,) = rows_of(cluster, "--kind=volatile", "--op=put", "--size=1M", "--in-flight=8", "--duration=2s")
        assert row["ops"] > 0 and http.get("frames/1", "?version=1").status == 200
        for _ in range(35):
            assert http.put("frames/1", bytes(MIB)).status == 200
        arguments = ("--kind=volatile", "--op=get", "--size=1M", "--in-flight=1")
        (row,) = rows_of(cluster, *arguments, status=1)
        assert "--evict-history" in row["skipped"] and http.get("frames/1", "?version=1").status == 200
        (row,) = rows_of(cluster, *arguments, "--evict-history")
        assert row["ops"] > 0


@pytest.mark.deep
def test_a_cluster_with_tls_needs_a_certificate(tmp_path):
    subprocess.run([ROOT / "scripts/certificates", tmp_path, "node"], check=True)
    tls = [f"--core-tls-ca={tmp_path}/ca.pem", f"--core-tls-cert={tmp_path}/node.pem", f"--core-tls-key={tmp_path}/node.key"]
    cluster = Cluster(nodes=1, fabric="tcp", sluiced_options=tls)
    cluster.gateway.command += tls
    with cluster:
        assert rows_of(cluster, *tls, "--kind=volatile", "--op=put", "--size=1", "--in-flight=1")[0]["ops"] > 0
        done = run_cli("bench", nodes_of(cluster), "--timeout=300ms", status=None)
        assert done.returncode == 5 and "--core-tls-ca" in done.stderr


def test_an_address_without_a_node_is_unreachable(single):
    for port in free_ports(1)[0], single.http_port:
        done = run_cli("bench", f"--nodes=tcp:127.0.0.1:{port}", "--timeout=100ms", status=None)
        assert done.returncode == 5 and f"tcp:127.0.0.1:{port}" in done.stderr and "not a gateway's" in done.stderr and done.stdout == ""


@pytest.mark.parametrize(("argument", "message"), [
    ("--nodes=", "--nodes"),
    ("--nodes=http://127.0.0.1:1", "not to a gateway"),
    ("--nodes=127.0.0.1:1", "tcp:HOST:PORT"),
    ("--nodes=tcp:127.0.0.1", "tcp:HOST:PORT"),
    ("--nodes=verbs:127.0.0.1:1", "--trust-verbs-network"),
    ("--size=1K,65M", "from 1 to 64M"),
    ("--size=1,2,3,4,5,6,7,8,9", "1 to 8 values"),
    ("--in-flight=0", "4096"),
    ("--duration=nan", "from 10ms to 60m"),
    ("--duration=1.1h", "from 10ms to 60m"),
    ("--kind=trigger", "volatile, persistent or both"),
    ("--verbs-traffic-class=256", "255"),
])
def test_bad_options_are_refused_before_anything_connects(argument, message):
    done = run_cli("bench", "--nodes=shm:sluice-test-nobody", argument, status=None)
    assert done.returncode == 2 and message in done.stderr
