"""Backups while retention continues, between them and during them."""

import base64
import json
import random
import time

import pytest
from history_kit import KEPT, fill, hasty, history, pool, restart, retained, stalled_backup, wait_until_forgotten, wait_until_trimmed
from mirror_sites import Mirror, Site
from sluice_cli import AS_COPY
from waiting import wait_for

FRAME = random.Random(1).randbytes(1_000_000)


def stream_of(folder):
    return b"".join(path.read_bytes() for path in sorted(folder.glob("*.sluice")))


@pytest.mark.parametrize("way", ["files", *(pytest.param(way, marks=pytest.mark.deep) for way in ("stream", "steps"))])
def test_a_chain_continues_past_retention_and_lost_memory(tmp_path, way, backup_kind):
    keys = [*KEPT, "farm/cam/old", "farm/live/old"]
    with hasty() as source, Site() as target:
        fill(source)
        for key in keys[-2:]:
            source.put(key, b"x")
        source.cli("backup", *backup_kind, tmp_path)
        if way == "steps":
            target.cli("restore", tmp_path)
        restart(source)
        source.delete("farm/cam/old")
        for key in ["farm/cow", "farm/models/busy", "farm/live/a"] * 7:
            source.put(key, b"later")
        wait_until_trimmed(source, {**KEPT, "farm/cow": 15})
        wait_until_forgotten(source, "farm/cam/old")
        source.cli("backup", "--since", tmp_path, tmp_path)
        source.put("farm/models/quiet", b"last")
        source.cli("backup", "--since", tmp_path, tmp_path)
        source.cli("backup", "--verify", tmp_path)
        if way == "stream":
            target.cli("restore", "-", input=stream_of(tmp_path))
        else:
            target.cli("restore", tmp_path)
        assert retained(target, keys) == retained(source, keys)
        assert target.ok("GET", "pools") == source.ok("GET", "pools")


@pytest.mark.deep
def test_a_chain_that_replaces_the_root_pool_needs_an_empty_store(tmp_path):
    with hasty() as source, Site() as early, Site() as empty:
        source.ok("PUT", "pools/%2F", {"retention": {"count": 1}})
        source.put("old", b"x")
        source.cli("backup", "--no-history", tmp_path)
        source.delete("old")
        source.put("new", b"x")
        wait_until_forgotten(source, "old")
        source.cli("backup", "--since", tmp_path, tmp_path)
        assert "replaces the root pool" in early.cli("restore", "-", input=stream_of(tmp_path), status=1).stderr
        assert "empty store" in early.cli("restore", tmp_path, status=1).stderr
        for _ in range(2):
            empty.cli("restore", tmp_path)
        assert set(empty.values("")) == {"new"}


def test_a_restored_history_that_begins_with_a_delete_reports_its_gap(tmp_path, backup_kind):
    with hasty() as source, Site() as target:
        pool(source, "p", retention={"count": 2})
        first = source.ask("PUT", "objects/p/k", b"first").json["time_ns"]
        source.cli("rm", "p/k")
        source.put("p/k", b"again")
        reads = f"objects/p/k?at={first}", f"objects?prefix=p/&at={first}"
        wait_for(lambda: source.ask("GET", reads[0]).status == 410, 30, "retention keeps the first version")
        pool(source, "p", retention={})
        source.cli("backup", *backup_kind, tmp_path)
        target.cli("restore", tmp_path)
        assert [each["deleted"] for each in target.ask("GET", "history/p/k").json["versions"]] == [True, False]
        assert [target.ask("GET", read).status for read in reads] == [410, 410]


@pytest.mark.deep
def test_a_store_restored_from_a_cut_passes_on_all_its_versions(tmp_path):
    with Site() as first, Site() as second, Site() as third:
        pool(first, "farm", shards=2, affinity="farm/([0-9])/.*")
        for group in 7, 2, 5, 7:
            first.ok("POST", "batch", {"operations": [{"op": "put", "key": f"farm/{group}/{n}", "data": "eA=="} for n in range(400)]})
        first.cli("backup", "--no-history", tmp_path / "cut")
        first.put("farm/7/0", b"incremental")
        first.cli("backup", "--since", tmp_path / "cut", tmp_path / "cut")
        second.cli("restore", tmp_path / "cut")
        second.put("farm/7/0", b"own")
        second.cli("backup", AS_COPY, tmp_path / "history")
        assert "1202 versions" in third.cli("restore", tmp_path / "history").stdout
        assert [each[0] for each in history(third, "farm/7/0")] == [2, 3, 4]
        with Mirror("farm", second, third, "to") as mirror:
            mirror.add()
            assert sum(map(len, mirror.times().values())) == 1202


