"""Shared pools beside watches, lambdas, mirrors, backups, replicas and upgrades."""

import contextlib
import json
import os
import subprocess

import pytest
from history_kit import hasty, pool, retained, wait_until_forgotten, wait_until_trimmed
from lambda_upload import install_lambda, lambda_status
from mirror_sites import Mirror, Site
from mixed import upgrade
from shared_kit import limit, numbers, write
from sluice_cli import start_cli
from waiting import wait_for

pytestmark = pytest.mark.deep

COPIER = """
from sluice_lambda import on_prefix

@on_prefix("%s/")
def run(event, context):
    context.put("seen/" + event.key, b"")
"""


def test_a_watch_a_lambda_and_a_disconnected_mirror_miss_nothing(site, tmp_path):
    install_lambda(site, "live", (COPIER % "live").encode(), ".py")
    with Site() as target, Mirror("live", site, target, "to") as mirror, contextlib.ExitStack() as stack:
        watch = stack.enter_context(start_cli("watch", "live/*", "--from", site.now(), "-n", 8, "--json", url=site.url, stdout=subprocess.PIPE))
        stack.callback(watch.kill)
        mirror.add()
        times = write(site, "other/k", "live/k")
        mirror.catch_up()
        first = [watch.stdout.readline() for _ in times]
        with mirror.disconnected():
            limit(site, "live", count=1)
            times += write(site, "live/k")
            assert [json.loads(line)["version"] for line in (*first, *watch.stdout)] == list(range(1, 9))
            wait_until_trimmed(site, {"seen/live/k": 8})
        assert mirror.times() == {"k": times} and not mirror.status().get("gaps")
        wait_until_trimmed(site, {"live/k": 1})
    (tmp_path / "other.py").write_text(COPIER % "other")
    site.cli("lambda", "put", tmp_path / "other.py", "--from", "-1h")
    status = lambda_status(site, "other")
    assert (status["backfill"]["gap"], status["skipped"], numbers(site, "seen/other/k")) == (None, 0, [1, 2, 3, 4])


def test_a_backup_chain_continues_and_restores_each_pool_with_its_own_history(tmp_path, backup_kind):
    keys = ("cows/k", "people/k", "gone/k", "farm/k", "farm/kept/k", "farm/short/k")
    with hasty("--root-shards", "1") as site, hasty("--root-shards", "1") as target:
        pool(site, "farm")
        times = write(site, *keys)
        site.delete("gone/k")
        write(site, "gone/longer", rounds=6)  # so that the numbers of gone/k skip when it returns
        site.delete("gone/longer")
        site.cli("backup", *backup_kind, tmp_path)
        limit(site, "people", age="30d")
        limit(site, "farm/kept")
        limit(site, "farm/short", count=1)
        site.ok("PATCH", "pools/farm", {"retention": {"count": 3}})
        write(site, "people/k", "farm/short/k")
        wait_until_trimmed(site, {"farm/short/k": 1, "farm/k": 3})
        site.cli("backup", "--since", tmp_path, tmp_path)
        for _ in range(2):
            assert "the pool" not in target.cli("restore", tmp_path).stderr
            assert retained(target, keys) == retained(site, keys)
            assert target.ok("GET", "pools") == site.ok("GET", "pools")
        assert target.values("farm/kept/", times[0]) == site.values("farm/kept/", times[0]) != {}

        limit(site, "gone", age="1ms")
        wait_until_forgotten(site, "gone/k")
        site.ok("DELETE", "pools/gone")
        write(site, "gone/k")
        site.cli("backup", "--since", tmp_path, tmp_path)
        site.cli("backup", "--verify", tmp_path)
        with hasty("--root-shards", "1") as later:
            later.cli("restore", tmp_path)
            assert retained(later, keys) == retained(site, keys)
            assert later.ok("GET", "pools") == site.ok("GET", "pools")
            assert later.values("cows/", times[0]) == site.values("cows/", times[0]) != {}
            assert later.ask("GET", f"objects/gone/k?at={times[0]}").status == 410


