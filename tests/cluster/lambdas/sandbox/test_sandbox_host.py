"""Sandboxes on a host with a GPU driver, cgroups, and system files that change.

All of these are imitations in a mount namespace, so the tests change nothing of this machine.
"""

import configparser
import os
import pathlib
import socket
import subprocess

import pytest
from doctor_kit import host, in_namespace
from harness import ROOT, Cluster
from sandbox_kit import Probe
from waiting import wait_for

NOBODY = 65534
CGROUP = "sys/fs/cgroup/pods/a\\x2db"
CUDA = "import ctypes, socket; cuda = ctypes.CDLL('libcuda.so.1')"


@pytest.fixture(scope="module")
def gpu(tmp_path_factory):
    """Shell commands that install the driver, and null devices for the group video."""
    library = tmp_path_factory.mktemp("driver") / "libcuda.so.1"
    subprocess.run(["cc", "-D_GNU_SOURCE", "-shared", "-fPIC", "-o", library, pathlib.Path(__file__).with_name("fake_cuda.c")], check=True)
    return f"""mount -t tmpfs none /usr/local/lib; install {library} /usr/local/lib; export LD_LIBRARY_PATH=/usr/local/lib
        mount -t tmpfs none /dev; install -d /dev/nvgpu/igpu0; mknod -m 666 /dev/null c 1 3; mknod -m 666 /dev/urandom c 1 9
        for name in nvidiactl nvmap nvgpu/igpu0/ctrl; do mknod -m 660 /dev/$name c 1 3; chgrp video /dev/$name; done"""


@pytest.fixture(scope="module")
def cluster(gpu):
    before = in_namespace(f"""{gpu}
        mount -t tmpfs none /sys/fs/cgroup; install -d '/{CGROUP}'
        echo {64 << 30} >'/{CGROUP}/memory.max'; printf '%s\\n' '0::/pods/a\\x2db' >/dev/cgroup; mount --bind /dev/cgroup /proc/$$/cgroup
        mkdir /dev/upper /dev/work; mount -t overlay none -o lowerdir=/etc,upperdir=/dev/upper,workdir=/dev/work /etc
        rm -f /etc/nsswitch.conf; echo 'hosts: files' >/etc/nsswitch.conf""")
    made = Cluster(nodes=1, sluiced_options=("--lambda-caps", "network=yes,subprocesses=2", "--lambda-deadline-ms", 30000,
                                            "--device", "cuda:0=1GB", "--device", "opencl:0=1GB"))
    made.nodes[1].command[:0] = before
    with made:
        yield made


@pytest.fixture(scope="module")
def plain(cluster):
    return Probe(cluster, "plain").upload(load=CUDA)


