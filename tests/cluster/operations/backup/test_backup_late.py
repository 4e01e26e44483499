"""A backup without history has the last reading of each key whose latest version is late or out of order."""

import json
import os
import random
import time

import mixed
import pytest
import sluice
from backup_tools import blocks
from history_kit import hasty, pool, wait_until_trimmed
from lambda_upload import install_lambda
from mirror_sites import Mirror, Site
from reading_kit import listing, read, reading, report, restored
from waiting import wait_for

SECOND = 10**9
HOUR = 3600 * SECOND
RECORDS, MARK = 2, 3
PAST = time.time_ns() - 24 * HOUR
STARTS = PAST, PAST + 23 * HOUR + HOUR // 2  # one is late, and one in time

JOIN = b"""
import json
from sluice_lambda import on_key

@on_key("cams/gate")
def join(frame, context):
    at = frame.object_time_ns
    found = [context.get("late/door", event_time=at), context.nearest("late/door", at, 48 * 3600 * 10**9)]
    context.put("pairs/" + bytes(frame.value).decode(), json.dumps([bytes(each.value).decode() for each in found]))
"""


@pytest.fixture
def stores():
    with mixed.held(hasty("--root-shards", "2")) as source, hasty("--root-shards", "1") as target:
        pool(source, "late", lateness="1h")
        yield source, target


def readings_with_late(source, key, at):
    """A source at level 7 hides its late versions. The target has those that the backup has, and counts them."""
    found = source.ask("GET", f"history/{key}?clock=event&to={at}&order=desc&limit=1")
    since = max((int(each["object_time_ns"]) for each in found.json.get("versions", [])), default=0)
    late = [each for each in source.ask("GET", f"history/{key}").json.get("versions", []) if each.get("late") and since <= int(each["object_time_ns"]) <= int(at)]
    return reading(source, key, at), *(read(source, key, f"version={each['version']}") for each in late if "sluice/superseded" not in each.get("labels", {}))


def check_present(source, target, keys):
    now = target.now()
    for key in keys:
        found = reading(target, key, now)
        assert read(target, key) == read(source, key) and (found == reading(source, key, now) or found in readings_with_late(source, key, now)), key


def test_a_backup_has_one_more_version_for_a_key_that_needs_it(stores, tmp_path):
    source, target = stores
    now = source.now()
    report(source, "late/ordered", now - 1, now)
    report(source, "late/once", now - 1, now, PAST)
    times = report(source, "late/plain", None, None, PAST, PAST + 1)
    report(source, "late/flushed", now - 1, now)
    for number in range(300):
        report(source, "late/flushed", PAST + number)
    report(source, "late/only", PAST, PAST + 1, PAST + 2)
    report(source, "late/deleted", now)
    deleted = source.delete("late/deleted")
    report(source, "late/deleted", PAST, PAST + 1)
    report(source, "late/hidden", now, PAST)
    assert source.ask("DELETE", "objects/late/hidden", Sluice_Object_Time=str(PAST + 1)).status < 300
    report(source, "swapped/k", PAST, PAST + 9, PAST + 5, PAST + 2)
    source.cli("backup", "--no-history", tmp_path)
    assert restored(target, tmp_path) == 8 + 6

    check_present(source, target, [f"late/{key}" for key in ("ordered", "once", "plain", "flushed", "only", "deleted", "hidden")] + ["swapped/k"])
    now = target.now()
    mixed.upgrade(source)
    wait_for(lambda: reading(source, "late/only", now) == read(source, "late/only"))
    for prefix in "late/", "swapped/":
        assert listing(target, prefix, now) == listing(source, prefix, now) != []
    assert [reading(target, "swapped/k", PAST + after) for after in (3, 5, 8)] == [410] * 3
    assert read(target, "late/once", "version=2") == read(source, "late/once", "version=2")

    # A renumbered copy is a reading, but stands for no other version or commit timestamp.
    assert [read(target, "late/plain", query) for query in ("version=2", "version=3", f"at={times[1]}", f"at={times[2]}")] == [410] * 4
    assert read(target, "late/deleted", f"at={deleted}") == 410
    assert [each["version"] for each in target.ok("GET", "history/late/plain")["versions"]] == [4]
    assert read(target, "late/plain", f"clock=event&at={now}", Range="bytes=0-3") == reading(source, "late/plain", now)[:4]

    for site in source, target:
        for key in "late/only", "late/flushed":
            site.put(key, b"new", Sluice_Object_Time=str(now))
    assert listing(target, "late/", now) == listing(source, "late/", now)


