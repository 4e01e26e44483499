"""Random readings and deletes in shared pools, with a chain of backups. A restored store gives the model's answers by
either clock, or 410 for a time that it lacks. SLUICE_SEED=N replays a run, apart from the timing of retention."""

import collections
import os
import random
import time

import pytest
from history_kit import hasty
from shared_kit import limit

KEYS = [f"{prefix}/{number}" for prefix in ("cows", "aged", "counted", "aged/kept") for number in range(3)]
Version = collections.namedtuple("Version", "time event_time value backdated", defaults=[False])  # a delete has the value None


def change(site, draw, versions):
    key = draw.choice(KEYS)
    if versions[key] and versions[key][-1].value is not None and draw.random() < 0.25:
        at = site.delete(key)
        versions[key].append(Version(at, at, None))
        return
    value, event_time = b"%x" % draw.getrandbits(32), site.now() - draw.choice([1, 1, 1, 50, 500, -20]) * 10**6
    made = site.ok("PUT", f"objects/{key}", value, Sluice_Object_Time=str(event_time))
    versions[key].append(Version(int(made["time_ns"]), event_time, value, "sluice/backdated" in made.get("labels", {})))


def value_of(versions):
    return versions[-1].value if versions else None


def current_at(versions, time_ns):
    return value_of([each for each in versions if each.time <= time_ns and not each.backdated])


def read(site, key, query=""):
    answer = site.ask("GET", f"objects/{key}{query}")
    assert answer.status in (200, 404, 410), answer.body
    return {200: answer.body, 404: None, 410: 410}[answer.status]


def compare(site, versions, at, complete):
    for key, all_versions in versions.items():
        known = [each for each in all_versions if each.time <= at]
        exact = key.startswith(("cows/", "aged/kept/"))
        current = current_at(known, at)
        assert read(site, key) in ([current] if complete or exact else [current, None]), key
        # Retention may remove a deleted key altogether, and a restored store then knows nothing of it.
        lacking = [] if exact else [410] if complete and all(each.value for each in all_versions) else [410, None]
        for version in known:
            assert read(site, key, f"?at={version.time}") in [current_at(known, version.time), *lacking], (key, version)
            readings = sorted((each for each in known if each.event_time <= version.event_time), key=lambda each: each.event_time)
            assert read(site, key, f"?clock=event&at={version.event_time}") in [value_of(readings), *lacking], (key, version)


@pytest.mark.deep
def test_a_chain_of_shared_pools_restores_what_the_model_had(tmp_path, backup_kind):
    seed = int(os.environ.get("SLUICE_SEED", "1"))
    print(f"SLUICE_SEED={seed}")
    draw, versions = random.Random(seed), {key: [] for key in KEYS}
    with hasty("--root-shards", "2") as source:
        for key in KEYS:
            at = source.put(key, b"first")
            versions[key].append(Version(at, at, b"first"))
        limit(source, "aged/kept")
        limit(source, "aged", age="1ms")
        limit(source, "counted", count=2)
        source.cli("backup", *backup_kind, tmp_path)
        for _ in range(4):
            for _ in range(2):
                for _ in range(draw.randrange(25)):
                    change(source, draw, versions)
                time.sleep(draw.choice([0, 0.5, 2]))  # retention works meanwhile
            source.cli("backup", "--since", tmp_path, tmp_path)
        source.cli("backup", "--verify", tmp_path)
    at = draw.choice([each.time for history in versions.values() for each in history[1:]])
    with hasty("--root-shards", "1") as target, hasty("--root-shards", "3") as continued:
        target.cli("restore", tmp_path)
        compare(target, versions, 2**63, complete=True)
        done = continued.cli("restore", "--at", at, tmp_path, status=None)
        assert done.returncode in (0, 3), done.stderr
        compare(continued, versions, at, complete=done.returncode == 0)
        continued.cli("restore", tmp_path)
        compare(continued, versions, 2**63, complete=True)
