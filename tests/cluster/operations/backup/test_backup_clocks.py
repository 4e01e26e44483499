"""Restores of a backup whose time is ahead of the target's clocks."""

import signal
import time

import pytest
from backup_tools import Store, blocks, stream_of
from fake_clock import FakeClock
from sluice_cli import AS_COPY

RECORDS = 2
REFUSAL = "ahead of this cluster's clocks"


def backup_ahead(folder, lead, fresh, options=()):
    """The stream and its time. Only with `fresh` does it have a version that is ahead too."""
    with Store() as source:
        source.put("old", "1")
        node = source.nodes[1]
        node.kill(signal.SIGTERM)
        node.env = FakeClock(folder / "clock", lead).env
        node.start()
        source.wait_for(lambda: int(source.client.call("GET", "/v1/objects").json.get("at_ns", 0)) / 1e9 > time.time() + lead - 0.5,
                        30, "the store does not follow its clock")
        if fresh:
            source.put("fresh", "2")
        made = source.backup(*options, folder / "b")
        return stream_of(folder / "b"), int(made["at_ns"])


def post_blocks(target, stream, cut):
    """As a client that does not announce its runs."""
    return [target.client.call("POST", f"/v1/restore?cut={cut}", block) for kind, block in blocks(stream) if kind == RECORDS]


@pytest.mark.parametrize(("fresh", "options", "announced"), [
    (False, [], True),
    (True, [], True),
    (True, [AS_COPY], True),
    pytest.param(False, [AS_COPY], True, marks=pytest.mark.deep),
    pytest.param(False, [AS_COPY], False, marks=pytest.mark.deep),
])
def test_a_restore_waits_for_a_small_lead(tmp_path, fresh, options, announced):
    with Store(nodes=3) as target:
        stream, at = backup_ahead(tmp_path, 2, fresh, options)
        if announced:
            target.works("restore", tmp_path / "b")
        else:
            assert {answer.status for answer in post_blocks(target, stream, at)} == {200}
        assert target.contents() == ({"old": "1", "fresh": "2"} if fresh else {"old": "1"})
        assert int(target.put("old", "3")["time_ns"]) > at


@pytest.mark.deep
@pytest.mark.parametrize("fresh", [False, True])
def test_a_large_lead_is_refused_before_any_version_is_written(tmp_path, fresh, backup_kind):
    stream, at = backup_ahead(tmp_path, 60, fresh, backup_kind)
    with Store() as target:
        said = target.fails("restore", tmp_path / "b")
        assert REFUSAL in said and "nothing was restored" in said
        if backup_kind:
            answer = post_blocks(target, stream, at)[0]
            assert answer.status == 409 and REFUSAL in answer.json["detail"] and "from version 1 on" in answer.json["detail"]
        assert target.contents() == {}
