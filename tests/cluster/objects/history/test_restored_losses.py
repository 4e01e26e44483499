"""Where the original store or its backup has lost history, the restored store says so, and nowhere else."""

import json
import os
import shutil
import struct

import pytest
from grpc_stubs import Client, pb
from harness import BUILD
from history_kit import hasty, history, pool
from mirror_sites import Mirror, Site
from slow_disk import slow_disk
from sluice_cli import AS_COPY
from waiting import wait_for

BLOCK_HEADER_BYTES = 64


def put(site, key, value=b"1"):
    return int(site.ask("PUT", f"objects/{key}", value).json["time_ns"])


def statuses(site, reads):
    return {read: site.ask("GET", read).status for read in reads}


def limit(site, prefix, retention):
    site.ok("PUT", f"pools/{prefix}", {"retention": retention})


def let_vanish(site, prefix, key):
    """Retention removes a key together with its delete, and is then lifted. Returns when the key had a value."""
    at = put(site, key)
    site.cli("rm", key)
    limit(site, prefix, {"count": 1})
    wait_for(lambda: site.ask("GET", f"history/{key}").status == 404, 30, "retention keeps the delete")
    limit(site, prefix, {})
    return at


def stream_of(folder):
    return b"".join(path.read_bytes() for path in sorted(folder.glob("*.sluice")))


def restore(target, folder, way):
    if way == "files":
        target.cli("restore", folder)
        return
    joined = folder / "joined"
    joined.write_bytes(stream_of(folder))
    target.cli("restore", joined)


@pytest.mark.parametrize("options", [("--no-history",), (AS_COPY,), ()], ids=["cut", "history", "image"])
def test_a_key_that_retention_removed_altogether_is_gone_in_all_shards(tmp_path, options):
    with hasty() as source, Site() as target, Site() as second:
        pool(source, "p", shards=3)
        pool(source, "empty")
        at = let_vanish(source, "p", "p/k")
        expected = {f"objects/p/k?at={at}": 410, f"objects/p/k?at={at}&clock=object": 410, f"objects?prefix=p/&at={at}": 410,
                    f"objects?prefix=p/&at={at}&clock=object": 410, f"objects/empty/k?at={at}": 404,
                    f"objects?prefix=empty/&at={at}": 200, "objects/p/k": 404, "objects?prefix=p/": 200}  # fmt: skip
        assert statuses(source, expected) == expected
        source.cli("backup", *options, tmp_path / "first")
        for _ in range(2):
            target.cli("restore", tmp_path / "first")
            assert statuses(target, expected) == expected
        target.cli("backup", *options, tmp_path / "second")
        second.cli("restore", tmp_path / "second")
        assert statuses(second, expected) == expected


def test_keys_that_vanished_from_a_shared_pool_leave_its_neighbors_readable(tmp_path, backup_kind):
    with hasty() as source, Site() as target:
        pool(source, "p")
        for key in "p/own", "p/a/k", "p/a/inner/k", "p/a/later/k", "p/b/k":
            put(source, key)
        for prefix in "p/a", "p/a/inner", "p/b":
            limit(source, prefix, {"count": 100})
        at = let_vanish(source, "p/a", "p/a/later/gone")
        source.cli("backup", *backup_kind, tmp_path)
        limit(source, "p/a/later", {"count": 100})
        source.cli("backup", "--since", tmp_path, tmp_path)
        expected = {f"objects/p/a/later/gone?at={at}": 410, f"objects?prefix=p/a/&at={at}": 410, f"objects/p/none?at={at}": 404,
                    f"objects?prefix=p/b/&at={at}": 200, f"objects?prefix=p/a/inner/&at={at}": 200}  # fmt: skip
        target.cli("restore", tmp_path)
        assert statuses(source, expected) == statuses(target, expected) == expected


