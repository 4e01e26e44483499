"""What arrives at a mirror's target."""

import base64
import random
import time

import pytest
from mirror_sites import SOURCE_TIME, Mirror
from waiting import wait_for


def test_versions_arrive_with_all_their_metadata(mirror):
    full = ",".join(f"n{i:02}={'v' * 27}" for i in range(32))  # at both limits
    mirror.put("before", b"history")
    mirror.source.put(mirror.name + "land/other", b"beside the prefix")
    mirror.add()
    mirror.put("Zoë/50% of?", b"\0\xff", Content_Type="image/jpeg", Sluice_Object_Time="2020-01-01T00:00:00Z", Sluice_Labels=full,
               traceparent="00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01")
    mirror.put("empty", b"")
    mirror.put("frame", random.Random(1).randbytes(9_000_000))
    mirror.put("zipped", b"not really", Content_Encoding="gzip")
    mirror.source.ok("PATCH", f"objects/{mirror.prefix}before", b"+", Content_Type="application/vnd.sluice.append")
    mirror.source.delete(mirror.prefix + "before")
    mirror.put("before", b"again")
    mirror.check()
    assert mirror.target.ask("GET", f"objects/{mirror.into}zipped").headers["Content-Encoding"] == "gzip"
    assert mirror.target.ask("GET", f"objects/{mirror.into}Zo%C3%AB/50%25%20of%3F").headers["Sluice-Labels"].count("=") == 33
    wait_for(lambda: mirror.status(mirror.source)["versions"] == 8, 30, "the source does not count the versions")


def test_pages_split_batches_and_keep_the_order_of_each_key(mirror):
    mirror.source.ok("PUT", f"pools/{mirror.name}", {"shards": 1})
    for number in range(60):
        data = base64.b64encode(b"%500d" % number).decode()
        mirror.source.ok("POST", "batch", {"operations": [{"op": "put", "key": f"{mirror.prefix}{i}", "data": data} for i in range(37)]})
    mirror.add()
    mirror.check()


@pytest.mark.deep
def test_a_large_object_continues_after_a_broken_connection(mirror):
    value = random.Random(2).randbytes(70_000_000)
    at = mirror.put("model", value, Sluice_Labels="kind=onnx")
    mirror.put("model", b"small")
    mirror.link.allowance = 60_000_000
    mirror.add()
    mirror.fails_with("cannot reach")
    mirror.link.allowance = float("inf")
    mirror.check()
    assert mirror.read("model", at).body == value
    assert mirror.link.passed < 110_000_000


def test_filters(mirror):
    wanted = {"Content_Type": "image/png", "Sluice_Labels": "cow=1"}
    at = mirror.put("a/cam", b"1234", **wanted)
    mirror.put("a/cam", b"12345", **wanted)
    mirror.put("a/other", **wanted)
    mirror.put("b/cam", Content_Type="image/png")
    mirror.put("c/cam", Sluice_Labels="cow=1")
    mirror.source.delete(mirror.prefix + "b/cam")
    again = mirror.put("b/cam", **wanted)
    deleted = mirror.source.delete(mirror.prefix + "a/cam")
    mirror.add(glob=mirror.prefix + "*/cam", label=["cow=1"], content_type="image/*", max_size=4)
    assert mirror.times() == {"a/cam": [at, deleted], "b/cam": [again]}


def test_an_archive_gets_no_deletes_and_can_start_with_the_present(push):
    old, present = push.put("k", b"old"), push.put("k", b"present")
    push.add(events="put", history=False)
    push.catch_up()
    push.source.delete(push.prefix + "k")
    assert push.times() == {"k": [present]}
    assert (push.read("k", old).status, push.status()["gap_count"]) == (410, 0)


def test_every_sends_the_last_version_of_each_interval(mirror):
    mirror.add(every="50ms")
    last = {}
    while len(last) < 8:
        at = mirror.put("k")
        last[-(-at // 50_000_000)] = at
    assert mirror.times() == {"k": list(last.values())}


def test_one_in_thins_out_versions_and_keys(push):
    times = [push.put("hot") for _ in range(20)]
    for number in range(200):
        push.put(f"frame{number}")
    push.add(one_in=5)
    arrived = push.times()
    assert arrived.pop("hot") in [times[first::5] for first in range(5)]
    assert 15 < len(arrived) < 70


@pytest.mark.deep
def test_the_bandwidth_is_capped(mirror):
    for _ in range(30):
        mirror.put("k", bytes(10_000))
    began = time.monotonic()
    mirror.add(bandwidth="100kB")
    mirror.check()
    assert time.monotonic() - began > 2  # a lower bound, which a slow machine cannot break


@pytest.mark.long
def test_a_value_may_take_longer_on_the_link_than_a_request_may_run(push):
    push.put("k", bytes(3_400_000))
    push.add(bandwidth="100kB")
    push.check()


def test_lambdas_run_on_mirrored_events_and_cannot_write_there(push):
    push.add()
    code = f"""
from sluice_lambda import on_prefix
@on_prefix("{push.into}")
def note(event, context):
    context.put(event.key if bytes(event.value) == b"back" else "seen/{push.name}", event.labels["{SOURCE_TIME}"])
"""
    push.target.ok("POST", "lambdas?name=note", code)
    push.put("k", b"back")
    at = push.put("k")
    wait_for(lambda: push.target.ask("GET", f"objects/seen/{push.name}").body == b"%d" % at, 60, "the lambda does not run")
    push.check()
    assert push.target.ok("GET", "lambdas/note")["refused"] == 1
    push.target.ok("DELETE", "lambdas/note")


def test_each_hop_of_a_chain_has_its_own_source_time(push):
    push.add()
    with Mirror("hop", push.target, push.source, "to") as hop:
        hop.prefix = push.into
        hop.add()
        push.put("k", Sluice_Labels="cow=1")
        push.source.delete(push.prefix + "k")
        push.check()
        hop.check()
