"""`sluice backup --keep` continues a folder's chain, begins new ones, and deletes old ones."""

import fcntl
import os

import pytest
from backup_tools import Store
from fake_clock import FakeClock


def ahead(tmp_path):
    """A store whose timestamps lead this machine's clock by ten minutes."""
    store = Store()
    store.nodes[1].env = store.gateway.env = FakeClock(tmp_path / "clock", 600).env
    return store


def kinds(folder):
    assert {each.stem for each in folder.glob("*.json")} == {each.stem for each in folder.glob("*.sluice")}
    return [each.stem.rpartition("-")[2] for each in sorted(folder.glob("*.sluice"))]


def test_it_keeps_whole_chains_and_gives_none_up_for_an_empty_store(tmp_path):
    folder = tmp_path / "backups"
    with Store() as store:
        for number, (period, expected) in enumerate([("7d", "f"), ("7d", "fi"), ("1ms", "fif"), ("7d", "fifi"), ("1ms", "fif")]):
            store.put("gate", str(number))
            store.backup("--keep", "2", "--full-every", period, folder)
            assert "".join(each[0] for each in kinds(folder)) == expected
        store.works("backup", "--keep", "1", folder)
        assert kinds(folder) == ["full", "incremental"]

        with (folder / ".partial-1").open("w") as in_use:
            fcntl.flock(in_use, fcntl.LOCK_EX)
            (folder / ".partial-2").write_text("left by a killed backup")
            store.works("backup", "--keep", "1", folder)
        assert [each.name for each in folder.glob(".*")] == [".partial-1"]

        kept = sorted(folder.glob("*.sluice"))
        store.stop()
        assert store.run("backup", "--keep", "1", "--full-every", "1ms", "--timeout", "1s", folder).returncode == 5
        assert sorted(folder.glob("*.sluice")) == kept
    with Store() as replacement:
        for options in [], ["--keep", "1"], ["--since", folder, "--or-full"]:
            assert f'"sluice restore {folder}" first' in replacement.fails("backup", *options, folder)
        assert sorted(folder.glob("*.sluice")) == kept and not list(folder.glob(".partial-[!1]*"))
        replacement.works("restore", folder)
        assert replacement.contents() == {"gate": "4"}
        replacement.works("backup", "--keep", "1", folder)
        assert kinds(folder) == ["full", "incremental", "incremental", "full"]
        replacement.works("backup", "--keep", "1", "--full-every", "1ms", folder)
        assert kinds(folder) == ["full"]


def test_the_chain_of_another_store_is_neither_pruned_nor_hidden(tmp_path):
    folder = tmp_path / "backups"
    with Store() as first, Store() as second, ahead(tmp_path) as copy:
        first.put("gate", "first")
        first.backup(folder)
        [foreign] = folder.glob("*.sluice")
        second.put("gate", "second")
        second.backup(tmp_path / "own")
        for each in (tmp_path / "own").iterdir():
            each.rename(folder / each.name)
        for _ in range(2):
            second.works("backup", "--keep", "1", "--full-every", "1ms", folder)
        assert foreign.exists() and kinds(folder) == ["full"] * 2
        assert f"{foreign} is of another store" in copy.cli("restore", folder).stderr

        second.backup(folder)
        assert "another store" in copy.fails("backup", folder), "the original lives on"


def test_a_chain_ages_while_the_stores_clock_is_ahead(tmp_path):
    folder = tmp_path / "backups"
    with ahead(tmp_path) as store:
        for period in "7d", "7d", "1ms":
            store.works("backup", "--keep", "2", "--full-every", period, folder)
    assert kinds(folder) == ["full", "incremental", "full"]


def test_a_stream_that_is_restored_to_a_time_in_its_last_backup_takes_over_the_folder(tmp_path, backup_kind):
    with Store() as original, Store() as successor:
        original.put("gate", "good")
        original.backup(*backup_kind, tmp_path)
        between = original.put("fence", "good")["time_ns"]
        original.put("gate", "mistake")
        original.backup(*backup_kind, "--since", tmp_path, tmp_path)
        successor.works("restore", "--at", between, "-", data=b"".join(each.read_bytes() for each in sorted(tmp_path.glob("*.sluice"))))
        assert successor.contents() == {"gate": "good", "fence": "good"}
        successor.works("backup", *backup_kind, tmp_path)


@pytest.mark.parametrize("way", ["at", "file"])
def test_a_restore_that_goes_back_takes_over_the_folder_as_it_was_then(tmp_path, backup_kind, way):
    folder = tmp_path / "backups"
    with Store() as original, ahead(tmp_path) as drill, Store() as successor:
        original.put("gate", "good")
        first = original.backup(*backup_kind, folder)
        between = original.put("fence", "good")["time_ns"]
        original.put("gate", "mistake")
        original.backup(*backup_kind, "--since", folder, folder)
        going_back = ["--at", between, folder] if way == "at" else [folder / first["file"]]
        drill.works("restore", *going_back)
        original.backup(*backup_kind, folder)
        assert "another store" in drill.fails("backup", *backup_kind, folder)

        successor.works("restore", *going_back)
        assert successor.contents()["gate"] == "good"
        successor.works("backup", *backup_kind, "--keep", "1", folder)
        assert len(kinds(folder)) == 4, "the original's chains outlast the successor's first"
        last = successor.backup(*backup_kind, "--keep", "1", "--full-every", "1ms", folder)
        assert [each.name for each in folder.glob("*.sluice")] == [last["file"]]


def test_a_deleted_backup_shrinks_in_steps_unless_it_has_another_name_or_a_reader(tmp_path):
    folder = tmp_path / "backups"
    with Store() as store:
        assert store.client.put("model", os.urandom(13 << 20)).status == 201
        unused, linked, opened, pointed = (folder / store.backup(folder)["file"] for _ in range(4))
        whole = {path: path.read_bytes() for path in (linked, opened, pointed)}
        os.link(linked, tmp_path / "link")
        pointed.symlink_to(pointed.rename(tmp_path / "moved"))
        handle = os.open(unused, os.O_PATH)  # shows the size, but is no reader
        with opened.open("rb") as reader:
            store.backup("--keep", "1", "--full-every", "1ms", folder)
            assert kinds(folder) == ["full"] and reader.read() == whole[opened]
        assert (tmp_path / "link").read_bytes() == whole[linked] and (tmp_path / "moved").read_bytes() == whole[pointed]
        assert os.fstat(handle).st_size <= 4 << 20
        os.close(handle)
