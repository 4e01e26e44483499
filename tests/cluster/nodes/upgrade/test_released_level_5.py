"""What the release at cluster level 5 adds to stored data: imported rows in pages and blocks, and recorded video."""

import signal

import numpy
import pytest
from harness import BUILD, Empty
from mixed import Released, upgrade

from video import encode, reference

ROWS = 6000
START = 1_709_251_200


def history(cluster):
    clock = "event" if cluster.build == BUILD else "object"
    commands = [("history", "barn/1", "--json"), ("history", "cams/yard", "--label", "video-index=0", "--json"),
                ("aggregate", "barn/2", "--member", "count", "--step", "1h", "--clock", clock), ("export", "barn/")]
    return [cluster.cli(*command, "--timeout", 60).stdout for command in commands]


@pytest.mark.parametrize("stop", [signal.SIGTERM, pytest.param(signal.SIGKILL, marks=pytest.mark.long)], ids=["stopped", "killed"])
def test_its_directory_and_its_backup_open_whole(released_5, tmp_path, stop):
    table, video = tmp_path / "barn.csv", encode(tmp_path / "yard.mp4")
    table.write_text("time,sensor,count,note\n" + "".join(f"{START + row},{row % 3},{row},{'n' * (1 + row % 400)}\n" for row in range(ROWS)))

    def assert_video(cluster, name):
        cluster.cli("clip", "cams/yard", "--from", "2024-03-01T00:00Z", "-o", tmp_path / name)
        assert numpy.array_equal(reference(tmp_path / name), reference(video))

    with Released(released_5) as cluster:
        cluster.wait_level(5)
        for command in (("import", table, "--key", "barn/{sensor}", "--time-column", "time"),
                        ("bridge", "camera", video, "cams/yard", "--start", "2024-03-01T00:00Z"),
                        ("backup", "--history", tmp_path / "backups")):
            cluster.cli(*command)
        expected = history(cluster)
        assert len(expected[-1].splitlines()) == 1 + ROWS

        upgrade(cluster, stop)
        assert history(cluster) == expected
        assert_video(cluster, "upgraded.mp4")
        cluster.cli("import", table, "--key", "barn/{sensor}", "--time-column", "time")
        assert history(cluster) == expected, "the same rows were stored again"

    with Empty(nodes=1) as restored:
        restored.cli("restore", tmp_path / "backups")
        assert history(restored)[2:] == expected[2:]  # revisions differ
        assert_video(restored, "restored.mp4")
