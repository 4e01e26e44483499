"""A backup without history cuts a pool with a lateness early enough for every read by event time from its own time on."""

import os
import random

import pytest
import sluice
from backup_tools import blocks
from history_kit import hasty, pool, wait_until_trimmed
from lambda_upload import install_lambda
from reading_kit import read, reading, report, restored
from waiting import wait_for

SECOND = 10**9
HOUR = 3600 * SECOND
DAY = 24 * HOUR
RECORDS, MARK = 2, 3
JOIN = b"""
from sluice_lambda import on_key

@on_key("cams/gate")
def join(frame, context):
    context.put("pair", bytes(context.get("late/k", event_time=frame.object_time_ns).value))
"""


@pytest.fixture
def stores():
    with hasty("--root-shards", "1") as source, hasty("--root-shards", "1") as target:
        pool(source, "late", lateness="1h", shards=2)
        yield source, target


def check_future(source, target, keys):
    now = target.now()
    for key in keys:
        assert read(target, key) == read(source, key), key
        for at in range(now, now + 5 * HOUR, HOUR):
            assert reading(target, key, at) == reading(source, key, at) != 410, (key, at - now, source.ask("GET", f"history/{key}").body)


def forecast(site, now):
    report(site, "late/k", now - 1, now, now + HOUR, now + 2 * HOUR, now + 3 * HOUR)


def only_ahead(site, now):
    report(site, "late/k", now + 2 * HOUR, now + 3 * HOUR)


def corrected_clock(site, now):
    report(site, "late/k", now, now + 2 * HOUR, now + 1, now + 2)


def wrong_year_then_late(site, now):
    report(site, "late/k", now + 3650 * DAY, now, now + 1, now - DAY)


def full_of_labels(site, now):
    site.put("late/k", "open", Sluice_Object_Time=str(now), Sluice_Labels=",".join(f"n{number}=x" for number in range(32)))
    report(site, "late/k", now - DAY, now - DAY)


def repeated_after_hold(site, now):
    report(site, "late/k", now, now - 1)
    for name in "first", "second":
        site.ok("PUT", f"holds/{name}", {})
        report(site, "late/k", now - 1)
        for other in "abcd":  # the restore closes their gaps with a cutoff
            report(site, f"late/{other}", None, None)


def large_reading(site, now):
    site.put("late/k", bytes(65 << 20), Sluice_Object_Time=str(now))
    report(site, "late/k", now - DAY)


def large_current_value(site, now):
    report(site, "late/k", now, now - DAY)
    site.put("late/k", bytes(65 << 20), Sluice_Object_Time=str(now - DAY))


@pytest.mark.parametrize("write", [forecast, only_ahead, corrected_clock, wrong_year_then_late, full_of_labels, repeated_after_hold,
                                   *(pytest.param(write, marks=pytest.mark.deep) for write in (large_reading, large_current_value))])
def test_a_key_has_the_readings_that_its_last_version_cannot_carry(stores, tmp_path, write):
    source, target = stores
    report(source, "late/before", *[None] * 5)
    write(source, source.now())
    source.cli("backup", "--no-history", tmp_path)
    source.cli("backup", "--verify", tmp_path)
    target.cli("restore", tmp_path)
    now = target.now()
    for at in now, now + HOUR, now + 3 * HOUR:
        assert reading(target, "late/k", at) == reading(source, "late/k", at) != 410
    assert read(target, "late/before") == read(source, "late/before")


def test_a_volatile_pool_has_its_forecast(stores, tmp_path):
    source, target = stores
    pool(source, "memory", lateness="1h", kind="volatile")
    now = source.now()
    report(source, "memory/k", now - 1, now, now + HOUR, now + 2 * HOUR)
    source.cli("backup", "--no-history", tmp_path)
    assert restored(target, tmp_path) == 3
    check_future(source, target, ["memory/k"])


def test_one_reading_in_a_wrong_year_costs_no_history(stores, tmp_path):
    source, target = stores
    report(source, "late/k", source.now() + 3650 * DAY)
    for _ in range(20):
        report(source, "late/k", source.now())
    source.cli("backup", "--no-history", tmp_path)
    assert restored(target, tmp_path) == 2
    check_future(source, target, ["late/k"])


