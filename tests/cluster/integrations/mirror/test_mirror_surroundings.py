"""Cloned disks, other holders' tokens, proxies, slow links and the previous release."""

import json
import random
import subprocess
import time

import pytest
from mirror_sites import Mirror, Site
from nginx import Nginx
from waiting import wait_for

DISPLACED = "another copy of this cluster"
SMALL = ("--segment-bytes", "4M")


def clone_of(site):
    """Restarts the site, and returns a stopped one with a copy of its disk."""
    clone = Site(*SMALL)
    site.stop()
    subprocess.run(["cp", "-a", site.directory / "node1", clone.directory], check=True)
    site.start()
    return clone


@pytest.mark.deep
@pytest.mark.parametrize("remedy", ["own-prefix", "resume"])
def test_a_clone_fails_and_loses_none_of_its_writes(two_sites, remedy):
    with Site(*SMALL) as box, Mirror(remedy, box, two_sites[1], "to") as first:
        first.add()
        first.put("shared")
        first.catch_up()
        first.link.allowance = 0
        with clone_of(box) as clone, Mirror(remedy, clone, first.target, "to") as second:
            offline = second.put("offline")
            first.add(to=first.target.url)
            first.catch_up()
            first.link.allowance = float("inf")
            second.fails_with(DISPLACED)
            assert DISPLACED.encode() in second.try_add().body
            if remedy == "resume":
                box.gateway.kill()
                second.add(resume=True)
                assert second.times()["offline"] == [offline]
                box.gateway.start()
                first.fails_with(DISPLACED)
                return
            clone.ok("DELETE", f"mirrors/{remedy}")
            first.put("later")
            first.check()
            assert DISPLACED.encode() in second.try_add().body
            second.add(into="clone/")
            wait_for(lambda: first.target.histories("clone/", mirrored=True) == clone.histories(second.prefix))


@pytest.mark.deep
def test_clones_that_pull_keep_their_own_filters_and_positions(two_sites):
    with Site(*SMALL) as box, Mirror("pulled", two_sites[0], box, "from") as first:
        first.add()
        shared = first.put("shared")
        first.catch_up()
        with clone_of(box) as clone, Mirror("pulled", first.source, clone, "from") as second:
            second.add(glob="pulled/south")
            with first.disconnected():
                north, south = first.put("north"), first.put("south")
                assert second.times() == {"shared": [shared], "south": [south]}
            assert first.times() == {"shared": [shared], "north": [north], "south": [south]}


def test_a_mirror_that_was_removed_by_force_is_no_clone_of_itself(push):
    push.add()
    push.catch_up()
    with push.disconnected():
        push.source.ok("DELETE", f"mirrors/{push.name}?force=true")
        push.put("k")
    push.add()
    push.check()


def test_an_end_belongs_to_the_subject_that_opened_it(two_sites, tmp_path):
    tokens = [{"token": letter * 32, "subject": subject, "role": role}
              for letter, subject, role in [("a", "root", "admin"), ("e", "edge", "write"), ("n", "edge", "write"), ("o", "other", "write")]]
    (tmp_path / "tokens").write_text(json.dumps({"tokens": tokens}))
    root, other = ({"Authorization": "Bearer " + letter * 32} for letter in "ao")
    with Site() as centre, Mirror("owned-up", two_sites[0], centre, "to") as up, Mirror("owned-down", centre, two_sites[0], "from") as down:
        centre.gateway.kill()
        centre.gateway.command += ["--tokens", str(tmp_path / "tokens")]
        centre.gateway.start()
        wait_for(lambda: centre.ask("GET", "mirrors", **root).status == 200)
        for mirror, route in [(up, f"mirror-targets?prefix={up.into}"), (down, f"mirror-sources?prefix={down.prefix}")]:
            mirror.add(token="\ufeff" + "e" * 32 + "\r\n")
            mirror.add(token="n" * 32)
            (end,) = centre.ok("GET", "mirrors", **root)["mirrors"]
            for step in ("open", "page", "close"):
                refused = centre.ask("POST", f"{route}&name={end['name']}&step={step}", **other)
                assert refused.status == 403 and b"another subject" in refused.body
            assert centre.ask("POST", f"{route}&name={end['name']}&step=close", **root).status == 200
            assert centre.ok("GET", "mirrors", **root) == {"mirrors": []}


@pytest.mark.deep
def test_a_backlog_passes_a_body_limit_under_a_sub_path(mirror):
    for number in range(30):
        mirror.put(f"k{number}", bytes(5000))
    with Nginx(mirror.other.url, path="/sluice", directives="client_max_body_size 16k;") as proxy:
        mirror.add(**{mirror.direction: proxy.url + "/"})
        mirror.check()
        mirror.put("frame", bytes(3_000_000))
        if mirror.direction == "to":
            mirror.fails_with(f"client_max_body_size), or exclude the value with --max-size (sending {mirror.prefix}frame)")
        mirror.add()
    mirror.check()


@pytest.mark.deep
def test_a_proxy_does_not_speak_for_the_other_cluster(mirror):
    locations = "".join(f"""location /{code}/ {{ return {code} '{{"detail": "no"}}'; }}""" for code in (404, 409, 502))
    with Nginx(server=locations + "location / { return 200 'sign in'; }") as portal:
        for code, status, words in [(200, 422, "captive portal"), (404, 422, "proxy"), (409, 422, "proxy"), (502, 503, "a proxy responded")]:
            refused = mirror.try_add(**{mirror.direction: f"{portal.url}/{code}"})
            assert refused.status == status and words in refused.json["detail"]
        mirror.add()
        gateway = mirror.link.upstream
        try:
            with mirror.disconnected():
                mirror.link.upstream = ("127.0.0.1", portal.port)
                mirror.put("k")
            mirror.fails_with("captive portal")
            assert mirror.owner.ask("DELETE", f"mirrors/{mirror.name}").status == 422
        finally:
            mirror.link.upstream = gateway
    mirror.check()


@pytest.mark.deep
@pytest.mark.parametrize("rate", [50_000, 1_000_000])
def test_a_pull_spreads_one_value_over_time(two_sites, rate):
    with Mirror(f"paced{rate}", *two_sites, "from") as mirror:
        mirror.put("model", random.Random(1).randbytes(4 * rate))
        began = time.monotonic()
        mirror.add(bandwidth=rate)
        wait_for(lambda: mirror.status()["versions"] == 1)
        assert time.monotonic() - began > 2  # the first second's bytes and the last block are free
        mirror.check()


@pytest.mark.deep
def test_mirrors_work_with_the_last_release_at_either_end(two_sites, released_7):
    old, new = Site().use(released_7), two_sites[0]
    with old:
        for number, ends in enumerate([(old, new, "to"), (old, new, "from"), (new, old, "to"), (new, old, "from")]):
            with Mirror(f"mixed{number}", *ends) as mirror:
                for heartbeat in ("100ms", "110ms"):
                    mirror.add(heartbeat=heartbeat)
                    mirror.put("k")
                    mirror.check()
                assert mirror.status()["gap_count"] == 0
        assert old.ok("GET", "mirrors") == {"mirrors": []}
