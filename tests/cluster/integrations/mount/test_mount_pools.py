"""Pools that forget: a camera's key, short histories, expiry and triggers."""

import errno
import os

import pytest
from mount_kit import fails, listing
from sluice_cli import run_cli
from waiting import wait_for

pytestmark = pytest.mark.deep


def test_a_replaced_file_keeps_its_inode_number_unless_it_is_open(store, top):
    """cp skips a file whose number differs between its stat and its open. tail -F waits for just that difference."""
    store.pool("camera", kind="volatile", shards=1)
    store.put("camera/frame", b"first")
    frame = top / "camera/frame"
    number = frame.stat().st_ino
    for value in range(10, 30):
        store.put("camera/frame", b"%d" % value)
        wait_for(lambda version=value - 8: int(os.getxattr(frame, "user.sluice.version")) == version, 30, "the new frame is not shown")
        assert frame.stat().st_ino == number
    with open(frame, "rb") as held:
        store.put("camera/frame", b"x")
        assert (frame.read_bytes(), held.read()) == (b"x", b"29")
        assert frame.stat().st_ino != os.fstat(held.fileno()).st_ino


def test_a_pool_with_a_short_history_does_not_hide_the_past_of_other_pools(store, top, mount, tmp_path):
    store.pool("farm/camera", shards=1, retention={"count": 1})
    store.put("farm/notes", b"then")
    store.put("farm/camera/frame", b"1")
    time = store.put("farm/camera/frame", b"2")["time"]
    store.put("farm/notes", b"now")
    for _ in range(3):
        store.put("farm/camera/frame", b"3")
    wait_for(lambda: store.call("GET", "objects", "farm/camera/frame", f"?at={time}").status == 410, 30, "retention keeps the version")
    farm = top / ".sluice/at" / time / "farm"
    assert (farm / "notes").read_bytes() == b"then"
    with fails(errno.ENOENT):
        (farm / "missing").read_bytes()
    assert listing(farm) == ["camera", "notes"]
    for read in (farm / "camera/frame").read_bytes, lambda: listing(farm / "camera"):
        with fails(errno.ESTALE):
            read()
    past = mount("--at", time)
    assert (listing(past.path / "farm"), (past.path / "farm/notes").read_bytes()) == (["camera", "notes"], b"then")
    assert 'farm/camera"' in past.log()
    refused = run_cli("mount", tmp_path, "--prefix", store.prefix.rstrip("/") + "/farm/camera", "--at", time, url=f"http://127.0.0.1:{store.port}", status=3)
    assert "no longer has the time of --at" in refused.stderr


def test_the_folder_of_a_pool_outlasts_its_expired_files(store, top):
    store.pool("brief", shards=1, retention={"ttl": "100ms"})
    assert listing(top) == []
    (top / "brief").mkdir()
    store.put("brief/folder/frame", b"1")
    wait_for(lambda: store.names() == ["brief"], 30, "the file does not expire")
    assert (listing(top), listing(top / "brief")) == (["brief"], [])
