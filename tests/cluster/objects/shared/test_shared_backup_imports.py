"""A chain of backups restores whole where holds, limits, imports and corrections meet. SLUICE_SEED=N replays a run,
apart from the timing of retention."""

import contextlib
import os
import random
import time

import pytest
import sluice
from history_kit import hasty, pool, wait_until_forgotten, wait_until_trimmed
from shared_kit import limit

SECOND = 10**9
PAST = 1_709_251_200 * SECOND  # 2024-03-01
KEYS = [f"{prefix}/{number}" for prefix in ("cows", "aged", "counted", "own") for number in range(4)]


@pytest.mark.deep
def test_an_import_beside_a_held_key_with_a_gap(tmp_path, backup_kind):
    with hasty("--root-shards", "1") as source, hasty("--root-shards", "1") as target, sluice.Client(source.url) as client:
        for key in "meter", "status/a":
            source.put(key, b"first")
        limit(source, "status", age="1ms")
        source.cli("backup", *backup_kind, tmp_path)
        held = source.ok("PUT", "holds/audit", {})["at_ns"]
        client.put_many([("meter", 1, PAST)])
        for number in range(4):
            source.put("status/a", b"%d" % number)
        wait_until_trimmed(source, {"status/a": 1})
        source.cli("backup", "--since", tmp_path, tmp_path)
        target.cli("restore", tmp_path)
        for at in None, held:
            assert target.values("", at) == source.values("", at)


def read(site, keys, at):
    """The listing, and what a get of each key returns."""
    answers = {key: site.ask("GET", f"objects/{key}" + (f"?at={at}" if at else "")) for key in keys}
    return site.values("", at), {key: each.body if each.status == 200 else each.status for key, each in answers.items()}


@pytest.mark.deep
@pytest.mark.parametrize("others", [1, 4200], ids=["one block of keys", "two"])
def test_a_key_that_was_absent_at_a_hold_stays_absent_there(tmp_path, others):
    keys = ["status/back", "status/gone", "status/stays"]
    with hasty("--root-shards", "1") as source, hasty("--root-shards", "1") as target, sluice.Client(source.url) as client:
        for key in keys:
            source.put(key, b"first")
        client.put_many((f"status/other/{number}", 0) for number in range(others))
        limit(source, "status", age="1ms")
        source.cli("backup", "--no-history", tmp_path)
        for key in keys[:2]:
            source.delete(key)
            wait_until_forgotten(source, key)
        held = source.ok("PUT", "holds/audit", {})["at_ns"]
        for key in keys[::2] * 3:
            source.put(key, b"again")
        wait_until_trimmed(source, dict.fromkeys(keys[::2], 1))
        source.cli("backup", "--since", tmp_path, tmp_path)
        target.cli("restore", tmp_path)
        assert list(read(target, keys, held)[1].values()) == [404, 404, b"first"]
        for at in None, held:
            assert read(target, keys, at) == read(source, keys, at)


def change(client, draw):
    key, at = draw.choice(KEYS), PAST + draw.randrange(40) * SECOND
    kind = draw.choice(["put"] * 4 + ["old", "delete", "import", "import", "replace", "withdraw"])
    # There is no such key, its limit leaves no room, or retention removes its tombstone during a withdrawal.
    with contextlib.suppress(sluice.NotFound, sluice.Unprocessable, sluice.ConditionFailed):
        if kind in ("put", "old"):
            for _ in range(draw.choice([1, 1, 4])):
                client.put(key, draw.getrandbits(32), event_time=at if kind == "old" else None)
        elif kind == "delete":
            client.delete(key)
        elif kind == "withdraw":
            client.withdraw(key, at, draw.choice([at + 5 * SECOND, time.time_ns()]))
        else:
            client.put_many([(key, draw.getrandbits(32), at + n * SECOND) for n in range(draw.randint(1, 3))], replace=kind == "replace")


@pytest.mark.deep
@pytest.mark.filterwarnings("ignore")
def test_random_nights_restore_the_present_and_every_hold(tmp_path, backup_kind):
    seed = int(os.environ.get("SLUICE_SEED", "1"))
    print(f"SLUICE_SEED={seed}")
    draw, expected = random.Random(seed), {}
    with hasty("--root-shards", "2") as source, sluice.Client(source.url) as client:
        pool(source, "own", retention={"count": 3})
        for key in KEYS:
            source.put(key, b"0")
        limit(source, "aged", age="1ms")
        limit(source, "counted", count=3)
        for night in range(4):
            for _ in range(60):
                change(client, draw)
                if draw.random() < 0.02:
                    at = source.ok("PUT", f"holds/h{len(expected)}", {})["at_ns"]
                    expected[at] = read(source, KEYS, at)
            time.sleep(draw.choice([0, 1, 2]))  # retention works meanwhile
            source.cli("backup", *backup_kind, *(["--since", tmp_path, "--or-full"] if night or draw.random() < 0.5 else []), tmp_path)
        source.cli("backup", "--verify", tmp_path)
        expected[None] = read(source, KEYS, None)
    with hasty("--root-shards", "1") as target:
        for _ in range(2):
            target.cli("restore", tmp_path)
            for at, values in expected.items():
                assert read(target, KEYS, at) == values, at
