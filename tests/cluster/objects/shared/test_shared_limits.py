"""A prefix that has data gets a retention of its own, and the rest of the enclosing pool is not affected."""

import datetime
import json
from concurrent.futures import ThreadPoolExecutor

import grpc_stubs
import pytest
import sluice
from history_kit import hasty, pool, restart, wait_until_forgotten, wait_until_trimmed, watched
from shared_kit import limit, numbers, refused, write
from waiting import wait_for


def test_every_interface_manages_a_shared_pool_and_its_history_stays(site):
    write(site, "people/gate")
    etag = site.ask("GET", "objects/people/gate").headers["etag"]
    assert "shares the shards" in site.cli("pool", "put", "people", "--history-age", "30d").stdout
    site.cli("pool", "set", "people", "--max-bytes", "1GB")
    shown = json.loads(site.cli("pool", "get", "people", "--json").stdout)
    assert shown == {**site.ok("GET", "pools/%2F"), "prefix": "people", "shared": True, "retention": {"age": str(30 * 86400 * 10**9), "max_bytes": str(10**9)}}
    assert site.ok("PUT", "pools/people", shown) == shown and shown in site.ok("GET", "pools")["pools"]
    with sluice.Client(site.url) as client:
        assert client.put_pool("people", retention={"ttl": datetime.timedelta(days=1)})["retention"] == {"ttl": str(86400 * 10**9)}
        assert client.set_pool("people", retention={"ttl": None})["retention"] == {}
    site.cli("pool", "rm", "people")
    assert "people" not in site.cli("pool", "ls").stdout and site.ask("GET", "pools/people").status == 404
    with grpc_stubs.Client(f"127.0.0.1:{site.grpc_port}").channel as channel:
        request = grpc_stubs.pb.PutPoolRequest(prefix="people", policy_json='{"retention": {"count": 9}}')
        assert json.loads(grpc_stubs.rpc.PoolsStub(channel).Put(request, timeout=60).json)["shared"]
    site.put("people/gate", b"x", If_Match=etag)
    assert numbers(site, "people/gate") == [1, 2, 3, 4, 5]


def test_concurrent_puts_of_the_pool_all_succeed_and_fail_no_write(site):
    write(site, "busy/k", rounds=1)
    with ThreadPoolExecutor(4) as threads:
        puts = [threads.submit(limit, site, "busy", age="30d") for _ in range(4)]
        written = 1
        while not all(each.done() for each in puts):
            write(site, "busy/k", f"busy/{written}", rounds=1)
            written += 1
    assert [each.exception() for each in puts] == [None] * 4
    assert len(numbers(site, "busy/k")) == len(site.values("busy/")) == written


def test_an_import_is_measured_against_the_limit_of_its_own_prefix(site):
    pool(site, "log", retention={"bytes": "100MB"})
    write(site, "log/small/k", "log/large/k")
    limit(site, "log/small", bytes=20000)
    rows = "time,value\n" + "".join(f"2020-01-01T00:{second // 60:02}:{second % 60:02}Z,1\n" for second in range(200))
    assert "limit in bytes" in site.cli("import", "-", "--key", "log/small/k", "--time-column", "time", input=rows, status=1).stderr
    site.cli("import", "-", "--key", "log/large/k", "--time-column", "time", input=rows)
    assert numbers(site, "log/small/k")[:4] == [1, 2, 3, 4] and len(numbers(site, "log/large/k")) >= 204


@pytest.mark.parametrize("outer, inner, full, roomy", [({}, {"count": 6}, "in/k", "in"), ({"count": 6}, {}, "inner/k", "in/k")])
def test_an_import_is_counted_against_the_limit_of_its_own_prefix(site, outer, inner, full, roomy):
    host = f"counted{len(outer)}"
    pool(site, host, retention=outer)
    write(site, f"{host}/{full}", f"{host}/{roomy}")
    limit(site, f"{host}/in", **inner)
    rows = "time,value\n" + "".join(f"2020-01-01T00:00:{second:02}Z,1\n" for second in range(20))
    assert "keeps 6 versions" in site.cli("import", "-", "--key", f"{host}/{full}", "--time-column", "time", input=rows, status=1).stderr
    site.cli("import", "-", "--key", f"{host}/{roomy}", "--time-column", "time", input=rows)
    assert numbers(site, f"{host}/{full}") == [1, 2, 3, 4] and len(numbers(site, f"{host}/{roomy}")) >= 24


