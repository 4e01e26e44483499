"""Restores and lambdas tell a shared pool's history from that of the pool around it."""

import contextlib
import http.client
import http.server
import json
import threading

import pytest
from history_kit import hasty, pool, retained, wait_until_trimmed
from lambda_upload import install_lambda
from shared_kit import limit, numbers, write
from sluice_cli import AS_COPY, run_cli
from waiting import wait_for

pytestmark = pytest.mark.deep

RANGER = b"""
import json
from sluice_lambda import on_prefix

@on_prefix("ask/")
def run(event, context):
    context.allow_partial_reads()
    try:
        found = [[each.key for each in context.range(**json.loads(bytes(event.value)))], sorted(context.lost_pools())]
    except LookupError:
        found = "gone"
    context.put("answer/" + event.key, json.dumps(found))
"""


@pytest.fixture
def stores():
    with hasty("--root-shards", "1") as source, hasty("--root-shards", "1") as target:
        yield source, target


def cutoff(site, prefix):
    [shard] = [each for each in site.ok("GET", "cluster")["shards"] if each["pool"] == prefix]
    return max(int(each["time_ns"]) for each in shard["replicas"][0]["cutoffs"][""])


def test_a_restore_refuses_a_store_whose_retention_would_trim_a_shared_pool(stores, tmp_path):
    source, target = stores
    pool(source, "farm")
    write(source, "farm/kept/k")
    limit(source, "farm/kept")
    source.cli("backup", AS_COPY, tmp_path)
    for retention in {"count": 1}, {"ttl": "1s"}, {"bytes": "1MB"}:
        pool(target, "farm", retention=retention)
        assert "history of the shared pool farm/kept" in target.cli("restore", tmp_path, status=1).stderr
    with next(tmp_path.glob("*.sluice")).open("rb") as stream:
        assert "history of the shared pool farm/kept" in target.cli("restore", "-", stdin=stream, status=1).stderr
    assert target.values("farm/") == {} and target.ask("GET", "pools/farm/kept").status == 404
    target.ok("DELETE", "pools/farm")
    target.ok("PATCH", "pools/%2F", {"retention": {"count": 1}})
    target.cli("restore", tmp_path)
    assert numbers(target, "farm/kept/k") == [1, 2, 3, 4]


@pytest.mark.parametrize("strict", [{"count": 2}, pytest.param({"age": "1ms"}, marks=pytest.mark.long)])
def test_a_restore_refuses_past_cutoffs_and_an_existing_stricter_pool(stores, tmp_path, strict):
    source, target = stores

    def assert_refused():
        assert "history of the shared pool farm/kept" in target.cli("restore", tmp_path, status=1).stderr
        assert target.values("farm/") == {}

    pool(source, "farm")
    at = write(source, "farm/kept/k")[-1]
    limit(source, "farm/kept", count=10)
    source.cli("backup", AS_COPY, tmp_path)
    wait_for(lambda: int(target.now()) > int(at) + 10**9)  # so that the first cutoff is after the versions
    pool(target, "farm", retention=strict)
    wait_for(lambda: any("cutoffs" in shard["replicas"][0] for shard in target.ok("GET", "cluster")["shards"] if shard["pool"] == "farm"))
    pool(target, "farm", retention=None)
    assert_refused()
    target.ok("PUT", "pools/farm/kept", {"shared": True, "retention": {"count": 10}})
    assert_refused()
    for retention in strict, {"count": 10}:
        target.ok("DELETE", "pools/farm/kept")
        target.ok("DELETE", "pools/farm")
        pool(target, "farm")
        target.ok("PUT", "pools/farm/kept", {"shared": True, "retention": retention})
        if retention == strict:
            assert_refused()
    target.ok("PATCH", "pools/farm", {"retention": strict})
    for _ in range(2):
        target.cli("restore", tmp_path)
    assert numbers(target, "farm/kept/k") == [1, 2, 3, 4]


