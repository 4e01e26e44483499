"""A tool is installed once, and nobody uses an incomplete installation."""

import concurrent.futures
import time

import installs
import pytest


def test_concurrent_users_wait_for_one_installation(tmp_path):
    calls = []

    def fill(folder):
        calls.append(folder)
        (folder / "tool").write_text("half")
        time.sleep(0.1)
        (folder / "tool").write_text("whole")

    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        seen = list(pool.map(lambda _: (installs.once(tmp_path / "new", 1, fill) / "tool").read_text(), range(4)))
    assert seen == ["whole"] * 4 and len(calls) == 1


@pytest.mark.parametrize("version", [1, 2])
def test_an_interrupted_update_is_discarded(tmp_path, version):
    def interrupted(folder):
        (folder / "half").mkdir()
        raise InterruptedError

    installs.once(tmp_path, 1, lambda folder: (folder / "old").touch())
    with pytest.raises(InterruptedError):
        installs.once(tmp_path, 2, interrupted)
    installs.once(tmp_path, version, lambda folder: (folder / "new").touch())
    assert {entry.name for entry in tmp_path.iterdir()} == {"new", "complete"}
