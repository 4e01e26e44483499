"""Random writes, pool changes, retention, backups and restores, compared with a model.

The promise: every backup that succeeds verifies, and restores to the state that the model had at the chosen time.
SLUICE_SEED=N replays a run; retention follows the clock, so a replay may expire other versions."""

import collections
import contextlib
import copy
import dataclasses
import json
import os
import random
import re
import time

import pytest
from backup_tools import Store
from sluice_cli import AS_COPY

OPTIONS = ("--history-ms-min", 100)
PREFIXES = ["a", "a/b", "c", "d"]
KEYS = [f"{prefix}/k{number}" for prefix in [*PREFIXES, "top"] for number in range(2)]
RETENTIONS = [{}, {}, {}, {}, {"count": 1}, {"count": 3}, {"age": "200ms"}]
Version = collections.namedtuple("Version", "time number value")  # a delete has the value None


@dataclasses.dataclass
class Backup:
    at: int
    start: int  # the earliest time to which its chain can be restored
    file: str
    chain: list  # the backups that it continues
    versions: dict
    pools: dict
    created: dict
    removals: list
    image: bool


def state(versions, at):
    latest = {key: [each for each in history if each.time <= at][-1:] for key, history in versions.items()}
    return {key: found[0] for key, found in latest.items() if found and found[0].value is not None}