def test_what_needs_other_shards_is_refused_by_name(site):
    pool(site, "no")
    write(site, "no/a/b/k", rounds=1)
    refused(site.ask("PUT", "pools/no/a/b", {"shards": 1}), 409, "give the pool a retention")
    refused(site.ask("PUT", "pools/no/a/b", {"shards": 1, "shared": False, "retention": {"count": 1}}), 409, "holds 1 versions")
    refused(site.ask("PUT", "pools/no/a/b", {"shards": 1, "kind": "volatile", "retention": {"count": 1}}), 409, '"kind"')
    assert site.ask("GET", "pools/no/a/b").status == 404
    limit(site, "no/a/b", count=5)
    for name, value in {"shards": 3, "replicas": 1, "affinity": "x", "selector": "gpu", "event_time_unit": "ms", "deltas": {"chain": 2}}.items():
        refused(site.ask("PUT", "pools/no/a/b", {name: value}), 409, f'"{name}"')
    refused(site.ask("PATCH", "pools/no/a/b", {"event_time_unit": "ms"}), 409, '"event_time_unit"')
    refused(site.ask("PUT", "pools/no/a", {"kind": "volatile"}), 409, '"kind"')
    refused(site.ask("PUT", "pools/no/c", {"shared": "yes"}), 400, "true or false")
    refused(site.ask("PUT", "pools/no", {"shared": True}), 409, "cannot be changed")
    refused(site.ask("PUT", "pools/_sluice/lambdas", {"shared": True}), 403, "reserved")
    refused(site.ask("DELETE", "pools/no/a/b?force=true"), 409, "without force")
    refused(site.ask("DELETE", "pools/no?force=true"), 409, "no/a/b")
    assert numbers(site, "no/a/b/k") == [1]


def test_a_pool_hosts_sixty_and_stays_writable_when_its_removal_is_refused(site):
    pool(site, "full")
    for number in range(60):
        site.ok("PUT", f"pools/full/{number}", {"shared": True, "retention": {"count": 2}})
    refused(site.ask("PUT", "pools/full/60", {"shared": True}), 409, "limit of 60")
    refused(site.ask("DELETE", "pools/full"), 409, "remove those first")
    write(site, "full/5/k", "full/59/k", "full/60/k")
    wait_until_trimmed(site, {"full/5/k": 2, "full/59/k": 2, "full/60/k": 4})


@pytest.mark.parametrize(("name", "kind", "retention", "kept"), [
    ("age", "persistent", {"age": "1ms"}, 1), ("count", "persistent", {"count": 3}, 3), ("bytes", "persistent", {"bytes": 3500}, 4),
    ("size", "persistent", {"max_bytes": 3500}, 3), ("ttl", "persistent", {"ttl": "100ms"}, 0), ("memory", "volatile", {"count": 2}, 2)])
def test_a_stricter_limit_removes_only_its_own_versions(site, name, kind, retention, kept):
    pool(site, name, kind=kind)
    own, others = f"{name}/in/k", [f"{name}/in", f"{name}/inn/k", f"{name}/out/k"]
    start = site.now()
    times = write(site, own, *others, rounds=6, size=1000)
    site.put(f"{name}/deleted", b"")
    site.delete(f"{name}/deleted")
    limit(site, f"{name}/in", **retention)
    wait_until_trimmed(site, {own: kept})
    assert [site.ask("GET", f"objects/{own}?at={time}").status for time in times] == [410] * (6 - kept) + [200] * kept
    assert [numbers(site, key) for key in others] == [[1, 2, 3, 4, 5, 6]] * 3 and numbers(site, f"{name}/deleted") == [1, 2]
    assert [site.ask("GET", f"objects/{name}/never?at={start}&clock={clock}").status for clock in ("platform", "object")] == [404, 404]
    assert site.ok("PUT", f"objects/{name}/new", b"")["version"] == 1
    for path in (f"objects?at={times[0]}", f"history?from={start}"):
        assert [site.ask("GET", f"{path}&prefix={name}/{part}").status for part in ("out/", "in/", "")] == [200, 410, 410]
    changes, gaps = watched(site, f"{name}/out/*", start, 6)
    assert (len(changes), gaps) == (6, set())