def test_a_continued_restore_that_replaces_the_host_keeps_a_new_shared_pool_whole(stores, tmp_path, backup_kind):
    source, target = stores
    keys = ("farm/kept/k", "farm/k")
    pool(source, "farm", retention={"count": 1})
    write(source, *keys, rounds=1)
    source.cli("backup", *backup_kind, tmp_path)
    target.cli("restore", tmp_path)
    limit(source, "farm/kept")
    write(source, *keys)
    wait_until_trimmed(source, {"farm/k": 1, "farm/kept/k": 5})
    source.cli("backup", "--since", tmp_path, tmp_path)
    target.cli("restore", tmp_path)
    assert retained(target, keys) == retained(source, keys)


@pytest.mark.long
@pytest.mark.parametrize("size", ["bytes", "max_bytes"])
@pytest.mark.parametrize("strict", [{"max_bytes": 1500}, {"age": "1ms"}], ids=["max_bytes", "age"])
def test_a_lifted_limit_costs_a_continued_restore_no_history(stores, tmp_path, strict, size):
    source, target = stores
    key, lenient = "farm/kept/k", {size: 1_000_000}
    pool(source, "farm")
    write(source, key, size=1000)
    limit(source, "farm/kept", **lenient)
    source.cli("backup", AS_COPY, tmp_path)
    target.cli("restore", tmp_path)
    at = write(source, key, size=1000)[-1]
    source.cli("backup", "--since", tmp_path, tmp_path)
    wait_for(lambda: int(target.now()) > int(at) + 10**9)
    limit(target, "farm/kept", **strict)
    wait_until_trimmed(target, {key: 1})
    limit(target, "farm/kept", **lenient)
    if "age" in strict:
        assert "history of the shared pool farm/kept" in target.cli("restore", tmp_path, status=1).stderr
    else:
        target.cli("restore", tmp_path)
        assert numbers(target, key) == [4, 5, 6, 7, 8]


@pytest.mark.long_variants("max_bytes", "none")
@pytest.mark.parametrize("strict", [{"age": "1ms"}, {"max_bytes": 1500}, None], ids=["age", "max_bytes", "none"])
def test_a_continued_restore_fails_if_a_lifted_limit_trims_an_ordinary_pool(stores, tmp_path, strict):
    source, target = stores
    key, lenient = "farm/k", {"max_bytes": 1_000_000}
    for site in stores:
        pool(site, "farm", retention=lenient)
    write(source, key, size=1000)
    source.cli("backup", AS_COPY, tmp_path)
    target.cli("restore", tmp_path)
    at = write(source, key, size=1000)[-1]
    source.cli("backup", "--since", tmp_path, tmp_path)
    wait_for(lambda: int(target.now()) > int(at) + 10**9)
    if strict:
        pool(target, "farm", retention=strict)
        wait_until_trimmed(target, {key: 1})
        # A size limit's first cutoff covers only the versions that the pool has; the next one reaches the present.
        wait_for(lambda: cutoff(target, "farm") > int(at))
        pool(target, "farm", retention=lenient)
    errors = target.cli("restore", tmp_path, status=1 if strict else 0).stderr
    assert ("older versions in the pool farm" in errors) == bool(strict)
    assert numbers(target, key) == ([8] if strict else [*range(1, 9)])


@pytest.mark.long_variants("existing")
@pytest.mark.parametrize("exists", [False, True], ids=["missing", "existing"])
def test_a_restore_succeeds_if_a_pools_own_limits_trim_it(stores, tmp_path, exists):
    source, target = stores
    limits = {"age": "1ms", "count": 1, "bytes": 1500, "max_bytes": 2500}
    keys = [f"{name}/k" for name in limits]

    def set_limits():
        for name, value in limits.items():
            pool(target, name, retention={name: value})

    for name in limits:
        pool(source, name)
    write(source, *keys, size=1000)
    source.cli("backup", AS_COPY, tmp_path)
    write(source, *keys, size=1000)
    source.cli("backup", "--since", tmp_path, tmp_path)
    files = sorted(tmp_path.glob("*.sluice"))
    if exists:
        set_limits()
    for count in 1, 1, 2, 2:
        target.cli("restore", *files[:count])
        set_limits()
        wait_for(lambda: all(len(numbers(target, key)) < 4 for key in keys))
        assert [numbers(target, key)[-1] for key in keys] == [4 * count] * len(keys)
    (tmp_path / "stream").write_bytes(b"".join(each.read_bytes() for each in files))
    with (tmp_path / "stream").open("rb") as stream:
        target.cli("restore", "-", stdin=stream)