class Site:
    def __init__(self, seed, folder, stack):
        self.draw, self.folder, self.stack = random.Random(seed), folder, stack
        self.store = stack.enter_context(Store(options=OPTIONS))
        self.versions, self.backups = {}, []
        self.pools = self.store.pools()
        self.created = {}  # when each pool was
        self.removals = []  # of pools with versions: the prefix, and the latest time before the removal
        self.latest = 0  # of a write or a backup
        self.broken = False  # the store was restored since the last backup
        self.removed = False  # a pool was, which only a chain of images outlasts
        self.image = False  # the last backup is one
        self.lossy = False  # retention may have removed versions
        self.continuable = False  # the last attempt at a backup succeeded
        self.counts = collections.Counter()

    def pool_of(self, key, pools=None):
        """The pool whose shards have the key."""
        return max((prefix for prefix, pool in (pools or self.pools).items() if key.startswith(prefix + "/") and not pool.get("shared")), key=len, default="")

    def write(self):
        key = self.draw.choice(KEYS)
        if self.pools[self.pool_of(key)]["kind"] == "trigger":
            return
        history = self.versions.setdefault(key, [])
        if history and history[-1].value is not None and self.draw.random() < 0.3:
            value, written = None, self.store.client.call("DELETE", f"/v1/objects/{key}").json
        else:
            value = f"{self.draw.getrandbits(32):x}"
            written = self.store.put(key, value)
        history.append(Version(int(written["time_ns"]), written["version"], value))
        self.latest = history[-1].time

    def put_pool(self):
        prefix = self.draw.choice(["", *PREFIXES])
        kind = self.draw.choice(["persistent"] * 4 + ["volatile", "trigger"])
        policy = {} if prefix in self.pools else {"kind": kind, "shards": self.draw.choice([1, 2])}
        if self.pools.get(prefix, policy)["kind"] != "trigger":
            policy["retention"] = self.draw.choice(RETENTIONS)
        answer = self.store.put_pool(prefix, **policy)
        if answer.status == 409 and "retention" in policy:  # the enclosing pool has versions there
            answer = self.store.put_pool(prefix, retention=policy["retention"])
        assert answer.status == 200 or (answer.status, kind) == (409, "trigger"), answer.body
        self.lossy |= bool(policy.get("retention"))
        if prefix not in self.pools:
            self.created[prefix] = time.time_ns()
        self.pools = self.store.pools()

    def remove_pool(self):
        prefix = self.draw.choice(sorted(self.pools))
        if self.pools[prefix].get("shared"):
            answer = self.store.client.call("DELETE", f"/v1/pools/{prefix}")
            assert answer.status == 200 or b"stricter" in answer.body, answer.body
            self.pools = self.store.pools()
        elif prefix and not any(pool.get("shared") and self.pool_of(inner) == prefix for inner, pool in self.pools.items()):
            assert self.store.client.call("DELETE", f"/v1/pools/{prefix}?force=true").status == 200
            self.versions = {key: history for key, history in self.versions.items() if self.pool_of(key) != prefix}
            if self.pools.pop(prefix)["kind"] != "trigger":
                self.removed = True
                self.removals.append((prefix, self.latest))

    def let_retention_work(self):
        if self.lossy:
            time.sleep(0.4)

    def is_broken(self):
        return self.broken or (self.removed and not self.image)

    def back_up(self):
        kind = self.draw.choice(["full", "history", "image"] + ["since"] * 8 if self.continuable else ["full", "history", "image"])
        options = {"full": ["--no-history"], "history": [AS_COPY], "image": [], "since": ["--since", self.folder]}[kind]
        before = set(self.folder.glob("*.sluice"))
        done = self.store.run("backup", *options, self.folder)
        self.continuable = done.returncode == 0
        if done.returncode != 0:
            assert done.returncode == 3 and kind == "since" and (self.is_broken() or (not self.image and b"was created after" in done.stderr)), done.stderr
            assert set(self.folder.glob("*.sluice")) == before
            self.counts["refused"] += 1
            return
        assert not (kind == "since" and self.is_broken()), "an incremental backup crossed a change of history"
        (file,) = set(self.folder.glob("*.sluice")) - before
        manifest = json.loads(file.with_suffix(".json").read_text())
        chain = [*self.backups[-1].chain, self.backups[-1]] if kind == "since" else []
        start = chain[0].start if chain else int(manifest.get("cut_ns", 0))
        versions, pools = copy.deepcopy((self.versions, self.pools))
        self.broken = self.removed = False
        self.image = self.image if kind == "since" else kind == "image"
        self.latest = int(manifest["at_ns"])
        self.backups.append(Backup(self.latest, start, file, chain, versions, pools, dict(self.created), list(self.removals), self.image))
        self.counts[kind] += 1
        self.store.works("backup", "--verify", self.folder)

    def restore(self):
        """Restores to a random time, compares, and sometimes goes on working in the restored store."""
        if not self.backups:
            return
        backup = self.draw.choice([self.draw.choice(self.backups), self.backups[-1]])
        times = [each.time for history in backup.versions.values() for each in history]
        at = self.draw.choice([backup.at, self.draw.choice([t for t in times if t >= backup.start] or [backup.at])])
        latest = backup is self.backups[-1] and at == backup.at
        files = [each.file for each in [*backup.chain, backup]]
        target = self.stack.enter_context(Store(options=OPTIONS))
        stream = b"".join(file.read_bytes() for file in files)
        succeeds = True  # the restored store takes over the folder
        if latest:
            done = target.run("restore", self.folder)
        elif self.draw.random() < 0.3 and b'"replaced","pool":""' not in stream:
            done = target.run("restore", "--at", at, "-", data=stream)
            succeeds = backup is self.backups[-1] and not any(at <= each.at for each in backup.chain)
        else:
            done = target.run("restore", "--at", at, *files)
        lacking = {name.strip("/") for name in re.findall(r'pool "(.*)" may lack', done.stderr.decode())}
        backup = next(each for each in [*backup.chain, backup] if at <= each.at)
        removed = {prefix for prefix, before in backup.removals if at <= before and at < backup.at}
        assert set(re.findall(r'pool "(.*)" was removed after that time', done.stderr.decode())) == removed, done.stderr
        assert done.returncode == (3 if lacking or removed else 0) and not (lacking and (at == backup.at or not self.lossy)), done.stderr
        self.compare(target, backup, at, lacking, removed)
        self.counts["removed"] += len(removed)
        self.counts["restores"] += 1
        if not succeeds:
            assert b"the backups of another store" in target.run("backup", self.folder).stderr
        if self.draw.random() < 0.5 and not lacking and not removed and succeeds:
            self.store, target = target, self.store
            self.versions = {key: [v for v in history if v.time <= at] for key, history in backup.versions.items()}
            self.pools, self.created, self.broken = self.store.pools(), dict(backup.created), True
            self.removals = []
        target.stop()

    def compare(self, target, backup, at, lacking, removed):
        values = target.contents()
        found = {o["key"]: Version(int(o["time_ns"]), o["version"], values[o["key"]]) for o in target.objects()}
        expected = state(backup.versions, at)
        expected = {key: each for key, each in expected.items() if key in found or self.pool_of(key, backup.pools) not in lacking}
        for previous in backup.chain[-1:] if backup.image else ():
            expected |= {key: each for key, each in state(previous.versions, at).items() if self.pool_of(key, previous.pools) in removed}
        assert found == expected
        if at == backup.at:
            assert target.pools() == backup.pools
        for key, history in backup.versions.items():
            for version in (each for each in history if each.time <= at and each.value is not None):
                answer = target.client.get(key, f"?at={version.time}")
                if answer.status == 200:
                    assert answer.body.decode() == version.value, (key, version)
                elif answer.status == 404:  # as in the source, where a new pool has taken over the prefix of a removed key
                    assert self.lossy and version.time < backup.created.get(self.pool_of(key, backup.pools), 0), (key, version)
                else:
                    assert answer.status == 410 and (self.lossy or version.time <= backup.start), (key, version)


def run(seed, steps, folder):
    print(f"SLUICE_SEED={seed}")
    with contextlib.ExitStack() as stack:
        site = Site(seed, folder, stack)
        weights = {site.write: 60, site.put_pool: 10, site.remove_pool: 3, site.let_retention_work: 2,
                   site.back_up: 14, site.restore: 4}  # fmt: skip
        for step in [site.put_pool] * 3 + site.draw.choices(list(weights), list(weights.values()), k=steps):
            step()
        while not site.backups:
            site.back_up()
        site.restore()
        print(dict(site.counts))
        return site.counts


@pytest.mark.deep
def test_backups_restore_what_the_model_had(tmp_path):
    counts = run(int(os.environ.get("SLUICE_SEED", "1")), 100, tmp_path)
    assert "SLUICE_SEED" in os.environ or (counts["since"] > 0 and counts["restores"] > 1)


@pytest.mark.parametrize("number", range(int(os.environ.get("RUNS", "2"))))
@pytest.mark.long
def test_backups_restore_what_the_model_had_with_fresh_seeds(number, tmp_path):
    run(int(os.environ.get("SLUICE_SEED", "2")) + number, 200, tmp_path)