def test_a_reading_that_led_its_commit_hides_the_times_before_it(stores, tmp_path):
    source, target = stores
    ahead = source.now() + SECOND
    report(source, "fast/k", ahead - 10, ahead, ahead - 20)
    wait_for(lambda: source.now() > ahead)
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    assert [reading(target, "fast/k", at) for at in (ahead - 5, ahead)] == [410, reading(source, "fast/k", ahead)]


def test_readings_stay_with_their_keys_across_pages(stores, tmp_path):
    source, target = stores
    keys = [f"swapped/{number:04}" for number in range(1100)]
    with sluice.Client(source.url) as client:
        client.put("swapped/0", 0)  # makes a page's limit fall within a key
        for at in 9, 5, 7:
            client.put_many([(key, at, at) for key in keys])
    source.cli("backup", "--no-history", tmp_path)
    assert restored(target, tmp_path) == 2 * len(keys) + 1
    assert target.values("swapped/") == source.values("swapped/")
    assert listing(target, "swapped/", 9) == [(key, "9") for key in keys]


@pytest.mark.deep
def test_a_join_reads_a_door_after_its_bridge_has_flushed_a_queue(stores, tmp_path):
    source, target = stores
    for state in "open", "shut":
        source.put("late/door", state, Sluice_Object_Time=str(source.now()))
    report(source, "late/door", PAST, PAST + 1, PAST + 2)
    install_lambda(source, "join", JOIN, ".py")
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    target.put("cams/gate", "new")
    wait_for(lambda: target.ask("GET", "objects/pairs/new").status == 200)
    assert target.ask("GET", "objects/pairs/new").json == ["shut", "shut"]


@pytest.mark.deep
def test_a_restore_names_the_joins_that_lack_a_reading(stores, tmp_path):
    source, target = stores
    pool(source, "late", lateness="1h", retention={"count": 2})
    with sluice.Client(source.url) as client:
        client.put_many([(f"late/a/{number}", 0) for number in range(1100)])  # more than a page
    report(source, "late/door", source.now(), PAST, PAST + 1)
    wait_until_trimmed(source, {"late/door": 2})
    install_lambda(source, "doors", JOIN, "py", wait_for=["late/"])
    install_lambda(source, "others", JOIN, "py", wait_for=["late/a/"])
    source.cli("backup", "--no-history", tmp_path)
    said = target.cli("restore", tmp_path).stderr
    assert 'under "late/": the lambda doors gets 410' in said and "others" not in said
    assert reading(target, "late/door", target.now()) == reading(source, "late/door", source.now()) == 410


@pytest.mark.deep
def test_readings_survive_retention_a_chain_a_restart_a_mirror_and_a_second_backup(stores, tmp_path):
    source, target = stores
    pool(source, "counted", lateness="1h", retention={"count": 4})
    keys = ["late/quiet", "late/more", "late/recovered", "counted/kept", "counted/lost"]
    for key in keys:
        report(source, key, None, None, None, None, source.now(), PAST, PAST + 1)
    report(source, "counted/lost", PAST + 2, PAST + 3)
    report(source, "late/only", PAST, PAST + 1)
    keys.append("late/only")
    wait_until_trimmed(source, {"counted/kept": 4, "counted/lost": 4})
    source.cli("backup", "--no-history", tmp_path / "first")
    report(source, "late/more", PAST + 2)
    report(source, "late/recovered", source.now(), PAST + 2)
    source.cli("backup", "--since", tmp_path / "first", tmp_path / "first")
    source.cli("backup", "--verify", tmp_path / "first")
    for _ in range(2):
        target.cli("restore", tmp_path / "first")
    target.nodes[1].kill()
    target.nodes[1].start()
    target.wait_ready(60)
    check_present(source, target, keys)
    assert reading(target, "counted/lost", target.now()) == 410
    for options in ("--no-history",), ():
        target.cli("backup", *options, tmp_path / f"second{len(options)}")
        with Site() as second:
            second.cli("restore", tmp_path / f"second{len(options)}")
            check_present(source, second, keys)
            assert read(second, "late/quiet", "version=6") == 410
    with Mirror("late", target, source, "to") as mirror:
        mirror.add()
        wait_for(lambda: all(read(source, f"copy/{key}") == read(source, key) for key in keys if key.startswith("late/")))