def test_a_range_of_a_lambda_continues_past_nested_shared_pools_and_names_them(site):
    def ranged(name, prefix):
        site.put(f"ask/{name}", json.dumps({"prefix": prefix, "start": int(start)}).encode())
        wait_for(lambda: site.ask("GET", f"objects/answer/ask/{name}").status == 200)
        return json.loads(site.ask("GET", f"objects/answer/ask/{name}").body)

    pool(site, "farm", retention={"count": 2})
    start = site.now()
    keys = ["farm/cow", "farm/kept/k", "farm/cam/k", "farm/radar/k"]
    write(site, *keys, rounds=2)
    limit(site, "farm/kept")
    limit(site, "farm/cam", count=1)
    limit(site, "farm/radar", age="1ms")
    wait_until_trimmed(site, {"farm/cam/k": 1, "farm/radar/k": 1})
    install_lambda(site, "ranger", RANGER, ".py")
    assert ranged("outer", "farm/") == [keys[:2] + keys, ["farm/cam", "farm/radar"]]
    assert ranged("inner", "farm/cam/") == "gone"
    site.ok("DELETE", "pools/farm/cam")
    wait_for(lambda: ranged(site.now(), "farm/") == "gone")
    limit(site, "farm/cam", count=1)
    wait_for(lambda: ranged(site.now(), "farm/") != "gone")
    write(site, "farm/cow", rounds=1)
    wait_until_trimmed(site, {"farm/cow": 2})
    assert ranged("own", "farm/") == "gone"


@contextlib.contextmanager
def at_held_gap_limit(site, prefix):
    """The URL of a proxy which reports that the pool's shards have 24,576 keys with a gap."""
    class Proxy(http.server.BaseHTTPRequestHandler):
        def forward(self):
            with contextlib.closing(http.client.HTTPConnection(site.url.removeprefix("http://"))) as link:
                link.request(self.command, self.path, self.rfile.read(int(self.headers.get("Content-Length", 0))), dict(self.headers))
                response = link.getresponse()
                body = response.read()
            if self.path == "/v1/cluster":
                cluster = json.loads(body)
                for shard in cluster["shards"]:
                    if shard["pool"] == prefix:
                        shard["replicas"][0]["purged_keys"] = "24576"
                body = json.dumps(cluster).encode()
            self.send_response_only(response.status)
            for name, value in response.getheaders():
                if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                    self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

    for method in "GET", "PUT", "POST", "PATCH", "DELETE":
        setattr(Proxy, f"do_{method}", Proxy.forward)
    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield f"http://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()


def test_a_restore_names_the_shared_pool_that_the_limit_of_held_gaps_affects(stores, tmp_path):
    source, target = stores
    pool(source, "farm", retention={"count": 1})
    write(source, "farm/long/k", "farm/short/k", "other/k", rounds=1)
    for prefix, count in ("farm/long", 3), ("farm/short", 1), ("other", 3):
        limit(source, prefix, count=count)
    source.ok("PUT", "holds/h", {})
    source.cli("backup", AS_COPY, tmp_path)
    with at_held_gap_limit(target, "farm") as url:
        errors = run_cli("restore", tmp_path, url=url, status=1).stderr
    assert "older versions in the pool farm/long:" in errors and errors.count("older versions") == 1
