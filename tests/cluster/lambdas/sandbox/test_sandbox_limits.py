"""The limits of a manifest, the caps of a node, and what a sandbox can and cannot do.

Every file, socket and process that a lambda is refused here is one that the test has made.
"""

import concurrent.futures
import json
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import sys
import tempfile

import pytest
from harness import BUILD, Cluster
from procfs import state_of
from sandbox_kit import PATIENCE_S, PROBE, WITHOUT_LANDLOCK, Probe

CAPS = "--lambda-caps", "memory_mib=2048, network=yes", "--lambda-caps", "subprocesses=4", "--lambda-env", "MODEL_NAME"
NOBODY = 65534


@pytest.fixture(scope="module")
def cluster():
    made = Cluster(nodes=1, sluiced_options=(*CAPS, "--lambda-workers", 4, "--lambda-deadline-ms", 30000))
    made.nodes[1].env = {"NODE_SECRET": "hunter2", "MODEL_NAME": "cows"}
    with made:
        yield made


@pytest.fixture(scope="module")
def plain(cluster):
    return Probe(cluster, "plain").upload()


@pytest.fixture
def listener():
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server


def test_the_environment_is_clean(plain):
    names, folder = plain("dict(os.environ), os.getcwd()")
    assert "NODE_SECRET" not in names and not any(name.startswith("SLUICE_") for name in names)
    assert (names["MODEL_NAME"], names["LANG"], names["ORT_DISABLE_TELEMETRY"]) == ("cows", "C.UTF-8", "1")
    assert names["HOME"] == names["TMPDIR"] == folder
    assert plain("import getpass; getpass.getuser()") == "lambda"


def test_files_are_written_to_the_scratch_folder_only(plain, cluster):
    assert plain("""
        import pathlib, shutil, sqlite3, tempfile
        folder = pathlib.Path(tempfile.mkdtemp())
        (folder / "empty").touch()
        (folder / "name").write_text("Kühe 🐄")
        shutil.copytree(folder, "copy")
        os.rename("copy/name", "name")
        with sqlite3.connect("db") as db:
            db.execute("create table t as select 7")
        shutil.rmtree(folder)
        open("name", "rb").read().decode(), os.listdir("copy"), db.execute("select * from t").fetchone()
    """) == ["Kühe 🐄", ["empty"], [7]]
    with tempfile.TemporaryDirectory() as folder:
        secret = pathlib.Path(folder, "secret")
        secret.write_text("kept")
        secret.chmod(0o666)
        os.chmod(folder, 0o777)
        for code in "open({0!r})", "open({0!r}, 'a')", "open({0!r} + '2', 'w')", "os.unlink({0!r})", "os.truncate({0!r}, 0)", "os.link({0!r}, 'linked')":
            assert plain(code.format(str(secret))) in ("EACCES", "EPERM", "EXDEV"), code
        plain(f"os.chmod({str(secret)!r}, 0)")
        assert secret.read_text() == "kept" and secret.stat().st_mode & 0o777 == 0o666
    assert plain(f"os.listdir({str(cluster.directory / 'node1')!r})") == "EACCES"


def test_a_refused_call_returns_an_error(plain, listener):
    pid = plain("import asyncio, socket, subprocess; os.getpid()")
    assert plain(f"socket.create_connection({listener.getsockname()})") == "EPERM"
    assert plain("subprocess.run(['true'])") == "EPERM"
    assert plain("os.fork()") == "EPERM"
    assert plain("asyncio.run(asyncio.wait_for(asyncio.to_thread(sum, [1, 2]), 60))") == 3
    assert plain("os.getpid()") == pid and plain.status()["crashes"] == 0


def test_reserved_memory_does_not_count(plain):
    """OpenBLAS reserves 128 MiB for each thread, and each thread has a stack of 8 MiB."""
    assert plain("""
        import mmap, threading
        buffers = [mmap.mmap(-1, 128 << 20, mmap.MAP_PRIVATE) for _ in range(16)]
        barrier = threading.Barrier(241)
        threads = [threading.Thread(target=barrier.wait) for _ in range(240)]
        [each.start() for each in threads], barrier.wait(), [each.join() for each in threads], buffers.clear()
        len(threads)
    """) == 240
    assert plain("mmap.mmap(-1, 1 << 36, mmap.MAP_PRIVATE)") == "ENOMEM"


