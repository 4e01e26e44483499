"""Listings and copies of a folder in which one pool has lost their time."""

import subprocess

import pytest
import sluice
from history_kit import hasty, pool
from sluice import _remote
from sluice_cli import start_cli
from waiting import wait_for

COWS = [f"farm/barn/{number:0200}" for number in range(1200)]  # over a page, and more than a pipe holds
KEYS = [*COWS, "farm/cam/gate", "farm/cam/stills/a", "farm/well", "farm/yard"]


@pytest.fixture(scope="module")
def farm():
    with hasty() as site:
        pool(site, "farm/barn", affinity="farm/(barn)/.*")
        pool(site, "farm/cam", kind="volatile", retention={"count": 1})
        pool(site, "farm/cam/stills")
        for first in range(0, len(COWS), 400):
            site.ok("POST", "batch", {"operations": [{"op": "put", "key": key, "data": ""} for key in COWS[first:first + 400]]})
        for key in KEYS[len(COWS):]:
            site.put(key, b"x")
        yield site


def lose_the_present(site):
    time = site.now()
    site.put("farm/cam/gate", b"later")
    wait_for(lambda: site.ask("GET", f"objects?prefix=farm/cam/&at={time}").status == 410, what="the pool keeps that time")
    return time


def test_a_slow_ls_reads_only_that_pool_later(farm):
    with start_cli("ls", "farm/", url=farm.url, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as process:
        assert process.stdout.peek(1)
        farm.put("farm/new", b"x")
        lose_the_present(farm)
        keys, warning = process.stdout.read().decode().split(), process.stderr.read().decode()
    farm.delete("farm/new")
    assert (process.returncode, keys) == (0, KEYS)
    assert warning.count('"farm/cam"') == 1 and "later time" in warning


def test_a_slow_python_listing_reads_that_pool_later(farm, monkeypatch):
    monkeypatch.setattr(_remote, "PAGE_MAX", 1000)
    monkeypatch.setattr(sluice.Listing, "_describe", lambda *_: lose_the_present(farm))  # after each page
    with sluice.Client(farm.url) as client, pytest.warns(RuntimeWarning, match="pool farm/cam .* later time"):
        assert [each.key for each in client.list("farm/")] == KEYS


def test_a_pool_that_the_listing_has_passed_does_not_matter(farm):
    first = farm.ok("GET", "objects?prefix=farm/&start_after=farm/c&limit=3")
    lose_the_present(farm)
    rest = farm.ok("GET", "objects?prefix=farm/&cursor=" + first["cursor"])
    assert ([each["key"] for each in rest["objects"]], rest.get("gaps")) == (["farm/yard"], None)


def test_a_past_listing_names_the_pool_and_has_the_others(farm):
    time, others = lose_the_present(farm), [key for key in KEYS if key != "farm/cam/gate"]
    done = farm.cli("ls", "farm/", "--at", time, status=3)
    assert (done.stdout.split(), done.stderr.count('"farm/cam"')) == (others, 1)
    with sluice.Client(farm.url) as client:
        with pytest.raises(sluice.Gone):
            client.list("farm/", at=time)
        with pytest.warns(RuntimeWarning, match="pool farm/cam .* missing"):
            assert [each.key for each in client.list("farm/", at=time, gaps=True)] == others


@pytest.mark.deep
def test_a_copy_names_the_pool_and_has_the_others(farm, tmp_path):
    done = farm.cli("cp", "-r", "--at", lose_the_present(farm), "sluice://farm", tmp_path, status=3)
    assert done.stderr.count("sluice://farm/cam: this pool") == 1
    assert {str(path.relative_to(tmp_path)) for path in tmp_path.rglob("*") if path.is_file()} == set(KEYS) - {"farm/cam/gate"}
