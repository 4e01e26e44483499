"""What must hold once the faults have ended. The checks run in the order of this file."""

import collections
import functools
import shutil
import time

import site_restored
from harness import Empty
from site_faults import heal
from site_plan import FRAME_BYTES, SECOND
from site_store import PATIENCE_S, UNREADABLE, Store
from site_world import LAMBDAS
from token_tools import secured
from waiting import wait_for

CHECKS = []


def check(function):
    CHECKS.append(function)
    return function


def eventually(function):
    """Registers a liveness check, which may fail until its time is up."""
    @functools.wraps(function)
    def patient(site):
        wait_for(lambda: function(site) is None, PATIENCE_S, "not", interval=1, ignore=AssertionError)
    return check(patient)


def none(versions, what):
    pools = collections.Counter(version.key.rpartition("/")[0] for version in versions)
    assert not versions, f"{what}: {dict(pools)}, such as {sorted(versions, key=lambda version: version.time)[:3]}"


def repeated(versions):
    """Every put has a value of its own."""
    counts = collections.Counter(version.digest for version in versions)
    return [version for version in versions if version.digest not in (None, UNREADABLE) and counts[version.digest] > 1]


def keys_of(site, prefix=""):
    return sorted({version.key for versions in site.written.values() for version in versions if version.key.startswith(prefix)})


def readable(site, prefix=""):
    return {version for version in site.store.retained(keys_of(site, prefix), site.lost) if version.digest != UNREADABLE}


@check
def a_backup_succeeds_beside_the_writers(site):
    heal(site)
    error = site.back_up()
    assert error is None, error


@check
def a_backup_of_the_whole_site_succeeds(site):
    def has_open_windows():
        error = site.back_up(whole=True)
        assert error is None, error
        site.open_windows = sorted(site_restored.open_windows(site.store, site.whole_backup[1]))
        return site.open_windows
    wait_for(has_open_windows, PATIENCE_S, "no backup has an open window", interval=2)


@check
def every_write_ends_and_every_pool_takes_puts(site):
    site.stop_writing()
    for pool in site.pools.values():
        site.write(site.store, f"{pool.prefix}/last" if pool.prefix != "weights" else "last", site.random.randbytes(20))


@check
def the_source_has_what_its_policies_promise(site):
    found = list(site.store.retained(keys_of(site), site.lost))
    now, promised = time.time_ns() + SECOND, set()
    for pool in site.pools.values():
        promised |= {version for version in pool.promised(site.written[pool.prefix], now)
                     if version.key not in site.lost and (pool.kind == "persistent" or version.time > site.volatile_since)}
    assert len(promised) > len(site.pools), "hardly anything was written"
    none(promised - set(found), "missing")
    none(repeated(found), "applied twice")


@check
def the_hold_shows_its_time(site):
    site_restored.check_hold(site, site.store)


@eventually
def the_mirror_is_current(site):
    mirror = site.store.document("mirrors/up")
    last = max(versions[-1].time for versions in site.written.values() if versions)
    assert mirror["state"] == "current" and int(mirror["closed_ns"]) >= last, mirror


@check
def the_target_has_what_the_source_retains(site):
    closed = int(site.store.document("mirrors/up")["closed_ns"])
    found = list(Store(site.target.http()).retained(keys_of(site, "farm/")))
    retained = {version for version in readable(site, "farm/") if version.time <= closed}
    # The target skips the delete of a key that it lacks.
    none({version for version in retained if version.digest} - set(found), "missing")
    latest = {version.key: version for version in found}
    none([version for version in retained if (last := latest.get(version.key)) and last.digest and last.time < version.time], "not deleted")
    # A volatile pool that loses its memory also forgets its idempotency keys, so a value may come again at a later time.
    none([version for version, count in collections.Counter(found).items() if count > 1], "applied twice")


@check
def restored_backups_have_what_the_source_retains(site):
    assert site.backups, "no backup succeeded"
    retained = readable(site)
    for folder, at in site.backups:
        with Empty(nodes=1) as restored:
            store = Store(restored.http())
            for pool in site.pools.values():  # a policy of their own keeps the backup's retention from acting
                store.call("PUT", f"pools/{pool.prefix}", pool.policy | ({} if pool.kind == "trigger" else {"retention": {"count": 1_000_000}}))
            done = restored.cli("restore", "--no-lambdas", "--timeout", 60, folder, status=None)
            assert done.returncode == 0 or any(site.reports_loss(done, key) for key in site.lost), done.stderr
            found = set(store.retained(key for key in keys_of(site) if key not in site.lost))
            none({version for version in retained if version.time <= at and version.key not in site.lost} - found, f"missing in {folder.name}")
            if store.document("holds")["holds"] or (site.hold and at == max(at for _, at in site.backups)):
                site_restored.check_hold(site, store)