@pytest.mark.parametrize(("options", "message"), [
    (("--memory-mib", 2049), "memory_mib is 2049, but this node allows at most 2048"),
    (("--subprocesses", 5), "subprocesses is 5, but this node allows at most 4"),
    (("--load-timeout-ms", 120001), "at most 120000"),
    (("--devices", "cuda"), "does not offer"),
    (("--devices", "cuda,tpu"), "--devices must be a list of cuda|opencl"),
    (("--threads", 4097), "--threads"),
    (("--network", "--isolation", "inprocess"), 'network needs the isolation "process"'),
])
def test_limits_that_cannot_be_granted_are_refused(cluster, options, message):
    done = Probe(cluster, "refused").try_upload(*options)
    assert done.returncode != 0 and message in done.stderr


@pytest.mark.parametrize("caps", ["memory=1", "memory_mib", "memory_mib=0", "memory_mib=1G", "threads=-1", "threads=,", "network=maybe", "devices=1"])
def test_wrong_caps_are_refused(tmp_path, caps):
    command = [BUILD / "sluiced", "--id", "1", "--data", tmp_path, "--listen", "shm:unused", "--check-config", "--lambda-caps", caps]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode != 0 and "lambda-caps: " in done.stderr and f"got: {caps}" in done.stderr


def test_network_is_outbound_only(cluster, listener):
    probe = Probe(cluster, "online").upload("--network", load="import socket")
    assert probe(f"socket.create_connection(('localhost', {listener.getsockname()[1]})).send(b'moo')") == 3
    with listener.accept()[0] as accepted:
        assert accepted.recv(3) == b"moo"
    assert probe("socket.create_server(('127.0.0.1', 0))") == "EPERM"
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as local:
        local.bind("")
        assert probe(f"socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b'x', {local.getsockname()!r})") == "EPERM"
        assert probe(f"socket.socketpair(type=socket.SOCK_DGRAM)[0].sendto(b'x', {local.getsockname()!r})") == "EPERM"


@pytest.mark.deep
def test_a_sandbox_is_killed_beyond_its_limits(cluster):
    probe = Probe(cluster, "small").upload("--memory-mib", 40, "--scratch-mib", 1, "--threads", 8, load="import threading, time")
    home = probe("os.getcwd()")
    probe.fails("kept = b'x' * (50 << 20); time.sleep(20)", "killed for exceeding its memory limit of 40 MiB (memory_mib)")
    cluster.wait_for(lambda: not os.path.exists(home), PATIENCE_S, "the folder stays")
    assert probe("open('large', 'wb').write(bytes(1 << 21))") == "EFBIG"
    probe.fails("[open(str(i), 'wb', 0).write(bytes(1 << 19)) for i in range(3)]; time.sleep(20)", "its scratch limit of 1 MiB")
    home = probe("os.getcwd()")
    probe.fails("[(os.mkdir('d'), os.chdir('d')) for _ in range(100)]; time.sleep(20)", "20000 files or 32 levels")
    cluster.wait_for(lambda: not os.path.exists(home), PATIENCE_S, "the folder stays")
    threads = "[threading.Thread(target=time.sleep, args=[20], daemon=True).start() for _ in range(8)]; time.sleep(20)"
    probe.fails(threads, "can't start new thread" if probe("os.getuid()") != os.getuid() else "its limit of 8 threads")


@pytest.mark.deep
def test_memory_is_limited_during_validation(cluster):
    done = Probe(cluster, "large").try_upload("--memory-mib", 40, "--load-timeout-ms", 60000, load="import time; kept = b'x' * (50 << 20); time.sleep(50)")
    assert "initialize exceeded its memory limit of 40 MiB" in done.stderr


@pytest.mark.deep
@pytest.mark.parametrize("isolation", ["process", "inprocess"])
def test_a_lambda_has_its_own_deadline(cluster, isolation):
    probe = Probe(cluster, f"hurried-{isolation}").upload("--deadline-ms", 700, "--isolation", isolation)
    probe.fails("while True: pass", "eadline")
    assert probe("os.environ['ORT_DISABLE_TELEMETRY']") == "1"


