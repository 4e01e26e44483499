"""`sluice doctor --only host` on hosts with real faults."""

import os
import pathlib
import shutil
import signal
import subprocess

import pytest
from doctor_kit import follow, host, in_namespace
from harness import Cluster
from sluice_cli import run_cli

NOBODY = 65534


def snapshot(directory):
    return {path: (path.stat().st_mtime_ns, path.stat().st_ctime_ns, path.stat().st_size) for path in [directory, *directory.rglob("*")]}


def test_it_reads_the_limits_of_a_running_node_and_leaves_its_data_alone():
    cluster = Cluster(nodes=1)
    node, data = cluster.nodes[1], cluster.directory / "node1"
    node.command[:0] = ["prlimit", "--nofile=1000:1000"]
    with cluster:
        node.kill(signal.SIGSTOP)
        before = snapshot(data)
        report = host("--data", data)
        assert snapshot(data) == before
        assert report.says("data", "ok", f"pid {node.child.pid}") and report.says("open-files", "warning", "running node may open 1000 files"), report
        assert any("durable 4 KiB write" in each["message"] for each in report.findings), report
        assert host("--data", data, "--strict").code == 1
        node.kill(signal.SIGCONT)
        cluster.wait_ready()
        node.kill(signal.SIGTERM)
        assert host("--data", data, before=["prlimit", "--nofile=100:9000"]).says("open-files", "ok", "started from here may open 9000")


def test_it_creates_no_directory_and_survives_any_name(tmp_path):
    assert host("--data", os.fsdecode(bytes(tmp_path) + b"/new\xff\n/er")).says("data", "ok", "/new??/er does not exist yet")
    assert list(tmp_path.iterdir()) == []
    (tmp_path / "file").touch()
    assert host("--data", tmp_path / "file").says("data", "failure", "Not a directory")
    assert host("--data", "a/" * 3000).says("data", "failure", "longer than the limit")
    assert host(before=["env", "-C", tmp_path]).says("data", "skipped", "--config")


def test_it_finds_wrong_owners_and_its_commands_correct_them(tmp_path):
    if os.geteuid() != 0:
        pytest.skip("only root can change owners")
    data = tmp_path / "it's data"
    (data / "wal").mkdir(parents=True)
    os.chown(data, NOBODY, NOBODY)
    data.chmod(0o777)
    report = host("--data", data)
    follow(report.says("data", "failure", "wal belongs to user 0"), "chown")
    follow(report.says("data", "warning", "every user"), "chmod")
    assert host("--data", data).says("data", "ok")
    without_privileges = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"]
    assert host("--data", data, before=without_privileges).says("data", "failure", "Permission denied")


@pytest.mark.parametrize(("script", "check", "status", "words"), [
    ("true", "file-system", "warning", "lost at a reboot"),
    ("fallocate -l 15M {}/other", "space", "warning", "refuses writes below"),
    ("fallocate -l 16M {}/other", "space", "failure", "0 B of 16.0 MiB"),
    ("fallocate -l 16M {}/other", "fsync", "failure", "No space left"),
    ("touch {0}/1 {0}/2 {0}/3", "space", "failure", "no free inodes"),
    ("mount -o remount,ro {}", "data", "failure", "Read-only"),
])
def test_it_finds_a_bad_file_system(script, check, status, words, tmp_path):
    report = host("--data", tmp_path, before=in_namespace(f"mount -t tmpfs -o size=16M,nr_inodes=4,mode=700 none {tmp_path}; {script.format(tmp_path)}"))
    assert report.says(check, status, words), report


def test_it_finds_a_slow_disk_and_gives_up_on_one_that_hangs(tmp_path):
    library = tmp_path / "slow_disk.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("slow_disk.c")], check=True)
    assert host("--data", tmp_path, "--timeout", 30, LD_PRELOAD=str(library), SLOW_DISK_MS="30").says("fsync", "warning", "SSD")
    report = host("--data", tmp_path, "--timeout", 0.1, LD_PRELOAD=str(library), SLOW_DISK_MS="600000")
    assert report.says("fsync", "failure", "did not respond") and report.says("shared-memory", "ok"), report


@pytest.mark.parametrize(("membership", "memory", "cpu"), [
    ("0::/pods/one", "pods/memory.max", "pods/one/cpu.stat"),
    ("4:memory:/pods/one\\n2:cpu,cpuacct:/pods/one\\n0::/", "memory/memory.limit_in_bytes", "cpu/pods/cpu.stat"),
], ids=["v2", "v1"])
def test_it_reads_the_limits_of_cgroups_and_their_parents(membership, memory, cpu, tmp_path):
    """The cgroup files are imitations, so that the test changes none of this machine's."""
    before = in_namespace(f"printf '{membership}\\n' >{tmp_path}/cgroup; mount --bind {tmp_path}/cgroup /proc/$$/cgroup; "
                          "mount -t tmpfs none /sys/fs/cgroup; cd /sys/fs/cgroup; mkdir -p pods/one memory cpu/pods; echo max >pods/one/memory.max; "
                          f"echo {300 << 20} >{memory}; printf 'nr_periods 1000\\nnr_throttled 250\\n' >{cpu}")
    report = host(before=before)
    assert report.says("memory", "warning", "the cgroup allows 300.0 MiB") and report.says("cpu", "warning", "25%"), report
    assert host(before=before, SLUICE_CACHE_BYTES="32M", SLUICE_VOLATILE_BYTES="128M").says("memory", "ok", "can use 256.0 MiB")


def test_it_judges_the_options_of_the_node(tmp_path):
    config = tmp_path / "node.ini"
    config.write_text(f"data = {tmp_path}\nvolatile-bytes = 1T\nlambda-scratch-dir = {tmp_path}/missing\n")
    report = host("--config", config)
    assert report.says("data", "ok", str(tmp_path)) and report.says("memory", "warning") and report.says("sandbox", "failure", "missing"), report
    config.write_text("cache-bytes = much\n")
    assert host("--config", config).says("options", "failure", "line 1")


def test_verbs_need_a_device_and_locked_memory():
    """Whichever of the two this machine lacks."""
    before = ["prlimit", "--memlock=4096", *(["setpriv", "--bounding-set=-ipc_lock"] if os.geteuid() == 0 else [])]
    report = host(before=before, SLUICE_PEERS="1=verbs:127.0.0.1:1")
    assert report.says("rdma", "failure", "no RDMA device") or report.says("rdma", "failure", "locked memory"), report
    assert host(before=before).says("rdma", "ok", "not needed")


def test_it_finds_what_the_kernel_refuses(tmp_path):
    if shutil.which("strace") is None:
        pytest.skip("strace is not installed")
    calls = "landlock_create_ruleset,memfd_create,clock_adjtime,adjtimex"
    report = host(before=["strace", "-o", tmp_path / "trace", f"--trace={calls}", f"--inject={calls}:error=ENOSYS"], ASAN_OPTIONS="detect_leaks=0")
    assert report.says("sandbox", "warning", "no Landlock") and report.says("shared-memory", "failure") and report.says("time-sync", "skipped"), report
    assert host(before=in_namespace("mount -t tmpfs none /dev")).says("fuse", "note", "/dev/fuse")


@pytest.mark.parametrize("arguments", [["--only", "all"], ["--only", "host", "now"], ["--only", "cluster", "--data", "x"], ["--only", "host", "--data", ""]])
def test_wrong_usage_is_refused(arguments):
    done = run_cli("doctor", *arguments, status=None, timeout=30)
    assert done.returncode == 2 and done.stdout == "" and done.stderr.startswith("sluice doctor: ")