@pytest.mark.parametrize("way", ["files", pytest.param("appended", marks=pytest.mark.deep)])
@pytest.mark.parametrize("prefix", ["p", "p/shared"])
def test_a_key_that_came_and_vanished_between_two_backups_is_gone(tmp_path, prefix, way, backup_kind):
    with hasty() as source, Site() as target:
        pool(source, "p", shards=2)
        put(source, "p/shared/stays")
        limit(source, prefix, {"count": 1})
        source.cli("backup", *backup_kind, tmp_path)
        key = f"{prefix}/k"
        at = put(source, key)
        source.cli("rm", key)
        wait_for(lambda: source.ask("GET", f"history/{key}").status == 404, 30, "retention keeps the delete")
        source.cli("backup", "--since", tmp_path, tmp_path)
        restore(target, tmp_path, way)
        expected = {f"objects/{key}?at={at}": 410, f"objects?prefix={prefix}/&at={at}": 410, "objects/p/shared/stays": 200}
        assert statuses(source, expected) == statuses(target, expected) == expected


def lose(site, key):
    at = put(site, key)
    site.cli("rm", key)
    wait_for(lambda: site.ask("GET", f"history/{key}").status == 404, 30, "retention keeps the delete")
    return at


@pytest.mark.deep
@pytest.mark.parametrize("options", [(), ("--history",)], ids=["cut", "history"])
def test_the_backup_of_an_earlier_release_gives_no_absence_that_retention_may_have_caused(tmp_path, release, options):
    with hasty().use(release.build) as source, Site() as target:
        pool(source, "p", shards=3, retention={"count": 1})
        pool(source, "empty", retention={"count": 5})
        if options:  # In a cut, any key would tell its shard of the gap.
            put(source, "p/stays")
        at = lose(source, "p/k")
        expected = {f"objects/p/k?at={at}": 410, f"objects?prefix=p/&at={at}": 410, f"objects/empty/k?at={at}": 404,
                    f"objects?prefix=empty/&at={at}": 200, "objects/p/k": 404, "objects?prefix=p/": 200}  # fmt: skip
        assert statuses(source, expected) == expected
        source.cli("backup", *options, tmp_path)
        for _ in range(2):
            target.cli("restore", tmp_path)
            assert statuses(target, expected) == expected


@pytest.mark.deep
@pytest.mark.parametrize("way", ["files", "appended"])
def test_a_chain_of_level_6_cuts_only_the_pools_that_can_have_lost_keys(tmp_path, released_6, way):
    with hasty().use(released_6) as source, Site() as target:
        pool(source, "p", shards=2)
        pool(source, "p/apart")
        pool(source, "lifted", shards=2)
        for key in "p/own", "p/a/k", "p/a/inner/k", "p/b/k":
            put(source, key)
        for prefix, count in ("p/a", 1), ("p/a/inner", 100), ("p/b", 100):
            limit(source, prefix, {"count": count})
        first = let_vanish(source, "lifted", "lifted/k")
        source.cli("backup", "--history", tmp_path)
        at = lose(source, "p/a/gone")
        source.cli("backup", "--since", tmp_path, tmp_path)
        expected = {f"objects/lifted/k?at={first}": 410, f"objects/p/a/gone?at={at}": 410, f"objects?prefix=p/a/&at={at}": 410,
                    f"objects/p/none?at={at}": 404, f"objects?prefix=p/b/&at={at}": 200, f"objects?prefix=p/a/inner/&at={at}": 200,
                    f"objects?prefix=p/apart/&at={at}": 200, f"objects?prefix=lifted/&at={at}": 200}  # fmt: skip
        restore(target, tmp_path, way)
        assert statuses(source, expected) == statuses(target, expected) == expected


def test_a_backup_of_this_release_cuts_no_pool_on_suspicion(tmp_path):
    with Site() as source, Site() as target:
        pool(source, "p", retention={"count": 1})
        at = put(source, "other")
        source.cli("backup", "--no-history", tmp_path)
        target.cli("restore", tmp_path)
        assert target.ask("GET", f"objects?prefix=p/&at={at}").status == 200


@pytest.mark.parametrize("options", [("--no-history",), (AS_COPY,), ()], ids=["cut", "history", "image"])
def test_a_key_that_was_only_deleted_is_not_absent_before_its_delete(tmp_path, options):
    with Site() as source, Site() as target:
        pool(source, "p", shards=2)
        at = put(source, "p/k")
        source.cli("rm", "p/k")
        source.cli("backup", *options, tmp_path)
        target.cli("restore", tmp_path)
        reads = f"objects/p/k?at={at}", f"objects?prefix=p/&at={at}"
        assert set(statuses(target, reads).values()) == {410 if "--no-history" in options else 200}