@pytest.mark.deep
def test_a_deadline_can_be_longer_than_the_default():
    with Cluster(nodes=1, sluiced_options=("--lambda-deadline-ms", 100)) as cluster:
        for isolation in "process", "inprocess":
            probe = Probe(cluster, isolation).upload("--deadline-ms", 30000, "--isolation", isolation)
            assert probe("import time; time.sleep(0.5); context.get(event.key).version") == 1
            assert probe.status()["failures"] == 0
        assert "does not allow network" in Probe(cluster, "online").try_upload("--network").stderr
        assert "at most 0" in Probe(cluster, "parent").try_upload("--subprocesses", 1).stderr


@pytest.mark.deep
def test_processes_limits_the_sandboxes_of_a_node(cluster):
    probe = Probe(cluster, "pair").upload("--processes", 2)
    pids = set()

    def two_have_run():
        pids.update(map(probe.result, [probe.send("import time; time.sleep(0.3); os.getpid()") for _ in range(8)]))
        return len(pids) > 1

    cluster.wait_for(two_have_run, PATIENCE_S, "no second process starts")
    assert len(pids) == 2


@pytest.mark.deep
def test_subprocesses_share_the_sandbox(cluster, tmp_path):
    probe = Probe(cluster, "parent").upload("--subprocesses", 2, load="import subprocess, time")
    assert probe("subprocess.check_output(['sort'], input='b\\na\\n', text=True)") == "a\nb\n"
    (tmp_path / "secret").write_text("kept")
    assert probe(f"subprocess.run(['cat', {str(tmp_path / 'secret')!r}]).returncode") == 1
    with subprocess.Popen(["sleep", "60"]) as outsider:
        assert probe(f"os.kill({outsider.pid}, 0)") == "EPERM"
        outsider.kill()
    child = probe("subprocess.Popen(['sleep', '60'], start_new_session=True).pid")
    cluster.wait_for(lambda: state_of(child) == "T", PATIENCE_S, "the subprocess is not suspended")
    probe.fails("[subprocess.Popen(['sleep', '60']) for _ in range(2)]; time.sleep(20)", "its limit of 2 subprocesses")
    cluster.wait_for(lambda: state_of(child) in "ZX", PATIENCE_S, "the subprocess lives on")


def post_lambda(cluster, manifest):
    command = ["curl", "-sS", "-F", "file=@-;filename=model.py", "--form-string", f"manifest={json.dumps(manifest)}", f"http://127.0.0.1:{cluster.http_port}/v1/lambdas"]
    return json.loads(subprocess.run(command, input=PROBE, capture_output=True, text=True, timeout=300, check=True).stdout)


@pytest.mark.long
def test_a_model_that_loads_for_30_seconds(cluster):
    """The uploads run concurrently, and a small lambda need not wait for them."""
    load = "import time; time.sleep(30)"
    shorter = "import time; time.sleep(8)"
    Probe(cluster, "tool").upload("--load-timeout-ms", 60000)
    graph = {"vertices": [{"name": "slow", "prefix": "in/staged/", "lambda": "tool", "config": {"watch": "in/staged/", "load": shorter}}]}

    def slow_changes():
        assert "did not return within 5 s (load_timeout_ms)" in Probe(cluster, "late").try_upload(load=load).stderr
        changed = cluster.cli("lambda", "config", "tool", json.dumps({"watch": "in/tool/", "load": shorter}), status=None)
        assert changed.returncode == 0, changed.stderr
        applied = cluster.http(120).call("PUT", "/v1/graphs/slow", json.dumps(graph), **{"Content-Type": "application/json"})
        assert applied.status in (200, 201), applied.body

    with concurrent.futures.ThreadPoolExecutor() as pool:
        by_cli = pool.submit(Probe(cluster, "cli").try_upload, "--load-timeout-ms", 60000, load=load)
        by_rest = pool.submit(post_lambda, cluster, {"name": "rest", "load_timeout_ms": 60000, "processes": 1, "config": {"watch": "in/rest/", "load": load}})
        changes = pool.submit(slow_changes)
        cluster.wait_for(lambda: Probe(cluster, "cli").status()["state"] == "loading", PATIENCE_S, "the node does not load it")
        assert Probe(cluster, "quick").upload()("1") == 1
        assert Probe(cluster, "cli").status()["state"] == "loading"
        assert by_cli.result().stdout == "cli: version 1, active\n", by_cli.result().stderr
        assert by_rest.result()["state"] == "active"
        changes.result()
    assert Probe(cluster, "cli")("2") == 2 and Probe(cluster, "rest")("3") == 3
    assert [Probe(cluster, "rest").status()[name] for name in ("isolation", "load_timeout_ms", "devices")] == ["process", 60000, []]


