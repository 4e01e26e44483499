"""Tokens, other users, quotas and full disks."""

import errno
import os
import subprocess

import pytest
from harness import Cluster
from mount_kit import MIB, append, fails, listing, mapped, opened
from quota_kit import set_quota
from token_tools import secured
from waiting import wait_for


@pytest.fixture(scope="module")
def guarded(shared_cluster):
    """A second gateway, which requires tokens."""
    with secured(shared_cluster) as gateway:
        yield gateway


def test_a_token_that_may_only_read_changes_nothing(store, mount, guarded):
    store.put("folder/file", b"1")
    mounted = mount(port=guarded.port, token=guarded.root.create(f"read:{store.prefix}/").token)
    top, file = mounted.path, mounted.path / "folder/file"
    for change in (lambda: file.write_bytes(b"2"), lambda: append(file, b"2"), lambda: (top / "new").write_bytes(b"2"), file.unlink,
                   lambda: opened(top / "new", "x"), (top / "new").mkdir, lambda: (top / "new").symlink_to("x"), lambda: file.chmod(0o600),
                   lambda: file.rename(top / "new"), lambda: file.parent.rename(top / "new")):
        with fails(errno.EACCES):
            change()
    wait_for(lambda: (listing(top), file.read_bytes(), file.stat().st_mode & 0o777) == (["folder"], b"1", 0o644), 30, "refused changes are still shown")
    assert (store.names(), store.values("folder/file")) == (["folder/file"], [b"1"])


@pytest.mark.deep
def test_a_token_for_one_prefix_is_enough_to_use_it(store, mount, guarded):
    token = guarded.root.create(f"write:{store.prefix}/").token
    mounted = mount(port=guarded.port, token=token)
    top = mounted.path
    (top / "folder").mkdir()
    with opened(top / "folder/file", "x") as file:
        file.write(b"1")
    (top / "folder").rename(top / "moved")
    assert store.contents() == {"moved": b"", "moved/file": b"1"}
    assert (top / ".sluice/versions/folder/file/1").read_bytes() == b"1"
    assert os.statvfs(top).f_blocks > 0
    assert token not in mounted.log()


@pytest.mark.deep
def test_a_rename_out_of_a_folder_that_may_only_be_read_keeps_the_source(store, mount, guarded):
    store.put("theirs/file", b"1")
    store.put("ours/file", b"2")
    top = mount(port=guarded.port, token=guarded.root.create(f"read:{store.prefix}/", f"write:{store.prefix}/ours/").token).path
    for source, target in ("ours/file", "theirs/new"), ("theirs/file", "ours/new"):
        with fails(errno.EACCES):
            (top / source).rename(top / target)
    assert (store.get("theirs/file"), store.get("ours/file"), store.get("theirs/new")) == (b"1", b"2", None)


@pytest.mark.deep
def test_a_revoked_token_ends_the_access(store, mount, guarded):
    store.put("file", b"1")
    caller = guarded.root.create(f"write:{store.prefix}/")
    top = mount(port=guarded.port, token=caller.token).path
    assert (top / "file").read_bytes() == b"1"
    guarded.root.revoke(caller)
    caller.wait_for_status(401)
    for call in (top / "file").read_bytes, lambda: listing(top):
        with fails(errno.EACCES):
            call()


@pytest.mark.deep
@pytest.mark.parametrize("token", ["none", "unknown", "for another prefix"])
def test_a_mount_without_the_right_to_read_does_not_start(store, mount, guarded, token):
    tokens = {"none": None, "unknown": "no-such-token-0123456789", "for another prefix": guarded.root.create("write:elsewhere/").token}
    with pytest.raises(AssertionError, match="token"):
        mount(port=guarded.port, token=tokens[token])


@pytest.mark.deep
def test_other_users_need_allow_other_and_the_modes_apply_to_them(store, mount):
    if os.geteuid() != 0:
        pytest.skip("needs root to change the user")

    def as_nobody(script, folder):
        done = subprocess.run(["sh", "-c", script, folder], user=65534, group=65534, extra_groups=[], cwd="/", capture_output=True, text=True, check=False)
        return "denied" if "Permission denied" in done.stderr else done.stdout + done.stderr

    store.put("public", b"moo")
    store.put("private", b"moo", Sluice_Labels="fs.mode=600")
    store.put("closed", Content_Type="inode/directory", Sluice_Labels="fs.mode=700")
    store.put("closed/file", b"moo")
    store.put("drop", Content_Type="inode/directory", Sluice_Labels="fs.mode=777")
    assert as_nobody("cat $0/public", mount().path) == "denied"
    top = mount("--allow-other").path
    scripts = {"cat $0/public": "moo", "cat $0/private": "denied", "echo >$0/public": "denied", "echo >$0/new": "denied",
               "cat $0/.sluice/versions/private/1": "denied", "echo >$0/drop/new": "", "cat $0/.sluice/at/now/public": "moo",
               **{f"cat $0/{path}": "denied" for path in ("closed/file", ".sluice/at/now/closed/file", ".sluice/versions/closed/file/1")}}
    assert {script: as_nobody(script, top) for script in scripts} == scripts
    assert (store.labels("drop/new")["fs.uid"], store.labels("drop/new")["fs.gid"]) == ("65534", "65534")


