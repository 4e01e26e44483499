"""Restores that need versions get them out of images through a temporary store."""

import pathlib
import signal
import stat
import subprocess
import urllib.error
import urllib.request

import procfs
import pytest
from fake_clock import YEAR, FakeClock
from image_kit import TALLY, back_up, contents, fill, install_tally, stream_of, weigh
from lambda_upload import install_lambda
from mirror_sites import Site
from sluice_cli import FAILURE, start_cli
from waiting import wait_for


@pytest.fixture(autouse=True)
def scratch(tmp_path_factory, monkeypatch):
    """The folder for temporary stores, in which each restore must leave nothing."""
    folder = tmp_path_factory.mktemp("scratch")
    monkeypatch.setenv("TMPDIR", str(folder))
    yield folder
    wait_for(lambda: not list(folder.glob("sluice-restore-*")), 30, "a temporary folder is left")


@pytest.mark.parametrize("piped", [False, pytest.param(True, marks=pytest.mark.deep)])
def test_a_pool_of_another_shape_gets_the_versions(tmp_path, piped):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/barn", {"shards": 1})
        target.ok("PUT", "pools/barn", {"shards": 4})
        install_tally(source)
        for seed in 1, 2:
            fill(source, seed, 15)
            weigh(source, 300, 300 * seed)
            back_up(source, "--keep", 1, tmp_path)
        for _ in range(2):
            said = (target.cli("restore", "-", input=stream_of(tmp_path)) if piped else target.cli("restore", tmp_path)).stderr
            assert "barn" in said.splitlines()[0] and "moves versions" in said
            assert contents(target) == contents(source) and target.ok("GET", "pools/barn")["shards"] == 4
        weigh(target, 1, 601)


@pytest.mark.deep
@pytest.mark.parametrize("piped", [False, True])
def test_a_restore_continues_through_backups_and_the_times_between(tmp_path, piped):
    with Site() as source, Site() as target:
        times = []
        for seed in 1, 3:
            fill(source, seed, 10)
            times.append((source.now(), True))
            fill(source, seed + 1, 10)
            times.append((back_up(source, "--keep", 1, tmp_path)["at_ns"], False))
        for at, between in times:
            said = target.cli("restore", "--at", at, "-" if piped else tmp_path, input=stream_of(tmp_path) if piped else None).stderr
            assert ("moves versions" in said) == between and contents(target) == contents(source, at)
        assert "reaches that time" in target.cli("restore", "--at", source.now(), tmp_path, status=1).stderr


@pytest.mark.deep
def test_a_restore_continues_from_a_machine_whose_clock_is_ahead(tmp_path):
    folder = tmp_path / "backups"
    folder.mkdir()
    with Site() as source, Site() as target:
        fill(source, 1, 10)
        back_up(source, "--keep", 1, folder)
        target.cli("restore", folder)
        fill(source, 2, 10)
        at = source.now()
        fill(source, 3, 10)
        back_up(source, "--keep", 1, folder)
        target.cli("restore", "--at", at, folder, env=FakeClock(tmp_path / "clock", YEAR).env)
        assert contents(target) == contents(source, at)


@pytest.mark.deep
@pytest.mark.parametrize(("method", "path"), [("POST", "purge/shed/secret"), ("DELETE", "pools/shed?force=true")])
def test_a_continued_restore_keeps_no_key_that_was_removed_meanwhile(tmp_path, method, path):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/barn", {"shards": 1})
        target.ok("PUT", "pools/barn", {"shards": 2})
        source.ok("PUT", "pools/shed", {"shards": 1})
        source.put("shed/secret", b"the combination")
        back_up(source, "--keep", 1, tmp_path)
        target.cli("restore", tmp_path)
        source.ok(method, path)
        back_up(source, "--keep", 1, tmp_path)
        done = target.cli("restore", tmp_path, status=None)
        assert done.returncode == 1 and "shed/secret" in done.stderr and "empty store" in done.stderr