@eventually
def the_lambdas_are_current(site):
    for name in LAMBDAS:
        status = site.store.document(f"lambdas/{name}")
        brief = {field: status[field] for field in ("name", "state", "queued", "last_error")}
        assert status["queued"] == 0 and status["state"] == "active", brief


@check
def only_corrupt_events_are_parked(site):
    for name in set(LAMBDAS) - {"detect"}:  # the flood's frames expire before it has read them
        parked = [event for event in site.store.document(f"lambdas/{name}")["parked_events"] if event["key"] not in site.lost]
        assert not parked, f"{name} has parked {len(parked)} events, such as {parked[0]}"


@eventually
def each_reading_was_counted_once(site):
    for key in keys_of(site, "farm/readings/k"):
        expected = [f"{count} {each['version']}" for count, each in enumerate(site.store.history(key), 1)]
        found = site.store.texts(f"tally/{key}")
        assert found == expected, f"{key}: {len(found)} results of {len(expected)}; {[pair for pair in zip(found, expected, strict=False) if pair[0] != pair[1]][:3]}"


@eventually
def each_window_ran_once_with_all_its_versions(site):
    for key in keys_of(site, "farm/scales/k"):
        counts = collections.Counter(int(each["object_time_ns"]) // SECOND * SECOND for each in site.store.history(key))
        expected, found = sorted(f"{start} {count}" for start, count in counts.items()), sorted(site.store.texts(f"windows/weights/{key}"))
        assert found == expected, f"{key}: {len(found)} windows of {len(expected)}; these differ: {sorted(set(found) ^ set(expected))[:6]}"


@eventually
def each_readable_frame_was_seen_once(site):
    expected = [key for key in keys_of(site, "farm/evidence/k") if key not in site.lost]
    found = sorted(key for key in site.store.texts("seen") if key not in site.lost)
    assert found == expected, f"{len(found)} results of {len(expected)}"


@eventually
def the_long_run_was_applied_once(site):
    found = collections.Counter(each["version"] for each in site.store.document("objects?prefix=frames/&limit=1000")["objects"] if each["key"] != "frames/last")
    assert found == collections.Counter([1] * site.frames_cut), f"of {site.frames_cut} frames, so many have each version: {found}"


@eventually
def disk_use_is_within_its_limits(site):
    """A quarter or 64 MiB may stay unreclaimed. The rest is for the write-ahead log and the shards' last entries."""
    if site.hold:
        site.store.call("DELETE", "holds/audit", accept=(404,))
    stored = site.frames_cut * FRAME_BYTES + sum(
        each["size"] for key in keys_of(site, "farm/") if key not in site.lost and site.pools[key.rpartition("/")[0]].kind == "persistent" for each in site.store.history(key))
    for node in site.nodes:
        used = shutil.disk_usage(site.disk(node)).used
        assert used <= stored * 1.25 + (192 << 20), f"node {node} uses {used >> 20} MiB for {stored >> 20} MiB of versions"


@eventually
def no_node_reports_a_stall(site):
    stalled = [activity for node in site.store.document("cluster")["nodes"] for activity in node.get("activities", ()) if activity["stalled"]]
    assert not stalled, stalled


@check
def every_node_has_an_equal_copy(site):
    heal(site)
    status = site.status()
    short = [shard["id"] for shard in status["shards"] if len(shard["replicas"]) != len(site.nodes) and not shard["pool"].startswith("_sluice/large-")]
    assert not short, f"these shards lack replicas: {short}"
    done = site.cli("cluster", "scrub", status=None)
    output = done.stdout + done.stderr
    assert done.returncode == bool(site.lost) and all(key in output for key in site.lost), output
    found = [(node["scrub"]["last"]["corrupt_versions"], node["scrub"]["last"]["divergent_versions"]) for node in site.status()["nodes"] if node["id"] in site.nodes]
    assert found == [(len(site.lost), 0)] * len(site.nodes), (found, output)


@check
def a_restored_store_replaces_the_site(site):
    with Empty(nodes=1) as restored, secured(restored) as gateway:
        done = gateway.root.cli("restore", site.whole_backup[0], code=int(bool(site.lost)))
        assert "restored 1 hold, 1 quota, 1 token and 1 paused mirror" in done.stderr and f"installed {len(LAMBDAS)} lambdas" in done.stderr, done.stderr
        store = Store(restored.http())
        site_restored.check_quotas(site, store)
        site_restored.check_hold(site, store)
        site_restored.check_tokens(site, gateway)
        site_restored.check_windows(site, store)
        site_restored.check_mirror(site, restored)


@check
def no_process_crashed_and_no_write_failed(site):
    site.supervise()
    assert not site.errors, site.errors[:5]