@pytest.mark.parametrize("kind", ["import", "replace", "withdraw", "swapped"])
def test_one_change_after_a_hold_gives_no_wrong_reading(stores, tmp_path, kind):
    source, target = stores
    report(source, "k", PAST + 10 * SECOND)
    if kind in ("replace", "withdraw"):
        report(source, "k", PAST, PAST + 20 * SECOND)
    source.ok("PUT", "holds/audit", {})
    with sluice.Client(source.url) as client:
        if kind == "swapped":
            report(source, "k", PAST)
        elif kind == "withdraw":
            client.withdraw("k", PAST, PAST + 1)
        else:
            client.put_many([("k", 1, PAST)], replace=kind == "replace")
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    for at in PAST, PAST + 10 * SECOND, target.now():
        assert reading(target, "k", at) in (410, reading(source, "k", at))
    assert reading(target, "k", target.now()) != 410


def write_around_holds(source):
    """Each key has readings (r), late writes (l) and deletes (d) before, between and after two holds."""
    plans = ["rll||", "rl||", "r||l", "r||ll", "r||lll", "rl||l", "rll|l|l", "rll|ll|ll", "r|rrr|", "rr||rll", "r||rl", "|rll|l", "||rll",
             "l|ll|l", "r|dll|l", "rd||ll", "r||rrr", "rd||l", "r|d|l", "l||l"]
    keys = [f"late/{plan.replace('|', '-')}" for plan in plans]
    held = []
    for part in range(3):
        for key, plan in zip(keys, plans, strict=True):
            for write in plan.split("|")[part]:
                if write == "d":
                    source.delete(key)
                else:  # without history, a backup would store the current value under a backdated version's number
                    at = source.now() - (write == "l") * 24 * HOUR
                    source.put(key, str(random.getrandbits(48)), Sluice_Object_Time=str(at), **({} if read(source, key) == 404 else {"If_Match": "*"}))
        if part < 2:
            held.append(source.ok("PUT", f"holds/h{part}", {})["at_ns"])
    return keys, held


def counts(site, key, start):
    answer = site.ask("GET", f"aggregates/{key}?clock=event&step=3650d&from={start}")
    return sum(step["count"] for each in answer.json["series"] for step in each["steps"]) if answer.status == 200 else answer.status


@pytest.mark.parametrize("kind", ["persistent", "volatile"])
def test_holds_cost_no_key_its_reading(tmp_path, kind):
    with hasty("--root-shards", "1") as source, hasty("--root-shards", "1") as target:
        pool(source, "late", lateness="1h", kind=kind)
        keys, held = write_around_holds(source)
        source.cli("backup", "--no-history", tmp_path)
        source.cli("backup", "--verify", tmp_path)
        for _ in range(2):
            target.cli("restore", tmp_path)
            check_present(source, target, keys)
        now = target.now()
        assert listing(target, "late/", now) == listing(source, "late/", now)
        for at in held:
            assert target.values("", at) == source.values("", at)
        for key in keys:
            for version in source.ok("GET", f"history/{key}")["versions"]:
                for query in f"version={version['version']}", f"at={version['time_ns']}", f"clock=event&at={version['object_time_ns']}":
                    assert read(target, key, query) in (410, read(source, key, query)), (key, query)
                assert counts(target, key, version["object_time_ns"]) in (410, counts(source, key, version["object_time_ns"])), key


@pytest.mark.deep
def test_readings_behind_holds_reach_a_replica_that_has_lost_its_memory(tmp_path):
    with hasty() as source, Site("--history-ms-min", "200", nodes=3) as target:
        pool(source, "late", lateness="1h", kind="volatile")
        pool(target, "late", lateness="1h", kind="volatile", replicas=3)
        keys, _ = write_around_holds(source)
        source.cli("backup", "--no-history", tmp_path)
        target.cli("restore", tmp_path)
        target.wait_for_preferred_leaders()
        number = target.leader_of(keys[0])
        target.nodes[number].kill()
        wait_for(lambda: target.leader_of(keys[0]) not in (None, 0, number))
        target.nodes[number].start()
        target.wait_for_preferred_leaders()
        check_present(source, target, keys)


@pytest.mark.deep
def test_readings_behind_holds_last_until_a_policy_removes_them(stores, tmp_path):
    source, target = stores
    keys, _ = write_around_holds(source)
    source.cli("backup", "--no-history", tmp_path / "first")
    target.cli("restore", tmp_path / "first")
    for options in ("--no-history",), ():
        target.cli("backup", *options, tmp_path / f"second{len(options)}")
        with Site() as second:
            second.cli("restore", tmp_path / f"second{len(options)}")
            check_present(source, second, keys)
    for name in "h0", "h1":
        target.ok("DELETE", f"holds/{name}")
    target.ok("PATCH", "pools/late", {"retention": {"count": 5}})
    target.nodes[1].kill()
    target.nodes[1].start()
    target.wait_ready(60)
    report(target, "late/clock", *[None] * 7)
    wait_until_trimmed(target, {"late/clock": 5})
    check_present(source, target, keys)
    target.ok("PATCH", "pools/late", {"retention": {"count": 1}})
    wait_until_trimmed(target, {"late/rll--": 1, "late/r--l": 1})
    assert reading(target, "late/r--l", target.now()) == 410


