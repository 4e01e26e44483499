"""The repairs that docs/operations/upgrades.md gives for the incomplete backups and mirrors of level 4."""

import json
import signal

import pytest
from history_kit import fill, hasty, pool, retained
from mirror_sites import Mirror, Site
from mixed import upgrade
from waiting import wait_for

pytestmark = pytest.mark.deep


def test_a_new_backup_and_a_new_copy_have_what_level_4_left_out(released_4, released_7, tmp_path):
    with hasty().use(released_4) as source, Site().use(released_7) as target, Mirror("farm", source, target, "to") as mirror:
        fill(source)
        done = source.cli("backup", "--history", "--json", tmp_path)
        assert json.loads(done.stdout)["cut_ns"] != "0" and "notes" not in done.stdout
        pool(target, "copy/farm")
        mirror.add()
        assert len(mirror.times()["cow"]) < 8 and "pools" not in mirror.status()["start"]

        source.gateway.kill(signal.SIGTERM)
        upgrade(target)
        upgrade(source)
        source.cli("backup", "--since", tmp_path, tmp_path)
        source.cli("backup", "--verify", tmp_path)
        source.cli("backup", "--history", tmp_path)
        with Site() as restored:
            restored.cli("restore", tmp_path)
            assert retained(restored) == retained(source)

        with Mirror("again", source, target, "to") as again:
            again.prefix = mirror.prefix
            again.add()
            again.check()
        target.cli("pool", "rm", "copy/farm", "--force")
        wait_for(lambda: mirror.arrived() == source.histories("farm/"), what="the mirror does not copy the history again")
