"""Starting, signals and unmounting."""

import contextlib
import errno
import os
import signal
import subprocess

import pytest
from gateway_tools import gateway
from harness import BUILD, free_ports
from mount_kit import MIB, fails, is_mounted, listing, opened, shell
from quota_kit import set_quota
from sluice_cli import run_cli
from waiting import wait_for


@pytest.fixture
def point(scratch):
    """A mount point for commands that return."""
    (path := scratch / "store").mkdir()
    yield path
    if is_mounted(path):
        subprocess.run(["umount", "--force", "--lazy", path] if os.geteuid() == 0 else ["fusermount3", "-uz", path], check=True)


@pytest.mark.parametrize("end", ["fusermount3", "SIGINT", *(pytest.param(each, marks=pytest.mark.deep) for each in ("umount", "SIGTERM"))])
def test_the_command_runs_until_an_unmount_or_a_signal(store, mount, end):
    mounted = mount()
    (mounted.path / "file").write_bytes(bytes(2 * MIB))
    if end.startswith("SIG"):
        mounted.process.send_signal(signal.Signals[end])
    else:
        subprocess.run([end, *(["-u"] if end == "fusermount3" else []), mounted.path], check=True)
    assert (mounted.wait(), is_mounted(mounted.path), listing(mounted.path), mounted.saved()) == (0, False, [], {})
    assert store.values("file") == [bytes(2 * MIB)]


@pytest.mark.parametrize("size", [10, pytest.param(3 * MIB, marks=pytest.mark.deep)])
def test_after_a_signal_open_files_are_saved_instead_of_committed(store, mount, size):
    store.put("file", b"before")
    mounted = mount()
    with contextlib.suppress(OSError), opened(mounted.path / "file", "w") as file:
        file.write(b"x" * size)
        mounted.kill(signal.SIGTERM)
    assert (mounted.process.returncode, is_mounted(mounted.path), store.values("file")) == (1, False, [b"before"])
    [(name, value)] = mounted.saved().items()
    assert value == b"x" * size
    assert name in mounted.log()


@pytest.mark.deep
def test_a_killed_mount_commits_nothing_and_can_be_cleared(store, mount):
    store.put("file", b"before")
    mounted = mount()
    file = opened(mounted.path / "file", "w")
    file.write(b"half")
    mounted.kill()
    with fails(errno.ENOTCONN):
        file.close()
    mounted.unmount()
    assert (listing(mounted.path), store.values("file")) == ([], [b"before"])


@pytest.mark.deep
def test_a_mount_with_an_open_file_is_busy(store, mount):
    mounted = mount()
    with opened(mounted.path / "file", "w") as file:
        file.write(b"1")
        assert "busy" in subprocess.run(["fusermount3", "-u", mounted.path], capture_output=True, text=True, check=False).stderr
    assert (mounted.unmount(), store.values("file")) == (0, [b"1"])


def test_background_returns_once_the_mount_is_ready(store, point, scratch):
    store.put("file", b"moo")
    done = run_cli("mount", point, "--prefix", store.prefix, "--background", "--log", scratch / "log", "--timeout", "20", url=f"http://127.0.0.1:{store.port}", status=None)
    assert (done.returncode, done.stderr, is_mounted(point)) == (0, "", True)
    assert shell("cat store/file; echo baa >store/new; fusermount3 -u store", scratch) == "moo"
    assert (store.get("new"), is_mounted(point)) == (b"baa\n", False)


@pytest.mark.deep
def test_the_log_option_appends_messages_to_a_file(store, mount, scratch):
    set_quota(store.http, store.prefix, objects=0)
    (scratch / "log").write_text("earlier\n")
    mounted = mount("--log", scratch / "log")
    with fails(errno.EDQUOT):
        (mounted.path / "file").write_bytes(b"1")
    wait_for(lambda: "the quota of" in (scratch / "log").read_text(), 30, "the failure is not logged")
    assert (scratch / "log").read_text().startswith("earlier\n")
    assert mounted.log() == ""


@pytest.mark.deep
@pytest.mark.parametrize("background", [[], ["--background"]], ids=["foreground", "background"])
@pytest.mark.parametrize(("arguments", "named"), [
    ([], "folder"), (["{}/missing"], "missing"), (["{}", "--at", "yesterday"], "yesterday"), (["{}", "--timeout", "soon"], "soon"),
    (["{}", "--prefix", "a//b"], "segment"), (["{}", "--spool", "{}/missing"], "missing"), (["{}", "--log", "{}/missing/log"], "missing"),
    (["{}", "--cache"], "--cache"), (["{}", "--at", "2200-01-01T00:00Z"], "future"),
], ids=lambda value: " ".join(value) if isinstance(value, list) else "")
def test_a_wrong_argument_is_named_and_nothing_is_mounted(store, point, arguments, named, background):
    done = run_cli("mount", *background, *(argument.format(point) for argument in arguments), url=f"http://127.0.0.1:{store.port}", status=None)
    assert (done.returncode > 0, is_mounted(point)) == (True, False)
    assert named in done.stderr


@pytest.mark.deep
def test_a_mount_does_not_start_without_a_gateway(mountable, point):
    [port] = free_ports(1)
    done = run_cli("mount", point, "--background", "--timeout", "1", url=f"http://127.0.0.1:{port}", status=None)
    assert (done.returncode > 0, is_mounted(point)) == (True, False)
    assert str(port) in done.stderr


@pytest.mark.deep
def test_a_relative_ca_file_works_in_the_background_unless_the_mount_would_hide_it(cluster, store, scratch, point):
    shell("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2 -subj /CN=localhost "
          "-addext subjectAltName=IP:127.0.0.1 -out ca.pem -keyout key.pem; cp ca.pem store", scratch)
    store.put("file", b"moo")
    with gateway(cluster, "--tls-cert", scratch / "ca.pem", "--tls-key", scratch / "key.pem") as secure:
        command = f"{BUILD}/sluice mount store --background --prefix {store.prefix} --url https://127.0.0.1:{secure.port}"
        assert "would hide" in shell(f"! SLUICE_CA=store/ca.pem {command} 2>&1", scratch)
        assert shell(f"SLUICE_CA=ca.pem {command}; cat store/file; fusermount3 -uz store", scratch) == "moo"
