"""Released programs get all that a current store retains, or an error."""

import pytest
from history_kit import hasty, pool, use_programs, wait_until_forgotten
from mirror_sites import Mirror, Site

pytestmark = pytest.mark.deep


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