def test_a_backup_names_the_key_for_which_it_has_a_whole_pool(stores, tmp_path):
    source, target = stores
    source.ok("PUT", "pools/late/busy", {"shared": True, "retention": {"count": 1}})
    forecast(source, source.now())
    report(source, "late/busy/k", None, None)
    wait_until_trimmed(source, {"late/busy/k": 1})
    said = source.cli("backup", "--no-history", tmp_path).stderr
    assert 'the pool "late" comes with older versions, which reads of "late/k" by event time need' in said
    target.cli("restore", tmp_path)
    check_future(source, target, ["late/k", "late/busy/k"])


@pytest.mark.parametrize("lateness", ["1h", pytest.param(0, marks=pytest.mark.deep)])
def test_a_held_version_does_not_hide_that_a_forecast_is_gone(stores, tmp_path, lateness):
    source, target = stores
    pool(source, "short", lateness=lateness, retention={"count": 1})
    now = source.now()
    report(source, "short/k", now + 2 * HOUR, now)
    source.ok("PUT", "holds/audit", {})
    report(source, "short/k", source.now())
    wait_until_trimmed(source, {"short/k": 1})
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    assert reading(target, "short/k", now + 3 * HOUR) == reading(source, "short/k", now + 3 * HOUR) == 410


@pytest.mark.deep
def test_a_join_reads_a_forecast_after_a_chain(stores, tmp_path):
    source, target = stores
    pool(source, "late", lateness="1s", shards=2)
    report(source, "late/k", None, source.now() + HOUR)
    install_lambda(source, "join", JOIN, "py", wait_for=["late/"])
    source.cli("backup", "--no-history", tmp_path)
    report(source, "late/k", source.now() + 2 * HOUR)
    source.cli("backup", "--since", tmp_path, tmp_path)
    assert "gets 410" not in target.cli("restore", tmp_path).stderr
    target.put("cams/gate", "frame")
    wait_for(lambda: read(target, "pair") == read(source, "late/k", "version=1"))
    check_future(source, target, ["late/k"])


@pytest.mark.deep
def test_a_stream_resumes_within_a_search(stores):
    source, _ = stores
    now = source.now()
    with sluice.Client(source.url) as client:
        for at in now, now + HOUR:
            client.put_many([(f"late/{number}", 0, at) for number in range(1100)])

    def stream(query):
        return [(kind, bytes(block[64:])) for kind, block in blocks(memoryview(source.ask("GET", f"backup?history=false{query}").body))]

    whole = stream("")
    records = [body for kind, body in whole if kind == RECORDS]
    marks = [body for kind, body in whole[:whole.index((RECORDS, records[0]))] if kind == MARK]
    assert len(marks) > 2 and sum(body.count(b"late/") for body in records) == 2200
    assert b"".join(body for kind, body in stream(f"&cursor={marks[-1].decode()}") if kind == RECORDS) == b"".join(records)


@pytest.mark.deep
@pytest.mark.filterwarnings("ignore")
@pytest.mark.parametrize("holds", [0, 2])
def test_random_keys_have_all_readings_from_the_backup_on(stores, tmp_path, holds):
    source, target = stores
    seed = int(os.environ.get("SLUICE_SEED", "1"))
    print(f"SLUICE_SEED={seed}")
    draw, keys, start = random.Random(seed), [f"p{number // 2}/{number}" for number in range(40)], source.now()
    for number in range(20):  # one key's cut serves its whole pool
        pool(source, f"p{number}", lateness="1h")
    with sluice.Client(source.url) as client:
        for step in range(300):
            key = draw.choice(keys)
            at = draw.choice([source.now(), start - draw.randrange(9) * SECOND, start - DAY, *[start + draw.randint(1, 3) * HOUR] * (step % 10 == 0)])
            kind = draw.choice(["put"] * 5 + ["plain", "delete", "import", "withdraw"])
            try:
                if kind == "import":
                    client.put_many([(key, step, at)], replace=draw.random() < 0.5, backfill=True)
                elif kind == "withdraw":
                    client.withdraw(key, at - 5 * SECOND, at + 1, backfill=True)
                elif kind == "delete":
                    source.ask("DELETE", f"objects/{key}")
                else:
                    report(source, key, at if kind == "put" else None)
            except (sluice.NotFound, sluice.Unprocessable):  # no such key, or too late
                pass
            if step in (180, 260)[:holds]:
                source.ok("PUT", f"holds/h{step}", {})
    source.cli("backup", "--no-history", tmp_path)
    target.cli("restore", tmp_path)
    check_future(source, target, keys)
