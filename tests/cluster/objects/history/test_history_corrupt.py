"""Readers of history report a value that is corrupt on all replicas, and continue."""

import json
import random

import pytest
import sluice
from corruption import corrupt_value
from history_kit import history, pool, watched
from mirror_sites import Mirror, Site
from sluice_cli import AS_COPY, FAILURE


@pytest.mark.parametrize("size", [5000, pytest.param(65 << 20, marks=pytest.mark.deep)])
def test_a_corrupt_value_costs_only_itself(tmp_path, size):
    value = random.Random(1).randbytes(5000).rjust(size, b"\0")
    with Site() as source, Site() as target, Mirror("farm", source, target, "to") as mirror:
        pool(source, "farm/live", kind="volatile")  # the restart gives it a gap that spans the corrupt value
        start = source.now()
        times = [mirror.put("k", each) for each in (b"first", value, b"third")]
        corrupt_value(source, value)
        named = 'version 2 of "farm/k"'
        assert named in source.cli("backup", AS_COPY, tmp_path, status=1).stderr
        assert named in source.cli("backup", "--verify", tmp_path, status=1).stderr
        assert named in target.cli("restore", tmp_path, status=1).stderr
        assert history(target, "farm/k") == [(1, times[0], "Zmlyc3Q="), (2, times[1], None), (3, times[2], "dGhpcmQ=")]

        with Site() as imaged:
            for site, *command in (source, "backup"), (source, "backup", "--verify"), (imaged, "restore"):
                said = site.cli(*command, tmp_path / "image", status=1).stderr
                assert said.count(named if size == 5000 else 'a version of "farm/k"') == 1 and "no replica could read" not in said, said
            assert [imaged.ask("GET", f"objects/farm/k?at={at}").body for at in times[::2]] == [b"first", b"third"]
            imaged.cli("get", "farm/k", "--version", 2, "-o", tmp_path / "lost", status=FAILURE)
        mirror.add()
        assert mirror.times() == {"k": times[::2]}
        assert [(gap["pools"], gap["lost"]) for gap in mirror.status()["gaps"]] == [([""], "farm/k")]
        assert [mirror.read("k", at).status for at in times] == [200, 410, 200]

        assert named in source.cli("replay", "farm/", "--prefix-to", "again/", "--speed", "max", status=1).stderr
        assert [data for _, _, data in history(source, "again/k")] == ["Zmlyc3Q=", "dGhpcmQ="]
        if size == 5000:
            with pytest.warns(RuntimeWarning, match="version 2 of farm/k"), sluice.Client(source.url) as client, client.watch("farm/k", start=start) as watch:
                assert [watch.poll(90).value for _ in times] == [b"first", None, b"third"]
            assert [each.get("lost") for each in watched(source, "farm/k", start, 3, "--data")[0]] == [None, True, None]
            assert json.loads(source.cli("backup", "--no-history", "--json", "--at", times[1], tmp_path, status=1).stdout)["unreadable"] == "1"