def test_close_and_fsync_report_a_quota_and_df_shows_it(store, mount):
    set_quota(store.http, store.prefix, bytes=MIB)
    store.put("file", bytes(MIB // 4 - 128))
    mounted = mount()
    top = mounted.path

    def space():
        found = os.statvfs(top)
        return found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize

    wait_for(lambda: space() == (MIB, MIB * 3 // 4), 30, "df does not show the quota")
    file = opened(top / "new", "w")
    file.write(bytes(MIB))
    with fails(errno.EDQUOT):
        os.fsync(file.fileno())
    with fails(errno.EDQUOT):
        file.close()
    with fails(errno.EDQUOT):
        append(top / "file", bytes(MIB))
    assert f"the quota of {store.prefix} allows {MIB} bytes" in mounted.log()
    assert (store.names(), len(store.history("file"))) == (["file"], 1)
    wait_for(lambda: (listing(top), len((top / "file").read_bytes())) == (["file"], MIB // 4 - 128), 30, "refused changes are still shown")


@pytest.mark.deep
def test_a_commit_that_a_quota_refused_can_be_repeated(store, top):
    set_quota(store.http, store.prefix, bytes=1000)
    with opened(top / "file", "w") as file:
        file.write(b"x" * 2000)
        with fails(errno.EDQUOT):
            os.fsync(file.fileno())
        set_quota(store.http, store.prefix, bytes=MIB)
        wait_for(lambda: os.fsync(file.fileno()) is None, 30, "the commit is still refused")
    assert store.values("file") == [b"x" * 2000]


@pytest.mark.deep
def test_a_rename_that_a_quota_refuses_keeps_the_source(store, top):
    store.put("folder/file", bytes(2000))
    set_quota(store.http, store.prefix, bytes=3000)
    for source in "folder/file", "folder":
        with fails(errno.EDQUOT):
            (top / source).rename(top / "new")
    assert store.get("folder/file") == (top / "folder/file").read_bytes() == bytes(2000)


@pytest.mark.deep
def test_a_rate_limit_is_a_pause(store, top):
    set_quota(store.http, store.prefix, rate=20)
    for number in range(15):
        append(top / "log", b"%x" % number)
    assert (top / "log").read_bytes() == b"0123456789abcde"


@pytest.mark.deep
def test_mapped_writes_that_cannot_be_committed_are_saved_and_logged(store, mount):
    store.put("file", b"a" * 5000)
    set_quota(store.http, store.prefix, bytes=6000)
    mounted = mount()
    with mapped(mounted.path / "file") as memory:
        memory[:2] = b"bb"
    wait_for(lambda: [value for name, value in mounted.saved().items() if name in mounted.log()] == [b"bb" + b"a" * 4998], 30, "the bytes are not saved")
    assert store.values("file") == [b"a" * 5000]


@pytest.fixture
def small_disk(scratch):
    (folder := scratch / "disk").mkdir()
    if os.geteuid() != 0 or subprocess.run(["mount", "-t", "tmpfs", "-o", "size=100m", "tmpfs", folder], check=False).returncode != 0:
        pytest.skip("needs root to mount a tmpfs")
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


@pytest.mark.deep
def test_a_full_disk_of_the_store_is_enospc(small_disk, mount):
    cluster = Cluster(nodes=1, sluiced_options=("--segment-bytes", 8 * MIB))
    (cluster.directory / "node1").symlink_to(small_disk)
    with cluster:
        top = mount(port=cluster.http_port).path
        with fails(errno.ENOSPC):
            for number in range(100):
                (top / str(number)).write_bytes(os.urandom(2 * MIB))
        assert len((top / "0").read_bytes()) == 2 * MIB


@pytest.mark.deep
def test_a_full_spool_is_enospc_and_the_mount_goes_on(small_disk, store, mount):
    (small_disk / "filler").write_bytes(bytes(97 * MIB))
    top = mount("--spool", small_disk).path
    with fails(errno.ENOSPC):
        (top / "large").write_bytes(b"x" * 8 * MIB)
    (top / "small").write_bytes(b"1")
    assert store.get("small") == b"1"
