"""`sluice backup --keep` continues a folder's chain, begins new ones, and deletes old ones."""

import fcntl
import time

from backup_tools import Store
from waiting import wait_for


def kinds(folder):
    assert {each.stem for each in folder.glob("*.json")} == {each.stem for each in folder.glob("*.sluice")}
    return [each.stem.rpartition("-")[2] for each in sorted(folder.glob("*.sluice"))]


def test_it_keeps_whole_chains_and_never_gives_the_last_one_up_for_an_empty_store(tmp_path):
    folder = tmp_path / "backups"
    with Store() as store:
        for number, (period, expected) in enumerate([("7d", "h"), ("7d", "hs"), ("1ms", "hsh"), ("7d", "hshs"), ("1ms", "hsh")]):
            store.put("gate", str(number))
            made = int(store.backup("--keep", "2", "--full-every", period, folder)["at_ns"])
            wait_for(lambda made=made: time.time_ns() > made + 10**6, what="the store's clock stays ahead")
            assert "".join(each[0] for each in kinds(folder)) == expected
        store.works("backup", "--keep", "1", folder)
        assert kinds(folder) == ["history", "since"]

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
        replacement.works("backup", "--keep", "1", folder)
        assert kinds(folder) == ["history", "since", "since", "history"]
        replacement.works("restore", *kept)
        assert replacement.contents() == {"gate": "4"}