@pytest.mark.deep
def test_running_backups_keep_what_they_need_and_a_killed_one_releases_it():
    with hasty() as source:
        for number in range(30):
            source.put(f"archive/{number}", FRAME)
        pool(source, "models", retention={"count": 2})
        for value in b"1", b"2":
            source.put("models/cow", value)
        before = history(source, "models/cow")
        with stalled_backup(source, AS_COPY) as backup, stalled_backup(source, AS_COPY) as killed:
            pool(source, "control", retention={"count": 2})
            for key in ["models/cow", "control/cow"] * 4:
                source.put(key, b"later")
            wait_until_trimmed(source, {"control/cow": 2})
            killed.kill()
            restart(source)
            stream = backup.stdout.read()
            assert backup.wait() == 0, backup.stderr.read()
        with Site() as target:
            target.cli("restore", "-", input=stream)
            assert history(target, "models/cow") == before
        wait_for(lambda: source.ask("GET", "objects/models/cow?version=2").status == 410, what="the killed backup's pin stays")


@pytest.mark.long
def test_idle_lambdas_commit_nothing_while_a_backup_holds_retention(tmp_path):
    (tmp_path / "idle.py").write_text("from sluice_lambda import on_prefix\non_prefix('other/')(lambda event, context: None)\n")
    with hasty() as source:
        def cursors():
            return {each["shard"]: each["revision"] for each in source.ok("GET", "lambdas/idle")["cursors"]}

        for number in range(30):
            source.put(f"archive/{number}", FRAME)
        pool(source, "models", shards=1, retention={"count": 2})
        source.cli("lambda", "put", tmp_path / "idle.py")
        with stalled_backup(source, AS_COPY) as backup:
            for _ in range(4):
                shard = source.http().put("models/cow", b"x").json["shard"]
            seen = set()
            for _ in range(20):
                seen.add(cursors()[shard])
                time.sleep(0.2)
            assert len(seen) <= 2  # one commit may have been under way
            backup.stdout.read()
        wait_until_trimmed(source, {"models/cow": 2})


@pytest.mark.deep
@pytest.mark.parametrize("whole", [False, True], ids=["cut", "history"])
def test_a_stream_that_outruns_the_backup_neither_ends_it_nor_is_refused(whole):
    with hasty("--volatile-bytes", "200MB") as source, Site() as target:
        pool(source, "video", kind="volatile")
        keys = [f"video/{number}" for number in range(3 if whole else 30)]
        for number in range(66 if whole else 30):  # a stalled backup can have read two pages of 8 MiB, and 36 MiB in sockets
            source.put(keys[number % len(keys)], FRAME)
        for key in keys:
            source.put(key, b"last" if whole else b"last" + FRAME)
        before = source.values("video/")
        with stalled_backup(source, AS_COPY if whole else "--no-history") as backup:
            after = source.put(keys[-1], b"x")
            wait_for(lambda: source.put(keys[-1], FRAME) and source.ask("GET", f"objects/{keys[-1]}?at={after}").status == 410, what="nothing is dropped")
            stream = backup.stdout.read()
            assert (backup.wait(), b"could not hold" in backup.stderr.read()) == (0, whole)
        for _ in range(2):
            target.cli("restore", "-", input=stream)
        assert target.values("video/") == before
        assert all(base64.b64decode(value).startswith(b"last") for _, _, value in history(target, keys[0]))
        if whole:  # the same into a persistent pool, across a restart, and on into the next backup
            with Site() as stored, Site() as last:
                pool(stored, "video")
                stored.cli("restore", "-", input=stream)
                restart(stored)
                last.cli("restore", "-", input=stored.cli("backup", AS_COPY, "-", text=False).stdout)
                assert retained(stored, keys) == retained(last, keys) == retained(target, keys)


@pytest.mark.deep
def test_a_shard_that_loses_its_memory_during_a_backup_costs_no_other_shard():
    with Site(nodes=3) as source, Site() as target:
        pool(source, "video", kind="volatile")
        pool(source, "live", kind="volatile", shards=3, replicas=1)
        for number in range(30):
            source.put(f"video/{number}", FRAME)
            source.put(f"live/{number}", b"x")
        with stalled_backup(source, "--no-history") as backup:
            restart(source)
            left = source.values("live/")
            stream = backup.stdout.read()
            assert (backup.wait(), b'"live" lost its memory' in backup.stderr.read()) == (0, True)
        target.cli("restore", "-", input=stream)
        assert 0 < len(left) < 30 and target.values("live/") == left


@pytest.mark.deep
def test_finished_and_refused_backups_leave_room_for_holds(tmp_path):
    with Site() as site:
        pool(site, "cam", retention={"count": 1})
        site.put("cam/gate", b"x")
        since = json.loads(site.cli("backup", "--no-history", "--json", tmp_path).stdout)["next"]
        site.cli("purge", "cam/gate")
        for _ in range(65):
            assert [site.ask("GET", f"backup?{query}").status for query in ("image=false", f"since={since}")] == [200, 410]
        site.cli("hold", "put", "audit")
