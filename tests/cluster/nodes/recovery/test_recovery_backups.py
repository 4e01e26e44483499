"""Which folder of backups a store may use after a forced recovery."""

import shutil

import pytest
from accidents import PATIENCE, Site
from harness import Empty
from sluice_cli import AS_COPY


class EmptySite(Site):
    def wait_ready(self, seconds=PATIENCE):
        Empty.wait_ready(self, seconds)
        self.until_ready()


def recover(site, survivor, *lost):
    def has_no_quorum():
        state = site.status()
        return not state["map_leader"] and {each["id"] for each in state["nodes"] if each["reachable"]} == {survivor}

    site.halt(*lost)
    site.until(has_no_quorum, "the quorum is not lost")
    site.cli("cluster", "recover", "--yes")
    site.until_voting([survivor])


def back_up_another_store(folder):
    with Empty(nodes=1) as store:
        assert store.http().put("gate", b"open").status == 201
        store.cli("backup", folder)


def is_refused(site, folder, *options):
    done = site.cli("backup", *options, folder, status=None)
    assert done.returncode == 0 or "the backups of another store" in done.stderr, done.stderr
    return done.returncode != 0


@pytest.mark.parametrize(("restored", "options"), [(False, []), pytest.param(True, [AS_COPY], marks=pytest.mark.deep)])
def test_a_recovered_store_keeps_its_own_folder_and_gets_no_other(tmp_path, restored, options):
    own, foreign = tmp_path / "own", tmp_path / "foreign"
    back_up_another_store(foreign)
    if restored:
        back_up_another_store(own)
    with EmptySite() as site:
        site.cli("restore" if restored else "backup", own)
        site.until_caught_up()
        recover(site, 2, 1, 3)
        assert is_refused(site, foreign, *options)
        assert not is_refused(site, own, *options) and not is_refused(site, own, "--keep", 1, *options)


@pytest.mark.deep
def test_a_survivor_from_before_a_restore_does_not_get_the_restored_stores_folder(tmp_path):
    folder = tmp_path / "backups"
    back_up_another_store(folder)
    with EmptySite() as site:
        site.until_caught_up()
        site.halt(2)
        shutil.copytree(site.data(2), tmp_path / "disk")
        site.resume(2)
        site.until_voting([1, 2, 3])
        site.cli("restore", folder)
        site.cli("backup", folder)
        site.halt(1, 2, 3)
        site.wipe(2)
        shutil.copytree(tmp_path / "disk", site.data(2))
        site.resume(2)
        site.restart_gateway()
        recover(site, 2)
        assert site.http().get("gate").status == 404
        assert is_refused(site, folder, "--keep", 1)
