"""`sluice backup --keep` continues a folder's chain, begins new ones, and deletes old ones."""

import fcntl
import time

from backup_tools import Store
from waiting import wait_for

LEAD_S = 1  # the timestamps of a store that was just restored are ahead of the clock for less than this


def kinds(folder):
    assert {each.stem for each in folder.glob("*.json")} == {each.stem for each in folder.glob("*.sluice")}
    return [each.stem.rpartition("-")[2] for each in sorted(folder.glob("*.sluice"))]


def test_it_keeps_whole_chains_and_gives_none_up_for_an_empty_store(tmp_path):
    folder = tmp_path / "backups"
    with Store() as store:
        for number, (period, expected) in enumerate([("7d", "f"), ("7d", "fi"), ("1ms", "fif"), ("7d", "fifi"), ("1ms", "fif")]):
            store.put("gate", str(number))
            made = int(store.backup("--keep", "2", "--full-every", period, folder)["at_ns"])
            wait_for(lambda made=made: time.time_ns() > made + 10**6, what="the store's clock stays ahead")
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
        time.sleep(LEAD_S)
        assert replacement.contents() == {"gate": "4"}
        replacement.works("backup", "--keep", "1", folder)
        assert kinds(folder) == ["full", "incremental", "incremental", "full"]
        replacement.works("backup", "--keep", "1", "--full-every", "1ms", folder)
        assert kinds(folder) == ["full"]


def test_the_chain_of_another_store_is_neither_pruned_nor_hidden(tmp_path):
    folder = tmp_path / "backups"
    with Store() as first, Store() as second, Store() as copy:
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
        time.sleep(LEAD_S)

        second.backup(folder)
        assert "another store" in copy.fails("backup", folder), "the original lives on"
