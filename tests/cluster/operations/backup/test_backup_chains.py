"""A chain of backups never crosses a change of history, and a restore never mixes with other data."""

import http.client
import json
import os
import stat
import time

import pytest
from backup_tools import Store, blocks, stream_of
from sluice_cli import AS_COPY

RECORDS, MARK, SHARD = 2, 3, 10


@pytest.fixture(scope="module", params=[(), ("--no-history",)], ids=["image", "copy"])
def chain(request, tmp_path_factory):
    """A folder with a full and an incremental backup, and the time just before the mistake in the second."""
    folder = tmp_path_factory.mktemp("chain")
    with Store() as store:
        store.put("plan", "first")
        store.backup(*request.param, folder)
        good = store.put("plan", "good")["time_ns"]
        store.put("plan", "mistake")
        store.put("litter", "mistake")
        store.backup("--since", folder, folder)
    return folder, good


def test_a_restored_or_new_store_does_not_continue_the_old_chain(chain, tmp_path):
    folder, good = chain
    manifest = sorted(folder.glob("*.json"))[-1]
    token = json.loads(manifest.read_text())["next"]
    released_token = token if token.startswith("image-") else "-".join(token.split("-")[:2])
    with Store() as store:
        assert "another history" in store.fails("backup", "--since", folder, tmp_path)
        store.works("restore", "--at", good, folder)
        store.put("plan", "mended")
        for since in folder, manifest:
            assert "restored from a backup" in store.fails("backup", "--since", since, tmp_path)
        assert store.client.call("GET", f"/v1/backup?since={released_token}").status == 410
        assert not list(tmp_path.iterdir())
        assert store.backup("--since", folder, "--or-full", tmp_path)["kind"] == "full"
        assert store.backup("--since", tmp_path, "--or-full", tmp_path)["kind"] == "incremental"


def test_the_nightly_command_starts_a_chain_where_there_is_none(tmp_path):
    (tmp_path / "empty/lost+found").mkdir(parents=True)
    (tmp_path / "empty/.partial-1").write_text("interrupted")
    manifest = tmp_path / "last.json"
    with Store() as store:
        store.put("plan", "first")
        for since, *target in (tmp_path / "empty",) * 2, (tmp_path / "new",) * 2, (manifest, "--manifest", manifest, tmp_path / "other"):
            assert str(since) in store.fails("backup", "--since", since, *target)
            assert [store.backup("--since", since, "--or-full", *target)["kind"] for _ in range(2)] == ["full", "incremental"]
            store.works("backup", "--verify", target[-1])


@pytest.mark.parametrize("name", ["last.json", "old.sluice"])
def test_the_nightly_command_backs_up_and_fails_if_the_previous_backup_is_unreadable(tmp_path, name):
    (tmp_path / name).write_text("corrupt")
    since = tmp_path / name if name == "last.json" else tmp_path
    with Store() as store:
        store.put("plan", "first")
        error = store.fails("backup", "--since", since, "--or-full", tmp_path)
        assert name in error and "the full backup is written" in error
        (tmp_path / name).unlink()
        assert b"sound, 1 versions" in store.works("backup", "--verify", tmp_path)


def test_the_backup_that_replaces_a_chain_with_history_has_history(tmp_path):
    with Store() as store:
        for key, value in (("reading", "1"), ("reading", "2"), ("secret", "x")):
            store.put(key, value)
        store.backup(AS_COPY, tmp_path)
        store.backup("--since", tmp_path, tmp_path)
        store.works("purge", "secret")
        for since in tmp_path, *sorted(tmp_path.glob("*.json")):
            assert store.backup("--since", since, "--or-full", AS_COPY, tmp_path)["kind"] == "history"
    with Store() as store:
        store.works("restore", tmp_path)
        assert store.client.get("reading", "?version=1").body == b"1"


@pytest.mark.deep
def test_a_chain_from_the_original_store_is_not_continued_by_its_copy(tmp_path, backup_kind):
    with Store() as original, Store() as copy:
        original.put("a", "1")
        original.backup(*backup_kind, tmp_path)
        copy.works("restore", tmp_path)
        original.backup("--since", tmp_path, tmp_path)  # later than the copy's history began
        assert "another history" in copy.fails("backup", "--since", tmp_path, tmp_path)


def test_a_pool_removal_ends_the_chain_and_a_backup_in_progress(tmp_path):
    with Store() as store:
        store.put_pool("cams", shards=1)
        store.put("cams/gate", "removed")
        store.backup(AS_COPY, tmp_path)
        marks = [block[64:].decode() for kind, block in blocks(stream_of(tmp_path)) if kind == MARK]
        assert store.client.call("GET", f"/v1/backup?cursor={marks[0]}").status == 200
        store.works("pool", "rm", "cams", "--force")
        store.put_pool("cams", shards=1)
        assert '"cams" was removed' in store.fails("backup", "--since", tmp_path, tmp_path)
        for mark in marks:
            assert store.client.call("GET", f"/v1/backup?cursor={mark}").status == 410


def test_a_store_with_data_is_refused_before_the_first_write(chain):
    folder, _ = chain
    with Store() as store:
        store.put("unrelated", "x")
        tag = store.client.get("unrelated").headers["ETag"]
        assert '"unrelated"' in store.fails("restore", folder)
        assert '"unrelated"' in store.fails("restore", "-", data=stream_of(folder))
        kind, last = [(kind, block) for kind, block in blocks(stream_of(folder)) if kind in (RECORDS, SHARD)][-1]
        assert store.client.call("POST", "/v1/restore?" + ("cut=0" if kind == RECORDS else "image=blocks"), last).status == 409
        assert store.contents() == {"unrelated": "x"} and store.client.get("unrelated").headers["ETag"] == tag
        store.works("rm", "unrelated")
        assert "has data" in store.fails("restore", folder), "a tombstone counts"