@pytest.mark.parametrize("waiting", [False, True])
@pytest.mark.parametrize("policy", [{"count": 1}, {"age": "1ms"}, {"bytes": "1"}])
def test_a_restored_chain_lacks_what_retention_removed_after_its_first_backup(tmp_path, policy, waiting, backup_kind):
    options = "--history-ms-min", "3000", "--root-shards", "2"  # a leader commits its cutoffs with a delay
    keys = "short/a", "short/b", "other/k"
    with Site(*options) as site, Site(*options, nodes=1 if waiting else 3) as target:
        write(site, *keys)
        site.cli("backup", *backup_kind, tmp_path)
        limit(site, "short", **policy)
        write(site, "short/b")
        wait_until_trimmed(site, {"short/a": 1, "short/b": 1})
        if waiting:  # it holds back no version that the source has removed
            broken = tmp_path / "broken"
            broken.touch()
            install_lambda(site, "live", (COPIER % "live" + f"    assert not __import__('os').path.exists('{broken}')").encode(), ".py", retry_ms=600_000, isolation="inprocess")
            site.put("live/k", b"")
        site.cli("backup", "--since", tmp_path, tmp_path)
        (tmp_path / "broken").unlink(missing_ok=True)
        said = target.cli("restore", tmp_path).stderr
        assert retained(target, keys) == retained(site, keys)
        assert "perhaps" not in said


@pytest.mark.parametrize("later", [{}, {"count": 3}, {"age": "30d"}])
def test_a_restored_chain_lacks_what_a_former_limit_removed(tmp_path, later, backup_kind):
    keys = "short/a", "short/b", "other/k"
    with hasty("--root-shards", "1") as site, hasty("--root-shards", "1") as target:
        write(site, *keys)
        site.cli("backup", *backup_kind, tmp_path)
        limit(site, "short", count=1)
        write(site, "short/b")
        wait_until_trimmed(site, {"short/a": 1, "short/b": 1})
        limit(site, "short", **later)
        site.cli("backup", "--since", tmp_path, tmp_path)
        target.cli("restore", tmp_path)
        assert retained(target, keys) == retained(site, keys)


@pytest.mark.long
@pytest.mark.parametrize("size", [20_000, 1_000_000])
def test_the_disk_space_comes_back_beside_keys_that_stay(size):
    def used():
        return sum(path.stat().st_blocks * 512 for path in (site.directory / "node1").rglob("*"))

    with hasty("--root-shards", "1", "--segment-bytes", 1 << 20) as site:
        for number in range(200_000_000 // size):
            site.put("frames/gate", os.urandom(size))
            if number % (2_000_000 // size) == 0:
                site.put("results/gate", b"cow")
        assert used() > 200_000_000
        limit(site, "frames", bytes="5MB")
        wait_for(lambda: used() < 70_000_000, ignore=(FileNotFoundError,), interval=0.5, show=used)
        print(f"{used()} bytes are left")
        assert len(numbers(site, "results/gate")) == 100
        assert 4_500_000 < len(numbers(site, "frames/gate")) * size < 5_500_000


@pytest.mark.long
def test_a_replica_that_missed_the_expiry_drops_only_the_expired_objects():
    with Site("--history-ms-min", "200", "--root-shards", "1", nodes=3) as site:
        write(site, "a/k", "cam/k", "cam/kept/k", "z/k")
        limit(site, "cam/kept")
        site.nodes[3].kill()
        limit(site, "cam", ttl="100ms")
        wait_until_forgotten(site, "cam/k")
        write(site, "cam/filler", rounds=1500)
        wait_until_forgotten(site, "cam/filler")
        site.nodes[3].start()
        wait_for(lambda: all(each["role"] != "unreachable" and each.get("lag", 0) == 0 for each in site.status()["shards"][0]["replicas"]))
        assert "snapshot" in site.nodes[3].log.read_text()
        site.nodes[1].kill()
        site.nodes[2].kill()
        found = [site.ask("GET", f"objects/{key}?consistency=stable&{query}").status
                 for key, query in (("cam/k", ""), ("a/k", "version=1"), ("cam/kept/k", "version=1"), ("z/k", "version=1"))]
        assert found == [404, 200, 200, 200]


def test_the_data_of_level_5_gets_its_limit_after_the_upgrade(released_5):
    with hasty().use(released_5) as site:
        write(site, "people/k", "cows/k")
        upgrade(site)
        limit(site, "people", count=2)
        wait_until_trimmed(site, {"people/k": 2, "cows/k": 4})
