"""`sluice doctor --only cluster` on clusters with real faults."""

import http.server
import json
import signal
import subprocess
import threading

import pytest
from doctor_kit import Report, follow, healthy, until
from fake_clock import FakeClock
from harness import BUILD, ROOT, Cluster, Writers, free_ports
from lambda_upload import upload_lambda
from mixed import Mixed

FAILING = b'from sluice_lambda import on_glob\n@on_glob("in/*")\ndef run(event, context):\n    raise ValueError("bad input")\n'


@pytest.mark.deep
def test_it_follows_an_outage_from_one_dead_node_to_a_dead_gateway():
    with Cluster(nodes=3) as cluster:
        assert {each["check"] for each in healthy(cluster).findings} >= {"quorum", "shards", "lag", "nodes", "disks", "clocks", "lambdas", "quotas"}

        cluster.nodes[3].kill()
        report = until(cluster, lambda report: report.code == 1 and report.problems() == {"nodes", "shards"})
        assert report.says("nodes", "failure", "sluice cluster replace 3") and report.says("shards", "warning", "under-replicated, without node 3"), report

        cluster.nodes[2].kill(signal.SIGSTOP)
        report = until(cluster, lambda report: report.says("quorum", "failure", "Bring nodes 2, 3 back"))
        assert report.code == 5 and report.says("nodes", "failure", "node 2") and report.says("shards", "failure", "8 of 8"), report
        assert report.says("lambdas", "skipped")

        cluster.gateway.kill()
        text = cluster.cli("doctor", "--only", "cluster", status=None)
        assert text.returncode == 5 and "FAILURE  gateway" in text.stdout and "-> Start the gateway" in text.stdout
        assert text.stdout.endswith("\n1 failure, 0 warnings, 0 skipped\n") and max(map(len, text.stdout.splitlines())) <= 120


def test_its_commands_clear_a_parked_event_and_a_full_quota():
    with Cluster(nodes=1) as cluster:
        url, prefix = cluster.url, "it's $(here)"
        assert upload_lambda(cluster, "strict", FAILING, "py").status == 201
        cluster.http().put("in/a", b"1")
        cluster.cli("quota", "put", prefix, "--objects", "1", "--rate", "500")
        cluster.cli("put", f"{prefix}/a", __file__)
        report = until(cluster, lambda report: report.says("lambdas", "warning", "1 parked event") and report.says("quotas", "warning", "1 of its 1 objects"))
        assert report.code == 0 and cluster.cli("doctor", "--only", "cluster", "--strict", status=None).returncode == 1
        parked = report.says("lambdas", "warning", "ValueError: bad input")
        assert "in/a" in follow(parked, "sluice lambda parked", SLUICE_URL=url)
        follow(parked, "sluice lambda skip", SLUICE_URL=url)
        follow(report.says("quotas", "warning"), "sluice quota put", SLUICE_URL=url)
        healthy(cluster)
        quota = cluster.http().call("GET", "/v1/quotas").json["quotas"][0]
        assert (quota["prefix"], quota["objects"], quota["rate"]) == (prefix, 2, 500)

        cluster.cli("lambda", "disable", "strict")
        follow(until(cluster, lambda report: report.says("lambdas", "note")).says("lambdas", "note"), "sluice lambda enable", SLUICE_URL=url)
        healthy(cluster)


def test_it_tells_a_missing_token_from_a_wrong_or_a_weak_one(tmp_path):
    tokens = {role: role * 5 for role in ("admin", "read", "metrics")}
    (tmp_path / "tokens.json").write_text(json.dumps({"tokens": [{"token": token, "role": role} for role, token in tokens.items()]}))
    cluster = Cluster(nodes=1, directory=tmp_path)
    cluster.gateway.command += ["--tokens", str(tmp_path / "tokens.json")]
    try:
        cluster.start(wait=False)
        healthy(cluster, SLUICE_TOKEN=tokens["admin"])
        assert until(cluster, lambda report: report.says("token", "failure", "needs a token")).code == 1
        until(cluster, lambda report: report.says("token", "failure", "refuses the token"), SLUICE_TOKEN="w" * 20)
        until(cluster, lambda report: report.says("token", "failure", "role read"), SLUICE_TOKEN=tokens["metrics"])
        assert until(cluster, lambda report: report.problems() == {"lambdas"}, SLUICE_TOKEN=tokens["read"]).says("lambdas", "skipped", "admin")
    finally:
        cluster.stop()


@pytest.mark.parametrize(("status", "body", "words"), [(200, b"<html>", "not a Sluice gateway"), (200, b'{"nodes": 1}', "not a Sluice gateway"),
                                                       (404, b"", "not a Sluice gateway"), (502, b"Bad Gateway", "a proxy")])
