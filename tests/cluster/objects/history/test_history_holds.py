"""A restored hold shows what the original showed, and costs no other version."""

import os
import random
import struct

import pytest
from history_kit import hasty, history, pool, restart, retained, stalled_backup, wait_until_forgotten, wait_until_trimmed
from mirror_sites import Site
from sluice_cli import AS_COPY
from waiting import wait_for

POOLS = {"all": {}, "last": {"retention": {"count": 1}}, "three": {"retention": {"count": 3}, "shards": 2},
         "live": {"kind": "volatile", "retention": {"count": 2}}}
NAMES = ("quiet", "once", "twice", "busy", "deleted", "again", "late", "any")
KEYS = [f"{prefix}/{name}" for prefix in POOLS for name in NAMES]


def hold(site, name):
    return int(site.ok("PUT", f"holds/{name}", {})["at_ns"])


def fill(site):
    """Leaves gaps of 0, 1 and more versions after two holds. Returns their times, and each key's values by time."""
    draw, written, holds = random.Random(os.environ.get("SLUICE_SEED", "1")), {key: {} for key in KEYS}, []
    for phase in range(3):
        for prefix in POOLS:
            steps = {"quiet": ("ppp", "", ""), "once": ("p",) * 3, "twice": ("pp",) * 3, "busy": ("ppppp", "pppp", "pppp"), "deleted": ("p", "ppd", ""),
                     "again": ("pd", "pdp", "dpppp"), "late": ("", "", "pppp"), "any": ("p" * draw.randrange(7),) * 3}
            for name, step in [(each, letter) for each in NAMES for letter in steps[each][phase]]:
                key, value = f"{prefix}/{name}", draw.randbytes(8) if step == "p" else None
                written[key][site.put(key, value) if value else site.delete(key)] = value
        holds += [hold(site, f"hold{phase}")] if phase < 2 else []
    counts = {key: POOLS[key.split("/")[0]].get("retention", {}).get("count", 99) for key in KEYS}
    wait_until_trimmed(site, {key: min(count, len(written[key])) for key, count in counts.items()})
    return holds, written


def create_pools(site):
    for prefix, policy in POOLS.items():
        pool(site, prefix, **policy)


def check(target, holds, written):
    """A read at any other time may be gone, but is never wrong."""
    client = target.http()
    for key, versions in written.items():
        for at in (*holds, *(time + 1 for time in holds), *versions):
            expected = versions.get(max((time for time in versions if time <= at), default=0))
            response = client.get(key, f"?at={at}")
            if response.status != 410 or at in holds or (expected and at == max(versions)):
                assert (response.body == expected if expected else response.status == 404), (key, at, holds, response.body)


@pytest.fixture(scope="module")
def source():
    with hasty() as site:
        create_pools(site)
        site.holds, site.written = fill(site)
        yield site


def stream(site, *options):
    return site.cli("backup", *options, "-", text=False).stdout


@pytest.mark.parametrize("options", [("--no-history",), (AS_COPY,), ()], ids=["cut", "history", "image"])
def test_holds_come_back_with_their_versions(source, options):
    backup = stream(source, *options)
    with hasty() as target:
        for _ in range(2):
            assert "restored 2 holds" in target.cli("restore", "-", input=backup).stderr
        assert target.ok("GET", "holds") == source.ok("GET", "holds")
        check(target, source.holds, source.written)
        assert all(target.values("", at) == source.values("", at) for at in (*source.holds, None))
        wait_for(lambda: "--no-history" in options or retained(target, KEYS) == retained(source, KEYS))
        assert "a hold keeps" in target.cli("purge", "three/busy", status=range(1, 9)).stderr


@pytest.mark.deep
@pytest.mark.parametrize("options", [("--no-history",), (AS_COPY,), ()], ids=["cut", "history", "image"])
def test_restored_holds_last_through_retention_a_restart_and_the_next_backup(source, options):
    with hasty() as target:
        pool(target, "live", retention={"count": 50})
        assert "the kind, retention of the pool live" in target.cli("restore", "-", input=stream(source, *options)).stderr
        written = {key: dict(versions) for key, versions in source.written.items()}
        for key in ["last/busy", "three/busy", "three/quiet"] * 4:
            written[key][target.put(key, b"later")] = b"later"
        wait_until_trimmed(target, {"last/busy": 1, "three/busy": 3, "three/quiet": 3})
        restart(target)
        check(target, source.holds, written)
        for again in ("--no-history",), (AS_COPY,), ():
            with Site() as third:
                third.cli("restore", "-", input=stream(target, *again))
                check(third, source.holds, written)
        target.cli("hold", "rm", "hold0")
        wait_for(lambda: target.ask("GET", f"objects/three/again?at={source.holds[0]}").status == 410, what="the hold stays")
        check(target, source.holds[1:], written)
        target.cli("hold", "rm", "hold1")
        target.cli("purge", "three/again")


