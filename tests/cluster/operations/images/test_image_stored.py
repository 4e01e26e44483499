"""Every release restores the images that earlier ones have made. stored/README.md says how to add a chain."""

import json
import pathlib
import sys
import tempfile

import pytest
from fake_clock import YEAR, FakeClock
from image_kit import back_up, contents, fill, install_tally, weigh
from mirror_sites import Site

STORED = pathlib.Path(__file__).with_name("stored")


@pytest.mark.parametrize("release", sorted(path.name for path in STORED.iterdir() if path.is_dir()))
def test_a_stored_chain_restores_and_its_lambda_goes_on(release):
    with Site() as target:
        target.cli("restore", STORED / release)
        assert contents(target) == json.loads((STORED / release / "contents.json").read_text())
        assert "tally" in target.cli("cause", "totals/north").stdout
        assert [each["name"] for each in target.ok("GET", "holds")["holds"]] == ["audit"]
        target.cli("lambda", "enable", "tally")
        weigh(target, 1, 611)


def store_chain(folder):
    """Its clock is years behind, because a store refuses a backup from its future."""
    with tempfile.TemporaryDirectory() as manifests, Site("--root-shards", 1, env=FakeClock(f"{manifests}/clock", -3 * YEAR).env) as source:
        source.ok("PUT", "pools/barn", {"shards": 2, "retention": {"count": 100}})
        source.ok("PUT", "pools/live", {"kind": "volatile", "shards": 1})
        install_tally(source)
        weigh(source, 600, 600)
        fill(source, 1, 8)
        source.put("farm/secret", b"the combination")
        back_up(source, "--manifest", f"{manifests}/full", folder)
        source.ok("POST", "purge/farm/secret")
        source.ok("PUT", "holds/audit", {})
        source.cli("lambda", "disable", "tally")
        source.put("scales/north", b"10")
        source.put("live/frame", b"pixels")
        fill(source, 2, 8)
        back_up(source, "--since", folder, "--manifest", f"{manifests}/later", folder)
        (folder / "contents.json").write_text(json.dumps(contents(source)) + "\n")


if __name__ == "__main__":
    store_chain(STORED / sys.argv[1])