def test_a_purged_key_is_gone_only_for_the_time_in_which_it_existed(tmp_path, backup_kind):
    with Site() as source, Site() as target, Site() as second:
        pool(source, "p")
        before = put(source, "p/d/other")
        during = put(source, "p/d/k")
        put(source, "p/d/k")
        put(source, "p/e/other")
        source.cli("purge", "p/d/k")
        after = put(source, "p/d/k", b"again")
        expected = {f"objects/p/d/k?at={before}": 404, f"objects/p/d/k?at={during}": 410, f"objects/p/d/k?at={after - 1}": 404,
                    f"objects/p/d/k?at={after}": 200, f"objects?prefix=p/d/&at={before}": 200, f"objects?prefix=p/d/&at={during}": 410,
                    f"objects?prefix=p/e/&at={during}": 200, f"history/p/d/k?from={during}": 410, f"history/p/d/k?from={after}": 200,
                    f"history?prefix=p/d/&from={during}": 410, f"history?prefix=p/e/&from={during}": 200}  # fmt: skip
        assert statuses(source, expected) == expected
        versions = [(each["version"], each.get("content_type")) for each in source.ask("GET", "history/p/d/k").json["versions"]]
        for number, (original, copy) in enumerate([(source, target), (target, second)]):
            original.cli("backup", *backup_kind, tmp_path / str(number))
            for _ in range(2):
                copy.cli("restore", tmp_path / str(number))
                assert statuses(copy, expected) == expected
            assert [(each["version"], each.get("content_type")) for each in copy.ask("GET", "history/p/d/k").json["versions"]] == versions


@pytest.mark.deep
@pytest.mark.parametrize("level", [4, 5, 6])
def test_a_key_that_an_earlier_release_purged_is_gone_before_its_purge(tmp_path, request, level):
    build = request.getfixturevalue(f"released_{level}")
    with hasty().use(build) as source, Site() as target, Site() as second:
        pool(source, "p")
        before = put(source, "p/d/other")
        during = put(source, "p/d/k")
        last = put(source, "p/d/deleted")
        source.ask("DELETE", "objects/p/d/deleted")
        assert source.ask("POST", "purge/p/d/k").status == 200
        after = put(source, "p/d/k", b"again")
        expected = {f"objects/p/d/k?at={during}": 410, f"objects/p/d/k?at={after - 1}": 404, f"objects/p/d/k?at={after}": 200,
                    f"history/p/d/k?from={during}": 410, f"history/p/d/k?from={during}&to={last}": 410, f"history/p/d/k?from={after}": 200,
                    "history/p/d/k": 200, f"history?prefix=p/d/&from={before}": 410, f"history?prefix=p/d/&from={before}&to={during - 1}": 200,
                    f"objects?prefix=p/d/&at={before}": 200, f"objects/p/d/deleted?at={before}": 404, f"objects/p/d/none?at={before}": 404}  # fmt: skip
        assert statuses(source, expected) == expected
        source.cli("backup", "--history", tmp_path / "first")
        for _ in range(2):
            target.cli("restore", tmp_path / "first")
            assert statuses(target, expected) == expected
        target.cli("backup", AS_COPY, tmp_path / "second")
        second.cli("restore", tmp_path / "second")
        assert statuses(second, expected) == expected
        second.cli("purge", "p/d/k")
        assert second.ask("GET", f"objects/p/d/k?at={during}").status == 410


# The old event fails while the gate exists, so the live one's delete finds no key and must leave a tombstone.
TIDY = """
import os
from sluice_lambda import config, on_prefix

gate = config()["gate"]

@on_prefix("in/")
def tidy(event, context):
    assert event.key != "in/old" or not os.path.exists(gate)
    if event.key == "in/live":
        context.remove("p/never")
"""
NOTE = """
from sluice_lambda import on_key

@on_key("p/never")
def note(event, context):
    context.put("seen", [event.deleted, event.content_type])
"""


