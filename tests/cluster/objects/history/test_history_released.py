"""Released programs get all that a current store retains, or an error."""

import pytest
from history_kit import KEPT, fill, hasty, pool, retained, use_programs, wait_until_forgotten, wait_until_trimmed
from mirror_sites import Mirror, Site
from sluice_cli import FAILURE

pytestmark = pytest.mark.deep


def test_a_released_cli_makes_no_increment_across_a_gap(released, released_4, tmp_path):
    builds = {tmp_path / "3": released, tmp_path / "4": released_4}
    with hasty() as source:
        fill(source)
        for folder, build in builds.items():
            source.cli("backup", "--history", folder, build=build)
            with Site() as target:
                target.cli("restore", folder, build=build)
                assert retained(target) == retained(source)
        for _ in range(3):
            source.put("farm/cam/gate", b"later")
        wait_until_trimmed(source, KEPT)
        for folder, build in builds.items():
            assert '"farm/cam"' in source.cli("backup", "--since", folder, folder, build=build, status=FAILURE).stderr


@pytest.mark.parametrize("direction", ["to", "from"])
def test_a_target_of_level_4_gets_the_other_pools_and_the_deletes_of_a_gap(released_4, direction):
    with hasty() as source, use_programs(Site(), released_4) as target, Mirror("farm", source, target, direction) as mirror:
        pool(source, "farm/cam", retention={"count": 1})
        mirror.add(hold_age="100ms")
        mirror.put("cam/old")
        mirror.put("quiet")
        mirror.catch_up()
        with mirror.disconnected():
            source.delete("farm/cam/old")
            readings = [mirror.put("cow", bytes(30_000)) for _ in range(20)]
            wait_until_forgotten(source, "farm/cam/old")
        assert mirror.times()["cow"] == readings
        assert set(target.values(mirror.into)) == {"cow", "quiet"}
        assert mirror.status()["gap_count"] > 0