def test_it_recognizes_another_server(status, body, words):
    class Other(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(status)
            self.end_headers()
            self.wfile.write(body)

    with http.server.HTTPServer(("127.0.0.1", *free_ports(1)), Other) as server:
        threading.Thread(target=server.handle_request, daemon=True).start()
        assert Report("--only", "cluster", "--timeout", 30, "--url", f"http://127.0.0.1:{server.server_port}").says("gateway", "failure", words)


@pytest.mark.deep
def test_it_answers_when_no_node_runs_and_when_the_gateway_is_frozen():
    with Cluster(nodes=1) as cluster:
        cluster.nodes[1].kill()
        assert until(cluster, lambda report: report.says("quorum", "failure", "Bring node 1 back")).code == 5
        cluster.gateway.kill()
        cluster.gateway.start()
        assert until(cluster, lambda report: report.says("gateway", "failure", "--nodes"), "--timeout", 1).code == 5
        cluster.gateway.kill(signal.SIGSTOP)
        try:
            assert until(cluster, lambda report: report.says("gateway", "failure", "frozen"), "--timeout", 0.2).code == 5
        finally:
            cluster.gateway.kill()


@pytest.mark.deep
def test_it_finds_a_wrong_clock_and_a_shard_that_died_with_its_only_node():
    cluster = Cluster(nodes=3)
    clock = FakeClock(cluster.directory / "clock")
    cluster.nodes[2].env = clock.env
    with cluster:
        clock.set(3600)
        until(cluster, lambda report: report.says("clocks", "failure", "node 2 is 3600.0 s ahead"))
        cluster.cli("pool", "put", "single", "--replicas", "1", "--shards", "1")
        shard = next(each for each in cluster.status()["shards"] if each["pool"] == "single")
        node = shard["replicas"][0]["node"]
        cluster.nodes[node].kill()
        report = until(cluster, lambda report: report.says("quorum", "ok") and report.says("shards", "failure", f"1 of 9 shards ({shard['id']}): no quorum"))
        assert report.code == 5 and report.says("shards", "failure", f"Bring node {node} back")


@pytest.mark.deep
def test_it_finds_a_disk_that_fills_and_full_volatile_memory(tmp_path):
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400M", "none", tmp_path], capture_output=True, check=False).returncode != 0:
        pytest.skip("this user cannot mount a file system")
    try:
        with Cluster(nodes=1, directory=tmp_path, sluiced_options=("--segment-bytes", "1M", "--free-percent", 80, "--volatile-bytes", "4M")) as cluster:
            healthy(cluster)
            cluster.cli("pool", "put", "hot", "--kind", "volatile", "--shards", "1")
            client = cluster.http()
            for number in range(128):
                client.put(f"hot/{number}", bytes(32 << 10), Sluice_Timeout="1s")
            until(cluster, lambda report: report.says("volatile", "warning", "of 4.0 MiB on node 1"))
            free = int(cluster.status()["nodes"][0]["storage"]["free_bytes"])
            (tmp_path / "other").write_bytes(bytes(free - (332 << 20)))
            assert until(cluster, lambda report: report.says("disks", "warning", "will soon refuse")).code == 0
            (tmp_path / "more").write_bytes(bytes(30 << 20))
            assert until(cluster, lambda report: report.says("disks", "failure", "node 1 refuses writes")).code == 1
    finally:
        subprocess.run(["umount", "--lazy", tmp_path], check=True)


@pytest.mark.deep
def test_it_finds_a_replica_that_falls_behind(tmp_path):
    library, stall = tmp_path / "stalled_disk.so", tmp_path / "stall"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, ROOT / "tests/cluster/objects/delivered/stalled_disk.c"], check=True)
    cluster = Cluster(nodes=3)
    cluster.nodes[3].env = {"LD_PRELOAD": str(library), "STALL_FILE": str(stall)}
    with cluster, Writers(cluster, count=2):
        healthy(cluster)
        stall.touch()
        try:
            until(cluster, lambda report: report.says("lag", "warning", "behind on node 3"))
        finally:
            stall.unlink()
        healthy(cluster)


@pytest.mark.deep
def test_it_works_with_the_released_gateway_and_finds_mixed_releases(released_7):
    with Mixed(nodes_from=released_7, gateway_from=released_7) as cluster:
        until(cluster, lambda report: report.says("versions", "ok") and report.code == 0)
        cluster.run(1, BUILD / "sluiced")
        until(cluster, lambda report: report.says("versions", "warning", "node 1 has a newer release than nodes 2, 3"))
        cluster.nodes[2].kill()
        cluster.nodes[3].kill()
        assert until(cluster, lambda report: report.says("quorum", "failure", "Bring nodes 2, 3 back")).code == 5
