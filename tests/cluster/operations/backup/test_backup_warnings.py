"""Warnings before an operator's next step loses tokens, mirrors or mirrored keys."""

from mirror_sites import Site
from token_tools import secured
from waiting import wait_for


def test_a_backup_warns_if_it_drops_the_secrets_of_its_chain(tmp_path):
    with Site() as site, secured(site) as gate:
        token = gate.root.create("write:copy/").token
        site.ok("PUT", "mirrors/up", {"prefix": "farm", "into": "copy", "to": f"http://127.0.0.1:{gate.port}", "token": token})
        gate.root.cli("backup", tmp_path)
        both = ["--tokens", "--mirrors"]
        for given, missed in ([], []), (both, []), (["--tokens"], ["--mirrors"]), ([], both), (both, []):
            warnings = gate.root.cli("backup", *given, "--since", tmp_path, tmp_path).stderr
            assert [option for option in both if f"add {option}" in warnings] == missed


def test_a_target_can_keep_the_keys_that_its_restored_source_lacks(tmp_path):
    with Site() as edge, Site() as centre, Site() as restored:
        add = "mirror", "add", "up", "--prefix", "farm/", "--to", centre.url
        edge.cli(*add)
        edge.put("farm/before", b"x")
        edge.cli("backup", "--mirrors", tmp_path)
        edge.put("farm/between", b"x")
        wait_for(lambda: "between" in centre.values("farm/"))
        assert "can then delete the keys" in restored.cli("restore", tmp_path).stderr
        restored.cli(*add, "--resume", "--events", "put")
        restored.put("farm/after", b"x")
        wait_for(lambda: "after" in centre.values("farm/") and restored.ok("GET", "mirrors/up")["state"] == "current")
        assert set(centre.values("farm/")) == {"before", "between", "after"}