@pytest.mark.deep
@pytest.mark.parametrize("age", ["current", "released"])
def test_the_tombstone_of_a_key_that_never_had_a_value_is_no_purge(tmp_path, request, age):
    gate = tmp_path / "gate"
    gate.touch()
    build = request.getfixturevalue("released_6") if age == "released" else BUILD
    with hasty().use(build) as source, Site() as target, Site() as second:
        pool(source, "p")
        pool(source, "in")
        let_vanish(source, "p", "p/k")
        put(source, "in/old")
        (tmp_path / "tidy.py").write_text(TIDY)
        source.cli("lambda", "put", tmp_path / "tidy.py", "--isolation", "inprocess", "--config", json.dumps({"gate": str(gate)}),
                   "--from", "0", "--to", "now", "--no-wait", "--retry-ms", "60000")
        before = put(source, "in/live")
        wait_for(lambda: source.ask("GET", "history/p/never").status == 200, 30, "the delete leaves no tombstone")
        gate.unlink()
        versions = source.ask("GET", "history/p/never").json["versions"]
        assert [each["version"] > 1 for each in versions] == [True]
        expected = {f"objects/p/never?at={before}": 404, f"history?prefix=p/&from={before}": 200}
        for number, (original, copy) in enumerate([(source, target), (target, second)]):
            original.cli("backup", "--history" if original.build != BUILD else AS_COPY, tmp_path / str(number))
            copy.cli("restore", tmp_path / str(number))
            assert statuses(original, expected) == statuses(copy, expected) == expected
            assert [each.get("content_type") for each in copy.ask("GET", "history/p/never").json["versions"]] == [versions[0].get("content_type")]
        (tmp_path / "note.py").write_text(NOTE)
        second.cli("lambda", "put", tmp_path / "note.py", "--deletes")
        second.cli("lambda", "set", "note", "--from", before, "--replace")
        assert second.ask("GET", "objects/seen").json == [True, ""]


@pytest.mark.deep
def test_level_6_gives_no_absence_before_a_volatile_pool_lost_its_memory(tmp_path, released_6):
    with hasty().use(released_6) as source, Site() as target:
        pool(source, "p", kind="volatile", shards=2)
        at = put(source, "p/k")
        source.nodes[1].kill()
        source.nodes[1].start()
        wait_for(lambda: source.ask("PUT", "objects/p/later", b"1").status in (200, 201), 30, "the node does not return")
        source.cli("backup", "--history", tmp_path)
        target.cli("restore", tmp_path)
        expected = {f"objects/p/k?at={at}": 410, f"objects?prefix=p/&at={at}": 410, "objects/p/later": 200, "objects?prefix=p/": 200}
        assert statuses(source, expected) == statuses(target, expected) == expected


def lose_two_keys(source, folder, *options):
    """Backs up a pool that has lost one key to retention and one to a purge. Returns the reads that they fail."""
    pool(source, "p", shards=2)
    vanished = let_vanish(source, "p", "p/vanished")
    purged = put(source, "p/purged")
    put(source, "p/stays")
    source.cli("purge", "p/purged")
    source.cli("backup", *options, folder)
    return dict.fromkeys([f"objects/p/vanished?at={vanished}", f"objects/p/purged?at={purged}", f"objects?prefix=p/&at={purged}"], 410)


def test_grpc_and_a_mirror_get_a_restored_purge_as_they_got_the_original(tmp_path, backup_kind):
    def tombstones(site):
        versions = Client(f"127.0.0.1:{site.grpc_port}").store.History(pb.HistoryRequest(key="p/purged"), timeout=60)
        return [(each.version, each.deleted, each.content_type) for each in versions]

    def mirrored(site):
        with Site() as copy, Mirror("p", site, copy, "to") as mirror:
            mirror.add()
            return mirror.arrived()

    with hasty() as source, Site() as target:
        lose_two_keys(source, tmp_path, *backup_kind)
        target.cli("restore", tmp_path)
        assert tombstones(target) == tombstones(source) and len(tombstones(source)) == 1
        assert mirrored(target) == mirrored(source) != {}


@pytest.mark.deep
def test_the_losses_outlast_a_crash_of_all_nodes_on_slow_disks(tmp_path, backup_kind):
    target = Site(nodes=3)
    slow_disk(target, ms=20)
    with hasty() as source, target:
        expected = lose_two_keys(source, tmp_path, *backup_kind)
        target.cli("restore", tmp_path)
        for node in target.nodes.values():
            node.kill()
        for node in target.nodes.values():
            node.start()
        assert statuses(target, expected) == expected