@pytest.mark.deep
def test_holds_that_are_left_out_are_listed(source, backup_kind):
    with Site() as target:
        assert "the hold hold0: --no-holds" in target.cli("restore", "--no-holds", "-", input=stream(source, *backup_kind)).stderr
        # A restored image keeps the tombstone of this key for no hold, so its retention may have removed that already.
        keys = [key for key in KEYS if backup_kind or key != "last/deleted"]
        assert retained(target, keys) == retained(source, keys) and target.ask("GET", "objects/last/deleted").status == 404
        assert target.ok("GET", "holds")["holds"] == []
        check(target, [], source.written)


def test_a_backup_with_holds_resumes_from_every_mark(source):
    def blocks(query):
        rest = source.ask("GET", f"backup?{query}").body
        while rest:
            (kind,), (size,) = struct.unpack_from("<H", rest, 6), struct.unpack_from("<I", rest, 32)
            yield kind, rest[64:64 + size]
            rest = rest[64 + size:]
    whole, mark = list(blocks("history=false")), 3
    for index, (kind, body) in enumerate(whole):
        if kind == mark:
            assert [each for each in blocks(f"cursor={body.decode()}") if each[0] != mark] == [each for each in whole[index:] if each[0] != mark]


@pytest.mark.deep
@pytest.mark.parametrize("way", ["files", "stream", "steps"])
def test_a_chain_has_the_holds_of_its_last_backup(tmp_path, way):
    with hasty() as site, hasty() as target:
        create_pools(site)
        site.put("last/gone", b"x")
        hold(site, "removed")
        site.put("last/gone", b"y")
        site.delete("last/gone")
        site.cli("backup", "--no-history", tmp_path)
        if way == "steps":
            target.cli("restore", tmp_path)
        site.cli("hold", "rm", "removed")
        wait_until_forgotten(site, "last/gone")
        holds, written = fill(site)
        site.cli("backup", "--since", tmp_path, tmp_path)
        target.cli("restore", "-" if way == "stream" else tmp_path, input=b"".join(path.read_bytes() for path in sorted(tmp_path.glob("*.sluice"))))
        assert target.ok("GET", "holds") == site.ok("GET", "holds")
        check(target, holds, written)
        wait_for(lambda: retained(target, KEYS) == retained(site, KEYS))
        assert history(target, "last/gone") == []


@pytest.mark.deep
def test_removing_a_hold_interrupts_a_backup():
    with Site() as site:
        for number in range(30):
            site.put(f"frames/{number}", bytes(1_000_000))
        hold(site, "audit")
        with stalled_backup(site, "--no-history") as backup:
            site.cli("hold", "rm", "audit")
            backup.stdout.read()
            assert backup.wait() != 0 and b"a hold was removed" in backup.stderr.read()


@pytest.mark.long
def test_a_hold_keeps_a_large_object_and_many_keys(tmp_path):
    film = random.Random(1).randbytes(65 << 20)
    with hasty() as site:
        pool(site, "herd", retention={"count": 2})
        site.cli("put", "herd/film", input=film)
        for number, data in enumerate(("YQ==", "Yg==", "Yw==", "ZA==")):
            site.ok("POST", "batch", {"operations": [{"op": "put", "key": f"herd/cows/{cow}", "data": data} for cow in range(1000)]})
            if number == 0:
                at = hold(site, "audit")
            site.put("herd/film", b"x")
        wait_for(lambda: len(site.ok("GET", "history/herd/film")["versions"]) == 2)
        for options in ("--no-history",), (AS_COPY,), ():
            site.cli("backup", *options, tmp_path)
            with Site() as target:
                target.cli("restore", tmp_path)
                assert target.ask("GET", f"objects/herd/film?at={at}").body == film
                assert target.values("herd/cows/", at) == site.values("herd/cows/", at)


@pytest.mark.long
def test_a_restore_names_the_history_that_too_many_held_keys_cost(tmp_path):
    with hasty() as site, Site() as target:
        pool(site, "herd", kind="volatile", retention={"count": 2})
        for number in range(5):
            for first in range(0, 25_000, 1000):
                site.ok("POST", "batch", {"operations": [{"op": "put", "key": f"herd/{first + cow}", "data": "YQ=="} for cow in range(1000)]})
            if number == 0:
                at = hold(site, "audit")
        wait_until_trimmed(site, {"herd/24999": 2})
        site.cli("backup", AS_COPY, tmp_path)
        assert "older versions in the pool herd" in target.cli("restore", tmp_path, status=1, timeout=600).stderr
        for key in "herd/0", "herd/24999":
            assert [target.http().get(key, query).headers["Sluice-Version"] for query in (f"?at={at}", "")] == ["1", "5"]