@pytest.mark.deep
def test_a_time_before_a_mistake_has_the_earlier_lambda_state_and_policy(tmp_path):
    with Site() as source, Site() as target:
        source.ok("PUT", "pools/scales", {"shards": 1, "retention": {"count": 500}})
        source.ok("PUT", "pools/shed", {"shards": 1})
        install_tally(source)
        weigh(source, 600, 600)
        full = back_up(source, "--keep", 1, tmp_path)
        source.put("farm/gate", b"open")
        before = source.now()
        install_lambda(source, "tally", TALLY.replace(" + int", " - int"))
        source.ok("PATCH", "pools/scales", {"retention": {"count": 5}})
        source.ok("DELETE", "pools/shed?force=true")
        weigh(source, 100, 500)
        back_up(source, "--keep", 1, tmp_path)
        said = target.cli("restore", "--at", before, tmp_path, status=3).stderr
        assert "a lambda was uploaded after that time" in said and f'"shed" was removed after that time, so it comes from the backup of {full["at"]}' in said
        assert contents(target) == contents(source, before) and int(target.ok("GET", "pools/scales")["retention"]["count"]) == 500
        weigh(target, 1, 601)


@pytest.mark.deep
def test_an_interrupted_restore_of_an_image_can_be_followed_by_one_of_versions(tmp_path):
    with Site() as source, Site() as target:
        fill(source, 1, 10)
        before = source.now()
        fill(source, 2, 10)
        back_up(source, tmp_path)
        target.cli("restore", "-", input=stream_of(tmp_path)[:-10], status=1)
        target.cli("restore", "--at", before, tmp_path)
        assert contents(target) == contents(source, before)


def test_only_lambdas_leaves_the_objects_of_a_store_in_use(tmp_path):
    with Site() as source, Site() as target:
        install_tally(source)
        weigh(source, 600, 600)
        back_up(source, tmp_path)
        target.put("mine", b"1")
        assert "installed 1 lambdas" in target.cli("restore", "--only-lambdas", tmp_path).stderr
        assert list(contents(target)) == ["mine"]
        weigh(target, 1, 601)


def store_of(restore):
    """The process ID and the command line of its temporary store."""
    lines = {pid: (procfs.read(f"/proc/{pid}/cmdline") or "").split("\0") for pid in procfs.children_of(restore.pid)}
    return next(((pid, words) for pid, words in lines.items() if words[1:2] == ["up"]), None)


@pytest.mark.parametrize("sign", [signal.SIGINT, pytest.param(signal.SIGKILL, marks=pytest.mark.deep)])
def test_the_temporary_store_is_private_and_ends_with_the_command(tmp_path, scratch, sign):
    with Site() as source, Site() as target:
        fill(source, 1, 10)
        before = source.now()
        back_up(source, tmp_path)
        with start_cli("restore", "--at", before, tmp_path, url=target.url, stderr=subprocess.DEVNULL) as restore:
            try:
                pid, words = wait_for(lambda: store_of(restore), interval=0.001)
                restore.send_signal(signal.SIGSTOP)
                address = words[words.index("--http") + 1]

                def status():
                    try:
                        return urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/v1/objects").status
                    except urllib.error.HTTPError as error:
                        return error.code

                assert address.startswith("127.0.0.1:") and wait_for(status) == 401
                (folder,) = scratch.glob("sluice-restore-*")
                assert stat.S_IMODE(folder.stat().st_mode) == 0o700
            finally:
                restore.send_signal(sign)
                restore.send_signal(signal.SIGCONT)
        assert restore.returncode == -sign
        wait_for(lambda: procfs.state_of(pid) in "XZ" and not folder.exists(), 30, "the temporary store is left")
        target.cli("restore", "--at", before, tmp_path)
        assert contents(target) == contents(source)


def test_a_missing_temporary_folder_is_named_and_changes_nothing(tmp_path):
    with Site() as source, Site() as target:
        before = source.put("farm/gate", b"open")
        back_up(source, tmp_path)
        said = target.cli("restore", "--at", before, tmp_path, env={"TMPDIR": pathlib.Path(tmp_path, "none")}, status=FAILURE).stderr
        assert "set TMPDIR" in said and "nothing was restored" in said and contents(target) == {}
