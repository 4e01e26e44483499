"""Backups and restores do not silently lose tokens, mirrors or mirrored keys."""

import pytest
from mirror_sites import Site
from token_tools import secured
from waiting import wait_for


def test_a_backup_without_the_admin_role_names_what_it_lacks(tmp_path):
    with Site() as site, secured(site) as gate:
        token = gate.root.create("write:copy/").token
        site.ok("PUT", "mirrors/up", {"prefix": "farm", "into": "copy", "to": f"http://127.0.0.1:{gate.port}", "token": token})
        reader, parts = gate.root.create("read"), ["lambdas", "tokens", "mirrors"]
        for caller, given, named in (gate.root, [], []), (reader, [], parts), (reader, ["--no-tokens", "--no-lambdas"], ["mirrors"]):
            warnings = caller.cli("backup", *given, tmp_path).stderr
            assert [part for part in parts if f"has no {part}" in warnings] == named


def test_a_restore_to_a_time_before_the_first_version_is_refused(tmp_path):
    with Site() as source, Site() as target:
        before = source.now()
        source.put("farm/first", b"1")
        between = source.now()
        source.put("farm/second", b"2")
        source.cli("backup", tmp_path)
        assert "the first version is of" in target.cli("restore", "--at", before, tmp_path, status=1).stderr
        target.cli("restore", "--at", between, tmp_path)
        assert set(target.values("farm/")) == {"first"}


@pytest.mark.parametrize("direction", ["to", pytest.param("from", marks=pytest.mark.deep)])
def test_a_target_keeps_the_keys_that_its_restored_source_lacks(tmp_path, direction):
    with Site() as edge, Site() as centre:
        owner, other = (edge, centre) if direction == "to" else (centre, edge)

        def mirrored():
            now = edge.now()
            wait_for(lambda: int(centre.ok("GET", "mirrors")["mirrors"][0]["closed_ns"]) > now + 300_000_000)
            return set(centre.values("farm/"))

        owner.cli("mirror", "add", "up", "--prefix", "farm/", f"--{direction}", other.url, "--heartbeat", "100ms")
        edge.put("farm/before", b"x")
        edge.cli("backup", tmp_path)
        edge.put("farm/between", b"x")
        assert mirrored() == {"before", "between"}
        edge.stop()
        (edge.directory / "node1").rename(edge.directory / "lost")
        edge.start()
        edge.cli("restore", tmp_path)
        owner.cli("mirror", "resume", "up")
        assert mirrored() == {"before", "between"}
        assert ("already runs it" in edge.cli("restore", tmp_path).stderr) == (owner is edge)

        edge.delete("farm/before")
        edge.ok("PUT", "pools/farm/barn", {"shards": 1})
        edge.put("farm/barn/after", b"x")
        assert mirrored() == {"between", "barn/after"}
        edge.ok("DELETE", "pools/farm/barn?force=true")
        wait_for(lambda: mirrored() == {"between"}, what="a later gap deletes the wrong keys")