def repeats_held_time(site, key, held):
    """Does the version after a held one have the same event time? It could then stand for a withdrawal."""
    for at in held:
        before = site.ask("GET", f"history/{key}?to={at}&order=desc&limit=1")
        after = site.ask("GET", f"history/{key}?from={int(at) + 1}&limit=1")
        times = [each["object_time_ns"] for page in (before, after) if page.status == 200 for each in page.json["versions"]]
        if len(times) == 2 and times[0] == times[1]:
            return True
    return False


def change(site, client, draw, key):
    """A live write, a delete, an import, a correction or a withdrawal."""
    at = draw.choice(STARTS) + draw.randrange(12) * SECOND
    rows = [(key, draw.getrandbits(32), at - number * SECOND) for number in range(draw.randint(1, 3))]
    kind = draw.choice(["put"] * 6 + ["plain", "delete", "import", "replace", "withdraw"])
    try:
        if kind in ("put", "plain"):
            report(site, key, at if kind == "put" else None)
        elif kind == "delete":
            site.ask("DELETE", f"objects/{key}", **draw.choice([{}, {"Sluice_Object_Time": str(at)}]))
        elif kind == "withdraw":
            client.withdraw(key, draw.choice([at, PAST - HOUR]), draw.choice([at + SECOND, site.now()]), backfill=True)
        else:
            client.put_many(rows, replace=kind == "replace", backfill=draw.random() < 0.7)
    except (sluice.NotFound, sluice.Unprocessable):  # no such key, or too late
        pass


@pytest.mark.deep
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("holds", [0, 3])
def test_random_histories_have_their_readings_and_no_wrong_past(stores, tmp_path, holds):
    source, target = stores
    seed = int(os.environ.get("SLUICE_SEED", "1"))
    print(f"SLUICE_SEED={seed}")
    draw, keys, times, held = random.Random(seed), [f"{prefix}/{number}" for prefix in ("late", "any") for number in range(30)], [], []

    def write(rounds):
        with sluice.Client(source.url) as client:
            for _ in range(rounds):
                for key in draw.sample(keys, 45):
                    change(source, client, draw, key)
                times.append(source.now())
                if len(times) in (2, 5, 6)[:holds]:
                    held.append(source.ok("PUT", f"holds/h{len(times)}", {})["at_ns"])

    def compare():
        for at in None, *held:
            assert target.values("", at) == source.values("", at)
        queries = [f"clock=event&at={start + number * SECOND}" for start in STARTS for number in range(0, 12, 2)]
        queries += [f"{clock}at={at}" for at in (*times, target.now()) for clock in ("", "clock=event&")]
        for key in keys:
            for query in queries:
                found, at = read(target, key, query), query.partition("clock=event&at=")[2]
                assert found in (410, read(source, key, query)) or (at and found in readings_with_late(source, key, at)), (key, query, json.dumps(source.ok("GET", f"history/{key}")))

    write(8)
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    compare()
    check_present(source, target, [key for key in keys if key.startswith("late/") or not repeats_held_time(source, key, held)])
    if not holds:
        assert listing(target, "any/", times[-1]) == listing(source, "any/", times[-1])
        assert {key for key, _ in listing(target, "late/", times[-1])} == {key for key in keys[:30] if reading(target, key, times[-1]) != 404}
    write(2)
    source.cli("backup", "--since", tmp_path, tmp_path)
    target.cli("restore", tmp_path)
    compare()


@pytest.mark.deep
def test_a_broken_stream_resumes_within_a_page_that_has_a_large_value(stores, tmp_path):
    source, target = stores
    keys = ["late/a", "late/b", "late/y", "late/z"]
    for key in keys:
        report(source, key, None, PAST, PAST + 1)
    source.put("late/large", bytes(65 << 20))
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    check_present(source, target, keys)

    def stream(query):
        return [(kind, block[64:]) for kind, block in blocks(memoryview(source.ask("GET", f"backup?{query}").body))]

    whole = stream("history=false")
    first, last = (index for index, (kind, _) in enumerate(whole) if kind == RECORDS)
    for index in first + 1, last - 1:
        assert whole[index][0] == MARK
        rest = stream(f"cursor={bytes(whole[index][1]).decode()}")
        assert [bytes(body) for kind, body in rest if kind == RECORDS] == [bytes(whole[last][1])]
        assert len(rest) == len(whole) - index - 1
