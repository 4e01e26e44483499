"""Reads by source time."""

import random

from mirror_sites import Mirror
from waiting import wait_for


def test_each_source_time_reads_as_it_did_at_the_source(push):
    chance, live, times = random.Random(24), set(), []
    for number in range(150):
        key = f"k{int(chance.expovariate(0.4))}"
        if key in live and chance.random() < 0.3:
            live.remove(key)
            times.append(push.source.delete(push.prefix + key))
        else:
            live.add(key)
            times.append(push.put(key, b"%d" % number))
    push.add()
    for at in [times[0] - 1, *times]:
        expected = push.source.values(push.prefix, at)
        assert push.target.values(push.into, at, "source") == expected
        here, there = push.read("k0", at), push.source.ask("GET", f"objects/{push.prefix}k0?at={at}")
        assert (here.status, here.body if here.status == 200 else here.code) == (there.status, there.body if there.status == 200 else there.code)
    listed = push.target.pages(f"objects?prefix={push.into}&clock=source&at={times[70]}&limit=2")
    assert [each["key"][len(push.into):] for each in listed] == list(push.source.values(push.prefix, times[70]))


def test_keys_ranges_and_labels(push):
    push.put("a", Sluice_Labels="cow=1")
    at = push.put("b", b"0123456789")
    push.put("a")
    push.put("b", b"later", Sluice_Labels="cow=1")
    push.put("c")
    push.add()
    a, b, c = (push.into + key for key in "abc")
    snapshot = push.target.ok("POST", "snapshot", {"keys": [c, b], "prefixes": [push.into, a], "clock": "source", "at": str(at)})
    assert ([each["key"] for each in snapshot["objects"]], snapshot["missing"], snapshot["at_ns"]) == ([b, a], [c], str(at))
    assert [push.read("b", at, Range=f"bytes={part}").body for part in ("2-4", "-2")] == [b"234", b"89"]
    assert [each["key"] for each in push.target.ok("GET", f"objects?prefix={push.into}&clock=source&at={at}&label=cow=1")["objects"]] == [a]
    for path in ("objects/elsewhere?", "objects?prefix=elsewhere/&", f"objects?prefix={a}&delimiter=/&", f"objects?prefix={a}&cursor=x&", f"history/{a}?"):
        assert push.target.ask("GET", path + "clock=source").status == 400, path


def test_a_site_that_is_behind_is_named(push):
    with Mirror("south", push.source, push.target, "to") as south:
        for each in (push, south):
            each.put("k", b"old")
            each.add()
        south.catch_up()
        with south.disconnected():
            at = push.put("k", b"new")
            push.catch_up()
            request = {"prefixes": [push.into, south.into], "clock": "source"}
            wait_for(lambda: b"mirror south into copy/south/ is behind" in push.target.ask("POST", "snapshot", {**request, "at": str(at)}, Sluice_Timeout="300ms").body,
                     30, "the site is not named")
            assert [each["data"] for each in push.target.ok("POST", "snapshot", request)["objects"]] == ["b2xk", "b2xk"]
            with Mirror("newer", push.source, push.target, "to") as newer:
                newer.add(history=False)
                newer.catch_up()
                wait_for(lambda: b"copy/south/ is behind" in push.target.ask("GET", "objects?prefix=copy/&clock=source", Sluice_Timeout="300ms").body,
                         30, "a read without a time blames the newer mirror")
        assert south.read("k", at).body == b"old"


def test_the_retention_of_the_target_gives_410_and_never_less(push):
    push.target.ok("PUT", f"pools/{push.into[:-1]}", {"shards": 1, "retention": {"age": "200ms"}})
    push.add()
    at = push.put("k")
    push.source.delete(push.prefix + "k")
    push.catch_up()

    def removed():
        push.put("other")
        return push.target.ask("GET", f"objects/{push.into}k").code == "not_found"

    wait_for(removed, 60, "retention keeps the tombstone")
    assert push.read("k", at).status == 410
    assert push.target.ask("POST", "snapshot", {"prefixes": [push.into + "k"], "clock": "source", "at": str(at)}).status == 410


def test_expiry_and_purges_at_the_target(push):
    push.target.ok("PUT", f"pools/{push.into[:-1]}", {"shards": 1, "retention": {"ttl": "200ms", "age": "1h"}})
    push.add()
    times = []
    for value in (b"1", b"2"):
        times.append(push.put("k", value))
        push.catch_up()
        wait_for(lambda: push.target.ask("GET", f"objects/{push.into}k").status == 404, 30, "the object does not expire")
    assert [push.read("k", at).body for at in times] == [b"1", b"2"]
    wait_for(lambda: push.target.values(push.into, clock="source") == {}, 30, "the present has the expired object")
    push.target.ok("POST", f"purge/{push.into}k")
    assert push.read("k", times[0]).status == 410
