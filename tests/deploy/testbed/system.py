"""Commands, background processes and a private network."""

import contextlib
import ctypes
import os
import shutil
import signal
import subprocess

import waiting
from folders import ROOT as ROOT
from harness import Skip

CLONE_NEWNET = 0x40000000
libc = ctypes.CDLL(None, use_errno=True)


def environment(more=None):
    """The caller's environment without the settings that could point a tool at a real cluster, engine or store."""
    foreign = ("SLUICE_", "DOCKER_", "COMPOSE_", "CONTAINERD_", "HELM_", "KUBE", "ETCD_")
    return {name: value for name, value in os.environ.items() if not name.startswith(foreign)} | {
        name: str(value) for name, value in (more or {}).items()
    }


def run(*command, env=None, check=True, timeout=600, input="", **more):
    words = [str(word) for word in command]
    result = subprocess.run(
        words, env=environment(env), input=input, capture_output=True, text=True, timeout=timeout, check=False, **more
    )
    if check and result.returncode != 0:
        raise AssertionError(f"{' '.join(words)} exited with {result.returncode}:\n{(result.stdout + result.stderr)[-6000:]}")
    return result


def require(*programs):
    missing = [program for program in programs if not shutil.which(program)]
    if missing:
        raise Skip(f"not installed: {', '.join(missing)}")


def require_root():
    if os.geteuid() != 0:
        raise Skip("needs root")


def wait_for(condition, seconds, what, interval=0.5):
    return waiting.wait_for(condition, seconds, f"did not see {what}", interval=interval, ignore=())


@contextlib.contextmanager
def background(log, *command, env=None):
    """Runs a server until the block ends, or until this process dies."""
    with open(log, "wb") as output:
        child = subprocess.Popen(
            ["setpriv", "--pdeathsig", "TERM", *map(str, command)],
            stdin=subprocess.DEVNULL,
            stdout=output,
            stderr=output,
            env=environment(env),
            start_new_session=True,
        )
    try:
        yield child
    finally:
        child.send_signal(signal.SIGTERM)
        try:
            child.wait(40)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait()


@contextlib.contextmanager
def private_network():
    """Moves this thread, and whatever it starts, into a new network namespace that has only loopback."""
    require("ip")
    with open("/proc/thread-self/ns/net", "rb") as original:
        if libc.unshare(CLONE_NEWNET) != 0:
            raise Skip(f"cannot create a network namespace: {os.strerror(ctypes.get_errno())}")
        try:
            run("ip", "link", "set", "lo", "up")
            yield
        finally:
            assert libc.setns(original.fileno(), CLONE_NEWNET) == 0


@contextlib.contextmanager
def other_machine(network):
    """Adds a machine with the address `network`.2 to a private network, and yields a context manager that moves this thread there."""

    @contextlib.contextmanager
    def there():
        with open("/proc/thread-self/ns/net", "rb") as here:
            assert libc.setns(other.fileno(), CLONE_NEWNET) == 0
            try:
                yield
            finally:
                assert libc.setns(here.fileno(), CLONE_NEWNET) == 0

    with contextlib.ExitStack() as stack:
        with private_network():
            other = stack.enter_context(open("/proc/thread-self/ns/net", "rb"))
        run("ip", "link", "add", "lan", "type", "veth", "peer", "name", "eth0", "netns", f"/proc/{os.getpid()}/fd/{other.fileno()}")
        stack.callback(run, "ip", "link", "delete", "lan")
        run("ip", "address", "add", f"{network}.1/24", "dev", "lan")
        run("ip", "link", "set", "lan", "up")
        with there():
            run("ip", "address", "add", f"{network}.2/24", "dev", "eth0")
            run("ip", "link", "set", "eth0", "up")
            run("ip", "route", "add", "default", "via", f"{network}.1")
        yield there