def test_a_size_limit_evicts_the_oldest_objects_of_its_prefix_and_frees_their_quota(site):
    pool(site, "cam")
    site.ok("PUT", "quotas/cam", {"bytes": "1GB"})
    write(site, "cam/setting", *(f"cam/frames/{number}" for number in range(5)), rounds=1, size=10000)
    limit(site, "cam/frames", max_bytes=25000)
    write(site, "cam/frames/5", rounds=1, size=10000)
    wait_until_forgotten(site, "cam/frames/3")
    assert sorted(site.values("cam/")) == ["frames/4", "frames/5", "setting"]
    wait_for(lambda: 30000 < int(site.ok("GET", "quotas/cam")["used"]["bytes"]) < 32000)


def test_a_looser_limit_and_a_removal_bring_nothing_back(site):
    pool(site, "loose", retention={"count": 2})
    keys = ("loose/k", "loose/a/k", "loose/a/b/k")
    write(site, *keys)
    wait_until_trimmed(site, dict.fromkeys(keys, 2))
    site.cli("pool", "put", "loose/a/b", "--history-age", "0")
    limit(site, "loose/a", count=3)
    site.ok("PATCH", "pools/loose", {"retention": {"ttl": "100ms"}})
    write(site, *keys)
    wait_until_trimmed(site, dict(zip(keys, (0, 3, 6), strict=True)))
    refused(site.ask("DELETE", "pools/loose/a"), 409, "stricter retention of the pool loose")
    site.ok("PUT", "pools/loose", {"retention": None})
    site.ok("DELETE", "pools/loose/a")
    write(site, "loose/a/k", rounds=1)
    restart(site)
    assert numbers(site, "loose/a/k") == [6, 7, 8, 9]
    site.ok("PUT", "pools/loose", {"retention": {"count": 1}})
    wait_until_trimmed(site, {"loose/a/k": 1, "loose/a/b/k": 6})


@pytest.fixture
def empty_site():
    with hasty("--root-shards", "1") as running:
        yield running


def test_a_listing_and_a_backup_of_the_past_lose_only_keys_of_the_shared_pools(empty_site, tmp_path):
    site = empty_site

    def listed(query):
        page = site.ok("GET", f"objects?prefix=past/&gaps=true&{query}")
        return {each["key"]: each["version"] for each in page["objects"]}, sorted(gap["pool"] for gap in page["gaps"])

    pool(site, "past", shards=2)
    at, = write(site, "past/a", "past/count/k", "past/kept/k", "past/ttl/k", "past/z", rounds=1)
    cursor = site.ok("GET", "objects?prefix=past/&limit=1")["cursor"]
    write(site, "past/count/k", "past/z", rounds=1)
    limit(site, "past/kept", age="30d")
    limit(site, "past/count", count=1)
    limit(site, "past/ttl", ttl="100ms")
    wait_until_forgotten(site, "past/ttl/k")
    wait_until_trimmed(site, {"past/count/k": 1})
    lost = ["past/count", "past/ttl"]
    assert listed(f"at={at}") == ({"past/a": 1, "past/kept/k": 1, "past/z": 1}, lost)
    assert listed(f"cursor={cursor}") == ({"past/count/k": 2, "past/kept/k": 1, "past/z": 1}, lost)
    for query in ("prefix=past/", "prefix=past/ttl/&gaps=true"):
        refused(site.ask("GET", f"objects?at={at}&{query}"), 410, "no longer kept")
    assert "may lack" in site.cli("backup", "--no-history", "--at", at, tmp_path, status=3).stderr
    with hasty("--root-shards", "1") as target:
        target.cli("restore", tmp_path, status=3)
        assert sorted(target.values("past/")) == ["a", "kept/k", "z"]


def test_a_hold_keeps_its_time_and_a_passed_time_cannot_be_held(site):
    early = write(site, "held/k", rounds=2)[0]
    at = site.ok("PUT", "holds/h", {})["at_ns"]
    write(site, "held/k")
    limit(site, "held", count=1)
    wait_until_trimmed(site, {"held/k": 1})
    assert site.ask("GET", f"objects/held/k?at={at}").body == b"v1"
    site.cli("hold", "put", "late", "--at", early, status=3)
    site.ok("DELETE", "holds/h")
    wait_for(lambda: site.ask("GET", f"objects/held/k?at={at}").status == 410)