@pytest.mark.parametrize("chain", [("--no-history",)], ids=["copy"], indirect=True)
def test_a_restore_continues_only_forward_and_only_until_a_client_writes(chain, tmp_path):
    folder, good = chain
    full, incremental = (path.read_bytes() for path in sorted(folder.glob("*.sluice")))
    with Store() as store:
        assert "whole chain" in store.fails("restore", "-", data=incremental)
        assert "reaches that time" in store.fails("restore", "--at", 1, "-", data=full)
        assert store.contents() == {}
        store.works("restore", "--at", good, "-", data=full + incremental)
        assert store.contents() == {"plan": "good"}
        store.works("restore", "-", data=incremental)
        store.works("restore", folder)
        assert store.contents() == {"plan": "mistake", "litter": "mistake"}
        assert "later time" in store.fails("restore", "--at", good, folder)
        assert "later time" in store.fails("restore", "-", data=full)
        store.backup(tmp_path)
        assert "from another backup" in store.fails("restore", tmp_path)
        store.put("new", "x")
        assert '"new"' in store.fails("restore", folder)


@pytest.mark.parametrize("chain", [()], ids=["image"], indirect=True)
def test_a_restore_of_images_continues_with_the_whole_chain_until_a_client_writes(chain, tmp_path):
    folder, good = chain
    full, incremental = (path.read_bytes() for path in sorted(folder.glob("*.sluice")))
    with Store() as store:
        assert "reaches that time" in store.fails("restore", "--at", time.time_ns(), "-", data=full)
        store.works("restore", "--at", good, "-", data=full + incremental)
        assert "whole chain" in store.fails("restore", "-", data=incremental)
        assert store.contents() == {"plan": "good"}
        store.works("restore", folder)
        assert store.contents() == {"plan": "mistake", "litter": "mistake"}
        store.works("restore", "--at", good, folder)
        assert store.contents() == {"plan": "good"}
        store.backup(tmp_path)
        assert "from another backup" in store.fails("restore", tmp_path)
        store.put("new", "x")
        assert '"new"' in store.fails("restore", folder)


@pytest.mark.deep
@pytest.mark.parametrize("options", [(AS_COPY,), ("--no-history",)], ids=["history", "full"])
def test_a_backup_of_a_restored_store_begins_after_the_cutoff_of_retention(options, tmp_path):
    first, second = tmp_path / "first", tmp_path / "second"
    with Store() as store:
        assert store.put_pool("farm", shards=1).status == 200
        old = store.put("farm/plan", "old")["time_ns"]
        store.put("farm/plan", "new")
        at = int(store.backup(*options, first)["at_ns"])
    time.sleep(0.5)  # the cutoff is to fall between the backup and the start of the next store
    with Store(options=("--history-ms-min", 100)) as store:
        store.works("restore", first)
        assert store.put_pool("farm", retention={"age": time.time_ns() - at}).status == 200
        store.wait_for(lambda: store.client.call("GET", f"/v1/objects?at={at}").status == 410, 20, "there is no cutoff")
        assert store.put_pool("farm", retention={}).status == 200
        assert int(store.backup(AS_COPY, second)["cut_ns"]) > at
        assert store.client.call("GET", f"/v1/history?from={old}").status == 410
    with Store() as store:
        store.works("restore", second)
        assert store.contents() == {"farm/plan": "new"}
        assert store.client.get("farm/plan", f"?at={old}").status == 410


@pytest.mark.deep
def test_a_file_with_several_backups_restores(chain, tmp_path):
    (tmp_path / "all.sluice").write_bytes(stream_of(chain[0]))
    with Store() as store:
        for _ in range(2):
            store.works("restore", tmp_path)
        assert store.contents() == {"plan": "mistake", "litter": "mistake"}


@pytest.mark.deep
def test_a_second_backup_of_one_time_does_not_replace_the_first(tmp_path):
    with Store() as store:
        at = store.put("a", "1")["time_ns"]
        store.backup("--at", at, tmp_path)
        store.backup("--since", tmp_path, tmp_path)
        store.backup("--at", at, tmp_path)
        assert store.works("backup", "--verify", tmp_path).count(b"sound") == 3


def test_files_are_private_and_get_keeps_the_mode_of_what_it_replaces(tmp_path):
    before = os.umask(0o022)
    try:
        with Store() as store:
            store.put("secret", "4711")
            store.backup(tmp_path)
            assert [stat.S_IMODE(path.stat().st_mode) for path in tmp_path.iterdir()] == [0o600, 0o600]
            output = tmp_path / "output"
            store.works("get", "secret", "-o", output)
            assert stat.S_IMODE(output.stat().st_mode) == 0o644
            for mode in 0o600, 0o750:
                output.chmod(mode)
                store.works("get", "secret", "-o", output)
                assert stat.S_IMODE(output.stat().st_mode) == mode
    finally:
        os.umask(before)


@pytest.mark.deep
def test_a_stream_is_cut_at_once_when_a_pool_is_removed_under_it():
    with Store() as store:
        store.put_pool("zoo", shards=1)
        for number in range(3):
            store.put(f"film/{number}", "x" * (8 << 20))
        connection = http.client.HTTPConnection("127.0.0.1", store.http_port, timeout=20)
        connection.request("GET", "/v1/backup?image=false")
        stream = connection.getresponse()  # unread, so the gateway cannot finish it
        store.works("pool", "rm", "zoo", "--force")
        with pytest.raises(http.client.IncompleteRead):
            stream.read()