@pytest.mark.deep
def test_a_lambda_can_be_removed_while_it_loads(cluster):
    def scratch_folders():
        return set(pathlib.Path(home).parent.glob(pathlib.Path(home).name[:-6] + "*/loading"))

    home = Probe(cluster, "stuck").upload()("os.getcwd()")
    # Only the process that serves events has the channel.
    load = "import time\nif 'memfd:lambda' in open('/proc/self/maps').read(): open('loading', 'w'); time.sleep(100)"
    assert "loading" in Probe(cluster, "stuck").try_upload("--load-timeout-ms", 110000, load=load).stdout
    cluster.wait_for(scratch_folders, PATIENCE_S, "it does not load")
    assert Probe(cluster, "stuck")("1") == 1, "the previous version handles events meanwhile"
    cluster.cli("lambda", "rm", "stuck")
    cluster.wait_for(lambda: not scratch_folders(), 30, "its process is not ended")


@pytest.mark.deep
def test_a_restart_removes_the_scratch_folders_of_a_killed_node():
    with Cluster(nodes=1) as cluster:
        home = Probe(cluster, "writer").upload()("open('left', 'w'); os.getcwd()")
        cluster.nodes[1].kill(signal.SIGKILL)
        assert os.path.exists(home)
        cluster.nodes[1].start()
        cluster.wait_for(lambda: not os.path.exists(home), PATIENCE_S, "the folder stays")


def unprivileged(cluster):
    """Lets the node run as a user without privileges, with few processes allowed."""
    node = cluster.nodes[1]
    if os.getuid() == 0:
        (cluster.directory / "lambdas").mkdir()
        for name in "sluiced", "lambdas/python.so":
            shutil.copy(BUILD / name, cluster.directory / name)
        os.chown(cluster.directory, NOBODY, NOBODY)
        user = ["setpriv", f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups"]
        node.command = ["prlimit", "--nproc=2000", *user, str(cluster.directory / "sluiced"), *node.command[1:]]
    return cluster


def without_setuid(cluster):
    if os.getuid() == 0:
        cluster.nodes[1].command[:0] = ["setpriv", "--bounding-set=-setuid"]
    return cluster


@pytest.mark.deep
@pytest.mark.parametrize("prepare", [unprivileged, without_setuid])
def test_a_sandbox_with_the_nodes_user(prepare):
    with prepare(Cluster(nodes=1, fabric="tcp", sluiced_options=("--lambda-deadline-ms", 30000))) as cluster:
        probe = Probe(cluster, "same").upload("--threads", 8, "--memory-mib", 40, load="import threading, time")
        assert probe("os.getuid()") == os.stat(cluster.directory / "node1").st_uid
        assert probe("open('file', 'w').write('moo')") == 3
        assert probe(f"os.listdir({str(cluster.directory / 'node1')!r})") == "EACCES"
        probe.fails("[threading.Thread(target=time.sleep, args=[20]).start() for _ in range(8)]; time.sleep(20)", "its limit of 8 threads")
        probe.fails("kept = b'x' * (50 << 20); time.sleep(20)", "its memory limit")


@pytest.mark.deep
def test_a_kernel_without_landlock_is_reported():
    cluster = Cluster(nodes=1)
    cluster.nodes[1].command[:0] = [sys.executable, "-c", WITHOUT_LANDLOCK]
    with cluster:
        probe = Probe(cluster, "exposed")
        done = probe.try_upload()
        assert done.returncode == 0 and "warning: this node's kernel has no Landlock" in done.stderr
        assert "no Landlock" in probe.status()["warning"] and "no Landlock" in cluster.nodes[1].log.read_text()
        with tempfile.TemporaryDirectory() as folder:
            os.chmod(folder, 0o777)
            assert probe(f"open({folder!r} + '/file', 'w')") == "EPERM"
        assert "scratch_mib needs Landlock" in probe.try_upload("--scratch-mib", 1).stderr
        bundle = cluster.directory / "bundle"
        bundle.mkdir()
        (bundle / "main.py").write_text(PROBE)
        done = cluster.cli("lambda", "put", bundle, "--config", '{"watch": "bundle/"}', status=1 if os.getuid() == 0 else 0)
        assert ("runs as root on a kernel without Landlock" in done.stderr) == (os.getuid() == 0)