def replace(cluster, name, text):
    """Replaces a file in the node's namespace by a rename."""
    path = pathlib.Path(f"/proc/{cluster.nodes[1].child.pid}/root", name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.with_name("new").write_text(text)
    path.with_name("new").rename(path)


@pytest.mark.parametrize("network", [(), ("--network",)], ids=["offline", "network"])
def test_the_cuda_driver_starts_and_reaches_no_other_socket(cluster, tmp_path, network):
    probe = Probe(cluster, f"cuda{len(network)}").upload("--devices", "cuda", *network, load=CUDA)
    assert probe("cuda.cuInit(0)") == 0
    for address in "", str(tmp_path / "s"):
        with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as server:
            server.bind(address)
            server.listen()
            assert probe(f"socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET).connect({server.getsockname()!r})") in ("ENOENT", "EPERM", "EISCONN")
    assert probe("socket.socket(socket.AF_UNIX)") == probe("socket.create_server(('127.0.0.1', 0)).accept()") == "EPERM"


def test_other_lambdas_get_nothing_of_cuda(cluster, plain):
    for probe in plain, Probe(cluster, "opencl").upload("--devices", "opencl", load=CUDA):
        calls = "socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)", "os.memfd_create('x')", "open('/dev/nvmap')"
        assert [probe(each) for each in calls] == ["EPERM", "ENOSYS", "EACCES"]


def test_the_doctor_initializes_each_device_as_the_nodes_user(gpu, tmp_path):
    (tmp_path / "conf").write_text("device = cuda:0=1GB,cuda:1=1GB\n")

    def doctor(script):
        return host("--config", tmp_path / "conf", "--data", tmp_path, before=in_namespace(f"{gpu}; {script}"))

    report = doctor(f"chown {NOBODY}:{NOBODY} {tmp_path}")
    assert "`usermod -aG video nobody`" in report.says("devices", "failure", "cuInit returns error 100")["action"]
    report = doctor("echo video:x:$(stat -c %g /dev/nvmap):nobody >/dev/group; mount --bind /dev/group /etc/group")
    assert report.says("devices", "ok", f"cuda:0 initializes in a sandbox of user {NOBODY}"), report
    assert "outside a sandbox too" in report.says("devices", "failure", "cuDeviceGet returns error 101")["action"]
    os.chown(tmp_path, 0, 0)
    report = doctor("cp /usr/local/lib/libcuda.so.1 /dev; export LD_LIBRARY_PATH=/dev")
    assert report.says("devices", "failure", "It works outside a sandbox"), report


@pytest.mark.deep
def test_the_doctor_initializes_an_opencl_device(tmp_path):
    (tmp_path / "conf").write_text("device = opencl:0=1GB,opencl:15=1GB\n")
    report = host("--config", tmp_path / "conf", POCL_CACHE_DIR=str(tmp_path))
    assert report.says("devices", "ok", "opencl:0") and report.says("devices", "failure", "OpenCL lists"), report


def test_names_resolve_after_the_host_has_replaced_its_files(cluster):
    probe = Probe(cluster, "resolver").upload("--network", load="import socket")
    for address in "127.0.0.7", "127.0.0.8":
        replace(cluster, "etc/hosts", f"{address} barn.test\n")
        assert probe("socket.gethostbyname('barn.test')") == address
    assert probe("os.getpid()") == probe("os.getpid()") and probe.status()["failures"] == probe.status()["crashes"] == 0


def test_another_replaced_file_costs_one_attempt(cluster, plain):
    replace(cluster, "etc/mime.types", "moo")
    assert plain("""
        try:
            text = open('/etc/mime.types').read()
        except OSError as error:
            raise ValueError from error
        text, event.attempt
    """) == ["moo", 2]


def test_proc_stays_readable_after_the_kernel_has_dropped_its_entries():
    """Remounting drops the unused entries of one file system, as memory pressure does."""
    cluster = Cluster(nodes=1)
    cluster.nodes[1].command[:0] = in_namespace("mount -t proc none /proc")
    with cluster:
        probe = Probe(cluster, "proc").upload()
        subprocess.run(["nsenter", "--mount", "--target", str(cluster.nodes[1].child.pid), "mount", "-o", "remount", "/proc"], check=True)
        assert probe("[open(f'/proc/{name}').read(4) for name in ('self/status', 'meminfo')]") == ["Name", "MemT"]


def test_a_sandbox_reads_the_limits_of_its_own_cgroup_only(cluster):
    groups = dict(line.split(":", 2)[1:] for line in pathlib.Path("/proc/self/cgroup").read_text().splitlines())
    own = "sys/fs/cgroup/" + ("memory" + groups["memory"] if "memory" in groups else groups[""])
    for name in "memory.high", "other/memory.high", "cgroup.procs":
        replace(cluster, f"{own}/{name}", "7")
    probe = Probe(cluster, "cgroup").upload()
    assert [probe(f"open({f'/{own}/{name}'!r}).read()") for name in ("memory.high", "other/memory.high", "cgroup.procs")] == ["7", "EACCES", "EACCES"]


def test_a_child_that_asks_for_its_own_group_stays_in_the_sandboxes(cluster):
    probe = Probe(cluster, "parent").upload("--subprocesses", 2, load="import subprocess")
    for option in "preexec_fn=os.setpgrp", "start_new_session=True":
        assert os.getpgid(probe(f"subprocess.Popen(['sleep', '60'], {option}).pid")) == probe("os.getpid()")
    cluster.cli("lambda", "rm", "parent")


@pytest.mark.deep
def test_the_largest_sandbox_is_killed_before_the_container_is_full(cluster, plain):
    def uses(total, cache):
        replace(cluster, f"{CGROUP}/memory.stat", f"anon 1\ninactive_file {cache << 20}\nactive_file 0\nslab_reclaimable 0\n")
        replace(cluster, f"{CGROUP}/memory.current", str(total << 20))

    large, growing = (Probe(cluster, name).upload(load="import time") for name in ("large", "growing"))
    small_pid = plain("os.getpid()")
    try:
        uses(400, cache=390)
        replace(cluster, f"{CGROUP}/memory.max", str(400 << 20))
        large_pid = large("kept = b'x' * (200 << 20); time.sleep(0.3); os.getpid()")
        assert growing("kept = b'x' * (160 << 20); time.sleep(0.3); event.attempt") == 1
        wait_for(lambda: large("os.getpid()") != large_pid, what="the largest sandbox lives on")
        assert plain("os.getpid()") == small_pid

        growing.send("time.sleep(20 if event.attempt == 1 else 0)")
        wait_for(lambda: growing.status()["runs"] == 2)
        uses(400, cache=10)
        wait_for(lambda: "350 MiB that the node and all its sandboxes may use" in (growing.status()["last_error"] or ""), show=growing.status)
    finally:
        replace(cluster, f"{CGROUP}/memory.max", "max")


def test_the_service_outlives_a_sandbox_that_the_kernel_kills():
    unit = configparser.ConfigParser(strict=False)
    unit.read(ROOT / "packaging/sluiced.service.in")
    assert unit["Service"]["OOMPolicy"] == "continue"
