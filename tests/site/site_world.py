"""A running site: an edge cluster on small disks, its writers, lambdas and backups, and the target of its mirror."""

import collections
import itertools
import json
import pathlib
import random
import signal
import subprocess
import threading

from harness import Empty, Process
from lab import NO_TLS, PORT, At, Lab, Place
from site_plan import Version, draw_pools
from site_store import Store, digest
from slow_disk import slow_disk
from sluice_cli import AS_COPY, run_cli
from token_tools import secured
from waiting import wait_for

LAMBDAS = {"tally": (), "weigh": ("--cut", "origin"), "windows": (), "look": (), "detect": (), "cut": ()}
BRIDGE_ADDRESS = "10.77.0.1"
# Minutes and hours become seconds, so that retention acts within a round.
NODE_OPTIONS = ("--history-ms-min", 2000, "--upload-keep-ms", 15000, "--root-shards", 2, "--cache-bytes", "16M", "--lambda-deadline-ms", 30000,
                "--scrub-interval-ms", 15000, "--replace-after", "15s")


class Site(Lab):
    def __init__(self, seed, directory):
        self.seed, self.random = seed, random.Random(seed)
        super().__init__(self.random.choice((1, 3)), directory, sluiced_options=NODE_OPTIONS)
        self.syncs = {node: slow_disk(self, node) for node in self.nodes}
        self.pools = {pool.prefix: pool for pool in draw_pools(self.random)}
        self.written = collections.defaultdict(list)  # acknowledged versions by pool, in commit order
        self.lost = set()  # keys whose value is corrupt on every replica
        self.volatile_since = 0  # volatile pools may have lost what was written before
        self.frames_cut = 0
        self.backups = []  # (folder, time) of those that claimed to be complete
        self.whole_backup = None  # the same, of the image that is restored as it is
        self.open_windows = []  # (key, start) at its time
        self.hold = None  # its time
        self.tokens = ()  # a live one and a revoked one
        self.errors = []  # of the background threads
        self.numbers = itertools.count()
        self.stopping = threading.Event()
        self.threads = []
        self.store = self.connect()
        (self.directory / "target").mkdir()
        self.target = Empty(nodes=1, directory=self.directory / "target", sluiced_options=("--root-shards", 2))
        self.target.gateway.command += ["--listen", f"{BRIDGE_ADDRESS}:8080", "--insecure"]
        self.target.http = lambda timeout=60: At(BRIDGE_ADDRESS, timeout)

    def connect(self):
        return Store(self.http(timeout=60))

    def disk(self, node):
        return self.directory / f"node{node}"

    def cli(self, *arguments, **options):
        return run_cli(*arguments, "--timeout", 60, url=f"http://{self.gate_places[1].address}:8080", **options)

    def start(self):
        for node in self.nodes:
            self.mount_small(self.disk(node))
        super().start()
        self.target.start()
        for pool in self.pools.values():
            self.store.call("PUT", f"pools/{pool.prefix}", pool.policy)
        self.store.call("PUT", "quotas/farm/rented", self.random.choice(({"objects": 8}, {"bytes": 40_000})))
        for name, options in LAMBDAS.items():
            isolation = self.random.choice(("process", "inprocess", "inprocess"))
            self.cli("lambda", "put", pathlib.Path(__file__).parent / f"lambdas/{name}.py", "--isolation", isolation, *options)
        limits = self.random.choice(((), ("--hold-age", "2s"), ("--hold-bytes", "1MB")))
        self.cli("mirror", "add", "up", "--prefix", "farm/", "--into", "farm/", "--to", f"http://{BRIDGE_ADDRESS}:8080", *limits)
        with secured(self) as gateway:
            self.tokens = [gateway.root.create("write:farm/") for _ in range(2)]
            assert gateway.root.revoke(self.tokens[1]).status == 200
        for pool in self.pools.values():
            if pool.sizes:
                self.background(self.keep_writing, pool)

    def add_node(self, through):
        self.count += 1
        node = self.count
        place = self.places[node] = Place(f"n{node}", 10 + node)
        self.addresses[node] = f"tcp:{place.address}:{PORT}"
        self.mount_small(self.disk(node))
        command = place.command(self.program, "--id", node, "--data", self.disk(node) / "data", "--listen", self.addresses[node], "--allow-inprocess", "yes",
                                "--segment-bytes", 16 << 20, "--join", self.addresses[through], *NODE_OPTIONS)
        self.nodes[node] = Process(f"node{node}", command, self.directory / f"node{node}.log", NO_TLS)
        self.syncs[node] = slow_disk(self, node)
        self.nodes[node].start()
        return node

    def lose_node(self, node):
        self.nodes[node].kill()
        self.guests[node] = self.places.pop(node), self.nodes.pop(node)

    def put_hold(self):
        self.hold = int(wait_for(lambda: self.store.call("PUT", "holds/audit", {}, accept=(410,)).json["at_ns"], 60, "retention outruns the hold"))

    def written_by(self, time):
        """Each key's digest at that time, or None, in the persistent pools whose objects do not expire."""
        digests = {}
        for pool in self.pools.values():
            if pool.kind == "persistent" and not {"ttl", "max_bytes"} & set(pool.policy.get("retention", ())):
                for version in self.written[pool.prefix]:
                    digests[version.key] = version.digest if version.time <= time else digests.get(version.key)
        return {key: value for key, value in digests.items() if key not in self.lost}

    def background(self, function, *arguments):
        def run():
            try:
                function(*arguments)
            except Exception as error:
                self.errors.append(f"{function.__name__}: {error!r}")
        self.threads.append(threading.Thread(target=run, daemon=True))
        self.threads[-1].start()

    def write(self, store, key, value):
        """Puts, or deletes if the value is None, and retries until the outcome is known."""
        response = store.call("DELETE" if value is None else "PUT", f"objects/{key}", value, Idempotency_Key=f"site-{next(self.numbers)}",
                              accept=(404,) if value is None else ("quota_exceeded",))
        if response.status in (200, 201):
            version = Version(key, int(response.json["time_ns"]), value and digest(value), len(value or b""))
            self.written[key.rpartition("/")[0]].append(version)

    def keep_writing(self, pool):
        store, draw = self.connect(), random.Random(f"{self.seed} {pool.prefix}")
        while not self.stopping.wait(draw.uniform(0, pool.pause)):
            value = None if draw.random() < pool.deletes else draw.randbytes(draw.choice(pool.sizes))
            self.write(store, f"{pool.prefix}/k{draw.randrange(pool.keys)}", value)
            self.stopping.wait(pool.pause / 2)

    def stop_writing(self):
        self.stopping.set()
        for thread in self.threads:
            thread.join()

    @staticmethod
    def reports_loss(done, key):
        """An image only counts the lost values that it cannot name."""
        return key in done.stderr or "no replica could read" in done.stderr

    def back_up(self, whole=False):
        """Returns the error if the backup failed, which it may during a fault. Corrupt values alone must not end it."""
        folder = self.directory / f"backup{next(self.numbers)}"
        lost = set(self.lost)
        is_image = whole or len(self.backups) % 2 == 1
        done = self.cli("backup", *[AS_COPY] * (not is_image), folder, status=None)
        manifests = list(folder.glob("*.json"))
        if done.returncode != 0 and not (manifests and any(self.reports_loss(done, key) for key in set(self.lost))):
            return done.stderr
        assert all(done.returncode != 0 and self.reports_loss(done, key) for key in lost), f"the backup does not report {lost}: {done.stderr}"
        made = folder, int(json.loads(manifests[0].read_text())["at_ns"])
        if whole:
            self.whole_backup = made
        else:
            self.backups.append(made)
        return None

    def supervise(self):
        """Restarts nodes that have exited, as a service manager would. A crash is a failure."""
        for process in [*self.nodes.values(), *self.gates.values()]:
            if not process.running():
                if process.child.returncode < 0 and process.child.returncode != -signal.SIGKILL:
                    self.errors.append(f"{process.name} crashed with signal {-process.child.returncode}")
                print(f"      {process.name} exited with status {process.child.returncode}", flush=True)
                process.start()

    def stop(self):
        self.stopping.set()
        self.target.stop()
        mounts, self.mounts = self.mounts, []
        super().stop()
        subprocess.run(["umount", "--lazy", *mounts], check=False)
