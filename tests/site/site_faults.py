"""The faults of a site. Each function begins one, lets it last and ends it."""

import contextlib
import os
import shutil
import signal
import time

import faults
from lab import sh
from loop_disk import cut_power, restore_power
from site_plan import FRAME_BYTES, LARGE_BYTES
from site_store import PATIENCE_S
from waiting import wait_for


def heal(site):
    """Waits until every node has caught up and takes writes."""
    def healthy():
        site.supervise()
        state = site.status()
        return all(map(site.settled, site.nodes)) and site.placed(site.nodes) and all(node["storage"]["state"] == "ok" for node in state["nodes"] if node["id"] in site.nodes) and \
            site.http().put("probe", b"x").status in (200, 201)
    wait_for(healthy, PATIENCE_S, "the nodes have not healed", interval=0.2,
             show=lambda: [(node.get("storage"), node.get("not_ready")) for node in site.status()["nodes"]])


def one_or_all(site):
    return site.random.choice((list(site.nodes), [site.random.choice(list(site.nodes))]))


@contextlib.contextmanager
def stopped(site, nodes, how):
    for node in nodes:
        site.nodes[node].kill(how)
    yield
    if len(nodes) == len(site.nodes):
        site.volatile_since = time.time_ns()
    for node in nodes:
        site.nodes[node].start()


@contextlib.contextmanager
def link_down(site):
    site.target.gateway.kill()
    yield
    site.target.gateway.start()


@contextlib.contextmanager
def disabled(site, name):
    site.cli("lambda", "disable", name)
    yield
    heal(site)
    site.cli("lambda", "enable", name)


@contextlib.contextmanager
def ballast(site, nodes, free):
    """Another program takes all but `free` bytes of these nodes' disks."""
    for node in nodes:
        with open(site.disk(node) / "ballast", "wb") as file, contextlib.suppress(OSError):
            os.posix_fallocate(file.fileno(), 0, max(1, shutil.disk_usage(site.disk(node)).free - free))
    try:
        yield
    finally:
        for node in nodes:
            (site.disk(node) / "ballast").unlink()
            sh(f"sync {site.disk(node)}")  # or a power cut would bring it back


def kill(site):
    with stopped(site, one_or_all(site), site.random.choice((signal.SIGKILL, signal.SIGKILL, signal.SIGTERM))):
        time.sleep(site.random.uniform(0, 4))


def power_cut(site):
    """The file systems lose what was not synced."""
    nodes = one_or_all(site)
    with stopped(site, nodes, signal.SIGSTOP):
        for node in nodes:
            cut_power(site.disk(node))
            site.nodes[node].kill()
            restore_power(site.disk(node))


def network(site):
    """A fault of the chaos tests."""
    kind = site.random.choice((faults.Stop, faults.Cut, faults.Gateway, *((faults.Deaf, faults.Partial) if len(site.nodes) > 1 else ())))
    fault = kind(site, site.random.choice(list(site.gates if kind is faults.Gateway else site.nodes)), site.random)
    fault.begin()
    time.sleep(site.random.uniform(*fault.seconds))
    fault.end()


def outage(site):
    """The mirror's target is away for longer than the shortest retention."""
    with link_down(site):
        time.sleep(site.random.uniform(4, 8))
        if site.random.random() < 0.5:
            kill(site)


def backlog(site):
    """A lambda falls behind by more than the lateness and the shortest retention, and nodes restart meanwhile."""
    with disabled(site, site.random.choice(("tally", "weigh", "windows"))):
        time.sleep(3)
        kill(site)


def value_files_have(disk, value):
    """Is the part that `flip` changes stored intact?"""
    return any(value[5000:5064] in path.read_bytes() for path in (disk / "data/store").glob("*.values"))


def flip(disk, value):
    for path in (disk / "data/store").glob("*.values"):
        with contextlib.suppress(FileNotFoundError), open(path, "r+b", buffering=0) as file:
            if (at := file.read().find(value[5000:5064])) >= 0:
                file.seek(at)
                file.write(bytes([value[5000] ^ 1]))
                os.fsync(file)
                return
    raise AssertionError(f"a frame is in no value file of {disk}")


def flipped_bit(site):
    """One frame rots, on one replica or on all, before its lambda and the mirror have read it."""
    nodes = one_or_all(site)
    frames = {f"farm/evidence/k{next(site.numbers)}": site.random.randbytes(FRAME_BYTES) for _ in range(8)}
    key = list(frames)[2]
    with link_down(site), disabled(site, "look"):
        for each in frames.items():
            site.write(site.store, *each)
        time.sleep(1)
        heal(site)
        with stopped(site, nodes, signal.SIGTERM):
            for node in nodes:
                flip(site.disk(node), frames[key])
            if len(nodes) == len(site.nodes):
                site.lost.add(key)


def full_disk(site):
    with ballast(site, one_or_all(site), site.random.choice((0, 8 << 20))):
        time.sleep(site.random.uniform(2, 6))


def slow_disk(site):
    """Syncs pause, and then stay slow until a write has reached a listing, a lambda and the mirror's target."""
    disks = [site.syncs[node] for node in one_or_all(site)]
    key = f"farm/evidence/k{next(site.numbers)}"
    with contextlib.ExitStack() as slow:
        for disk in disks:
            disk.set(site.random.choice((150, 300, 1000)))
            slow.callback(disk.set, 0)
        with contextlib.ExitStack() as paused:
            for disk in disks:
                paused.enter_context(disk.paused())
            time.sleep(site.random.uniform(0, 10))
        site.write(site.store, key, site.random.randbytes(FRAME_BYTES))
        assert key in [each["key"] for each in site.store.document(f"objects?prefix={key}")["objects"]]
        wait_for(lambda: key in site.store.texts("seen"), PATIENCE_S, "a lambda is stuck on slow disks", interval=0.5)
        wait_for(lambda: site.target.http().get(key).status == 200, PATIENCE_S, "the mirror is stuck on slow disks", interval=0.5)


def flood(site):
    """A pool fills the disks while a lambda lags. Its new TTL, or its removal, must free them while the ballast stays."""
    large = site.random.random() < 0.3
    reserve = wait_for(lambda: max(int(node["storage"]["min_free_bytes"]) for node in site.status()["nodes"] if node["id"] in site.nodes), PATIENCE_S, "a node does not report its disk")
    site.store.call("PUT", "pools/flood", {"shards": 1})
    with ballast(site, site.nodes, reserve + (200 << 20)):
        value, refusals = site.random.randbytes(LARGE_BYTES if large else 2_000_000), 0
        for number in range(1000):
            response = site.store.attempt("PUT", f"objects/flood/{number}", value)
            refusals = 0 if response and response.status < 300 else refusals + 1
            if refusals == 4:
                break
            time.sleep(0.2 * refusals)
        if large:
            site.cli("pool", "rm", "flood", "--force")
        else:
            site.store.call("PUT", "pools/flood", {"shards": 1, "retention": {"ttl": "1s", "age": "1s"}})
        heal(site)


def long_run(site):
    """One run of a lambda writes tens of megabytes, perhaps through a failover."""
    site.frames_cut = site.random.randint(350, 450)
    site.store.call("PUT", "objects/jobs/cut", str(site.frames_cut), Idempotency_Key="cut")
    if site.random.random() < 0.5:
        time.sleep(site.random.uniform(0, 1))
        kill(site)


FAULTS = {fault.__name__: fault for fault in (kill, power_cut, network, outage, backlog, flipped_bit, full_disk, slow_disk, flood, long_run)}
