"""A mirror's backlog yields to a full disk."""

import os
import random
import shutil

import pytest
from mirror_sites import Mirror, Site
from waiting import wait_for

SMALL = ("--segment-bytes", "2M", "--history-ms-min", "200")
FRAME = random.Random(1).randbytes(400_000)


@pytest.mark.long
@pytest.mark.long
def test_two_full_sites_that_mirror_each_other_recover_and_report_the_gap(disk):
    for name in "ab":
        (disk / name).mkdir()
    with Site(*SMALL, data=disk / "a") as a, Site(*SMALL, data=disk / "b") as b, Mirror("a", a, b, "to") as there, Mirror("b", b, a, "to") as back:
        mirrors = (there, back)
        for mirror in mirrors:
            mirror.source.ok("PUT", f"pools/{mirror.name}", {"shards": 1, "retention": {"count": 1}})
            mirror.target.ok("PUT", "pools/copy", {"shards": 1, "retention": {"count": 1}})
            mirror.add()
            mirror.catch_up()
        with there.disconnected(), back.disconnected():
            for mirror in mirrors * 45:
                mirror.put("frame", FRAME)
            with open(disk / "other", "wb") as other:
                def stays_full():
                    """Takes the space that the shrinking WALs return."""
                    if (spare := shutil.disk_usage(disk).free - (20 << 20)) > 0:
                        os.posix_fallocate(other.fileno(), os.fstat(other.fileno()).st_size, spare)
                    return len(list(disk.glob("*/log/segment-*"))) <= 8 and all(site.ask("PUT", "objects/probe", b"x").status == 507 for site in (a, b))

                wait_for(stays_full, 60, "the disk is not full")
        for mirror in mirrors:
            wait_for(lambda m=mirror: m.source.ask("PUT", f"objects/{m.prefix}frame", b"last").status == 200, 120, "the site takes no writes")
        for mirror in mirrors:
            mirror.arrived()
            assert mirror.target.values(mirror.into) == mirror.source.values(mirror.prefix)
        assert any(mirror.status()["gaps"] for mirror in mirrors)