@pytest.mark.deep
def test_a_restore_that_a_full_disk_has_stopped_still_brings_the_losses(disk, tmp_path_factory, backup_kind):
    folder = tmp_path_factory.mktemp("backups")
    (disk / "data").mkdir()
    with hasty() as source, Site("--segment-bytes", "2M", data=disk / "data") as target:
        expected = lose_two_keys(source, folder, *backup_kind)
        with open(disk / "other", "wb") as other:
            os.posix_fallocate(other.fileno(), 0, shutil.disk_usage(disk).free - (8 << 20))
        wait_for(lambda: "full" in target.cli("doctor", "--only", "cluster", status=None).stdout, 60, "the disk is not full")
        assert "disk" in target.cli("restore", "--timeout", "2s", folder, status=1).stderr
        (disk / "other").unlink()
        wait_for(lambda: target.cli("restore", folder, status=None).returncode == 0, 60, "the disk stays full")
        assert statuses(target, expected) == expected


def test_a_new_pool_takes_over_a_restored_purge_without_its_tombstone(tmp_path, backup_kind):
    with Site() as source, Site() as target, Site() as second:
        put(source, "p/k")
        source.cli("purge", "p/k")
        source.cli("backup", *backup_kind, tmp_path / "first")
        target.cli("restore", tmp_path / "first")
        pool(target, "p")
        put(target, "p/k")
        target.cli("backup", *backup_kind, tmp_path / "second")
        second.cli("restore", tmp_path / "second")
        assert history(second, "p/k") == history(target, "p/k") and len(history(target, "p/k")) == 1


@pytest.mark.deep
def test_purges_beyond_the_floors_of_a_restore_are_gone_too(tmp_path):
    with Site() as source, Site() as target:
        pool(source, "p", kind="volatile")
        keys = [f"p/d/{number}" for number in range(4100)]
        for start in range(0, len(keys), 100):
            source.ok("POST", "batch", {"operations": [{"op": "put", "key": key, "data": "eA=="} for key in keys[start : start + 100]]})
        at = put(source, "p/stays")
        for key in keys:
            assert source.ask("POST", f"purge/{key}").status == 200
        after = put(source, "p/later")
        source.cli("backup", AS_COPY, tmp_path)
        target.cli("restore", tmp_path)
        expected = {**{f"objects/{key}?at={at}": 410 for key in (keys[0], *keys[-6:])}, f"objects?prefix={keys[-1]}&at={at}": 410,
                    f"objects/p/stays?at={at}": 200, f"objects?prefix=p/&at={after}": 200}  # fmt: skip
        assert statuses(source, expected) == statuses(target, expected) == expected


def test_a_restore_refuses_a_note_that_it_cannot_apply(tmp_path):
    with hasty() as source, Site() as target:
        pool(source, "p")
        let_vanish(source, "p", "p/k")
        source.cli("backup", AS_COPY, tmp_path)
        stream = stream_of(tmp_path)
        start = stream.index(b'{"note":"gap"') - BLOCK_HEADER_BYTES
        (size,) = struct.unpack_from("<I", stream, start + 32)
        answer = target.ask("POST", "restore", stream[start : start + BLOCK_HEADER_BYTES + size])
        assert answer.status == 400 and b"vanished" in answer.body


def test_a_history_or_aggregate_that_starts_before_the_restored_versions_is_gone(tmp_path):
    with Site() as source, Site() as target:
        pool(source, "p")
        first, _, last = (put(source, "p/k") for _ in range(3))
        put(source, "p/once")
        source.cli("backup", "--no-history", tmp_path)
        target.cli("restore", tmp_path)
        put(target, "p/new")
        end = put(target, "p/k")
        expected = {f"history/p/k?from={first}": 410, f"history/p/k?from={last - 1}&order=desc": 410, "history/p/k?from=2": 200,
                    f"history/p/k?from={last}": 200, "history/p/k?from=3": 200, "history/p/k?from=1": 200, "history/p/k": 200,
                    f"history/p/once?from={first}": 200, f"history/p/new?from={first}": 200, f"history/p/none?from={first}": 404,
                    f"aggregates/p/k?step=1h&from={first}&to={end + 1}&clock=commit": 410, f"aggregates/p/k?step=1h&from={last}&to={end + 1}&clock=commit": 200}  # fmt: skip
        assert statuses(target, expected) == expected
        assert [each["version"] for each in target.ask("GET", "history/p/k?limit=1").json["versions"]] == [3]
