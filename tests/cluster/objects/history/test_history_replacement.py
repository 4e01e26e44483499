"""A restore that replaces a pool removes nothing but the earlier part of its own chain."""

import subprocess

import pytest
from history_kit import hasty, pool, retained, wait_until_trimmed
from mirror_sites import Site
from sluice_cli import AS_COPY, FAILURE, start_cli
from waiting import wait_for

pytestmark = pytest.mark.deep
KEYS = ["cow", "cam/gate", "cam/stills/a", "cam/stills/small/a"]


@pytest.fixture(scope="module")
def chain(tmp_path_factory):
    """A full backup and three increments, which replace the outer pool, the innermost one, and none. With each, the histories."""
    folder, states = tmp_path_factory.mktemp("chain"), []
    with hasty() as source:
        pool(source, "cam", retention={"count": 2})
        pool(source, "cam/stills")
        pool(source, "cam/stills/small", retention={"count": 2})
        for keys in KEYS, KEYS[:3] * 4, KEYS[2:] * 4, ["cow", "cam/last"]:
            for key in keys:
                source.put(key, b"x")
            wait_until_trimmed(source, {key: 2 for key in KEYS[1::2] if keys.count(key) > 2})
            source.cli("backup", *(("--since", folder) if states else (AS_COPY,)), folder)
            states.append(retained(source, [*KEYS, "cam/last"]))
    return sorted(folder.glob("*.sluice")), states


def test_each_step_is_exact_and_an_earlier_stream_removes_nothing(chain):
    files, states = chain
    with Site() as target:
        for count, state in enumerate(states, 1):
            target.cli("restore", *files[:count])
            assert retained(target, state) == state
        target.cli("restore", "-", input=files[0].read_bytes() + files[1].read_bytes(), status=FAILURE)
        assert retained(target, states[-1]) == states[-1]


def test_a_write_during_the_restore_stays(chain):
    files, states = chain
    stream = files[0].read_bytes() + files[1].read_bytes()
    note = stream.index(b'"replaced"')
    with Site() as target, start_cli("restore", "-", url=target.url, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as restore:
        restore.stdin.write(stream[:note])
        restore.stdin.flush()
        wait_for(lambda: retained(target, ["cow"])["cow"] == states[1]["cow"], what="the increment does not begin")
        target.put("cam/mine", b"x")
        errors = restore.communicate(stream[note:])[1]
        assert "mine" in target.values("cam/")
        assert restore.returncode != 0 and b"cam/mine" in errors
