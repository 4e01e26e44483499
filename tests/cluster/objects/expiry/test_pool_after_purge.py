"""A pool can be created where every key has been purged, and the old tombstones then disturb nothing."""

import pytest
from mirror_sites import Mirror, Site
from sluice_cli import FAILURE


def test_a_pool_takes_the_place_of_purged_keys(tmp_path):
    with Site() as site, Site() as restored, Site() as present:
        kept = [site.put("other", value) for value in (b"1", b"2")]
        for key in ("gate", "yard"):
            site.put(f"cams/{key}", b"trial")
            site.cli("purge", f"cams/{key}")
        site.put("cams/yard", b"again")
        site.delete("cams/yard")
        assert "sluice purge" in site.cli("pool", "put", "cams", status=FAILURE).stderr
        etag = site.ask("PUT", "objects/cams/gate", b"the prefix is open again").headers["ETag"]
        for key in ("gate", "yard"):
            site.cli("purge", f"cams/{key}")
        site.cli("backup", "--no-history", tmp_path / "before")
        site.cli("pool", "put", "cams", "--shards", 1)

        times = [site.put("cams/gate", b"%d" % number) for number in range(3)]
        assert site.ask("PUT", "objects/cams/gate", b"stale", If_Match=etag).status == 412
        assert "full" in site.cli("backup", "--since", tmp_path / "before", tmp_path / "increment", status=FAILURE).stderr
        site.cli("backup", "--no-history", tmp_path / "cut")
        present.cli("restore", tmp_path / "cut")
        assert present.values("cams/") == site.values("cams/") != {}
        assert present.ask("GET", "objects/cams/yard").code == "not_found"
        site.cli("backup", "--history", tmp_path / "after")
        restored.cli("restore", tmp_path / "after")
        for key, expected in [("cams/gate", times), ("other", kept)]:
            assert sorted(int(each["time_ns"]) for each in restored.ok("GET", f"history/{key}")["versions"]) == expected

        site.cli("pool", "rm", "cams", "--force")
        site.cli("pool", "put", "cams", "--shards", 1)
        assert site.values("cams/") == {}


@pytest.mark.deep
def test_a_mirror_that_missed_the_purge_still_deletes_the_key():
    with Site() as source, Site() as target, Mirror("cams", source, target, "to") as mirror:
        mirror.add()
        mirror.put("trial")
        mirror.catch_up()
        with mirror.disconnected():
            source.cli("purge", "cams/trial")
            source.cli("pool", "put", "cams", "--shards", 1)
            mirror.put("gate")
        mirror.arrived()
        assert set(target.values(mirror.into)) == {"gate"}
